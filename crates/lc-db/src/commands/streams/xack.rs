//! `XACK`, `XPENDING`, `XCLAIM`, `XAUTOCLAIM`: entries that consumers were given and have not acknowledged.

use bytes::Bytes;
use lc_crdt::Kind;

use super::xrange::entry;
use crate::arguments::{Args, int, is};
use crate::streams::{GroupNames, Id, Pending};
use crate::view::text_of;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static XACK: Command = Command {
    name: "xack",
    arity: Arity::AtLeast(3),
    group: Group::Streams,
    keys: KeySpec::FIRST,
    syntax: "key group id [id ...]",
    summary: "Acknowledges entries; returns how many were pending.",
    concurrent: "An acknowledged delivery stays acknowledged. An entry that another consumer claims concurrently stays pending for that consumer.",
    run: Run::Write(acknowledge),
};

pub(crate) static XPENDING: Command = Command {
    name: "xpending",
    arity: Arity::AtLeast(2),
    syntax: "key group [[IDLE min-idle-time] start end count [consumer]]",
    summary: "Lists the entries that were delivered to a group's consumers, in any region, and are not acknowledged.",
    concurrent: "",
    run: Run::Read(pending),
    ..XACK
};

pub(crate) static XCLAIM: Command = Command {
    name: "xclaim",
    arity: Arity::AtLeast(5),
    syntax: "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]",
    summary: "Transfers pending entries to another consumer.",
    concurrent: "The latest claim wins. Until the claims have replicated, both consumers have the entry.",
    run: Run::Write(claim),
    ..XACK
};

pub(crate) static XAUTOCLAIM: Command = Command {
    name: "xautoclaim",
    arity: Arity::AtLeast(5),
    syntax: "key group consumer min-idle-time start [COUNT count] [JUSTID]",
    summary: "Claims entries that have been pending for min-idle-time, including those of consumers in a failed region.",
    concurrent: "As XCLAIM.",
    run: Run::Write(claim_idle),
    ..XACK
};

fn acknowledge(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, names) = (args[0], GroupNames::of(args[1]));
    let view = txn.view();
    if view.head_of_kind(key, Kind::Stream)?.is_none() || view.of_group(key, &names.group())?.is_none() {
        return Ok(Reply::Int(0));
    }
    let ids = args[2..].iter().map(|id| Id::parse(id, 0)).collect::<Result<Vec<_>, Error>>()?;
    let mut done = 0;
    for id in ids {
        done += i64::from(txn.remove_element(key, Kind::Group, &names.pending(id))?);
    }
    Ok(Reply::Int(done))
}

fn names_of(view: &View<'_>, key: &[u8], group: &[u8]) -> Result<GroupNames, Error> {
    let names = GroupNames::of(group);
    match view.of_group(key, &names.group())? {
        Some(_) => Ok(names),
        None => Err(Error::Raised(format!(
            "NOGROUP No such key '{}' or consumer group '{}'",
            String::from_utf8_lossy(key),
            String::from_utf8_lossy(group)
        ))),
    }
}

fn pending(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (key, mut words, mut idle_ms) = (args[0], &args[2..], 0);
    if let [word, least, rest @ ..] = words
        && is(word, "idle")
    {
        (idle_ms, words) = (u64::try_from(int(least)?).unwrap_or(0), rest);
    }
    let (from, to, count, consumer) = match words {
        [] => {
            let names = names_of(view, key, args[1])?;
            return summary(view, key, &names);
        }
        // Redis takes some more words, too, and goes by the first.
        [start, end, count, consumer @ ..] if args.len() <= 8 => {
            let count = usize::try_from(int(count)?).unwrap_or(0);
            (Id::parse_begin(start)?, Id::parse_end(end)?, count, consumer.first())
        }
        _ => return Err(Error::Syntax),
    };
    let names = names_of(view, key, args[1])?;
    let mut found = Vec::new();
    if count == 0 {
        return Ok(Reply::Array(found));
    }
    let mut visit = |id: Id, open: Pending| {
        let idle = view.now_ms().saturating_sub(open.given_ms);
        if idle >= idle_ms {
            found.push(Reply::Array(vec![
                Reply::bulk(id.to_string()),
                Reply::Bulk(open.consumer),
                Reply::Int(idle as i64),
                Reply::Int(open.count as i64),
            ]));
        }
        found.len() < count
    };
    match consumer {
        Some(consumer) => view.each_pending_of(key, (&names, consumer), (from, to), &mut visit)?,
        None => view.each_pending(key, &names, (from, to), &mut visit)?,
    }
    Ok(Reply::Array(found))
}

