//! The compatibility page: every offered command with the result of concurrent uses, and the commands that are left
//! out, with the reason.

use std::fmt::Write;

use crate::command_spec::{Command, Group};
use crate::commands::{COMMANDS, NOT_OFFERED, subcommands_of};

/// Renders `docs/reference/commands.md` from the catalogue.
pub fn compatibility_page() -> String {
    let mut page = INTRODUCTION.replace("COUNT", &COMMANDS.len().to_string());
    for group in Group::ALL {
        push_group(&mut page, group);
    }
    page.push_str(APPLICATIONS);
    page.push_str(CLUSTER_MODE);
    page.push_str(DIFFERENT);
    DIFFERENCES.iter().for_each(|(name, why)| push_row(&mut page, &[name, why]));
    page.push_str(LEFT_OUT);
    for (names, why) in NOT_OFFERED {
        let names: Vec<String> = names.iter().map(|name| format!("`{}`", name.to_ascii_uppercase())).collect();
        push_row(&mut page, &[&names.join(" "), why]);
    }
    for command in COMMANDS {
        for (names, why) in subcommands_of(command).map_or(&[][..], |subcommands| subcommands.left_out) {
            let names: Vec<String> =
                names.iter().map(|name| format!("`{} {name}`", command.name).to_uppercase()).collect();
            push_row(&mut page, &[&names.join(" "), why]);
        }
    }
    page
}

fn push_group(page: &mut String, group: Group) {
    let mut commands: Vec<&Command> = COMMANDS.iter().copied().filter(|command| command.group == group).collect();
    if commands.is_empty() {
        return;
    }
    commands.sort_by_key(|command| command.name);
    // Writing to a String cannot fail.
    let _ = write!(page, "\n## {}\n\n", capitalised(group.name()));
    let merges = commands.iter().any(|command| !command.concurrent.is_empty());
    let headings = ["command", "arguments", "description", "result of concurrent use in several regions"];
    let columns = if merges { 4 } else { 3 };
    push_row(page, &headings[..columns]);
    push_row(page, &["---"; 4][..columns]);
    for command in commands {
        let syntax = if command.syntax.is_empty() { String::new() } else { format!("`{}`", command.syntax) };
        let name = format!("`{}`", command.name.to_ascii_uppercase());
        push_row(page, &[name.as_str(), &syntax, command.summary, command.concurrent][..columns]);
    }
}

fn push_row(page: &mut String, cells: &[&str]) {
    for cell in cells {
        page.push('|');
        if !cell.is_empty() {
            // An unescaped bar would start another cell, even between backticks.
            let _ = write!(page, " {} ", cell.replace('|', "\\|"));
        }
    }
    page.push_str("|\n");
}

fn capitalised(text: &str) -> String {
    let (first, rest) = text.split_at(text.len().min(1));
    first.to_ascii_uppercase() + rest
}

const INTRODUCTION: &str = "\
# Compatibility with Redis

Lightcone speaks RESP2 and RESP3 and implements the COUNT commands below as Redis 7 does. By default, a client in any
region sees the same replies, error messages and edge cases. The last column is for active-active tables: it gives the merged
result when commands run concurrently in several regions, before the regions have received each other's writes. An
unsupported command returns an error that says so.

This page is generated from the command list in `crates/lc-db/src/commands.rs`, and a test checks that it is current.
`UPDATE=1 cargo xtask test lc-db compatibility` regenerates it.
";

const APPLICATIONS: &str = "
## Applications

