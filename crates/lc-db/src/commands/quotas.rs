//! The commands of bounded counters and rate limits. Their rules are in `crate::quotas`.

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
    summary: "Creates a bounded counter, with an equal share for each node. Returns 1, or 0 if the counter exists.",
    concurrent: "Concurrent creations give one counter with the largest number of units, not their sum.",
    run: Run::Write(|txn, args| Ok(Reply::flag(counter::create(txn, args[0], units(args[1], 0)?)?))),
};

pub(crate) static RESERVE: Command = Command {
    name: "quota.reserve",
    arity: Arity::Between(1, 2),
    syntax: "key [units]",
    summary: "Takes units, by default 1, from this node's share, and returns the units left in all shares. Fails with \
        SOLDOUT if all shares together are too small, and with NOSHARE if only this node's share is.",
    concurrent: "All reservations together never exceed the created and added units. A concurrent DEL wins.",
    run: Run::Write(|txn, args| {
        let units = args.get(1).map_or(Ok(1), |text| units(text, 1))?;
        Ok(Reply::Int(counter::reserve(txn, args[0], units)? as i64))
    }),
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
    arity: Arity::Between(3, 4),
    syntax: "key limit milliseconds [units]",
    summary: "Takes units, by default 1, from a limit for each fixed window. Returns 1 or 0, the units left, the ms \
        until a retry, the ms until the next window, and allowed, exhausted or noshare.",
    concurrent: "All regions together get at most the limit in each window.",
    run: Run::Write(limit_rate),
    ..CREATE
};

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
    let units = args.get(3).map_or(Ok(1), |text| in_range("the units", text, 1, limit))?;
    let verdict = rate_limit::take(txn, args[0], rule, units)?;
    if verdict.reason == "noshare" {
        rate_limit::announce(txn, args[0], rule)?;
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

const WINDOW_MS_MIN: u64 = 100;
/// 366 days.
const WINDOW_MS_MAX: u64 = 366 * 86_400_000;
