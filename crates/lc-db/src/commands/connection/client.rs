//! `CLIENT`: this connection and the others of this node.

use bytes::Bytes;

use crate::arguments::{Args, int, is, shown};
use crate::commands::subcommand::{Subcommand, Subcommands, help};
use crate::{Arity, Command, Error, Group, Host, KeySpec, Reply, Run, Session};

mod kill;
mod tracking;

pub(crate) static COMMAND: Command = Command {
    name: "client",
    arity: Arity::AtLeast(1),
    group: Group::Connection,
    keys: KeySpec::NONE,
    syntax: "ID | GETNAME | SETNAME name | SETINFO LIB-NAME name | SETINFO LIB-VER version | LIST [TYPE type] [ID id ...] | INFO | KILL filter ... | REPLY ON|OFF|SKIP | NO-EVICT ON|OFF | NO-TOUCH ON|OFF | UNBLOCK id [TIMEOUT | ERROR] | TRACKING ON|OFF [REDIRECT id] [PREFIX prefix] [BCAST] [OPTIN] [OPTOUT] [NOLOOP] | CACHING YES|NO | TRACKINGINFO | GETREDIR | PAUSE timeout [WRITE | ALL] | UNPAUSE | HELP",
    summary: "Lists, configures and closes the node's client connections.",
    concurrent: "",
    run: Run::Session(run),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "CLIENT",
    offered: &[
        ("id", Arity::Exactly(0)),
        ("getname", Arity::Exactly(0)),
        ("setname", Arity::Exactly(1)),
        ("setinfo", Arity::Exactly(2)),
        ("list", Arity::AtLeast(0)),
        ("info", Arity::Exactly(0)),
        ("kill", Arity::AtLeast(1)),
        ("reply", Arity::Exactly(1)),
        ("no-evict", Arity::Exactly(1)),
        ("no-touch", Arity::Exactly(1)),
        ("unblock", Arity::AtLeast(1)),
        ("tracking", Arity::AtLeast(1)),
        ("caching", Arity::Exactly(1)),
        ("trackinginfo", Arity::Exactly(0)),
        ("getredir", Arity::Exactly(0)),
        ("pause", Arity::Between(1, 2)),
        ("unpause", Arity::Exactly(0)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[],
};

fn run(session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    session.tracking.iter_mut().for_each(|tracking| tracking.keeps_exception = true);
    match sub.lower().as_str() {
        "id" => Ok(Reply::Int(session.id as i64)),
        "getname" if session.name.is_empty() => Ok(Reply::Nil),
        "getname" => Ok(Reply::Bulk(session.name.clone())),
        "setname" => set_name(session, sub.exactly()?),
        "setinfo" => set_info(session, sub.exactly()?),
        "list" => list(session, host, sub.args),
        "info" => Ok(Reply::Text(own_line(session, host))),
        "kill" => kill::run(session, host, sub.args),
        "reply" => reply(session, sub.exactly()?),
        "no-evict" | "no-touch" => on_or_off(sub.exactly()?),
        "tracking" => tracking::run(session, host, sub.args),
        "caching" => tracking::caching(session, sub.exactly()?),
        "trackinginfo" => Ok(tracking::info(session, host)),
        "getredir" => Ok(tracking::redirect(session)),
        "help" => Ok(help(HELP)),
        "unblock" => unblock(host, &sub),
        "pause" => pause(host, sub.args),
        "unpause" => host.pause_clients(None).map(|()| Reply::OK),
        _ => Err(sub.unknown()),
    }
}

fn set_name(session: &mut Session, [name]: [&[u8]; 1]) -> Result<Reply, Error> {
    session.name = checked_name(name, "Client names")?;
    Ok(Reply::OK)
}

fn set_info(session: &mut Session, [attribute, value]: [&[u8]; 2]) -> Result<Reply, Error> {
    match attribute {
        _ if is(attribute, "lib-name") => session.library.0 = checked_name(value, "lib-name")?,
        _ if is(attribute, "lib-ver") => session.library.1 = checked_name(value, "lib-ver")?,
        _ => return Err(Error::caller(format!("Unrecognized option '{}'", shown(attribute)))),
    }
    Ok(Reply::OK)
}

/// Checks a name for `CLIENT LIST`: printable and without blanks, because blanks separate its fields.
pub fn checked_name(name: &[u8], what: &str) -> Result<Bytes, Error> {
    if name.len() > NAME_BYTES_MAX {
        return Err(Error::TooLarge { what: "client name", bytes: name.len(), max: NAME_BYTES_MAX });
    }
    match name.iter().all(u8::is_ascii_graphic) {
        true => Ok(Bytes::copy_from_slice(name)),
        false => Err(Error::caller(format!("{what} cannot contain spaces, newlines or special characters."))),
    }
}

fn list(session: &Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let mut lines = host.clients();
    lines.iter_mut().filter(|(id, _)| *id == session.id).for_each(|(_, line)| *line = asking(line, "list"));
    match *args {
        [] => {}
        [word, kind] if is(word, "type") => {
            check_kind(kind)?;
            lines.retain(|_| is(kind, "normal"));
        }
        [word, ref ids @ ..] if is(word, "id") && !ids.is_empty() => {
            let ids = ids.iter().map(|id| int(id).map_err(|_| Error::caller("Invalid client ID")));
            let ids = ids.collect::<Result<Vec<i64>, Error>>()?;
            lines.retain(|(id, _)| ids.contains(&(*id as i64)));
        }
        _ => return Err(Error::Syntax),
    }
    Ok(Reply::Text(lines.into_iter().map(|(_, line)| line + "\n").collect()))
}

/// All clients are of type `normal`; the other types of Redis match no connection.
fn check_kind(kind: &[u8]) -> Result<(), Error> {
    match ["normal", "master", "replica", "slave", "pubsub"].iter().any(|known| is(kind, known)) {
        true => Ok(()),
        false => Err(Error::caller(format!("Unknown client type '{}'", shown(kind)))),
    }
}

fn own_line(session: &Session, host: &dyn Host) -> String {
    let line = host.client_line(session.id);
    line.map_or_else(|| format!("id={}\n", session.id), |line| asking(&line, "info") + "\n")
}

/// The entry of the calling connection. The node learns of its commands only after they are answered.
fn asking(line: &str, subcommand: &str) -> String {
    let now = |field: &str| match field.split_once('=') {
        Some(("cmd", _)) => format!("cmd=client|{subcommand}"),
        Some(("idle", _)) => "idle=0".to_owned(),
        _ => field.to_owned(),
    };
    line.split(' ').map(now).collect::<Vec<_>>().join(" ")
}

fn reply(session: &mut Session, [mode]: [&[u8]; 1]) -> Result<Reply, Error> {
    match mode {
        _ if is(mode, "on") => (session.silent, session.skip_this) = (false, false),
        _ if is(mode, "off") => session.silent = true,
        _ if is(mode, "skip") => session.skip_next = !session.silent,
        _ => return Err(Error::Syntax),
    }
    Ok(Reply::OK)
}

/// Both settings have no effect: no client is evicted, and every read counts as a use in a cache table.
fn on_or_off([choice]: [&[u8]; 1]) -> Result<Reply, Error> {
    if is(choice, "on") || is(choice, "off") { Ok(Reply::OK) } else { Err(Error::Syntax) }
}

fn pause(host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let is_all = match args.get(1) {
        Some(mode) if is(mode, "write") => false,
        Some(mode) if !is(mode, "all") => return Err(Error::caller("CLIENT PAUSE mode must be WRITE or ALL")),
        _ => true,
    };
    let timeout_ms = int(args[0]).map_err(|_| Error::caller("timeout is not an integer or out of range"))?;
    let timeout_ms = u64::try_from(timeout_ms).map_err(|_| Error::caller("timeout is negative"))?;
    host.pause_clients(Some((timeout_ms, is_all))).map(|()| Reply::OK)
}

fn unblock(host: &dyn Host, sub: &Subcommand<'_>) -> Result<Reply, Error> {
    let end = |id: &[u8], with_error| {
        let id = u64::try_from(int(id)?).unwrap_or_default();
        Ok(Reply::flag(host.unblock_client(id, with_error)))
    };
    match *sub.args {
        [id] => end(id, false),
        [id, how] if is(how, "timeout") || is(how, "error") => end(id, is(how, "error")),
        [_, _] => Err(Error::caller("CLIENT UNBLOCK reason should be TIMEOUT or ERROR")),
        _ => Err(Error::caller(format!(
            "unknown subcommand or wrong number of arguments for '{}'. Try CLIENT HELP.",
            shown(sub.name)
        ))),
    }
}

/// `CLIENT LIST` contains the name of every connection.
const NAME_BYTES_MAX: usize = 4096;

const HELP: &[&str] = &[
    "CLIENT subcommand ...:",
    "ID, INFO, GETNAME -- returns this connection's id, details or name",
    "SETNAME name, SETINFO LIB-NAME name, SETINFO LIB-VER version -- sets the details that CLIENT LIST shows",
    "LIST [TYPE normal] [ID id ...] -- lists the connections of this node, one per line",
    "KILL address -- closes a connection",
    "KILL [ID id] [ADDR address] [LADDR address] [USER user] [TYPE type] [SKIPME yes|no] -- closes all matching \
        connections and returns their number",
    "REPLY ON|OFF|SKIP -- turns replies on or off",
    "NO-EVICT ON|OFF, NO-TOUCH ON|OFF -- accepted and ignored",
    "UNBLOCK id [TIMEOUT|ERROR] -- unblocks a connection; returns 1 if it was blocked",
    "TRACKING ON|OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP] -- sends invalidations for a \
        client-side cache",
    "CACHING YES|NO -- tracks the keys of the next command in OPTIN mode, or skips them in OPTOUT mode",
    "TRACKINGINFO, GETREDIR -- returns this connection's tracking options, or its redirect target",
    "PAUSE timeout [WRITE|ALL], UNPAUSE -- delays the writes or all commands of this node's Redis clients",
    "HELP -- this text",
];

#[cfg(test)]
mod tests;
