//! `RESOLVE`: replaces the concurrent values that the client has read by one value.

use lc_core::Dot;
use lc_crdt::Merge;

use crate::arguments::Args;
use crate::expiry_arguments::expiry;
use crate::{Arity, Command, Context, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static COMMAND: Command = Command {
    name: "resolve",
    arity: Arity::AtLeast(3),
    group: Group::Consistency,
    keys: KeySpec::FIRST,
    syntax: "key context value [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
    summary: "Replaces exactly the values in the given context, as returned by SIBLINGS, with a new string. Other \
        values remain as siblings; the context - replaces none. Returns the number of remaining values; more than 1 \
        means that there was a concurrent write.",
    concurrent: "Concurrent resolutions become siblings of each other and of every value outside their contexts.",
    run: Run::Write(run),
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, context, value) = (args[0], Context::parse(args[1])?, args[2]);
    let expiry = expiry_alone(&args[3..], txn.now_ms())?;
    let epoch = txn.view().arrival_of(key);
    check_seen(txn, &context, epoch)?;
    let head = txn.view().head_for_context(key)?;
    let now = Context::of(&txn.view(), key, &head);

    if head.string.counts.is_empty() {
        // A named value that is missing here was replaced earlier; every region that receives this entry has that
        // replacement too.
        let named = head.string.siblings.iter().filter(|value| context.includes(&Context::of_value(epoch, value)));
        let over: Vec<Dot> = named.map(|value| value.dot).collect();
        txn.resolve(key, &over, value, expiry)?;
    } else if context.includes(&now) {
        over_all(txn, key, value, expiry)?;
    } else {
        return Err(Error::Conflict(format!(
            "the key is a counter, and its increments can only be replaced together; retry with the current context, {now}"
        )));
    }
    Ok(Reply::count(txn.view().head(key)?.map_or(0, |head| head.string.siblings.len())))
}

fn expiry_alone(words: Args<'_>, now_ms: u64) -> Result<Expiry, Error> {
    match words.split_first() {
        None => Ok(Expiry::Never),
        Some((word, rest)) => match expiry(word, rest, now_ms, "resolve")? {
            (expiry, []) => Ok(expiry),
            _ => Err(Error::Syntax),
        },
    }
}

/// Refuses a context with a write that this region lacks. The write could not be replaced here but only where it
/// exists, and regions would stay unequal. Every region has the writes from before a move.
fn check_seen(txn: &Txn<'_>, context: &Context, epoch: u64) -> Result<(), Error> {
    match context.writes().iter().find(|write| write.epoch == epoch && !txn.saw(write.dot)) {
        None => Ok(()),
        Some(write) => Err(Error::Behind(format!(
            "the context includes write {}, which this region has not received yet; resume the session that read it, \
                or retry",
            Context::text_of(*write)
        ))),
    }
}

/// Sets a string over all its current values, for a client that was shown all of them.
pub(crate) fn over_all(txn: &mut Txn<'_>, key: &[u8], value: &[u8], expiry: Expiry) -> Result<(), Error> {
    let head = txn.view().head_for_context(key)?;
    let counted = !head.string.counts.is_empty();
    if *txn.merge_of(key) == Merge::Siblings && !counted {
        let all: Vec<Dot> = head.string.siblings.iter().map(|value| value.dot).collect();
        return txn.resolve(key, &all, value, expiry);
    }
    // Under a rule that replaces single values, increments can only remain from a time when the table was typed.
    if counted && head.string.siblings.len() > 1 && !txn.merge_of(key).keeps_types() {
        txn.collapse(key)?;
    }
    txn.set_string(key, value, expiry)
}

#[cfg(test)]
mod tests;
