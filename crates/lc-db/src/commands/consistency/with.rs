//! `WITH`: runs one command with other consistency levels than its tables and its connection have, or once for each id.

use super::session::{ack, read};
use crate::arguments::{Args, int, is};
use crate::request_id::check_id;
use crate::session::TraceParent;
use crate::session::request_options::{QueuedWrite, RequestOptions};
use crate::{Arity, Command, Engine, Error, Group, KeySpec, Reply, Run, Session};

pub(crate) static COMMAND: Command = Command {
    name: "with",
    arity: Arity::AtLeast(1),
    group: Group::Consistency,
    // The position of the command depends on the words before it, which a key specification cannot express.
    keys: KeySpec::NONE,
    syntax: "[ACK level] [READ level] [ID id] [TRACEPARENT value] [RAWKEYS] [EDGE username time] command [argument ...]",
    summary: "Runs one read or write command with the given levels, which override those of its tables and its \
        connection. If a write with the same ID and the same first key was executed within the last hour, nothing is \
        executed and the first reply is returned, if the client may read it. An ID on MULTI or on a queued command \
        is the transaction's. TRACEPARENT makes the command a span of the caller's trace. RAWKEYS takes keys in their \
        stored form, for repairs. With EDGE, an edge sends a SET that a user has queued at that time, in Unix ms.",
    concurrent: "",
    run: Run::Transaction(run),
};

fn run(session: &mut Session, engine: &mut dyn Engine, args: Args<'_>) -> Result<Reply, Error> {
    // The other commands of a transaction must not run without this one, or without its id.
    run_asked(session, engine, args).inspect_err(|_| session.abort_transaction())
}

fn run_asked(session: &mut Session, engine: &mut dyn Engine, args: Args<'_>) -> Result<Reply, Error> {
    let Asked { options, parent, words } = parse(args)?;
    let name = words.first().ok_or(Error::Arity("with".into()))?;
    let is_allowed = |command: &Command| {
        matches!(command.run, Run::Read(_) | Run::Write(_))
            || command.name == "multi" && options.is_only_id() && parent.is_none()
    };
    if crate::commands::find(name).is_some_and(|command| !is_allowed(command)) {
        return Err(Error::caller(
            "WITH must be followed by a command that reads or writes keys; MULTI takes only an ID",
        ));
    }
    if let Some(parent) = parent {
        session.tally.set_trace_parent(parent);
    }
    session.with(options, words, engine)
}

/// The words of the command behind the options of `WITH`.
pub(crate) fn command_of(args: Args<'_>) -> Result<Args<'_>, Error> {
    parse(args).map(|asked| asked.words)
}

struct Asked<'a> {
    options: RequestOptions<'a>,
    parent: Option<&'a [u8]>,
    words: Args<'a>,
}

fn parse(words: Args<'_>) -> Result<Asked<'_>, Error> {
    let mut asked = Asked { options: RequestOptions::default(), parent: None, words };
    loop {
        match *asked.words {
            [word, level, ref rest @ ..] if is(word, "ack") => {
                once(asked.options.overrides.ack.replace(ack(level)?))?;
                asked.words = rest;
            }
            [word, level, ref rest @ ..] if is(word, "read") => {
                once(asked.options.overrides.read.replace(read(level)?))?;
                asked.words = rest;
            }
            [word, id, ref rest @ ..] if is(word, "id") => {
                check_id(id)?;
                once(asked.options.id.replace(id))?;
                asked.words = rest;
            }
            [word, value, ref rest @ ..] if is(word, "traceparent") => {
                TraceParent::parse(value).ok_or_else(|| {
                    Error::caller("TRACEPARENT must be 00-TRACE-SPAN-FLAGS, with 32, 16 and 2 lowercase hex digits")
                })?;
                once(asked.parent.replace(value))?;
                asked.words = rest;
            }
            [word, user, time, ref rest @ ..] if is(word, "edge") => {
                let user = std::str::from_utf8(user).map_err(|_| Error::Syntax)?;
                let queued_ms = u64::try_from(int(time)?).map_err(|_| Error::NotInteger)?;
                once(asked.options.queued.replace(QueuedWrite { user, queued_ms }))?;
                asked.words = rest;
            }
            [word, ref rest @ ..] if is(word, "rawkeys") => (asked.options.has_raw_keys, asked.words) = (true, rest),
            _ => return Ok(asked),
        }
    }
}

fn once<Level>(earlier: Option<Level>) -> Result<(), Error> {
    if earlier.is_some() { Err(Error::Syntax) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn a_write_with_an_id_is_done_once_in_every_region_that_knows_of_it() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        assert_eq!(
            [paris.run("WITH ID a INCR n"), paris.run("WITH ID a INCR n"), paris.run("WITH ID b INCR n")],
            ["1", "1", "2"]
        );
        tokyo.pull(&paris);
        assert_eq!([tokyo.run("WITH ID b INCR n"), tokyo.run("GET n")], ["2", "2"]);
        assert_eq!((paris.run("KEYS *"), paris.run("SCAN 0")), ("[n]".to_owned(), "[0 [n]]".to_owned()));
        paris.now_ms += 3_600_000;
        assert_eq!(paris.run("WITH ID a INCR n"), "3", "after an hour it is forgotten");
        assert_eq!(paris.run("WITH ID c GET n"), "3", "reads need none");
    }

    #[test]
    fn an_edge_sends_only_a_plain_set_of_an_existing_user() {
        let mut paris = Replica::new(1);
        assert_eq!([paris.run("WITH EDGE default 5 SET a 1"), paris.run("WITH EDGE ann 5 SET a 2")], ["OK", "DENIED"]);
        for rest in ["5 GET a", "5 SET a 3 GET", "-1 SET a 3", "5 MULTI", "5 ID x MULTI"] {
            assert!(paris.run(&format!("WITH EDGE default {rest}")).starts_with("ERR"), "{rest}");
        }
        assert_eq!([paris.run("GET a"), paris.run("ACL WHOAMI")], ["1", "default"]);
    }

    #[test]
    fn what_was_refused_or_changed_nothing_may_be_tried_again() {
        let mut paris = Replica::new(1);
        paris.run("SADD s x");
        assert!(paris.run("WITH ID a INCR s").starts_with("WRONGTYPE"));
        assert_eq!(paris.run("WITH ID a SREM s y"), "0");
        paris.run("SADD s y");
        assert_eq!([paris.run("WITH ID a SREM s y"), paris.run("WITH ID a SREM s y")], ["1", "1"]);
        let long = "x".repeat(200);
        assert!(paris.run(&format!("WITH ID {long} INCR n")).starts_with("ERR an ID must be 1 to 128 bytes"));
        assert_eq!(paris.run("WITH ID a ID b INCR n"), "ERR syntax error");
    }
}
