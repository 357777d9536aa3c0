//! A command in the shapes of `COMMAND INFO` and `COMMAND DOCS`.

use super::key_arguments::{counted_at, counted_step};
use crate::command_spec::Command;
use crate::permissions::categories::{ALL, contains};
use crate::{Group, KeySpec, Reply, Run};

/// The ten fields of `COMMAND INFO`.
pub(super) fn info(command: &Command) -> Reply {
    let KeySpec { first, last, step } = command.keys;
    Reply::Array(vec![
        Reply::bulk(command.name),
        Reply::Int(command.arity.redis()),
        words(&flags(command)),
        Reply::Int(i64::from(first)),
        Reply::Int(i64::from(last)),
        Reply::Int(i64::from(step)),
        words(&categories(command)),
        Reply::Set(Vec::new()),
        Reply::Set(key_specifications(command)),
        Reply::Set(Vec::new()),
    ])
}

/// The map of `COMMAND DOCS`, including the result of concurrent uses.
pub(super) fn docs(command: &Command) -> Reply {
    let mut fields = vec![("summary", Reply::bulk(command.summary)), ("group", Reply::bulk(group(command)))];
    if !command.syntax.is_empty() {
        // The whole syntax as one argument: shells show it after the name while the user types.
        fields.push((
            "arguments",
            Reply::Array(vec![Reply::fields([("name", Reply::bulk(command.syntax)), ("type", Reply::bulk("string"))])]),
        ));
    }
    if !command.concurrent.is_empty() {
        fields.push(("concurrent", Reply::bulk(command.concurrent)));
    }
    Reply::fields(fields)
}

/// The ACL categories, with their `@`.
fn categories(command: &Command) -> Vec<&'static str> {
    let listed = ALL.into_iter().filter(|category| !matches!(*category, "@fast" | "@slow"));
    listed.filter(|category| contains(&category[1..], command, b"")).collect()
}

fn flags(command: &Command) -> Vec<&'static str> {
    let mut flags = match command.run {
        Run::Read(_) => vec!["readonly"],
        Run::Write(_) => vec!["write"],
        Run::Session(_) => vec!["fast"],
        Run::Transaction(_) => vec!["fast", "no_multi"],
    };
    let may_store = matches!(command.name, "sort" | "georadius" | "georadiusbymember");
    if counted_at(command).is_some() || command.reads_streams() || may_store {
        flags.push("movablekeys");
    }
    match command.group {
        Group::Messages => flags.push("pubsub"),
        Group::Blocking => flags.push("blocking"),
        _ => {}
    }
    flags
}

/// Redis' names of the groups, where it has them.
fn group(command: &Command) -> &'static str {
    match command.group {
        Group::Strings | Group::Counters => "string",
        Group::Hashes => "hash",
        Group::Lists => "list",
        Group::Streams => "stream",
        Group::Bitmaps => "bitmap",
        Group::HyperLogLog => "hyperloglog",
        Group::Geo => "geo",
        Group::Json => "module",
        Group::Quotas => "quota",
        Group::Blocking if command.name.starts_with("bz") => "sorted-set",
        Group::Blocking => "list",
        Group::Sets => "set",
        Group::SortedSets => "sorted-set",
        Group::Keys => "generic",
        Group::Transactions => "transactions",
        Group::Scripts => "scripting",
        Group::Messages => "pubsub",
        Group::Consistency => "consistency",
        Group::Connection => "connection",
        Group::Server => "server",
    }
}

fn key_specifications(command: &Command) -> Vec<Reply> {
    let KeySpec { first, last, step } = command.keys;
    let mut specifications = Vec::new();
    if first > 0 {
        // The last key's position is counted from the first key; a negative position is counted from the end.
        let last = if last < 0 { last } else { last - first };
        let range = [("lastkey", i64::from(last)), ("keystep", i64::from(step)), ("limit", 0)];
        specifications.push(key_specification(command, i64::from(first), "range", range));
    }
    if let Some(at) = counted_at(command) {
        let counted = [("keynumidx", 0), ("firstkey", 1), ("keystep", counted_step(command) as i64)];
        specifications.push(key_specification(command, at as i64 + 1, "keynum", counted));
    }
    specifications
}

fn key_specification(command: &Command, index: i64, kind: &str, found: [(&'static str, i64); 3]) -> Reply {
    let flags: &[&'static str] = if command.run.writes() { &["RW", "update"] } else { &["RO", "access"] };
    Reply::fields([
        ("flags", words(flags)),
        (
            "begin_search",
            Reply::fields([("type", Reply::bulk("index")), ("spec", Reply::fields([("index", Reply::Int(index))]))]),
        ),
        (
            "find_keys",
            Reply::fields([
                ("type", Reply::bulk(kind)),
                ("spec", Reply::fields(found.map(|(name, value)| (name, Reply::Int(value))))),
            ]),
        ),
    ])
}

pub(super) fn words(words: &[&'static str]) -> Reply {
    Reply::Set(words.iter().map(|word| Reply::Word(word)).collect())
}
