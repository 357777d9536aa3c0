//! Commands on tables that the client's region does not store: which of them the residency dials allow, and the request
//! that takes them to a region of the table.

use bytes::Bytes;
use lc_core::VersionVector;
use lc_core::limits::ENTRY_BYTES_MAX;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_policy::{Outside, Table, Tables};

use crate::arguments::Args;
use crate::{Command, ConsistencyOverride, Error, Group, Run, commands, consistency};

/// The data that a command carries across the border of a placement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Crossing {
    /// Only data that every region may have: global fields, and the existence, type and expiry of their records.
    Global,
    /// Other data of a table with `outside=forward`.
    Restricted,
}

/// A request that a region of its tables executes for a region outside their placement.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct RemoteFetch {
    /// Its commands: name and arguments.
    pub commands: Vec<Vec<Bytes>>,
    /// Whether the commands are a transaction, so that the reply is a list.
    pub is_transaction: bool,
    /// The levels that the client chose instead of the tables'.
    pub overrides: ConsistencyOverride,
    /// The id of `WITH ID`.
    pub id: Option<Bytes>,
    /// The writes that the client's session has seen.
    pub seen: VersionVector,
}

impl RemoteFetch {
    /// How long the request may wait for the units of a quota.
    pub fn wait_ms(&self) -> u64 {
        let of_command = |words: &Vec<Bytes>| {
            let args: Vec<&[u8]> = words.iter().skip(1).map(AsRef::as_ref).collect();
            let command = commands::find(words.first()?).filter(|command| command.group == Group::Quotas)?;
            commands::block_timeout(command, &args).ok()??.ms
        };
        self.commands.first().filter(|_| !self.is_transaction).and_then(of_command).unwrap_or(0)
    }

    /// The keys of all its commands.
    pub fn keys(&self) -> Vec<&[u8]> {
        self.commands.iter().flat_map(|words| consistency::keys_of(words)).collect()
    }

    /// Whether it may change records.
    pub fn writes(&self) -> bool {
        self.commands.iter().filter_map(|words| commands::find(words.first()?)).any(|command| command.run.writes())
    }

    /// Checks that a client in `region` may send the request and get its reply. Both ends check, because either node's
    /// catalogue may be behind.
    pub fn check(&self, tables: &Tables, region: &str) -> Result<Crossing, Error> {
        let mut crossing = Crossing::Global;
        for words in &self.commands {
            let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
            let (name, args) = words.split_first().ok_or(Error::Syntax)?;
            let command = commands::offered(name, args)?;
            crossing = crossing.max(crossing_of(tables, region, command, args)?);
            if !is_forwardable(command, args) {
                let withheld = self.keys().into_iter().find(|key| !tables.may_hold(region, key));
                let rule = "scripts, blocking commands and commands without keys are never forwarded";
                return Err(withheld.map_or(Error::Syntax, |key| refusal(tables.of_key(key), region, rule)));
            }
        }
        Ok(crossing)
    }

    /// Appends its bytes, as docs/formats/link.md describes them.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::from(self.is_transaction));
        put_bytes(out, self.overrides.ack.map(|ack| ack.to_string()).unwrap_or_default().as_bytes());
        put_bytes(out, self.overrides.read.map(|read| read.to_string()).unwrap_or_default().as_bytes());
        put_bytes(out, self.id.as_deref().unwrap_or_default());
        self.seen.encode(out);
        for words in &self.commands {
            put_varint(out, words.len() as u64);
            words.iter().for_each(|word| put_bytes(out, word));
        }
    }

    /// Reads the output of [`RemoteFetch::encode`], to the end of the reader.
    pub fn decode(reader: &mut Reader) -> Result<RemoteFetch, Malformed> {
        let is_transaction = reader.byte("kind of request")? != 0;
        let overrides = ConsistencyOverride { ack: level(reader)?, read: level(reader)? };
        let id = Some(reader.bytes(OPTION_BYTES_MAX, "request id")?).filter(|id| !id.is_empty());
        let (seen, mut commands) = (VersionVector::decode(reader)?, Vec::new());
        while reader.remaining() > 0 {
            let count = reader.bounded(reader.remaining() as u64, "number of words")?;
            let words = (0..count).map(|_| reader.bytes(ENTRY_BYTES_MAX, "word of a command"));
            commands.push(words.collect::<Result<Vec<_>, _>>()?);
        }
        Ok(RemoteFetch { commands, is_transaction, overrides, id, seen })
    }
}

