//! Generates `docs/reference/errors.md`, and checks that it lists every error code of both protocols.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use lc_crdt::RowError;
use lc_db::Error;

use super::{Kind, Problem};

/// One error code of the Redis protocol.
struct RespError {
    /// An error with this code. The page takes the code and its HTTP equivalent from it.
    example: Error,
    meaning: &'static str,
    applied: &'static str,
    next_step: &'static str,
}

fn row(example: Error, meaning: &'static str, applied: &'static str, next_step: &'static str) -> RespError {
    RespError { example, meaning, applied, next_step }
}

impl RespError {
    fn code(&self) -> String {
        self.example.line().split(' ').next().unwrap_or_default().to_owned()
    }
}

/// Errors that depend on the state of the node or the cluster.
fn cluster_errors() -> Vec<RespError> {
    let text = String::new;
    vec![
        row(
            Error::NoHome(text()),
            "The key's primary is unreachable, is changing, has no lease, or is still fetching the record; or the \
            reply depends on a write that is not committed.",
            "no",
            "Retry after a short pause.",
        ),
        row(
            Error::Unknown(text()),
            "The write was forwarded and no reply arrived in time, its reply was not stored, or its primary failed over. Unless \
             the command begins with `WITH`, the node [closes the connection](../concepts/home-regions.md#errors) instead.",
            "perhaps, even later",
            "Retry if the write has an id or is idempotent. Otherwise read first.",
        ),
        row(
            Error::NoAck { have: 1, need: 2, ack: "all".into(), waited_ms: 0 },
            "Too few regions or zones acknowledged the write in time. The message says how many did.",
            "yes, but in a table with a home a failover can discard it",
            "Retry only if the write has an id or is idempotent. See [After NOACK](../concepts/consistency.md#after-noack).",
        ),
        row(
            Error::NoQuorum { have: 1, need: 2, waited_ms: 0, silent: "".into() },
            "Too few regions answered a quorum read. The message names the missing regions.",
            "no",
            "Retry, or read with a smaller quorum.",
        ),
        row(
            Error::Stale(text()),
            "No reachable region is known to be fresh enough. The message names the source of the stale writes, and their age.",
            "no",
            "Retry, or use a larger bound.",
        ),
        row(
            Error::Behind(text()),
            "This node lacks writes that the session has seen or that a context includes. The message names them.",
            "no",
            "Retry, return to a region that has the writes, or give up the guarantee with `SESSION RESET`.",
        ),
        row(
            Error::Unavailable(text()),
            "The node cannot serve the command now. For example, it is stopping or catching up, its clock is wrong, or its disk \
             is too slow.",
            "no, unless the message says that the write was executed, is not undone, or was waiting for acknowledgements",
            "Retry shortly, or use another node. A read of keys that are being copied may succeed with `eventual`.",
        ),
        row(
            Error::DiskFull(text()),
            "The node's [disk is full](../operate/disk.md), or nearly full. Reads continue.",
            "no, unless the message says that the write is not undone",
            "Use another node, or retry once there is free space.",
        ),
        row(
            Error::Rows(RowError::Corrupt(text())),
            "The record cannot be read: it is corrupt, or the node is fetching it after a disk repair.",
            "no",
            "Retry shortly, or use another region. If no other region has the record, restore a backup.",
        ),
        row(
            Error::NotYet(text()),
            "The command needs a [format level](../operate/upgrade.md#completing-the-upgrade) that the cluster has not reached.",
            "no",
            "Retry after every node has been upgraded.",
        ),
    ]
}

/// Refusals of bounded counters.
fn quota_errors() -> Vec<RespError> {
    vec![
        row(
            Error::Raised("NOSHARE".to_owned()),
            "A [bounded counter](../guides/quotas.md) has enough units, but this node's share does not.",
            "no",
            "Retry on the same node, with the option `WAIT`.",
        ),
        row(
            Error::Raised("SOLDOUT".to_owned()),
            "All shares of a bounded counter together have fewer units than requested.",
            "no",
            "Request fewer units, or add units.",
        ),
        row(
            Error::Raised("NOQUOTA".to_owned()),
            "The bounded counter does not exist, or its creation has not reached this node.",
            "no",
            "Run `QUOTA.CREATE`, which is safe to repeat.",
        ),
    ]
}

