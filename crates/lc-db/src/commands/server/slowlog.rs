//! `SLOWLOG`: the latest slow commands of this node's clients.

use super::monitor::monitoring;
use crate::arguments::{Args, int};
use crate::commands::subcommand::{Subcommands, help};
use crate::{Arity, Command, Error, Excerpt, Group, Host, KeySpec, Reply, Run, Session};

pub(crate) static COMMAND: Command = Command {
    name: "slowlog",
    arity: Arity::AtLeast(1),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "GET [count] | LEN | RESET | HELP",
    summary: "Lists this node's commands that took longer than slowlog-log-slower-than. A user sees only commands on \
        keys that it may read.",
    concurrent: "",
    run: Run::Session(run),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "SLOWLOG",
    offered: &[
        ("get", Arity::Between(0, 1)),
        ("len", Arity::Exactly(0)),
        ("reset", Arity::Exactly(0)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[],
};

fn run(session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let (sub, log, user) = (SUBCOMMANDS.find(args)?, &monitoring(host)?.slow_log, session.principal(host));
    let is_visible = |excerpt: &Excerpt| user.as_ref().is_none_or(|user| excerpt.is_visible_to(user, &COMMAND, args));
    match sub.lower().as_str() {
        "get" => match sub.args.first().map_or(Ok(COUNT_DEFAULT), |count| int(count)) {
            Ok(count @ -1..) => Ok(Reply::Array(log.newest(usize::try_from(count).unwrap_or(usize::MAX), is_visible))),
            _ => Err(Error::caller("count should be greater than or equal to -1")),
        },
        "len" => Ok(Reply::count(log.count(is_visible))),
        "reset" if user.as_ref().is_some_and(|user| !user.may_observe(&COMMAND, args, None)) => {
            Err(Error::NoPerm(format!(
                "User {} has no permissions to reset the slow log: that needs read access to all keys and channels",
                session.user()
            )))
        }
        "reset" => {
            log.truncate(0);
            Ok(Reply::OK)
        }
        _ => Ok(help(HELP)),
    }
}

const COUNT_DEFAULT: i64 = 10;

const HELP: &[&str] = &[
    "SLOWLOG subcommand ...:",
    "GET [count] -- the newest 10 entries, or count, or all with -1: id, time, microseconds, command, address, name",
    "LEN -- the number of entries",
    "RESET -- removes all entries",
    "HELP -- this text",
];
