//! `HGETEX`, `HSETEX`, `HGETDEL`: read or set hash fields, and change their expiry or delete them, in one command.

use bytes::Bytes;
use lc_crdt::Kind;

use super::hexpire::{expire_or_remove, listed, time};
use crate::arguments::{Args, is};
use crate::{Arity, Command, Error, Expiry, Group, KeySpec, Reply, Run, Txn};

pub(crate) static HGETEX: Command = Command {
    name: "hgetex",
    arity: Arity::AtLeast(4),
    group: Group::Hashes,
    keys: KeySpec::FIRST,
    syntax: "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] FIELDS numfields field [field ...]",
    summary: "Returns the values of hash fields, and sets or removes their expiry.",
    concurrent: "Like HEXPIRE or HPERSIST.",
    run: Run::Write(get),
};

pub(crate) static HSETEX: Command = Command {
    name: "hsetex",
    arity: Arity::AtLeast(5),
    syntax: "key [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] FIELDS numfields field value [field value ...]",
    summary: "Sets hash fields with an expiry; returns 1. With FNX none of them may exist, and with FXX all must; \
        otherwise it returns 0.",
    concurrent: "The values merge as with HSET, and the expiry times as with HEXPIRE.",
    run: Run::Write(set),
    ..HGETEX
};

pub(crate) static HGETDEL: Command = Command {
    name: "hgetdel",
    syntax: "key FIELDS numfields field [field ...]",
    summary: "Returns the values of hash fields, and deletes them.",
    concurrent: "Like HDEL. Two regions may both return the same value.",
    run: Run::Write(take),
    ..HGETEX
};

fn get(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let key = args[0];
    txn.look_up(|view| view.head_of_kind(key, Kind::Hash))?;
    let Options { expiry, rest, .. } = Options::parse(&args[1..], txn.now_ms(), "hgetex")?;
    let fields = listed(rest, 1)?;
    if let Some(Expiry::At(_)) = expiry {
        fields.iter().try_for_each(|field| txn.check_field_expiry(key, field))?;
    }
    each_value(txn, key, fields, |txn, field| match expiry {
        Some(Expiry::At(at_ms)) => expire_or_remove(txn, key, field, at_ms).map(drop),
        Some(Expiry::Never) if txn.view().field_expiry(key, field)?.is_some() => txn.expire_field(key, field, None),
        _ => Ok(()),
    })
}

fn take(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let key = args[0];
    txn.look_up(|view| view.head_of_kind(key, Kind::Hash))?;
    each_value(txn, key, listed(&args[1..], 1)?, |txn, field| txn.remove_element(key, Kind::Hash, field).map(drop))
}

/// Returns the values of fields, and changes each field that exists.
fn each_value(
    txn: &mut Txn<'_>,
    key: &[u8],
    fields: Args<'_>,
    change: impl Fn(&mut Txn<'_>, &[u8]) -> Result<(), Error>,
) -> Result<Reply, Error> {
    let (mut values, capacity) = (Vec::new(), crate::Capacity::for_reply(*txn.bounds()));
    for field in fields {
        let value = txn.view().field(key, field)?;
        capacity.take(value.as_ref().map_or(0, Bytes::len))?;
        if value.is_some() {
            change(txn, field)?;
        }
        values.push(Reply::bulk_or_nil(value));
    }
    Ok(Reply::Array(values))
}

fn set(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let key = args[0];
    let Options { expiry, must_exist, rest } = Options::parse(&args[1..], txn.now_ms(), "hsetex")?;
    let pairs = listed(rest, 2)?.as_chunks::<2>().0;
    txn.check_elements(key, Kind::Hash, pairs.iter().map(|&[field, value]| (field, value)))?;
    for [field, _] in pairs {
        if let Some(Expiry::At(_)) = expiry {
            txn.check_field_expiry(key, field)?;
        }
        if must_exist.is_some() && must_exist != Some(txn.view().element(key, Kind::Hash, field)?.is_some()) {
            return Ok(Reply::Int(0));
        }
    }
    for [field, value] in pairs {
        match expiry {
            Some(Expiry::Keep) => txn.put_field_keeping_expiry(key, field, value)?,
            _ => drop(txn.put_element(key, Kind::Hash, field, value)?),
        }
        if let Some(Expiry::At(at_ms)) = expiry {
            expire_or_remove(txn, key, field, at_ms)?;
        }
    }
    Ok(Reply::Int(1))
}

struct Options<'a> {
    expiry: Option<Expiry>,
    must_exist: Option<bool>,
    /// The words from `FIELDS` on.
    rest: Args<'a>,
}

impl<'a> Options<'a> {
    fn parse(words: Args<'a>, now_ms: u64, command: &str) -> Result<Options<'a>, Error> {
        let (mut options, sets) = (Options { expiry: None, must_exist: None, rest: words }, command == "hsetex");
        let scales = [("ex", (1000, now_ms)), ("px", (1, now_ms)), ("exat", (1000, 0)), ("pxat", (1, 0))];
        while let [word, rest @ ..] = options.rest {
            let scale = scales.iter().find(|(name, _)| is(word, name));
            let (expiry, rest) = match (scale, rest) {
                (Some((_, scale)), [amount, rest @ ..]) => (Expiry::At(time(amount, *scale, command)?), rest),
                _ if sets && is(word, "keepttl") => (Expiry::Keep, rest),
                _ if !sets && is(word, "persist") => (Expiry::Never, rest),
                _ if sets && (is(word, "fnx") || is(word, "fxx")) => {
                    if options.must_exist.replace(is(word, "fxx")).is_some() {
                        return Err(Error::caller("Only one of FXX or FNX arguments can be specified"));
                    }
                    options.rest = rest;
                    continue;
                }
                _ => break,
            };
            if options.expiry.replace(expiry).is_some() {
                let last = if sets { "KEEPTTL" } else { "PERSIST" };
                return Err(Error::caller(format!(
                    "Only one of EX, PX, EXAT, PXAT or {last} arguments can be specified"
                )));
            }
            options.rest = rest;
        }
        Ok(options)
    }
}
