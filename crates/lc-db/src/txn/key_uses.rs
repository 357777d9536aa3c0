//! How the commands of an entry have used their keys: whether their ops can contain data that the keys held before.
//!
//! A node needs this while `writers=any` keys have writes of an uncommitted transaction. An entry that copied such data
//! would keep it after a rollback.

use bytes::Bytes;

use super::Txn;
use crate::arguments::{Args, is};
use crate::command_spec::{Command, Group};
use crate::commands::keys_of;

/// The declared keys of an entry's commands. A key can be in several lists.
#[derive(Default, PartialEq, Debug)]
pub struct KeyUses {
    /// Keys of commands whose ops follow from their arguments alone.
    pub blind: Vec<Bytes>,
    /// Those of `blind` that a command has deleted whatever they held.
    pub deleted: Vec<Bytes>,
    /// Keys of commands that have removed elements, and have returned or moved only those.
    pub popped: Vec<Bytes>,
    /// Keys of all other commands.
    pub read: Vec<Bytes>,
}

impl Txn<'_> {
    /// Makes the following commands record how they use their keys.
    pub fn record_key_uses(&mut self) {
        self.key_uses = Some(Box::default());
    }

    /// Takes the record, if there is one.
    pub fn take_key_uses(&mut self) -> Option<Box<KeyUses>> {
        self.key_uses.take()
    }

    /// Records a command that has run. The commands that a script calls are recorded instead of the script.
    #[inline]
    pub(crate) fn note_key_uses(&mut self, command: &Command, args: Args<'_>, has_written: bool) {
        if let Some(uses) = &mut self.key_uses
            && !(command.group == Group::Scripts && command.run.writes())
        {
            uses.add(command, args, has_written);
        }
    }
}

impl KeyUses {
    #[cold]
    fn add(&mut self, command: &Command, args: Args<'_>, has_written: bool) {
        let reads_old_value = |option: &&[u8]| READING_OPTIONS.iter().any(|name| is(option, name));
        let declared = || keys_of(command, args).into_iter().map(Bytes::copy_from_slice);
        if matches!(command.name, "del" | "unlink") {
            self.deleted.extend(declared());
        }
        let keys = match command.name {
            "set" | "expire" | "pexpire" if args.iter().skip(2).any(reads_old_value) => &mut self.read,
            "zadd" if args.iter().skip(1).any(reads_old_value) => &mut self.read,
            name if BLIND.contains(&name) => &mut self.blind,
            name if has_written && POPS.contains(&name) => &mut self.popped,
            _ => &mut self.read,
        };
        keys.extend(declared());
    }
}

const READING_OPTIONS: [&str; 9] = ["get", "ifeq", "ifne", "nx", "xx", "gt", "lt", "incr", "keepttl"];
#[rustfmt::skip]
const BLIND: [&str; 22] = [
    "set", "setex", "psetex", "mset", "del", "unlink", "expire", "pexpire", "incr", "incrby", "decr", "decrby",
    "hset", "hdel", "hincrby", "sadd", "srem", "zadd", "zrem", "lpush", "rpush", "xadd",
];
#[rustfmt::skip]
const POPS: [&str; 17] = [
    "lpop", "rpop", "lmpop", "lmove", "rpoplpush", "spop", "zpopmin", "zpopmax", "zmpop",
    "blpop", "brpop", "blmpop", "blmove", "brpoplpush", "bzpopmin", "bzpopmax", "bzmpop",
];

#[cfg(test)]
mod tests {
    use super::{BLIND, KeyUses, POPS};
    use crate::commands::find;

    #[test]
    fn the_listed_commands_exist_and_write() {
        for name in BLIND.iter().chain(&POPS) {
            assert!(find(name.as_bytes()).is_some_and(|command| command.run.writes()), "{name}");
        }
    }

    #[test]
    fn a_command_is_blind_only_if_it_ignores_the_old_value() {
        let mut uses = KeyUses::default();
        for line in ["SET a get", "SET b 1 GET", "APPEND c x", "LPOP d", "LPOP e", "ZADD f INCR 1 x", "DEL g"] {
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            uses.add(find(words[0]).expect("a command"), &words[1..], line != "LPOP e");
        }
        let lists = [uses.blind, uses.deleted, uses.popped, uses.read];
        assert_eq!(lists.map(|keys| keys.concat()), [&b"ag"[..], b"g", b"d", b"bcef"]);
    }
}
