//! Determines where a request may run and whether it may be repeated, from the server's `COMMAND` and `INFO tables`.

use std::collections::HashMap;

use redis::{Arg, Cmd, ErrorKind, RedisResult, Value};

/// What the cluster has told the client about commands and tables.
#[derive(Default)]
pub(crate) struct Schema {
    commands: HashMap<Vec<u8>, Command>,
    tables: HashMap<Vec<u8>, Table>,
    pub tables_version: Option<u64>,
}

#[derive(Clone, Copy)]
struct Command {
    writes: bool,
    blocks: bool,
    /// The position of the first key; 0 if it has none at a fixed position.
    first_key: usize,
}

struct Table {
    /// `None`: everywhere.
    regions: Option<Vec<String>>,
    has_primary: bool,
    hash_tags: bool,
}

/// How a request is sent.
#[derive(Default)]
pub(crate) struct Plan {
    /// The placements of its keys' tables.
    placements: Vec<Vec<String>>,
    pub writes: bool,
    /// Whether it is one write that an id makes safe to repeat in any region.
    pub takes_id: bool,
}

impl Plan {
    pub(crate) fn allows(&self, region: Option<&String>) -> bool {
        self.placements.iter().all(|regions| region.is_some_and(|region| regions.contains(region)))
    }
}

impl Schema {
    pub(crate) fn has_commands(&self) -> bool {
        !self.commands.is_empty()
    }

    pub(crate) fn set_commands(&mut self, reply: Vec<Vec<Value>>) {
        let parse = |fields: Vec<Value>| {
            let [name, _, flags, first_key, ..] = fields.as_slice() else { return None };
            let flags: Vec<String> = redis::from_redis_value_ref(flags).ok()?;
            let has = |wanted: &str| flags.iter().any(|flag| flag == wanted);
            let first_key = redis::from_redis_value_ref(first_key).ok()?;
            let name: String = redis::from_redis_value_ref(name).ok()?;
            Some((name.into_bytes(), Command { writes: has("write"), blocks: has("blocking"), first_key }))
        };
        self.commands = reply.into_iter().filter_map(parse).collect();
    }

    pub(crate) fn set_tables(&mut self, info: &str) {
        self.tables_version = field(info, "tables_version").and_then(|version| version.parse().ok());
        let parse = |line: &str| {
            let (_, fields) = line.split_once(':')?;
            let field = |name: &str| fields.split(',').find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
            let regions = field("regions").filter(|regions| *regions != "*");
            let table = Table {
                regions: regions.map(|regions| regions.split('|').map(str::to_owned).collect()),
                has_primary: field("primary")? == "1",
                hash_tags: field("hash_tags")? == "1",
            };
            Some((field("name")?.as_bytes().to_vec(), table))
        };
        self.tables = info.lines().filter_map(parse).collect();
    }

    /// Refuses commands whose state would be lost in a failover, or shared by all clones of the client.
    pub(crate) fn plan<'a>(&self, commands: impl Iterator<Item = &'a Cmd>, database: i64) -> RedisResult<Plan> {
        let (mut plan, mut count) = (Plan::default(), 0);
        for command in commands {
            let name = word(command, 0).unwrap_or_default().to_ascii_lowercase();
            if sets_state(&name, command) {
                let name = String::from_utf8_lossy(&name).to_uppercase();
                return Err((ErrorKind::Client, "the command changes the state of a shared connection", name).into());
            }
            let known = self.commands.get(&name);
            let is_script = name.starts_with(b"eval") || name.starts_with(b"fcall");
            let key = match known.map_or(0, |known| known.first_key) {
                _ if is_script => word(command, 3).filter(|_| word(command, 2) != Some(b"0")),
                0 => None,
                position => word(command, position),
            };
            let table = key.and_then(|key| self.table_of(key, database));
            plan.placements.extend(table.and_then(|table| table.regions.clone()));
            let publishes = name.ends_with(b"publish");
            let writes = known.is_none_or(|known| known.writes) || publishes || name == b"with";
            plan.writes |= writes || is_script && !name.ends_with(b"_ro");
            count += 1;
            plan.takes_id = count == 1
                && plan.writes
                && !publishes
                && known.is_some_and(|known| !known.blocks)
                && table.is_some_and(|table| table.has_primary);
        }
        Ok(plan)
    }

    fn table_of(&self, key: &[u8], database: i64) -> Option<&Table> {
        let of_database = format!("db{database}");
        let prefix = match key.iter().position(|byte| *byte == b':') {
            _ if database > 0 => of_database.as_bytes(),
            Some(at) => &key[..at],
            None => b"",
        };
        let tagged = || {
            let name = prefix.strip_prefix(b"{")?;
            self.tables.get(name.strip_suffix(b"}").unwrap_or(name)).filter(|table| table.hash_tags)
        };
        let partition = if database > 0 { partition_of(&[prefix, b":", key].concat()) } else { partition_of(key) };
        let partition = partition.and_then(|name| self.tables.get(name.as_slice()));
        partition.or_else(|| self.tables.get(prefix)).or_else(tagged).or_else(|| self.tables.get(b"default".as_slice()))
    }
}

/// The name of the partition that a key belongs to if it is declared: its first two segments, without a hash tag.
fn partition_of(key: &[u8]) -> Option<Vec<u8>> {
    let mut segments = key.splitn(3, |byte| *byte == b':');
    let (mut table, mut partition, _) = (segments.next()?, segments.next()?, segments.next()?);
    if let Some(tagged) = table.strip_prefix(b"{") {
        (table, partition) =
            (tagged.strip_suffix(b"}").unwrap_or(tagged), partition.strip_suffix(b"}").unwrap_or(partition));
    }
    Some([table, b":", partition].concat())
}

fn sets_state(name: &[u8], command: &Cmd) -> bool {
    let is = |wanted: &[u8]| word(command, 1).is_some_and(|word| word.eq_ignore_ascii_case(wanted));
    match name {
        b"multi" | b"watch" | b"select" | b"hello" | b"reset" | b"quit" | b"receipt" => true,
        b"with" => is(b"id") && word(command, 3).is_some_and(|word| word.eq_ignore_ascii_case(b"multi")),
        b"session" => is(b"read") || is(b"ack") || is(b"reset"),
        b"client" => is(b"reply") || is(b"tracking"),
        _ => name.ends_with(b"subscribe"),
    }
}

fn word(command: &Cmd, position: usize) -> Option<&[u8]> {
    match command.args_iter().nth(position)? {
        Arg::Simple(word) => Some(word),
        _ => None,
    }
}

/// `WITH ID id` followed by the command.
pub(crate) fn with_id(command: &Cmd, id: &str) -> Cmd {
    let mut wrapped = redis::cmd("WITH");
    wrapped.arg("ID").arg(id);
    for argument in command.args_iter() {
        if let Arg::Simple(word) = argument {
            wrapped.arg(word);
        }
    }
    wrapped
}

/// A field of an `INFO` section.
pub(crate) fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}
