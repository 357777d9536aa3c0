//! `BLPOP` and its kind: commands that wait for an element if there is none. The session does the waiting: see `session/waiting.rs`.

use bytes::Bytes;

use crate::arguments::{Args, float, int};
use crate::commands::lists::{lmove, lmpop};
use crate::commands::quotas::{before_wait, wait_ms};
use crate::commands::sorted_sets::{zmpop, zpopmin};
use crate::commands::streams::xread;
use crate::key_list::in_one_buffer;
use crate::lists::End;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static BLPOP: Command = Command {
    name: "blpop",
    arity: Arity::AtLeast(2),
    group: Group::Blocking,
    keys: KeySpec { first: 1, last: -2, step: 1 },
    syntax: "key [key ...] timeout",
    summary: "Pops the first element of the first non-empty list. Blocks for up to timeout seconds if all lists are \
        empty; 0 blocks indefinitely.",
    concurrent: "As LPOP. An element pushed in another region is delivered 50 ms after it arrives, so that a client blocked in that region is the only one to get it.",
    run: Run::Write(|txn, args| pop(txn, args, End::Left)),
};

pub(crate) static BRPOP: Command = Command {
    name: "brpop",
    summary: "Like BLPOP, but pops the last element.",
    concurrent: "As BLPOP.",
    run: Run::Write(|txn, args| pop(txn, args, End::Right)),
    ..BLPOP
};

pub(crate) static BLMOVE: Command = Command {
    name: "blmove",
    arity: Arity::Exactly(5),
    keys: KeySpec::TWO,
    syntax: "source destination LEFT | RIGHT LEFT | RIGHT timeout",
    summary: "Like LMOVE, but blocks until an element is available.",
    concurrent: "As LMOVE and BLPOP.",
    run: Run::Write(|txn, args| {
        timeout_ms(args[4])?;
        let ends = lmove::ends(&args[2..])?;
        Ok(Reply::bulk_or_nil(lmove::shift(txn, args[0], args[1], ends)?))
    }),
    ..BLPOP
};

pub(crate) static BRPOPLPUSH: Command = Command {
    name: "brpoplpush",
    arity: Arity::Exactly(3),
    keys: KeySpec::TWO,
    syntax: "source destination timeout",
    summary: "BLMOVE source destination RIGHT LEFT timeout.",
    concurrent: "As LMOVE and BLPOP.",
    run: Run::Write(|txn, args| {
        timeout_ms(args[2])?;
        Ok(Reply::bulk_or_nil(lmove::shift(txn, args[0], args[1], (End::Right, End::Left))?))
    }),
    ..BLPOP
};

pub(crate) static BLMPOP: Command = Command {
    name: "blmpop",
    arity: Arity::AtLeast(4),
    keys: KeySpec::NONE,
    syntax: "timeout numkeys key [key ...] LEFT | RIGHT [COUNT count]",
    summary: "Like LMPOP, but blocks until an element is available.",
    concurrent: "As BLPOP.",
    run: Run::Write(|txn, args| timeout_ms(args[0]).and_then(|_| lmpop::run(txn, &args[1..]))),
    ..BLPOP
};

pub(crate) static BZPOPMIN: Command = Command {
    name: "bzpopmin",
    summary: "Pops the member with the lowest score from the first non-empty sorted set. Blocks if all sets are empty.",
    concurrent: "As ZPOPMIN and BLPOP.",
    run: Run::Write(|txn, args| pop_scored(txn, args, false)),
    ..BLPOP
};

pub(crate) static BZPOPMAX: Command = Command {
    name: "bzpopmax",
    summary: "Like BZPOPMIN, but pops the member with the highest score.",
    run: Run::Write(|txn, args| pop_scored(txn, args, true)),
    ..BZPOPMIN
};

