//! The flags of `COMMAND GETKEYSANDFLAGS`, as Redis assigns them.

use crate::arguments::{Args, is};
use crate::permissions::keys::{Need, needed};
use crate::{Command, Group};

/// How a command uses its key with this number.
pub(super) fn of(command: &Command, args: Args<'_>, at: usize) -> &'static [&'static str] {
    let name = command.name;
    match (needed(command, args, at), name) {
        (Need::Any, _) => &["RO"],
        (Need::Read, "pfcount") => &["RW", "access"],
        (Need::Read, _) => &["RO", "access"],
        (Need::Write, _) => of_write(name, args),
        (Need::Both, "pfmerge") => &["RW", "access", "insert"],
        (Need::Both, "getdel" | "hgetdel" | "delex" | "delifeq" | "rename" | "renamenx" | "lmove" | "smove") => TAKES,
        (Need::Both, _) if name.contains("pop") || command.group == Group::Blocking => TAKES,
        (Need::Both, _) => &["RW", "access", "update"],
    }
}

/// The flags of a key whose data the reply does not show.
fn of_write(name: &str, args: Args<'_>) -> &'static [&'static str] {
    let is_sub = |subs: [&str; 2]| args.first().is_some_and(|first| subs.iter().any(|sub| is(first, sub)));
    match name {
        "del" | "unlink" => &["RM", "delete"],
        "setnx" | "msetnx" | "renamenx" => &["OW", "insert"],
        "set" | "setex" | "psetex" | "mset" | "msetex" | "copy" | "sort" | "rename" | "bitop" | "restore-asking" => {
            REPLACES
        }
        "append" | "hsetnx" | "linsert" | "pfadd" | "sadd" | "lmove" | "blmove" | "smove" => INSERTS,
        "hdel" | "lrem" | "ltrim" | "srem" | "xdel" | "xdelex" | "xackdel" | "xtrim" => REMOVES,
        "xgroup" if is_sub(["create", "createconsumer"]) => INSERTS,
        "xgroup" if is_sub(["destroy", "delconsumer"]) => REMOVES,
        _ if name.ends_with("store") || name.starts_with("georadius") => REPLACES,
        _ if name.contains("push") => INSERTS,
        _ if name.starts_with("zrem") => REMOVES,
        _ => &["RW", "update"],
    }
}

const TAKES: &[&str] = &["RW", "access", "delete"];
const REPLACES: &[&str] = &["OW", "update"];
const INSERTS: &[&str] = &["RW", "insert"];
const REMOVES: &[&str] = &["RW", "delete"];
