//! `XADD`, `XTRIM`, `XDEL`, `XLEN`, `XSETID`: the entries of a stream.

use lc_crdt::Kind;

use crate::arguments::{Args, is};
use crate::streams::{Id, Removed, not_negative};
use crate::txn::Kept;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn};

pub(crate) static XADD: Command = Command {
    name: "xadd",
    arity: Arity::AtLeast(4),
    group: Group::Streams,
    keys: KeySpec::FIRST,
    syntax: "key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id field value [field value ...]",
    summary: "Adds an entry to a stream; returns its id.",
    concurrent: "All entries are kept. Generated ids never collide across regions. Of two entries with the same \
        explicit id, the latest wins.",
    run: Run::Write(add),
};

pub(crate) static XTRIM: Command = Command {
    name: "xtrim",
    arity: Arity::AtLeast(3),
    syntax: "key MAXLEN|MINID [=|~] threshold [LIMIT count]",
    summary: "Removes the oldest entries; ~ trims exactly, like =, but at most LIMIT entries.",
    concurrent: "Removes only the entries that it saw, so the stream may be longer than requested until it is trimmed again.",
    run: Run::Write(trim),
    ..XADD
};

pub(crate) static XDEL: Command = Command {
    name: "xdel",
    arity: Arity::AtLeast(2),
    syntax: "key id [id ...]",
    summary: "Removes entries; returns the number of entries removed.",
    concurrent: "The entries are removed in every region.",
    run: Run::Write(delete),
    ..XADD
};

pub(crate) static XLEN: Command = Command {
    name: "xlen",
    arity: Arity::Exactly(1),
    syntax: "key",
    summary: "Returns the number of entries of a stream.",
    concurrent: "",
    run: Run::Read(|view, args| Ok(Reply::Int(view.length(args[0], Kind::Stream)? as i64))),
    ..XADD
};

pub(crate) static XSETID: Command = Command {
    name: "xsetid",
    syntax: "key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]",
    arity: Arity::AtLeast(2),
    summary: "Sets the last id of a stream, and the counters that XINFO reports.",
    concurrent: "The highest id wins.",
    run: Run::Write(set_id),
    ..XADD
};

fn add(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let key = args[0];
    let Options { kept, limit, makes_stream, rest } = parse(&args[1..], true)?;
    let (id, texts) = rest.split_first().ok_or(Error::Arity("xadd".into()))?;
    let asked = AskedId::parse(id)?;
    if texts.is_empty() || texts.len() % 2 == 1 {
        return Err(Error::Arity("xadd".into()));
    }
    if matches!(asked, AskedId::This(id) if id == Id::default()) {
        return Err(Error::caller("The ID specified in XADD must be greater than 0-0"));
    }
    let is_there = txn.view().head_of_kind(key, Kind::Stream)?.is_some();
    if !is_there && !makes_stream {
        return Ok(Reply::Nil);
    }
    txn.check_elements(key, Kind::Stream, texts.chunks(2).map(|pair| (pair[0], pair[1])))?;
    let id = asked.after(txn, key)?;
    txn.add_entry(key, id, texts)?;
    if let Some(kept) = kept {
        txn.trim(key, kept, limit)?;
    }
    Ok(Reply::bulk(id.to_string()))
}

fn trim(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let Options { kept, limit, rest, .. } = parse(&args[1..], false)?;
    match kept {
        Some(kept) if rest.is_empty() => Ok(Reply::Int(txn.trim(args[0], kept, limit)? as i64)),
        Some(_) => Err(Error::Syntax),
        None => Err(Error::caller("syntax error, XTRIM must be called with either MAXLEN or MINID")),
    }
}

fn delete(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    if txn.view().head_of_kind(args[0], Kind::Stream)?.is_none() {
        return Ok(Reply::Int(0));
    }
    let ids = args[1..].iter().map(|id| Id::parse(id, 0)).collect::<Result<Vec<_>, Error>>()?;
    let mut removed = 0;
    for id in ids {
        removed += i64::from(txn.remove_entry(args[0], id)?);
    }
    Ok(Reply::Int(removed))
}