/// Errors in the request that only Lightcone has.
fn request_errors() -> Vec<RespError> {
    vec![
        row(
            Error::Elsewhere { table: "".into(), held_by: "".into(), here: "".into() },
            "The table's [placement](../concepts/placement.md) excludes this region.",
            "no",
            "Connect to a region that the message names.",
        ),
        row(
            Error::CrossHome(String::new()),
            "The keys have different primaries, and their tables or the command do not allow a transaction over them.",
            "no",
            "Use consensus tables and declare a script's keys, or send one write for each primary.",
        ),
        row(Error::Moved(0), "The node does not know yet which shard owns the key's slot.", "no", "Retry."),
        row(
            Error::Conflict(String::new()),
            "`RESOLVE` was given a context that covers only some of a counter's increments.",
            "no",
            "Retry with the context in the message.",
        ),
        row(
            Error::Token(String::new()),
            "The session token is malformed, is from another cluster, or covers writes that do not exist. Or its signing key has \
             been [rotated](../operate/control-plane.md#rotating-the-session-token-key) twice since it was issued.",
            "no",
            "Start a new session.",
        ),
        row(
            Error::TooLarge { what: "", bytes: 0, max: 0 },
            "A key, value, transaction or reply exceeds its [limit](limits.md).",
            "no",
            "Send or request less at a time.",
        ),
    ]
}

/// Errors that mean the same as in Redis.
fn redis_errors() -> Vec<RespError> {
    let raised = |code: &str| Error::Raised(code.to_owned());
    vec![
        row(
            Error::Syntax,
            "The command is invalid or unsupported, a script failed, or a key names no home region.",
            "no",
            "Correct the command.",
        ),
        row(
            raised("CROSSSLOT"),
            "The keys are in several slots, and the client, the command or a table does not support transactions across shards.",
            "no",
            "Give the keys the same hash tag, use consensus tables, or send one command for each key.",
        ),
        row(
            raised("CLUSTERDOWN"),
            "A cluster client has asked a new shard for the slot map too early.",
            "no",
            "Retry.",
        ),
        row(
            raised("MOVED"),
            "A cluster client has used a key of another shard.",
            "no",
            "Send the command to the node that the message names.",
        ),
        row(Error::WrongType, "The key holds a value of another type.", "no", "Use a command for that type."),
        row(
            Error::ExecAbort,
            "A command was refused while the transaction was queued.",
            "no",
            "Correct that command, and send the transaction again.",
        ),
        row(Error::NoAuth, "The connection is not authenticated.", "no", "Send `AUTH` first."),
        row(Error::WrongPass, "The user name or password is wrong.", "no", "Correct the credentials."),
        row(
            Error::NoPerm(String::new()),
            "The [user](../operate/users.md) lacks a permission. The message names the rule.",
            "no",
            "Change the user's rules, or connect to a region where they apply.",
        ),
        row(Error::NoProto, "`HELLO` requested an unsupported protocol version.", "no", "Use version 2 or 3."),
        row(raised("NOSCRIPT"), "The script is not in this node's cache.", "no", "Send the script with `EVAL`."),
        row(raised("NOTBUSY"), "There is no running script or function to kill.", "no", "None."),
        row(raised("NOGROUP"), "The stream or its consumer group does not exist.", "no", "Run `XGROUP CREATE` first."),
        row(raised("BUSYGROUP"), "The consumer group already exists.", "no", "Use the existing group."),
        row(raised("BUSYKEY"), "`RESTORE` names a key that exists.", "no", "Pass `REPLACE`."),
        row(raised("INVALIDOBJ"), "The string is a corrupt HyperLogLog value.", "no", "Delete or replace the key."),
        row(raised("UNBLOCKED"), "`CLIENT UNBLOCK` ended a blocking command.", "no", "Retry if needed."),
    ]
}

/// Whether a write that got this error was applied, and whether to retry it.
fn http_outcome(kind: Kind) -> (&'static str, &'static str) {
    const LATER: &str = "after `Retry-After`";
    const IF_SAFE: &str = "with an `Idempotency-Key`, or if the request is idempotent";
    match kind {
        Kind::CONFLICT | Kind::CHANGED => ("no", "after reading the current state"),
        Kind::REPAIR_UNDER_WAY | Kind::CATCHING_UP => ("no", "after the transfer, if still needed"),
        Kind::ELSEWHERE => ("no", "in another region"),
        Kind::STOPPED | Kind::CURSOR_EXPIRED => ("no", "at another node"),
        Kind::UNAVAILABLE => ("no, unless `detail` says otherwise", LATER),
        Kind::INTERNAL | Kind::TIMEOUT | Kind::UNKNOWN => ("perhaps", IF_SAFE),
        Kind::NO_ACK => ("yes", IF_SAFE),
        Kind::TOO_MANY_TRIES
        | Kind::UNREACHABLE
        | Kind::RETRY
        | Kind::BUSY
        | Kind::NO_QUORUM
        | Kind::STALE
        | Kind::BEHIND
        | Kind::NO_SHARE
        | Kind::NO_HOME => ("no", LATER),
        Kind::NOT_YET | Kind::NOT_OFFERED => ("no", "no"),
        _ if kind.status.is_client_error() && kind.retry_after_s.is_none() => ("no", "no"),
        _ => panic!("add the outcome of `{}` to the error reference", kind.code),
    }
}

fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    let sections = [
        ("Cluster errors", cluster_errors()),
        ("Quota errors", quota_errors()),
        ("Request errors", request_errors()),
        ("Redis errors", redis_errors()),
    ];
    for (title, errors) in sections {
        let _ = writeln!(page, "\n### {title}\n\n| code | meaning | write applied? | next step | HTTP |");
        page.push_str("| --- | --- | --- | --- | --- |\n");
        for error in errors {
            let (code, http) = (error.code(), Problem::from(error.example).code);
            let RespError { meaning, applied, next_step, .. } = error;
            let _ = writeln!(page, "| `{code}` | {meaning} | {applied} | {next_step} | `{http}` |");
        }
    }
    page.push_str(HTTP);
    for kind in Kind::ALL {
        let (applied, retry) = http_outcome(*kind);
        let _ =
            writeln!(page, "| `{}` | {} | {} | {applied} | {retry} |", kind.code, kind.status.as_str(), kind.meaning);
    }
    page
}

const INTRODUCTION: &str = "# Error codes

This page lists every error code of the Redis protocol and the HTTP API. Codes are stable, so programs can match on them.
Messages are for people, and may change between releases. [Timeouts and retries](../concepts/retries.md) explains how an id
makes a retry safe.

The page is generated by `crates/lc-http/src/errors/reference.rs`, and a test checks that it is current and complete.
`UPDATE=1 cargo xtask test lc-http errors::reference` regenerates it.

## Redis protocol

The code is the first word of an error reply. If the connection closes before a reply arrives, the write may have been
applied. A script can also return errors with codes of its own. In the reply to `EXEC`, an error in place of one command's
result applies only to that command.
";

const HTTP: &str = "
## HTTP API

An error response has the type `application/problem+json`. Its `code` is stable, and its `detail` is a human-readable
explanation. If a retry may succeed shortly, `Retry-After` says when to send it.

| code | status | meaning | write applied? | retry? |
| --- | --- | --- | --- | --- |
";

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The error codes at the start of the first string literal after each `marker`.
fn codes_after(source: &str, marker: &str) -> Vec<String> {
    let literal = |rest: &str| {
        let text = rest.trim_start_matches("format!(").trim_start().strip_prefix('"')?;
        Some(text.chars().take_while(char::is_ascii_uppercase).collect::<String>())
    };
    source.split(marker).skip(1).filter_map(literal).filter(|code| !code.is_empty()).collect()
}

/// Collects the codes that the sources below `path` raise as text, outside their tests.
fn collect_raised(path: &Path, codes: &mut BTreeSet<String>) {
    if path.is_dir() {
        let entries = std::fs::read_dir(path).expect("list the sources");
        entries.for_each(|entry| collect_raised(&entry.expect("list the sources").path(), codes));
    } else if !path.ends_with("tests.rs") {
        let source = std::fs::read_to_string(path).expect("read a source file");
        codes.extend(codes_after(source.split("mod tests {").next().unwrap_or_default(), "Error::Raised("));
    }
}

#[test]
fn every_resp_error_code_is_listed() {
    let source = std::fs::read_to_string(format!("{ROOT}/crates/lc-db/src/error.rs")).expect("read the errors");
    let mut used: BTreeSet<String> = codes_after(&source, "=> ").into_iter().collect();
    // This code never leaves the node.
    used.remove(Error::Later.code());
    for name in ["lc-db", "lc-member", "lc-node", "lc-resp"] {
        collect_raised(Path::new(&format!("{ROOT}/crates/{name}/src")), &mut used);
    }
    let listed = [cluster_errors(), quota_errors(), request_errors(), redis_errors()];
    assert_eq!(listed.iter().flatten().map(RespError::code).collect::<BTreeSet<_>>(), used);
}

#[test]
fn the_error_reference_is_current() {
    let (path, page) = (format!("{ROOT}/docs/reference/errors.md"), page());
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &page).expect("write the page");
    }
    let written = std::fs::read_to_string(path).unwrap_or_default();
    assert!(written == page, "docs/reference/errors.md is out of date: run this test with UPDATE=1");
}
