//! `RECEIPT`: receipts, which state how each command was really answered.

use crate::arguments::{Args, is};
use crate::{Arity, Command, Engine, Error, Group, KeySpec, Reply, Run, Session};

pub(crate) static COMMAND: Command = Command {
    name: "receipt",
    arity: Arity::Exactly(1),
    group: Group::Consistency,
    keys: KeySpec::NONE,
    syntax: "ON | OFF | LAST",
    summary: "ON: every following reply is a list of the reply and its receipt. A receipt reports how many regions \
        have the write, the source and staleness of a read, the regions and bytes involved, the time waited, and the \
        reason for any fallback. LAST: returns the receipt of the previous command.",
    concurrent: "",
    run: Run::Transaction(run),
};

fn run(session: &mut Session, engine: &mut dyn Engine, args: Args<'_>) -> Result<Reply, Error> {
    match args[0] {
        word if is(word, "on") => session.receipts = true,
        word if is(word, "off") => session.receipts = false,
        word if is(word, "last") => return Ok(engine.receipt().reply()),
        _ => return Err(Error::Syntax),
    }
    Ok(Reply::OK)
}