fn summary(view: &View<'_>, key: &[u8], names: &GroupNames) -> Result<Reply, Error> {
    let ends = view.pending_edge(key, names, false)?.zip(view.pending_edge(key, names, true)?);
    let Some((first, last)) = ends else {
        return Ok(Reply::Array(vec![Reply::Int(0), Reply::Nil, Reply::Nil, Reply::NilArray]));
    };
    let of_consumers = view.pending_counts(key, names)?;
    let count = of_consumers.values().sum::<u64>();
    let consumers = of_consumers
        .into_iter()
        .map(|(name, count)| Reply::Array(vec![Reply::Bulk(name), Reply::bulk(count.to_string())]));
    Ok(Reply::Array(vec![
        Reply::Int(count as i64),
        Reply::bulk(first.to_string()),
        Reply::bulk(last.to_string()),
        Reply::Array(consumers.collect()),
    ]))
}

#[derive(Default)]
struct Claim {
    given_ms: Option<u64>,
    count: Option<u64>,
    last_id: Id,
    forces: bool,
    ids_only: bool,
}

fn claim(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let names = names_of(&txn.view(), args[0], args[1])?;
    let least_ms = not_negative_or_zero(args[3], "Invalid min-idle-time argument for XCLAIM")?;
    let (mut ids, mut words) = (Vec::new(), &args[4..]);
    while let Some((word, rest)) = words.split_first() {
        match Id::parse(word, 0) {
            Ok(id) => ids.push(id),
            Err(error) if ids.is_empty() => return Err(error),
            Err(_) => break,
        }
        words = rest;
    }
    let mut options = Claim::default();
    while let Some((word, rest)) = words.split_first() {
        words = match rest {
            _ if is(word, "force") => {
                options.forces = true;
                rest
            }
            _ if is(word, "justid") => {
                options.ids_only = true;
                rest
            }
            [ms, rest @ ..] if is(word, "idle") => {
                options.given_ms = Some(
                    txn.now_ms().saturating_sub(not_negative_or_zero(ms, "Invalid IDLE option argument for XCLAIM")?),
                );
                rest
            }
            [ms, rest @ ..] if is(word, "time") => {
                options.given_ms =
                    Some(not_negative_or_zero(ms, "Invalid TIME option argument for XCLAIM")?.min(txn.now_ms()));
                rest
            }
            [count, rest @ ..] if is(word, "retrycount") => {
                options.count = Some(not_negative_or_zero(count, "Invalid RETRYCOUNT option argument for XCLAIM")?);
                rest
            }
            [id, rest @ ..] if is(word, "lastid") => {
                options.last_id = Id::parse(id, 0)?;
                rest
            }
            _ => return Err(Error::caller(format!("Unrecognized XCLAIM option '{}'", String::from_utf8_lossy(word)))),
        };
    }
    advance_group(txn, args[0], &names, options.last_id)?;
    let mut found = Vec::new();
    for id in ids {
        let open = txn.view().of_group(args[0], &names.pending(id))?.map(Pending::decode);
        let idle_ms = open.as_ref().map(|open| txn.now_ms().saturating_sub(open.given_ms));
        if idle_ms.is_some_and(|idle_ms| idle_ms < least_ms) || idle_ms.is_none() && !options.forces {
            continue;
        }
        found.extend(take_over(txn, args[0], &names, (args[2], id), open, &options)?);
    }
    if !found.is_empty() {
        txn.see_consumer(args[0], &names, args[2])?;
    }
    Ok(Reply::Array(found))
}

/// `LASTID`, with which Redis replicates deliveries: entries up to this id count as delivered.
fn advance_group(txn: &mut Txn<'_>, key: &[u8], names: &GroupNames, last: Id) -> Result<(), Error> {
    if last > Id::of(&txn.view().of_group(key, &names.group())?.unwrap_or_default()) {
        txn.put_of_group(key, &names.group(), &last.bytes())?;
        if txn.view().of_group(key, &names.entries_read())?.is_none() {
            txn.put_of_group(key, &names.entries_read(), b"0")?;
        }
    }
    Ok(())
}

/// Gives an open entry to a consumer. An entry that is removed by now is not open any more.
fn take_over(
    txn: &mut Txn<'_>,
    key: &[u8],
    names: &GroupNames,
    (consumer, id): (&[u8], Id),
    open: Option<Pending>,
    options: &Claim,
) -> Result<Option<Reply>, Error> {
    let Some(value) = txn.view().element_unchecked(key, Kind::Stream, &id.bytes())?.and_then(|cell| cell.visible())
    else {
        if open.is_some() {
            txn.remove_element(key, Kind::Group, &names.pending(id))?;
        }
        return Ok(None);
    };
    let before = open.map_or(0, |open| open.count);
    let claimed = Pending {
        given_ms: options.given_ms.unwrap_or(txn.now_ms()),
        count: options.count.unwrap_or(if options.ids_only { before } else { before + 1 }),
        consumer: Bytes::copy_from_slice(consumer),
    };
    txn.put_of_group(key, &names.pending(id), &claimed.encode())?;
    Ok(Some(if options.ids_only { Reply::bulk(id.to_string()) } else { entry(&txn.view(), id, text_of(value)) }))
}

