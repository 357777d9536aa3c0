//! The keys that a command uses, and whether it reads or writes each.

use lc_acl::KeyPattern;

use crate::arguments::{Args, is};
use crate::commands::argument_keys;
use crate::commands::lists::sort;
use crate::databases::{self, Named};
use crate::{Command, Group, KeySpec};

/// The permission that a command needs on a key. A write needs both if its reply shows stored data.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Need {
    /// Either permission: the reply shows only that data exists, or its size or type.
    Any,
    Read,
    Write,
    Both,
}

impl Need {
    pub(super) fn is_met_by(self, pattern: &KeyPattern) -> bool {
        (pattern.read || matches!(self, Need::Any | Need::Write)) && (pattern.write || !self.writes())
    }

    pub(crate) fn writes(self) -> bool {
        matches!(self, Need::Write | Need::Both)
    }

    pub(super) fn verb(self) -> &'static str {
        match self {
            Need::Any | Need::Read => "read",
            Need::Write => "write",
            Need::Both => "read and write",
        }
    }
}

/// Whether the first argument is the command's only key, whatever the other arguments are.
pub(crate) fn has_only_first(command: &Command) -> bool {
    command.keys == KeySpec::FIRST
        && !matches!(command.name, "sort" | "sort_ro" | "move" | "zunionstore" | "zinterstore" | "zdiffstore")
        && !matches!(command.name, "georadius" | "georadiusbymember")
}

/// Visits the keys that a command names, each with its number and as database 0 shows it.
pub(crate) fn each(command: &Command, args: Args<'_>, database: u8, visit: &mut dyn FnMut(usize, &[u8])) {
    if database == 0 && has_only_first(command) {
        return visit(0, args[0]);
    }
    let translated = match command.name {
        "copy" | "move" => {
            crate::find(command.name.as_bytes()).map(|command| databases::named(command, args, database))
        }
        _ => None,
    };
    if let Some(Ok(Named { args, .. })) = translated {
        return args.iter().take(2).enumerate().for_each(|(at, key)| visit(at, key));
    }
    for (at, key) in argument_keys(command, args).into_iter().enumerate() {
        match database {
            0 => visit(at, key),
            _ => visit(at, &[databases::prefix(database), key].concat()),
        }
    }
}

/// What a command needs on its key with this number.
pub(crate) fn needed(command: &Command, args: Args<'_>, at: usize) -> Need {
    let has = |from: usize, words: &[&str]| args.iter().skip(from).any(|arg| words.iter().any(|word| is(arg, word)));
    let by_position = |first, others| if at == 0 { first } else { others };
    match command.name {
        "exists" | "touch" | "type" | "object" | "memory" | "watch" | "hexists" | "sismember" => Need::Any,
        "strlen" | "hlen" | "hstrlen" | "llen" | "scard" | "zcard" | "xlen" => Need::Any,
        _ if !command.run.writes() => Need::Read,
        "bitfield" if !has(1, &["set", "incrby"]) => Need::Read,
        _ if command.group == Group::Scripts => Need::Both,
        "set" if has(2, &["get", "ifeq", "ifne"]) => Need::Both,
        "zadd" if has(1, &["incr"]) => Need::Both,
        "bitop" | "geosearchstore" => by_position(Need::Write, Need::Read),
        "pfmerge" => by_position(Need::Both, Need::Read),
        "pfadd" | "geoadd" | "hsetex" => Need::Write,
        "hexpire" | "hpexpire" | "hexpireat" | "hpexpireat" | "hpersist" => Need::Write,
        "copy" | "sort" | "georadius" | "georadiusbymember" => by_position(Need::Read, Need::Write),
        "sdiffstore" | "sinterstore" | "sunionstore" | "zdiffstore" | "zinterstore" | "zunionstore" | "zrangestore" => {
            by_position(Need::Write, Need::Read)
        }
        "rename" | "renamenx" | "move" | "db:move" | "smove" | "lmove" | "rpoplpush" | "blmove" | "brpoplpush" => {
            by_position(Need::Both, Need::Write)
        }
        "set" | "setex" | "psetex" | "setnx" | "mset" | "msetnx" | "msetex" | "append" | "setrange" => Need::Write,
        "del" | "unlink" | "expire" | "pexpire" | "expireat" | "pexpireat" | "persist" => Need::Write,
        "restore" | "restore-asking" | "restorepart" => Need::Write,
        "hset" | "hmset" | "hsetnx" | "hdel" | "sadd" | "srem" => Need::Write,
        "lpush" | "lpushx" | "rpush" | "rpushx" | "linsert" | "lset" | "lrem" | "ltrim" => Need::Write,
        "zadd" | "zrem" | "zremrangebylex" | "zremrangebyrank" | "zremrangebyscore" => Need::Write,
        "xadd" | "xdel" | "xdelex" | "xackdel" | "xtrim" | "xack" | "xgroup" | "xsetid" => Need::Write,
        _ => Need::Both,
    }
}

/// What a command with one key needs at most.
pub(super) fn most_needed(command: &Command) -> Need {
    if matches!(command.name, "set" | "zadd" | "bitfield") { Need::Both } else { needed(command, &[], 0) }
}

/// What a command needs on all keys, because it uses keys that it does not name.
pub(crate) fn needed_of_all(command: &Command, args: Args<'_>, can_filter: bool) -> Option<Need> {
    let is_broadcast = || is(args[0], "tracking") && args.iter().any(|arg| is(arg, "bcast"));
    match command.name {
        "flushall" | "flushdb" | "db:flush" => Some(Need::Write),
        "randomkey" | "db:randomkey" => Some(Need::Read),
        "keys" | "scan" if !can_filter => Some(Need::Read),
        "sort" | "sort_ro" if sort::reads_other_keys(args) => Some(Need::Read),
        "client" if is_broadcast() => Some(Need::Read),
        _ => None,
    }
}
