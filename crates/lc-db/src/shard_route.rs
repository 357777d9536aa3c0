//! What a node must send to other shards for a client's command, and how their replies become one.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::Slot;
use lc_policy::{Placement, SlotRange, Tables, slot_of};

use crate::arguments::{Args, is};
use crate::commands::consistency::with::command_of;
use crate::commands::scripts::function;
use crate::{Command, Error, Reply, databases, find};

/// A command's name and arguments.
pub type Words = Vec<Bytes>;

/// The way of a command that this shard cannot execute alone.
#[derive(Clone, PartialEq, Debug)]
pub enum ShardRoute {
    /// The client is told the owner of this slot.
    Redirect(u16),
    /// The owner of one slot executes the commands.
    Owner(ToOwner),
    /// Each shard executes the command for its own keys.
    Divided(Divided),
    /// Every shard executes the command.
    Every {
        /// The command.
        words: Words,
        /// How the replies are combined.
        combine: Combine,
    },
    /// One page of `SCAN`.
    Scan(Scan),
    /// Shard 0 executes the command, because it changes users.
    First(Words),
}

/// Commands for the owner of a slot. The client gets the reply of the last one.
#[derive(Clone, PartialEq, Debug)]
pub struct ToOwner {
    /// The slot.
    pub slot: u16,
    /// One command, or a transaction from `MULTI` to `EXEC`.
    pub commands: Vec<Words>,
    /// The relation to the keys that the client watches.
    pub watch: Watch,
    /// Whether the commands may change records.
    pub writes: bool,
    /// Whether the command may wait for an element.
    pub blocks: bool,
}

/// The owner keeps a client's watches in its connection, under the number of the client's transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Watch {
    /// The command is no part of a transaction.
    #[default]
    Unrelated,
    /// Earlier watches end.
    Begin(u64),
    /// The client watches keys. If the owner does not have those watches, it executes nothing and answers with nil.
    Continue(u64),
}

/// `MGET`, `JSON.MGET`, `DEL`, `UNLINK`, `EXISTS` or `TOUCH` with keys in several shards.
#[derive(Clone, PartialEq, Debug)]
pub struct Divided {
    /// The words before the keys.
    pub head: Words,
    /// Each key with its slot.
    pub keys: Vec<(u16, Bytes)>,
    /// The words after the keys.
    pub tail: Words,
    /// Whether the command deletes.
    pub writes: bool,
}

/// How the replies of all shards become one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Combine {
    /// The numbers are added.
    Sum,
    /// The lists are joined.
    Join,
    /// The texts are joined.
    Text,
    /// One of the replies that are not nil.
    Any,
    /// The command is a change, and all shards give the same reply.
    Same,
}

/// A `SCAN` over all shards. Its cursor has 32 bits of a shard's own cursor, 14 of a slot, and 7 of that shard's
/// [epoch](lc_policy::SlotMoves::epoch). JavaScript cannot count further.
#[derive(Clone, PartialEq, Debug)]
pub struct Scan {
    /// The page comes from the owner of this slot.
    pub slot: u16,
    /// The command for that shard.
    pub words: Words,
    cursor_at: usize,
    epoch: u64,
    database: u8,
}

/// Whether a plain client's keys may be in several shards.
pub(crate) fn is_divisible(command: &Command) -> bool {
    matches!(command.name, "mget" | "json.mget" | "del" | "unlink" | "exists" | "touch")
}