fn level<T: std::str::FromStr>(reader: &mut Reader) -> Result<Option<T>, Malformed> {
    let text = reader.bytes(OPTION_BYTES_MAX, "consistency level")?;
    let parsed = || String::from_utf8_lossy(&text).parse().map_err(|_| Malformed::Unknown("consistency level"));
    (!text.is_empty()).then(parsed).transpose()
}

/// What a command of a client in `region` would carry across a border.
///
/// # Errors
/// The dials of a table forbid it. The error names the rule, and no key, field or value.
pub(crate) fn crossing_of(tables: &Tables, region: &str, command: &Command, args: Args<'_>) -> Result<Crossing, Error> {
    if !command.arity.allows(args.len()) {
        return Err(Error::Arity(command.name.into()));
    }
    let mut crossing = Crossing::Global;
    for key in commands::keys_of(command, args).into_iter().filter(|key| !tables.may_hold(region, key)) {
        let table = tables.of_key(key);
        let residency = &table.policy.residency;
        let is_global = named_fields(command, args).is_some_and(|it| it.iter().all(|it| residency.is_global(it)));
        if is_global && table.has_global_copy(key) {
            continue;
        }
        let rule = match residency.outside {
            Outside::Forward => {
                crossing = Crossing::Restricted;
                continue;
            }
            Outside::Refuse if residency.global_fields.is_empty() => return Err(Error::elsewhere(table, region)),
            Outside::Refuse if is_global => "key_names=opaque: only keys with numeric or hexadecimal ids".to_owned(),
            Outside::Refuse => format!("global_fields={}: only these fields", residency.global_fields.join(",")),
        };
        return Err(refusal(table, region, &format!("{rule} are available in other regions")));
    }
    Ok(crossing)
}

/// The hash fields that a command reads or writes: none if it concerns only a key's existence, type or expiry. `None`
/// if it may touch any data of its keys.
pub(crate) fn named_fields<'a>(command: &Command, args: Args<'a>) -> Option<Vec<&'a [u8]>> {
    let rest = args.iter().skip(1).copied();
    match command.name {
        "hget" | "hexists" | "hstrlen" | "hsetnx" | "hincrby" | "hincrbyfloat" => Some(rest.take(1).collect()),
        "hmget" | "hdel" => Some(rest.collect()),
        "hset" | "hmset" => Some(rest.step_by(2).collect()),
        "exists" | "touch" | "type" | "ttl" | "pttl" | "expiretime" | "pexpiretime" | "del" | "unlink" | "expire"
        | "pexpire" | "expireat" | "pexpireat" | "persist" => Some(Vec::new()),
        _ => None,
    }
}

/// Whether a command touches only the tables of the keys that it names, and never waits for an element.
fn is_forwardable(command: &Command, args: Args<'_>) -> bool {
    matches!(command.run, Run::Read(_) | Run::Write(_))
        && !matches!(command.group, Group::Scripts | Group::Blocking)
        && !command.reads_streams()
        && !command.name.contains(':')
        && !commands::keys_of(command, args).is_empty()
}

/// The error for a table that `region` does not store, with the rule that stands in the way.
pub(crate) fn refusal(table: &Table, region: &str, rule: &str) -> Error {
    Error::elsewhere_by(table, region, Some(rule))
}

/// Request ids and consistency levels are short.
const OPTION_BYTES_MAX: usize = 256;

#[cfg(test)]
mod tests;
