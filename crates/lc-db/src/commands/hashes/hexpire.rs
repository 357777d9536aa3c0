//! `HEXPIRE` and its family: set, read and remove the expiry times of hash fields.

use lc_crdt::{FieldTimer, Kind};

use crate::arguments::{Args, int, is};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static HEXPIRE: Command = Command {
    name: "hexpire",
    arity: Arity::AtLeast(5),
    group: Group::Hashes,
    keys: KeySpec::FIRST,
    syntax: "key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
    summary: "Sets the time to live of hash fields. Returns for each field 1, or 0 if the condition is not met, 2 if \
        the field was deleted at once, or -2 if it does not exist.",
    concurrent: "The latest of concurrent expiry times wins. A concurrent HSET or HPERSIST leaves the field without \
        an expiry, and a concurrent HDEL deletes it.",
    run: Run::Write(|txn, args| expire(txn, args, (1000, txn.now_ms()), "hexpire")),
};

pub(crate) static HPEXPIRE: Command = Command {
    name: "hpexpire",
    syntax: "key milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
    summary: "HEXPIRE in milliseconds.",
    concurrent: "Like HEXPIRE.",
    run: Run::Write(|txn, args| expire(txn, args, (1, txn.now_ms()), "hpexpire")),
    ..HEXPIRE
};

pub(crate) static HEXPIREAT: Command = Command {
    name: "hexpireat",
    syntax: "key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
    summary: "HEXPIRE with a Unix time.",
    run: Run::Write(|txn, args| expire(txn, args, (1000, 0), "hexpireat")),
    ..HPEXPIRE
};

pub(crate) static HPEXPIREAT: Command = Command {
    name: "hpexpireat",
    syntax: "key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
    summary: "HEXPIRE with a Unix time in milliseconds.",
    run: Run::Write(|txn, args| expire(txn, args, (1, 0), "hpexpireat")),
    ..HPEXPIRE
};

pub(crate) static HPERSIST: Command = Command {
    name: "hpersist",
    arity: Arity::AtLeast(4),
    syntax: "key FIELDS numfields field [field ...]",
    summary: "Removes the expiry of hash fields. Returns for each field 1, or -1 if it has none, or -2 if it does not \
        exist.",
    concurrent: "Wins against a concurrent HEXPIRE.",
    run: Run::Write(persist),
    ..HEXPIRE
};

pub(crate) static HTTL: Command = Command {
    name: "httl",
    summary: "Returns for each hash field its time to live in seconds, or -1 if it has no expiry, or -2 if it does not \
        exist.",
    concurrent: "",
    run: Run::Read(|view, args| show(view, args, (1000, view.now_ms()))),
    ..HPERSIST
};

pub(crate) static HPTTL: Command = Command {
    name: "hpttl",
    summary: "HTTL in milliseconds.",
    run: Run::Read(|view, args| show(view, args, (1, view.now_ms()))),
    ..HTTL
};

pub(crate) static HEXPIRETIME: Command = Command {
    name: "hexpiretime",
    summary: "HTTL as a Unix time.",
    run: Run::Read(|view, args| show(view, args, (1000, 0))),
    ..HTTL
};

pub(crate) static HPEXPIRETIME: Command = Command {
    name: "hpexpiretime",
    summary: "HTTL as a Unix time in milliseconds.",
    run: Run::Read(|view, args| show(view, args, (1, 0))),
    ..HTTL
};

/// The milliseconds in a unit, and the Unix ms from which a time counts.
pub(super) type Scale = (u64, u64);

