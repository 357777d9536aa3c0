//! The categories of commands in rules such as `+@read`, as Redis assigns them.

use crate::arguments::{Args, is};
use crate::commands::scripts::function;
use crate::commands::{NOT_OFFERED, find, subcommands_of};
use crate::{Command, Group, Run};

/// Every category.
pub(crate) const ALL: [&str; 23] = [
    "@keyspace",
    "@read",
    "@write",
    "@set",
    "@sortedset",
    "@list",
    "@hash",
    "@string",
    "@bitmap",
    "@hyperloglog",
    "@geo",
    "@json",
    "@stream",
    "@pubsub",
    "@admin",
    "@fast",
    "@slow",
    "@blocking",
    "@dangerous",
    "@connection",
    "@transaction",
    "@scripting",
    "@consistency",
];

/// Whether a category, without its `@`, has a command. `sub` is the subcommand, or empty.
pub(crate) fn contains(category: &str, command: &Command, sub: &[u8]) -> bool {
    matches!((category, command.name), ("string" | "fast", "delex") | ("blocking", "wait" | "waitaof"))
        || forbids(category, command, sub)
}

/// Whether the rule `-@category` forbids a command. It spares those that joined the category after their release, so
/// that an upgrade takes no command from a user.
pub(super) fn forbids(category: &str, command: &Command, sub: &[u8]) -> bool {
    let (name, group) = (command.name, command.group);
    let is_any = |subs: &[&str]| subs.iter().any(|wanted| is(sub, wanted));
    let is_sort = matches!(name, "sort" | "sort_ro");
    match category {
        "all" => true,
        "read" if name == "memory" => is_any(&["usage"]),
        "read" => {
            matches!(command.run, Run::Read(_)) && group != Group::Scripts && !is_any(&["help"])
                || matches!(name, "dbsize" | "lolwut")
        }
        "write" if name == "function" => function::writes(sub),
        "write" => command.run.writes() && group != Group::Scripts && !is_any(&["help"]),
        "keyspace" => group == Group::Keys,
        "string" => matches!(group, Group::Strings | Group::Counters),
        "hash" => group == Group::Hashes,
        "list" => group == Group::Lists || group == Group::Blocking && !name.starts_with("bz"),
        "set" => group == Group::Sets || is_sort,
        "sortedset" => group == Group::SortedSets || name.starts_with("bz") || is_sort,
        "stream" => group == Group::Streams,
        "bitmap" => group == Group::Bitmaps,
        "hyperloglog" => group == Group::HyperLogLog,
        "geo" => group == Group::Geo,
        "json" => group == Group::Json,
        "blocking" => group == Group::Blocking || command.reads_streams(),
        "pubsub" => group == Group::Messages && !is_any(&["help"]),
        "transaction" => group == Group::Transactions,
        "scripting" => group == Group::Scripts,
        "consistency" => group == Group::Consistency,
        "connection" => group == Group::Connection || name == "command",
        "admin" => match name {
            "acl" => !is_any(&["whoami", "cat", "genpass", "help"]),
            "client" => is_any(&["list", "kill", "unblock", "no-evict", "pause", "unpause"]),
            "config" | "slowlog" | "latency" | "module" => !is_any(&["help"]),
            "monitor" | "role" | "lastsave" | "quota.writeoff" => true,
            _ => false,
        },
        "dangerous" => {
            is_sort
                || name.starts_with("restore")
                || matches!(name, "flushall" | "flushdb" | "keys" | "info")
                || contains("admin", command, sub)
        }
        "fast" => FAST.split_ascii_whitespace().any(|fast| fast == name),
        "slow" => !forbids("fast", command, sub),
        _ => false,
    }
}

/// `get`, or `config|set`.
pub(super) fn full_name(command: &Command, args: Args<'_>) -> String {
    let sub = subcommands_of(command).zip(args.first()).and_then(|(subs, sub)| subs.names().find(|name| is(sub, name)));
    sub.map_or_else(|| command.name.to_owned(), |sub| format!("{}|{sub}", command.name))
}

/// Refuses a rule that names an unknown command or category. Redis commands that are not offered may be named.
pub fn check_command_rules(rules: &[String]) -> Result<(), lc_acl::Error> {
    let is_known = |name: &str| {
        let (name, sub) = name.split_once('|').map_or((name, None), |(name, sub)| (name, Some(sub)));
        match (find(name.as_bytes()), sub) {
            (Some(_), None) => true,
            (Some(command), Some(sub)) => subcommands_of(command).is_some_and(|subs| subs.has(sub)),
            (None, _) => {
                name == "@all" || ALL.contains(&name) || NOT_OFFERED.iter().any(|(names, _)| names.contains(&name))
            }
        }
    };
    for rule in rules.iter().flat_map(|rule| rule.split(' ')) {
        let lower = rule.trim_start_matches('(').trim_end_matches(')').to_ascii_lowercase();
        let name =
            lower.strip_prefix(['+', '-']).filter(|_| !lower.starts_with("-role:") && !lower.starts_with("-right:"));
        if name.is_some_and(|name| name.contains(':') || !is_known(name)) {
            return Err(lc_acl::Error::rule(rule, "Unknown command or category name in ACL"));
        }
    }
    Ok(())
}

const FAST: &str = "append asking auth bzpopmax bzpopmin dbsize decr decrby discard echo exists expire expireat expiretime \
    get getdel getex getset hdel hello hexists hget hincrby hincrbyfloat hlen hmget hmset hset hsetnx hstrlen incr incrby \
    incrbyfloat lastsave role lolwut llen lpop lpush lpushx mget move multi persist pexpire pexpireat pexpiretime ping pttl publish quit readonly \
    readwrite renamenx reset rpop rpush rpushx sadd scard select setnx sismember smismember smove spop spublish srem strlen \
    time touch ttl type unlink unwatch watch xack xadd xautoclaim xclaim xdel xlen xsetid zadd zcard zcount zincrby \
    zlexcount zmscore zpopmax zpopmin zrank zrem zrevrank zscore bitfield_ro getbit pfadd hexpire hexpireat \
    hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl quota.add quota.create quota.info \
    quota.reserve ratelimit delifeq xackdel xdelex";