fn set_id(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let id = Id::parse(args[1], 0)?;
    let (added, deleted_max) = counts(id, &args[2..])?;
    if txn.view().head_of_kind(args[0], Kind::Stream)?.is_none() {
        return Err(Error::caller("no such key"));
    }
    if id < txn.view().last_id(args[0])? {
        return Err(Error::caller("The ID specified in XSETID is smaller than the target stream top item"));
    }
    let (length, before) = (txn.view().length(args[0], Kind::Stream)?, txn.view().removed(args[0])?);
    let too_few = "The entries_added specified in XSETID is smaller than the target stream length";
    let count = added.map_or(Some(before.count), |added| added.checked_sub(length)).ok_or(Error::caller(too_few))?;
    txn.set_removed(args[0], Removed { count, deleted_max: deleted_max.unwrap_or(before.deleted_max) })?;
    txn.set_last_id(args[0], id)?;
    Ok(Reply::OK)
}

/// Reads `ENTRIESADDED` and `MAXDELETEDID`.
fn counts(id: Id, mut words: Args<'_>) -> Result<(Option<u64>, Option<Id>), Error> {
    let (mut added, mut deleted_max) = (None, None);
    while let Some((word, rest)) = words.split_first() {
        words = match rest {
            [count, rest @ ..] if is(word, "entriesadded") => {
                added = Some(not_negative(count, "entries_added must be positive")?);
                rest
            }
            [deleted, rest @ ..] if is(word, "maxdeletedid") => {
                deleted_max = Some(Id::parse(deleted, 0)?);
                if Some(id) < deleted_max {
                    return Err(Error::caller(
                        "The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                    ));
                }
                rest
            }
            _ => return Err(Error::Syntax),
        };
    }
    Ok((added, deleted_max))
}

struct Options<'a> {
    kept: Option<Kept>,
    /// The most entries to remove.
    limit: u64,
    makes_stream: bool,
    rest: Args<'a>,
}

fn parse(mut words: Args<'_>, adds: bool) -> Result<Options<'_>, Error> {
    let (mut kept, mut makes_stream, mut is_about, mut limit) = (None, true, false, None);
    while let Some((word, rest)) = words.split_first() {
        words = match rest {
            _ if adds && is(word, "nomkstream") => {
                makes_stream = false;
                rest
            }
            [sign @ (b"=" | b"~"), threshold, rest @ ..] if is(word, "maxlen") || is(word, "minid") => {
                is_about = *sign == b"~";
                kept = Some(threshold_of(word, threshold)?);
                rest
            }
            [threshold, rest @ ..] if is(word, "maxlen") || is(word, "minid") => {
                kept = Some(threshold_of(word, threshold)?);
                rest
            }
            [count, rest @ ..] if is(word, "limit") => {
                limit = Some(not_negative(count, "The LIMIT argument must be >= 0.")?);
                rest
            }
            _ if adds => {
                // An id that is none is the first thing to be told.
                AskedId::parse(word)?;
                break;
            }
            _ => return Err(Error::Syntax),
        };
    }
    if limit.is_some() && !is_about {
        return Err(Error::caller("syntax error, LIMIT cannot be used without the special ~ option"));
    }
    Ok(Options { kept, limit: limit.filter(|limit| *limit > 0).unwrap_or(u64::MAX), makes_stream, rest: words })
}

fn threshold_of(word: &[u8], threshold: &[u8]) -> Result<Kept, Error> {
    match is(word, "maxlen") {
        true => not_negative(threshold, "The MAXLEN argument must be >= 0.").map(Kept::Last),
        false => Id::parse(threshold, 0).map(Kept::From),
    }
}

/// The id that a client wants for its entry.
enum AskedId {
    Any,
    /// Any within this millisecond.
    At(u64),
    This(Id),
}

impl AskedId {
    fn parse(text: &[u8]) -> Result<AskedId, Error> {
        match text {
            b"*" => Ok(AskedId::Any),
            text if text.ends_with(b"-*") => Ok(AskedId::At(Id::parse(&text[..text.len() - 2], 0)?.ms)),
            text => Id::parse(text, 0).map(AskedId::This),
        }
    }

    fn after(&self, txn: &Txn<'_>, key: &[u8]) -> Result<Id, Error> {
        let last = txn.view().last_id(key)?;
        if last == Id::MAX {
            let full = "The stream has exhausted the last possible ID, unable to add more items";
            return Err(Error::caller(full));
        }
        let id = match *self {
            AskedId::Any => txn.new_id(last),
            AskedId::At(ms) => txn.new_id_at(key, ms, last),
            AskedId::This(id) => Some(id),
        };
        let smaller = Error::caller("The ID specified in XADD is equal or smaller than the target stream top item");
        id.filter(|id| *id > last).ok_or(smaller)
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn entries_have_ascending_ids() {
        let mut paris = Replica::new(1);
        for (line, right) in [
            ("XADD log NOMKSTREAM 1-1 f v", "nil"),
            ("XADD log 5-1 f a", "5-1"),
            ("XADD log 5-2 f b g c", "5-2"),
            ("XADD log 5-2 f d", "ERR The ID specified in XADD is equal or smaller than the target stream top item"),
            ("XADD log 0-0 f d", "ERR The ID specified in XADD must be greater than 0-0"),
            ("XADD log x f d", "ERR Invalid stream ID specified as stream command argument"),
            ("XADD log 7 f d", "7-0"),
            ("XADD log 8 f", "ERR wrong number of arguments for 'xadd' command"),
            ("XLEN log", "3"),
            ("XRANGE log - + COUNT 2", "[[5-1 [f a]] [5-2 [f b g c]]]"),
            ("XREVRANGE log + (5-1", "[[7-0 [f d]] [5-2 [f b g c]]]"),
            ("XTRIM log MAXLEN ~ 2", "1"),
            ("XDEL log 7-0 9-9", "1"),
            ("XADD log 7-0 f e", "ERR The ID specified in XADD is equal or smaller than the target stream top item"),
            ("XDEL log 5-2", "1"),
            ("XLEN log", "0"),
            ("TYPE log", "stream"),
            ("XADD log MAXLEN = 1 8-0 f e", "8-0"),
            ("XADD log MINID 9 9-0 f e", "9-0"),
            ("XLEN log", "1"),
            ("XSETID log 5", "ERR The ID specified in XSETID is smaller than the target stream top item"),
            ("XTRIM log LIMIT 5", "ERR syntax error, LIMIT cannot be used without the special ~ option"),
            ("DEL log", "1"),
        ] {
            assert_eq!(paris.run(line), right, "{line}");
        }
        assert!(paris.rows.is_empty());
        assert!(paris.run("XADD log * f v").starts_with("1000000-"), "by the node's clock");
        paris.run("SET text x");
        assert!(paris.run("XADD text * f v").starts_with("WRONGTYPE"));
    }

    #[test]
    fn two_regions_never_make_the_same_id() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        let (one, other) = (paris.run("XADD log * f paris"), tokyo.run("XADD log * f tokyo"));
        assert_ne!(one, other);
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("XLEN log"), paris.run("XRANGE log - +")), ("2".into(), tokyo.run("XRANGE log - +")));
    }

    #[test]
    fn nor_do_they_within_a_chosen_millisecond_or_behind_an_id_of_the_future() {
        for (first, asked) in
            [("5-1", "5-*"), ("5-1", "6-*"), ("9999999999-7", "*"), ("9999999999-18446744073709551615", "*")]
        {
            let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
            paris.run(&format!("XADD log {first} f v"));
            for _ in 0..3 {
                settle(&mut [&mut paris, &mut tokyo]);
                for replica in [&mut paris, &mut tokyo] {
                    let id = replica.run(&format!("XADD log {asked} f v"));
                    assert!(id.starts_with(asked.trim_end_matches('*')), "{id}");
                }
            }
            settle(&mut [&mut paris, &mut tokyo]);
            assert_eq!(paris.run("XLEN log"), "7", "{asked} behind {first}");
        }
    }
}