fn expire(txn: &mut Txn<'_>, args: Args<'_>, scale: Scale, command: &str) -> Result<Reply, Error> {
    let key = args[0];
    txn.view().head_of_kind(key, Kind::Hash)?;
    let at_ms = time(args[1], scale, command)?;
    let condition = ["nx", "xx", "gt", "lt"].into_iter().find(|condition| is(args[2], condition));
    let fields = listed(&args[2 + usize::from(condition.is_some())..], 1)?;
    fields.iter().try_for_each(|field| txn.check_field_expiry(key, field))?;
    let each = |field: &&[u8]| {
        let Some(old) = expiry_of(&txn.view(), key, field)? else { return Ok(Reply::Int(NO_FIELD)) };
        let is_met = match condition {
            Some("nx") => old.is_none(),
            Some("xx") => old.is_some(),
            Some("gt") => old.is_some_and(|old| at_ms > old),
            Some(_) => old.is_none_or(|old| at_ms < old),
            None => true,
        };
        if !is_met {
            return Ok(Reply::Int(0));
        }
        Ok(Reply::Int(if expire_or_remove(txn, key, field, at_ms)? { 1 } else { 2 }))
    };
    fields.iter().map(each).collect::<Result<_, Error>>().map(Reply::Array)
}

/// Returns false if the time has passed, so that the field was removed.
pub(super) fn expire_or_remove(txn: &mut Txn<'_>, key: &[u8], field: &[u8], at_ms: u64) -> Result<bool, Error> {
    match at_ms > txn.now_ms() {
        true => txn.expire_field(key, field, Some(at_ms)).map(|()| true),
        false => txn.remove_element(key, Kind::Hash, field).map(|_| false),
    }
}

fn persist(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let key = args[0];
    txn.view().head_of_kind(key, Kind::Hash)?;
    let each = |field: &&[u8]| {
        let old = expiry_of(&txn.view(), key, field)?;
        match old {
            None => Ok(Reply::Int(NO_FIELD)),
            Some(None) => Ok(Reply::Int(NO_EXPIRY)),
            Some(Some(_)) => txn.expire_field(key, field, None).map(|()| Reply::Int(1)),
        }
    };
    listed(&args[1..], 1)?.iter().map(each).collect::<Result<_, Error>>().map(Reply::Array)
}

fn show(view: &View<'_>, args: Args<'_>, (unit_ms, from_ms): Scale) -> Result<Reply, Error> {
    view.head_of_kind(args[0], Kind::Hash)?;
    let each = |field: &&[u8]| {
        Ok(Reply::Int(match expiry_of(view, args[0], field)? {
            None => NO_FIELD,
            Some(None) => NO_EXPIRY,
            Some(Some(at_ms)) => at_ms.saturating_sub(from_ms).div_ceil(unit_ms) as i64,
        }))
    };
    listed(&args[1..], 1)?.iter().map(each).collect::<Result<_, Error>>().map(Reply::Array)
}

/// `None` if the field does not exist.
fn expiry_of(view: &View<'_>, key: &[u8], field: &[u8]) -> Result<Option<Option<u64>>, Error> {
    view.element(key, Kind::Hash, field)?.map(|_| view.field_expiry(key, field)).transpose()
}

/// Reads an expiry time as Unix ms.
pub(super) fn time(text: &[u8], (unit_ms, from_ms): Scale, command: &str) -> Result<u64, Error> {
    let amount = u64::try_from(int(text)?).map_err(|_| Error::caller("invalid expire time, must be >= 0"))?;
    let at_ms = amount.saturating_mul(unit_ms).saturating_add(from_ms);
    match at_ms <= FieldTimer::AT_MS_MAX {
        true => Ok(at_ms),
        false => Err(Error::caller(format!("invalid expire time in '{command}' command"))),
    }
}

/// Reads `FIELDS numfields`, and returns the remaining words: `words_each` for every field.
pub(super) fn listed<'a>(words: Args<'a>, words_each: usize) -> Result<Args<'a>, Error> {
    let (count, rest) = match words {
        [word, count, rest @ ..] if is(word, "fields") => (int(count).unwrap_or(0), rest),
        _ => return Err(Error::caller("Mandatory argument FIELDS is missing or not at the right position")),
    };
    match usize::try_from(count) {
        Ok(0) | Err(_) => Err(Error::caller("Parameter `numFields` should be greater than 0")),
        Ok(count) if count.checked_mul(words_each) == Some(rest.len()) => Ok(rest),
        Ok(_) => Err(Error::caller("The `numfields` parameter must match the number of arguments")),
    }
}

const NO_FIELD: i64 = -2;
const NO_EXPIRY: i64 = -1;