pub(crate) static BZMPOP: Command = Command {
    name: "bzmpop",
    arity: Arity::AtLeast(4),
    keys: KeySpec::NONE,
    syntax: "timeout numkeys key [key ...] MIN | MAX [COUNT count]",
    summary: "Like ZMPOP, but blocks until a member is available.",
    run: Run::Write(|txn, args| timeout_ms(args[0]).and_then(|_| zmpop::run(txn, &args[1..]))),
    ..BZPOPMIN
};

fn pop(txn: &mut Txn<'_>, args: Args<'_>, end: End) -> Result<Reply, Error> {
    timeout_ms(args[args.len() - 1])?;
    for key in &args[..args.len() - 1] {
        if let Some(value) = txn.pop(key, end, 1)?.pop() {
            return Ok(Reply::Array(vec![Reply::bulk(key), Reply::Bulk(value)]));
        }
    }
    Ok(Reply::NilArray)
}

fn pop_scored(txn: &mut Txn<'_>, args: Args<'_>, highest: bool) -> Result<Reply, Error> {
    timeout_ms(args[args.len() - 1])?;
    for key in &args[..args.len() - 1] {
        if let Some((member, score)) = zpopmin::take(txn, key, 1, highest)?.pop() {
            return Ok(Reply::Array(vec![Reply::bulk(key), Reply::Bulk(member), Reply::Double(score)]));
        }
    }
    Ok(Reply::NilArray)
}

/// How long a command waits if there is nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BlockTimeout {
    /// Where the time is among its arguments.
    at: usize,
    /// Whether it is in milliseconds there, and not in seconds.
    in_ms: bool,
    /// The time, ms; `None`: for ever.
    pub(crate) ms: Option<u64>,
}

impl BlockTimeout {
    /// The same arguments with another time.
    pub(crate) fn replaced(self, args: Args<'_>, ms: u64) -> Vec<Bytes> {
        let mut words: Vec<Bytes> = in_one_buffer(args).collect();
        words[self.at] = if self.in_ms { ms.to_string() } else { (ms as f64 / 1000.0).to_string() }.into();
        words
    }
}

/// Whether a command waits for an element with some arguments.
pub(crate) fn can_wait(command: &Command) -> bool {
    command.reads_streams() || command.group == Group::Blocking
}

/// Whether a command may wait, for an element or for the units of a quota.
#[inline]
pub(crate) fn may_block(command: &Command, args: Args<'_>) -> bool {
    can_wait(command) || before_wait(command, args).is_some()
}

/// How long a command waits; `None`: it does not.
pub(crate) fn block_timeout(command: &Command, args: Args<'_>) -> Result<Option<BlockTimeout>, Error> {
    if command.reads_streams() {
        let options = xread::parse(command, args)?;
        let ms = Some(options.block_ms).filter(|&ms| ms > 0);
        return Ok(options.block_at.map(|at| BlockTimeout { at, in_ms: true, ms }));
    }
    if before_wait(command, args).is_some() {
        let at = args.len() - 1;
        return Ok(Some(BlockTimeout { at, in_ms: true, ms: Some(wait_ms(args[at])?) }));
    }
    if command.group != Group::Blocking {
        return Ok(None);
    }
    let at = if command.syntax.starts_with("timeout") { 0 } else { args.len() - 1 };
    Ok(Some(BlockTimeout { at, in_ms: false, ms: timeout_ms(args[at])? }))
}

fn timeout_ms(text: &[u8]) -> Result<Option<u64>, Error> {
    let seconds = match int(text) {
        Ok(seconds) => seconds as f64,
        Err(_) => float(text).map_err(|_| Error::caller("timeout is not a float or out of range"))?,
    };
    match (seconds * 1000.0).ceil() {
        ms if ms < 0.0 => Err(Error::caller("timeout is negative")),
        ms if ms >= i64::MAX as f64 || ms.is_nan() => Err(Error::caller("timeout is out of range")),
        0.0 => Ok(None),
        ms => Ok(Some(ms as u64)),
    }
}