These libraries run unchanged on the default table, with clients in two regions at once. The tested versions are in
`tests/requirements.txt` and `tests/clients/node/package.json`. In an active-active table, workers in two regions
[run most jobs twice](../guides/queues.md#choosing-a-table-for-a-queue), a lock can have an owner in each region, and a rate
limiter admits too many requests.

| libraries | what the test requires |
| --- | --- |
| Celery, RQ, Sidekiq, Dramatiq, Huey, arq, SAQ, taskiq, BullMQ, Bull, Bee-Queue, a consumer group | every job is done once, and not before it is due |
| redis-py's `Lock`, django-redis' locks, redlock, pottery's Redlock | a lock never has two owners |
| limits, Flask-Limiter, rate-limiter-flexible, express-rate-limit, a count kept with `WATCH` | exactly the allowed requests pass |
| django-redis as a cache | every region reads the latest page |
| channels_redis' core layer, socket.io's streams adapter | no message is lost |
| channels_redis' pubsub layer, python-socketio, socket.io's plain and sharded adapters | only a partition between their regions loses a message; none comes twice or out of order |

`cargo xtask applications` runs them in us-east and ap-northeast, with the home in eu-west. First us-east is partitioned from the
home for 5 s, then from ap-northeast. Then the home is killed, and later restarted. A tenth of the jobs fail on their first
attempt, and a tenth are delayed. No library may report an error. `tests/applications/measure_libraries.py` prints their delays.

- **Results sent by pub/sub.** Celery, SAQ and Bee-Queue receive a job's result as a message, which a network partition
  may drop. Wait a few seconds, then query the result again.
- **SAQ** may restart a job that a distant worker has just taken.
- **Run workers near the home region.** RQ makes about ten requests to the home for each job. It runs with 14 workers
  per region in this test.
- **Errors** occur after [longer partitions](../concepts/home-regions.md#errors). Clients in a failed region lose their
  connections.
";

const CLUSTER_MODE: &str = "
## Clients in cluster mode

Before it sends commands, a client in cluster mode asks which node owns each of the 16,384 Redis Cluster slots. With
`cluster-enabled` set, a node replies that it owns all slots, so these clients connect unchanged. With
[shards](../operate/shards.md), it names the owner of each slot. `cargo xtask clients`
tests ioredis (`Cluster`), node-redis (`createCluster`) and redis-py (`RedisCluster`, also in `redis.asyncio`).

```sh
redis-cli -p 7001 CONFIG SET cluster-enabled yes     # until the node stops; permanently: cluster_enabled = true under [resp] in node.toml
```

- The setting is off by default, because StackExchange.Redis, rueidis, valkey-go and RedisInsight switch to cluster mode
  automatically when `CLUSTER` succeeds. The first three then refuse commands whose keys span several slots, as most
  clients in cluster mode do. The node itself accepts such commands until shards are enabled.
- Over TLS, the reply contains the host name that the client sent in its handshake, so that the certificate matches.
  Otherwise it contains the address at which the client's connection reached the node. Behind address translation, such as
  a container's published port, the client cannot connect to that address. Map it to the right address with `natMap`
  (ioredis), `nodeAddressMap` (node-redis) or `address_remap` (redis-py).
- A client stays with the node that replied. Its slot map contains no nodes of other regions.
";

const DIFFERENT: &str = "
## Differences

`cargo xtask compare` sends random commands, with all of the options above, to Redis 7.0 and to one region. The replies
differ only in these ways:

| difference | what it is, and why |
| --- | --- |
";

/// Differences from Redis that a client may notice in a single region. The program in `tests/compare` refers to each by
/// its name.
const DIFFERENCES: &[(&str, &str)] = &[
    (
        "server information",
        "`INFO`, `HELLO`, `TIME`, `COMMAND`, `CONFIG GET`, `FUNCTION DUMP` and `STATS`, `CLIENT ID`, `INFO` and `LIST`, the [monitoring commands](../operate/redis-tools.md), `LOLWUT` and every `HELP` describe this node.",
    ),
    (
        "options of later versions",
        "`ZRANK` and `ZREVRANK` take `WITHSCORE`, `CLIENT` takes `SETINFO` and `NO-TOUCH`, and `COMMAND GETKEYS` a command without arguments, as Redis 7.2 does. `XREAD` with too few ids names itself. `HSCAN` takes `NOVALUES` and `XREAD` the id `+`, as in Redis 7.4, and `BITOP` has the operations of Redis 8.2. `COMMAND GETKEYSANDFLAGS` accepts a `PFMERGE` without sources, as Redis 8.8 does.",
    ),
    (
        "malformed decimal numbers",
        "Redis parses scores as C does: it accepts hexadecimal scores and, in ranges, leading blanks or an empty string for 0. Lightcone rejects these, because they are usually mistakes.",
    ),
    (
        "several errors in one command",
        "A command with two errors is rejected for one of them, which may not be the one that Redis reports. The error may also differ when `ZINCRBY` gets an option name instead of a number.",
    ),
    (
        "digits of scores",
        "A score or a coordinate is printed with the fewest digits that represent it, as in Redis 7.2, instead of 17 digits. 0 never has a minus sign.",
    ),
    (
        "bytes of a HyperLogLog",
        "`GET` returns the same registers in a format that Redis reads, but never with a cached count.",
    ),
    (
        "sums of decimals",
        "`INCRBYFLOAT` and `HINCRBYFLOAT` add exactly, so that all regions get the same digits; Redis rounds: it shows -5009.5299999999999998 where the sum is -5009.53. Beyond 38 digits both round, and Redis holds larger numbers.",
    ),
    (
        "cursors",
        "A cursor is a position in hash order, valid on every node in every region. A page may be longer or shorter than in Redis. A cursor that no node returned may find nothing.",
    ),
    (
        "encodings",
        "`OBJECT ENCODING` depends only on the size of the value, `REFCOUNT` is 1, and `FREQ` works only in cache tables. `DUMP` uses the plain encodings, so its bytes differ.",
    ),
    (
        "streams",
        "Generated ids have a long second part, `XTRIM` with `~` is exact, `XSETID` cannot move back before an entry that has existed, and `XINFO` reports `lag` in cases where Redis does not. See also [queues and streams](../guides/queues.md).",
    ),
    (
        "databases",
        "In database 0, the key `db1:x` is the key `x` of database 1. `KEYS` and `SCAN` list it only if their pattern begins with `db1:`.",
    ),
    (
        "script errors",
        "The error code is the same, but the message differs: Redis names the line and the script's SHA-1. See also [scripts and messages](../guides/scripts.md).",
    ),
];

const LEFT_OUT: &str = "
Fields of a hash, and members of a set that are not all integers, come in hash order instead of insertion order: regions
insert them in different orders. Keys and values have [size limits](limits.md).

## Unsupported commands

| commands | why |
| --- | --- |
";

#[cfg(test)]
mod tests {
    use super::compatibility_page;

    #[test]
    fn the_page_in_the_docs_is_the_one_that_the_catalogue_gives() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/commands.md");
        let page = compatibility_page();
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(path, &page).expect("write the page");
        }
        let written = std::fs::read_to_string(path).unwrap_or_default();
        assert!(written == page, "docs/reference/commands.md is out of date: run this test with UPDATE=1");
    }
}
