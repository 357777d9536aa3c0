//! The commands of bounded counters and rate limits. Their rules are in `crate::quotas`.
//!
//! With `WAIT`, a command whose units are on their way answers nil, like a blocking command that finds nothing.
//! `session/waiting.rs` then does the waiting, and no client sees that reply.

use crate::arguments::{Args, int, is};
use crate::quotas::rate_limit::{self, Rule};
use crate::quotas::{UNITS_MAX, counter};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static CREATE: Command = Command {
    name: "quota.create",
    arity: Arity::Exactly(2),
    group: Group::Quotas,
    keys: KeySpec::FIRST,
    syntax: "key units",
    summary: "Creates a bounded counter, with an equal share for each node if its table has no home. Returns 1, or 0 if \
        the counter exists.",
    concurrent: "Concurrent creations give one counter with the largest number of units, not their sum.",
    run: Run::Write(|txn, args| Ok(Reply::flag(counter::create(txn, args[0], units(args[1], 0)?)?))),
};

pub(crate) static RESERVE: Command = Command {
    name: "quota.reserve",
    arity: Arity::Between(1, 4),
    syntax: "key [units] [WAIT milliseconds]",
    summary: "Takes units, by default 1, and returns the units left. Fails with SOLDOUT if too few are left. In an \
        active-active table it fails with NOSHARE if only this node's share is too small, and WAIT waits up to that \
        long for units from other nodes.",
    concurrent: "All reservations together never exceed the created and added units. A concurrent DEL wins.",
    run: Run::Write(reserve),
    ..CREATE
};

pub(crate) static ADD: Command = Command {
    name: "quota.add",
    summary: "Adds units to a bounded counter, for new stock or a cancelled reservation. Returns the units left.",
    concurrent: "Concurrent additions add up. A concurrent DEL wins.",
    run: Run::Write(|txn, args| Ok(Reply::Int(counter::add(txn, args[0], units(args[1], 1)?)? as i64))),
    ..CREATE
};

pub(crate) static INFO: Command = Command {
    name: "quota.info",
    arity: Arity::Exactly(1),
    syntax: "key",
    summary: "Returns the totals and the shares of a bounded counter, or nil.",
    concurrent: "",
    run: Run::Read(|view, args| counter::describe(view, args[0])),
    ..CREATE
};

pub(crate) static WRITE_OFF: Command = Command {
    name: "quota.writeoff",
    arity: Arity::Between(2, 3),
    syntax: "key <REGION region | RETIRED>",
    summary: "Removes frozen shares from a bounded counter, and returns their units: those of a region's unreachable \
        nodes, or those of removed and reinitialized nodes.",
    concurrent: "A share is written off once. Its owner can use it until it learns of the write-off.",
    run: Run::Write(write_off),
    ..CREATE
};

pub(crate) static RATE_LIMIT: Command = Command {
    name: "ratelimit",
    arity: Arity::Between(3, 6),
    syntax: "key limit milliseconds [units] [WAIT milliseconds]",
    summary: "Takes units, by default 1, from a limit for each fixed window. Returns 1 or 0, the units left, the ms \
        until a retry, the ms until the next window, and allowed, exhausted or noshare. WAIT waits up to that long \
        for units from other nodes. With 0 units, it only reports whether any are left.",
    concurrent: "All regions together get at most the limit in each window.",
    run: Run::Write(limit_rate),
    ..CREATE
};

/// The arguments before a final `WAIT milliseconds`, if this is a quota command with that option.
pub(crate) fn before_wait<'a>(command: &Command, args: Args<'a>) -> Option<Args<'a>> {
    if command.group != Group::Quotas || ![RESERVE.name, RATE_LIMIT.name].contains(&command.name) {
        return None;
    }
    let [before @ .., word, _] = args else { return None };
    (is(word, "wait") && command.arity.allows(before.len())).then_some(before)
}

/// The time of the option `WAIT`.
pub(crate) fn wait_ms(text: &[u8]) -> Result<u64, Error> {
    in_range("the wait in ms", text, 0, WAIT_MS_MAX)
}

/// Parses `[units] [WAIT milliseconds]` into the units and whether to wait. Transactions and scripts never wait.
fn options<'a>(txn: &Txn<'_>, args: Args<'a>) -> Result<(&'a [u8], bool), Error> {
    let (units, may_wait) = match args {
        [units @ .., word, time] if is(word, "wait") => (units, wait_ms(time)? > 0 && txn.runs_alone()),
        units => (units, false),
    };
    match *units {
        [] => Ok((b"1".as_slice(), may_wait)),
        [units] if !is(units, "wait") => Ok((units, may_wait)),
        _ => Err(Error::Syntax),
    }
}

fn reserve(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (amount, may_wait) = options(txn, &args[1..])?;
    let left = counter::reserve(txn, args[0], units(amount, 1)?, may_wait)?;
    Ok(left.map_or(Reply::NilArray, |left| Reply::Int(left as i64)))
}

fn write_off(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let region = match args[1..] {
        [word, region] if is(word, "region") => Some(region),
        [word] if is(word, "retired") => None,
        _ => return Err(Error::Syntax),
    };
    Ok(Reply::Int(counter::write_off(txn, args[0], region)? as i64))
}

fn limit_rate(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let limit = in_range("the limit", args[1], 1, UNITS_MAX)?;
    let rule = Rule { limit, length_ms: in_range("the window in ms", args[2], WINDOW_MS_MIN, WINDOW_MS_MAX)? };
    let (amount, may_wait) = options(txn, &args[3..])?;
    let verdict = rate_limit::take(txn, args[0], rule, in_range("the units", amount, 0, limit)?)?;
    if may_wait && verdict.can_arrive {
        return Ok(Reply::NilArray);
    }
    let numbers =
        [u64::from(verdict.retry_after_ms == 0), verdict.remaining, verdict.retry_after_ms, verdict.reset_after_ms];
    let numbers = numbers.into_iter().map(|number| Reply::Int(number as i64));
    Ok(Reply::Array(numbers.chain([Reply::bulk(verdict.reason)]).collect()))
}

fn units(text: &[u8], least: u64) -> Result<u64, Error> {
    in_range("the units", text, least, UNITS_MAX)
}

fn in_range(what: &str, text: &[u8], least: u64, most: u64) -> Result<u64, Error> {
    let number = u64::try_from(int(text)?).ok().filter(|number| (least..=most).contains(number));
    number.ok_or_else(|| Error::caller(format!("{what} must be from {least} to {most}")))
}

const WAIT_MS_MAX: u64 = 30_000;
const WINDOW_MS_MIN: u64 = 100;
/// 366 days.
const WINDOW_MS_MAX: u64 = 366 * 86_400_000;