/// Keys of the same group can always be in one command.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeyGroup<'a> {
    /// The table and the declared home. A failover changes neither, so a retry with an id has the same parts.
    Home(&'a str, Vec<u8>),
    /// The regions of keys without a home.
    Regions(&'a [String]),
    Everywhere,
}

impl<'a> KeyGroup<'a> {
    pub(crate) fn of(tables: &'a Tables, key: &[u8]) -> KeyGroup<'a> {
        let table = tables.of_key(key);
        match (tables.declared_home(key), &table.policy.placement) {
            (Some(home), _) => KeyGroup::Home(&table.name, home),
            (None, Placement::Regions(regions)) => KeyGroup::Regions(regions),
            (None, Placement::Everywhere) => KeyGroup::Everywhere,
        }
    }
}

pub(crate) fn stored_in(database: u8, key: &[u8]) -> Vec<u8> {
    [databases::prefix(database), &*lc_policy::stored_key(key)].concat()
}

/// How the replies are combined if a plain client's command goes to every shard.
pub(crate) fn combine_of(command: &Command, args: Args<'_>) -> Option<Combine> {
    let is_one_of = |names: &[&str]| args.first().is_some_and(|first| names.iter().any(|name| is(first, name)));
    match command.name {
        "dbsize" => Some(Combine::Sum),
        "keys" | "scan" => Some(Combine::Join),
        "randomkey" => Some(Combine::Any),
        "flushall" | "flushdb" => Some(Combine::Same),
        "script" if is_one_of(&["load", "flush"]) => Some(Combine::Same),
        "function" if args.first().is_some_and(|sub| function::writes(sub)) => Some(Combine::Same),
        "info" if args.len() == 1 && is_one_of(&["peers"]) => Some(Combine::Text),
        _ => None,
    }
}

pub(crate) fn owned(words: Args<'_>) -> Words {
    words.iter().map(|word| Bytes::copy_from_slice(word)).collect()
}

/// A command and its arguments, without any `WITH` before it.
pub(crate) fn inner_command<'a>(mut words: Args<'a>) -> Result<(&'static Command, Args<'a>), Error> {
    while words.first().is_some_and(|name| is(name, "with")) {
        words = command_of(&words[1..])?;
    }
    let (name, args) = words.split_first().ok_or(Error::Syntax)?;
    Ok((find(name).ok_or(Error::Syntax)?, args))
}

/// Whether the placements let a client in one of two regions have a command executed in the other.
pub fn may_run_in_either(tables: &Tables, regions: [&str; 2], database: u8, words: &Words) -> bool {
    let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
    let Ok((command, args)) = inner_command(&words) else { return tables.hold_same(regions) };
    let keys = crate::commands::keys_of(command, args);
    let is_held = |key: &&[u8]| regions.iter().all(|region| tables.may_hold(region, &stored_in(database, key)));
    let names_all_keys = match command.name {
        "multi" | "exec" | "receipt" => true,
        "sort" | "sort_ro" => false,
        _ => !keys.is_empty() && command.group != crate::Group::Scripts,
    };
    keys.iter().all(is_held) && (names_all_keys || tables.hold_same(regions))
}

impl ShardRoute {
    /// The route of a valid command outside a transaction. `slot` is that of a key in another shard.
    pub(crate) fn of(words: Args<'_>, slot: u16, database: u8) -> Result<ShardRoute, Error> {
        let (command, args) = inner_command(words)?;
        let head = words.len() - args.len();
        let writes = command.run.writes();
        if command.name == "scan" {
            return Scan::of(owned(words), head, database).map(ShardRoute::Scan);
        }
        if let Some(combine) = combine_of(command, args) {
            return Ok(ShardRoute::Every { words: owned(words), combine });
        }
        if is_divisible(command) && args.len() > 1 {
            let stored = |key: &[u8]| slot_of(&stored_in(database, key)).unwrap_or(slot);
            let (keys, tail) = args.split_at(command.key_positions(args.len()).count());
            let keys = keys.iter().map(|key| (stored(key), Bytes::copy_from_slice(key))).collect();
            return Ok(ShardRoute::Divided(Divided { head: owned(&words[..head]), keys, tail: owned(tail), writes }));
        }
        let blocks = crate::commands::may_block(command, args);
        Ok(ShardRoute::Owner(ToOwner { slot, commands: vec![owned(words)], watch: Watch::Unrelated, writes, blocks }))
    }
}

impl Divided {
    /// Divides the positions of one shard's keys into parts that it does not refuse for their tables. A command on a
    /// single slot stays whole, and so atomic.
    pub fn groups(&self, positions: Vec<usize>, tables: &Tables, database: u8) -> Vec<Vec<usize>> {
        let is_uniform = !tables.has_primaries() && tables.restricted().is_empty();
        if is_uniform || self.keys.iter().all(|(slot, _)| *slot == self.keys[0].0) {
            return vec![positions];
        }
        let mut groups: BTreeMap<KeyGroup<'_>, Vec<usize>> = BTreeMap::new();
        for at in positions {
            groups.entry(KeyGroup::of(tables, &stored_in(database, &self.keys[at].1))).or_default().push(at);
        }
        groups.into_values().collect()
    }

    /// The command for the keys at these positions.
    pub fn part(&self, positions: &[usize]) -> Words {
        self.head.iter().chain(positions.iter().map(|at| &self.keys[*at].1)).chain(&self.tail).cloned().collect()
    }

    /// The client's reply, from each part's positions and reply.
    pub fn join(&self, parts: Vec<(Vec<usize>, Reply)>) -> Reply {
        let (mut values, mut count) = (Vec::new(), 0);
        for (positions, reply) in parts {
            match reply {
                Reply::Int(number) => count += number,
                Reply::Array(found) => {
                    values.resize(self.keys.len(), Reply::Nil);
                    positions.into_iter().zip(found).for_each(|(at, value)| values[at] = value);
                }
                other => return other,
            }
        }
        if values.is_empty() { Reply::Int(count) } else { Reply::Array(values) }
    }
}

impl Combine {
    /// The client's reply. An error of any shard wins.
    pub fn join(self, mut replies: Vec<Reply>, random: u64) -> Reply {
        if let Some(failed) = replies.iter().position(|reply| matches!(reply, Reply::Error(_))) {
            return replies.swap_remove(failed);
        }
        let number = |reply: &Reply| if let Reply::Int(number) = reply { *number } else { 0 };
        let items = |reply: Reply| if let Reply::Array(items) = reply { items } else { Vec::new() };
        let text = |reply: Reply| if let Reply::Text(text) = reply { text } else { String::new() };
        match self {
            Combine::Text => Reply::Text(replies.into_iter().map(text).collect()),
            Combine::Sum => Reply::Int(replies.iter().map(number).sum()),
            Combine::Join => Reply::Array(replies.into_iter().flat_map(items).collect()),
            Combine::Any | Combine::Same => {
                replies.retain(|reply| *reply != Reply::Nil);
                let chosen = random as usize % replies.len().max(1);
                replies.into_iter().nth(chosen).unwrap_or(Reply::Nil)
            }
        }
    }
}

impl Scan {
    fn of(mut words: Words, cursor_at: usize, database: u8) -> Result<Scan, Error> {
        let cursor = std::str::from_utf8(&words[cursor_at]).ok().and_then(|text| text.parse::<u64>().ok());
        let cursor = cursor.filter(|it| it >> 53 == 0).ok_or(Error::caller("invalid cursor"))?;
        words[cursor_at] = (cursor as u32).to_string().into();
        Ok(Scan { slot: (cursor >> 32) as u16 % Slot::COUNT, words, cursor_at, epoch: cursor >> 46, database })
    }

    /// The scan at a shard with this epoch. It begins its range again if a move may have extended that range.
    pub fn in_epoch(&self, epoch: u64) -> Scan {
        let mut scan = Scan { epoch: epoch % 128, ..self.clone() };
        if scan.epoch != self.epoch {
            scan.words[self.cursor_at] = "0".into();
        }
        scan
    }

    /// The client's page, from that of the shard with this range. After a range's last page the scan continues at the
    /// next slot, so a split or move during a scan may repeat keys but skips none.
    pub fn page(&self, reply: Reply, slots: SlotRange) -> Reply {
        let Reply::Array(mut page) = reply else { return reply };
        if let Some(Reply::Bulk(cursor)) = page.first_mut() {
            let next = match std::str::from_utf8(cursor).ok().and_then(|text| text.parse::<u64>().ok()) {
                Some(0) | None => u64::from((slots.last() + 1) % Slot::COUNT) << 32,
                Some(within) => self.epoch << 46 | u64::from(self.slot) << 32 | within,
            };
            *cursor = next.to_string().into();
        }
        if let Some(Reply::Array(keys)) = page.get_mut(1) {
            let prefix = crate::database_prefix(self.database).unwrap_or_default();
            let is_due = |key: &[u8]| (self.slot..=slots.last()).contains(&Slot::of(&[prefix, key].concat()).number());
            keys.retain(|key| !matches!(key, Reply::Bulk(key) if !is_due(key)));
        }
        Reply::Array(page)
    }
}
