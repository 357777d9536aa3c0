//! `SESSION`: a token for everything that this connection has seen, and consistency levels that override those of the
//! tables.

use std::fmt::Display;

use lc_policy::{Ack, Read};

use crate::arguments::{Args, is};
use crate::commands::subcommand::{Subcommand, help};
use crate::{Arity, Command, Engine, Error, Group, KeySpec, Reply, Run, Session};

pub(crate) static COMMAND: Command = Command {
    name: "session",
    arity: Arity::AtLeast(1),
    group: Group::Consistency,
    keys: KeySpec::NONE,
    syntax: "TOKEN | RESUME token | RESET | ACK [level | TABLE] | READ [level | TABLE] | HELP",
    summary: "TOKEN: returns a token that covers everything this connection may have written or read. RESUME: later commands see every write that the token covers, whichever region made it. RESET: a new session, which has seen nothing. ACK, READ: overrides the tables' level for this connection. TABLE removes the override; without an argument, the current level is returned.",
    concurrent: "",
    run: Run::Transaction(run),
};

fn run(session: &mut Session, engine: &mut dyn Engine, args: Args<'_>) -> Result<Reply, Error> {
    let sub = Subcommand::new("SESSION", args);
    match sub.lower().as_str() {
        "token" => {
            sub.exactly::<0>()?;
            session.caller.token(engine).map(Reply::bulk)
        }
        "resume" => {
            let [token] = sub.exactly()?;
            session.resume(engine, token)?;
            Ok(Reply::OK)
        }
        "reset" => {
            sub.exactly::<0>()?;
            session.forget_session();
            Ok(Reply::OK)
        }
        "ack" => set_or_show(&sub, &mut session.caller.overrides.ack, ack),
        "read" => set_or_show(&sub, &mut session.caller.overrides.read, read),
        "help" => sub.exactly::<0>().map(|_| help(HELP)),
        _ => Err(sub.unknown()),
    }
}

fn set_or_show<Level: Display>(
    sub: &Subcommand<'_>,
    overrides: &mut Option<Level>,
    parse: fn(&[u8]) -> Result<Level, Error>,
) -> Result<Reply, Error> {
    match *sub.args {
        [] => Ok(overrides.as_ref().map_or(Reply::bulk("table"), |level| Reply::bulk(level.to_string()))),
        [level] => {
            *overrides = if is(level, "table") { None } else { Some(parse(level)?) };
            Ok(Reply::OK)
        }
        _ => Err(sub.wrong_count()),
    }
}

/// Reads the regions that must hold a write, as the `ack` dial.
pub(crate) fn ack(text: &[u8]) -> Result<Ack, Error> {
    text_of(text)?.parse::<Ack>().map_err(|error| Error::caller(error.to_string()))
}

/// Reads the freshness that reads must have, as the `read` dial.
pub(crate) fn read(text: &[u8]) -> Result<Read, Error> {
    text_of(text)?.parse::<Read>().map_err(|error| Error::caller(error.to_string()))
}

fn text_of(level: &[u8]) -> Result<&str, Error> {
    std::str::from_utf8(level).map_err(|_| Error::Syntax)
}

const HELP: &[&str] = &[
    "SESSION subcommand ...:",
    "TOKEN -- returns a token that covers everything this connection may have written or read",
    "RESUME token -- makes later commands see every write that the token covers",
    "RESET -- starts a new, empty session",
    "ACK [local | regions(n) | majority | all | TABLE] -- the acknowledgement level of this connection's writes",
    "READ [eventual | causal | session | bounded(500ms) | quorum(n) | strong | TABLE] -- the consistency level of this \
        connection's reads",
    "HELP -- this text",
];

#[cfg(test)]
mod tests;
