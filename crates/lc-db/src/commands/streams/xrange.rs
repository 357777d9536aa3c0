//! `XRANGE`, `XREVRANGE`: entries of a stream by their ids.

use bytes::Bytes;

use crate::arguments::{Args, int, is};
use crate::streams::{Id, unpacked};
use crate::view::text_of;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static XRANGE: Command = Command {
    name: "xrange",
    arity: Arity::AtLeast(3),
    group: Group::Streams,
    keys: KeySpec::FIRST,
    syntax: "key start end [COUNT count]",
    summary: "Returns the entries from start to end; - and + stand for the first and the last entry.",
    concurrent: "",
    run: Run::Read(|view, args| range(view, args[0], (args[1], args[2]), &args[3..], false)),
};

pub(crate) static XREVRANGE: Command = Command {
    name: "xrevrange",
    syntax: "key end start [COUNT count]",
    summary: "Like XRANGE, in reverse order.",
    run: Run::Read(|view, args| range(view, args[0], (args[2], args[1]), &args[3..], true)),
    ..XRANGE
};

fn range(
    view: &View<'_>,
    key: &[u8],
    (start, end): (&[u8], &[u8]),
    words: Args<'_>,
    is_back: bool,
) -> Result<Reply, Error> {
    let (start, end) = (Id::parse_begin(start)?, Id::parse_end(end)?);
    let (mut count, mut words) = (usize::MAX, words);
    while let Some((word, rest)) = words.split_first() {
        let (most, rest) = rest.split_first().filter(|_| is(word, "count")).ok_or(Error::Syntax)?;
        (count, words) = (usize::try_from(int(most)?).unwrap_or(0), rest);
    }
    let mut found = Vec::new();
    if count == 0 || start > end {
        let is_there = view.head_of_kind(key, lc_crdt::Kind::Stream)?.is_some();
        return Ok(if count == 0 && is_there { Reply::NilArray } else { Reply::Array(found) });
    }
    let mut full = Ok(());
    view.each_entry(key, (start, end), is_back, &mut |id, cell| {
        let value = cell.visible().map(text_of).unwrap_or_default();
        full = view.take(value.len());
        found.push(entry(view, id, value));
        full.is_ok() && found.len() < count
    })?;
    full.map(|()| Reply::Array(found))
}

/// A larger entry may have so many fields that unpacking it counts against the budget.
const SMALL_ENTRY_BYTES: usize = 16 << 10;
const UNPACKED_BYTES_PER_LOOKUP: usize = 128;

/// An entry as clients get it: its id, and fields and values in turns.
pub(crate) fn entry(view: &View<'_>, id: Id, value: Bytes) -> Reply {
    if value.len() > SMALL_ENTRY_BYTES && view.charge(value.len() / UNPACKED_BYTES_PER_LOOKUP).is_err() {
        // The command is repeated, whatever it returns.
        return Reply::Nil;
    }
    let texts = unpacked(value).into_iter().map(Reply::Bulk).collect();
    Reply::Array(vec![Reply::bulk(id.to_string()), Reply::Array(texts)])
}
