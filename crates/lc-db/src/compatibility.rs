//! The compatibility page: every offered command with the result of concurrent uses, and the commands that are left
//! out, with the reason.

use std::fmt::Write;

use crate::command_spec::{Command, Group};
use crate::commands::{COMMANDS, NOT_OFFERED};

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
    let headings = ["command", "arguments", "what it does", "what concurrent uses in several regions become"];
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

Lightcone speaks RESP2 and RESP3 and offers the COUNT commands below as Redis 7 does: within one region a client sees
the same replies, error texts and edge cases. Every region takes writes at once; the last column says what commands that
ran in several regions, before these had heard of each other, become once they have. A command that is not offered
answers an error that says so.

This page is generated from the catalogue in `crates/lc-db/src/commands.rs`, and a test keeps it equal;
`UPDATE=1 cargo nextest run -p lc-db compatibility` writes it anew.
";

const APPLICATIONS: &str = "
## Applications

These run unchanged, with programs in two regions at once; versions are in `tests/requirements.txt` and `tests/clients/node/package.json`. Declare the table first, with the region that most programs are near to:

```sh
lightcone table create db1 --preset active-passive --home eu-west --ack 'regions(2)' --ack-timeout-ms 10000    # for redis://HOST:7001/1
```

Without a home, workers of two regions [do most jobs twice](../guides/queues.md#which-table-for-a-queue), a lock can have an owner in each region, and a limit lets too many pass.

| queue | table with a home | of 1,000 jobs: lost | done twice | more than 5 s late | the latest |
| --- | --- | ---: | ---: | ---: | ---: |
| Celery, broker and results | `db1` | 0 | 0 | 23 | 9.8 s |
| RQ | `db1` | 0 | 0 | 57 | 13.9 s |
| Dramatiq | `db1` | 0 | 0 | 9 | 8.6 s |
| Huey | `db1` | 0 | 0 | 12 | 8.4 s |
| arq | `db1` | 0 | 0 | 106 | 10.2 s |
| SAQ | `db1` | 0 | 12 | 13 | 7.6 s |
| taskiq | `db1` | 0 | 0 | 38 | 11.3 s |
| BullMQ | `bull` | 0 | 0 | 10 | 8.6 s |
| Bull | `bull` | 0 | 0 | 11 | 9.1 s |
| Bee-Queue | `bq` | 0 | 0 | 13 | 8.4 s |

| application | table with a home | of 1,000 operations each | longest wait |
| --- | --- | --- | ---: |
| redis-py's `Lock`, django-redis' locks, redlock | the first part of the lock's name | never two owners; 100 locks ran out after 5 s | 17.7 s |
| pottery's Redlock | `redlock` | the same | 14.2 s |
| limits, Flask-Limiter, with all three strategies | their `key_prefix` | exactly the allowed requests pass | 6.6 s |
| rate-limiter-flexible, express-rate-limit | `rlflx`, `rl` | the same | 6.8 s |
| django-redis as a cache | none | no page lost or wrong | 0.8 s |
| channels_redis, core layer | `asgi` | no message lost | 6.6 s |
| socket.io's streams adapter | `db1` | no message lost | 6.8 s |
| channels_redis' pubsub layer, python-socketio, socket.io's plain and sharded adapters | none | 26 messages lost, all to the cut between their regions; none twice or out of order | 0.7 s |

`cargo xtask applications` measures this on two cores. All applications run at once in us-east and ap-northeast, each with three operations a second and more around each fault: us-east is cut from the
home for 5 s, then from ap-northeast; the home is killed, us-east takes over (`--successors`), and the home is started again. A tenth of the jobs fail at first, a tenth are delayed. No library reports an error.

- **Results by message.** Celery, SAQ and Bee-Queue hear of a job's result by a message, which a cut may drop: wait some seconds, and look again.
- **SAQ** may begin a job anew that a worker far away has just taken.
- **Workers belong near the home.** RQ asks it some ten times for each job, and runs with 14 workers in each region here.
- **Errors** come after [longer cuts](../concepts/home-regions.md#errors). Programs in a region that is lost lose their connections.
";

const CLUSTER_MODE: &str = "
## Clients in cluster mode

Such a client asks a Redis Cluster which node has which of its 16,384 slots before it sends anything. A node that is told to answers that it has
all of them, so these clients connect as they are: ioredis (`Cluster`), node-redis (`createCluster`) and redis-py (`RedisCluster`, also of
`redis.asyncio`) are tried by `cargo xtask clients`.

```sh
redis-cli -p 7001 CONFIG SET cluster-enabled yes     # until the node stops; for good: cluster_enabled = true under [resp] in node.toml
```

- It is off at first, because StackExchange.Redis, rueidis, valkey-go and RedisInsight turn to cluster mode by themselves once `CLUSTER` is answered.
  The first three then refuse commands over keys of several slots, as most clients in cluster mode do; the node itself takes them.
- The answer names the address at which the client's connection has reached the node. Behind address translation, such as a published port of a
  container, that is not where the client can connect: give it the right address by `natMap` (ioredis), `nodeAddressMap` (node-redis) or
  `address_remap` (redis-py).
- A client stays with the one node that has answered. Nodes of other regions are not in its map.
";

const DIFFERENT: &str = "
## Differences

`cargo xtask compare` sends random commands with all of the options above to Redis 7.0 and to one region. Replies differ in nothing but this:

| difference | what it is, and why |
| --- | --- |
";

/// Differences from Redis that a client may notice in a single region. The program in `tests/compare` refers to each by
/// its name.
const DIFFERENCES: &[(&str, &str)] = &[
    (
        "facts about the server",
        "`INFO`, `HELLO`, `TIME`, `COMMAND`, `CONFIG GET`, `FUNCTION DUMP` and `STATS`, `CLIENT ID`, `INFO` and `LIST`, and every `HELP` speak of this node.",
    ),
    (
        "options of later versions",
        "`ZRANK` and `ZREVRANK` take `WITHSCORE`, `CLIENT` takes `SETINFO` and `NO-TOUCH`, and `COMMAND GETKEYS` a command without arguments, as Redis 7.2 does. `XREAD` with too few ids names itself.",
    ),
    (
        "texts that are no decimal number",
        "Redis reads scores as C does: hexadecimal ones, and in ranges blanks before a number, or nothing at all for 0. Here they are refused: whoever sends them has usually made a mistake.",
    ),
    (
        "several mistakes in one command",
        "A command that is wrong in two ways is refused for one of them, which may be the other one than in Redis; so is an option's name where `ZINCRBY` wants a number.",
    ),
    (
        "digits of scores",
        "A score is written with the fewest digits that stand for it, as by Redis 7.2, and not with 17; 0 never has a minus.",
    ),
    (
        "sums of decimals",
        "`INCRBYFLOAT` and `HINCRBYFLOAT` add exactly, so that all regions get the same digits; Redis rounds: it shows -5009.5299999999999998 where the sum is -5009.53. Beyond 38 digits both round, and Redis holds larger numbers.",
    ),
    (
        "cursors",
        "A cursor is a place in the order of hashes, the same for every node of every region, and a page may be longer or shorter. One that no node gave may find nothing.",
    ),
    (
        "encodings",
        "`OBJECT ENCODING` goes by the size of a value alone, `REFCOUNT` is 1, and `FREQ` says that accesses are not counted.",
    ),
    (
        "streams",
        "Ids that the node makes have a long second part, `XTRIM` with `~` is exact, `XSETID` does not go back behind an entry that was there, and `XINFO` knows `lag` where Redis does not. See also [queues and streams](../guides/queues.md).",
    ),
    ("databases", "Database 0 shows the keys of the others, too, as those of tables `db1` to `db15`."),
    (
        "errors of scripts",
        "They have the same code, and other words behind it: Redis names the line and the script's SHA-1. See also [scripts and messages](../guides/scripts.md).",
    ),
];

const LEFT_OUT: &str = "
## Not offered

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
        assert!(written == page, "docs/reference/commands.md is not what the catalogue gives; UPDATE=1 writes it anew");
    }
}