fn claim_idle(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let least_ms = not_negative_or_zero(args[3], "Invalid min-idle-time argument for XAUTOCLAIM")?;
    let start = Id::parse_begin(args[4])?;
    let (mut count, mut options, mut words) = (100, Claim::default(), &args[5..]);
    while let Some((word, rest)) = words.split_first() {
        words = match rest {
            _ if is(word, "justid") => {
                options.ids_only = true;
                rest
            }
            [most, rest @ ..] if is(word, "count") => {
                let most = int(most)
                    .ok()
                    .and_then(|most| usize::try_from(most).ok())
                    .filter(|most| (1..=COUNT_MAX).contains(most));
                count = most.ok_or(Error::caller(NO_COUNT))?;
                rest
            }
            _ => return Err(Error::Syntax),
        };
    }
    let names = names_of(&txn.view(), args[0], args[1])?;
    let (mut idle, mut next, mut looked) = (Vec::new(), Id::default(), 0);
    let now_ms = txn.now_ms();
    txn.view().each_pending(args[0], &names, (start, Id::MAX), &mut |id, open| {
        if idle.len() == count || looked == 10 * count {
            next = id;
            return false;
        }
        looked += 1;
        if now_ms.saturating_sub(open.given_ms) >= least_ms {
            idle.push((id, open));
        }
        true
    })?;
    let (mut found, mut removed) = (Vec::new(), Vec::new());
    for (id, open) in idle {
        match take_over(txn, args[0], &names, (args[2], id), Some(open), &options)? {
            Some(claimed) => found.push(claimed),
            None => removed.push(Reply::bulk(id.to_string())),
        }
    }
    if !found.is_empty() {
        txn.see_consumer(args[0], &names, args[2])?;
    }
    Ok(Reply::Array(vec![Reply::bulk(next.to_string()), Reply::Array(found), Reply::Array(removed)]))
}

/// A negative time counts as none.
fn not_negative_or_zero(text: &[u8], refusal: &'static str) -> Result<u64, Error> {
    int(text).map(|number| u64::try_from(number).unwrap_or(0)).map_err(|_| Error::caller(refusal))
}

const COUNT_MAX: usize = (i64::MAX / 16) as usize;
const NO_COUNT: &str = "COUNT must be > 0";

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn what_a_consumer_leaves_open_goes_to_another() {
        let mut paris = Replica::new(1);
        paris.run("XGROUP CREATE log g 0 MKSTREAM");
        for id in 1..4 {
            paris.run(&format!("XADD log {id}-0 f {id}"));
        }
        paris.run("XREADGROUP GROUP g me STREAMS log >");
        paris.now_ms += 500;
        assert_eq!(paris.run("XPENDING log g"), "[3 1-0 3-0 [[me 3]]]");
        assert_eq!(paris.run("XPENDING log g - + 1"), "[[1-0 me 500 1]]");
        assert_eq!(
            (paris.run("XPENDING log g IDLE 501 - + 9"), paris.run("XPENDING log g - + 9 you")),
            ("[]".into(), "[]".into())
        );
        assert_eq!(paris.run("XCLAIM log g you 501 1-0"), "[]");
        assert_eq!(paris.run("XCLAIM log g you 500 1-0 JUSTID"), "[1-0]");
        assert_eq!(paris.run("XCLAIM log g you 0 2-0 IDLE 100 RETRYCOUNT 7"), "[[2-0 [f 2]]]");
        assert_eq!(paris.run("XPENDING log g - + 9 you"), "[[1-0 you 0 1] [2-0 you 100 7]]");
        paris.run("XDEL log 3-0");
        assert_eq!(paris.run("XAUTOCLAIM log g third 100 - COUNT 9"), "[0-0 [[2-0 [f 2]]] [3-0]]");
        assert_eq!(
            (paris.run("XACK log g 1-0 2-0 3-0"), paris.run("XPENDING log g")),
            ("2".into(), "[0 nil nil nil]".into())
        );
        assert!(paris.run("XPENDING log none").starts_with("NOGROUP No such key 'log' or consumer group 'none'"));
    }
}
