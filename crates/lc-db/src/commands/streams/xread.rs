//! `XREAD`, `XREADGROUP`: what comes after the entries that a client knows.

use bytes::Bytes;
use lc_crdt::Kind;

use super::xrange::entry;
use crate::arguments::{Args, int, is};
use crate::streams::{GroupNames, Id, Pending};
use crate::view::text_of;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static XREAD: Command = Command {
    name: "xread",
    arity: Arity::AtLeast(3),
    group: Group::Streams,
    // Half of the words behind STREAMS are keys.
    keys: KeySpec::NONE,
    syntax: "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
    summary: "Returns the entries after the given ids, and optionally blocks until there are some. Within one region, \
        a client that continues from the last entry it received gets every entry, including entries that arrive late \
        from other regions. The id + returns the last entry.",
    concurrent: "",
    run: Run::Read(read),
};

pub(crate) static XREADGROUP: Command = Command {
    name: "xreadgroup",
    arity: Arity::AtLeast(6),
    syntax: "GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]",
    summary: "Returns entries that have not been delivered to the group yet (id >), or this consumer's unacknowledged \
        entries.",
    concurrent: "Each region delivers every entry once to its own consumers. In a table with a home, an entry is delivered once across all regions.",
    run: Run::Write(read_of_group),
    ..XREAD
};

#[derive(Default)]
pub(crate) struct Options<'a> {
    group: Option<(&'a [u8], &'a [u8])>,
    count: Option<usize>,
    /// Where the milliseconds behind BLOCK are among the arguments.
    pub(crate) block_at: Option<usize>,
    pub(crate) block_ms: u64,
    acknowledges: bool,
    /// Where the first key is, and how many there are.
    pub(crate) keys: (usize, usize),
}

pub(crate) fn parse<'a>(command: &Command, args: &[&'a [u8]]) -> Result<Options<'a>, Error> {
    let (mut options, mut at) = (Options { acknowledges: true, ..Options::default() }, 0);
    let of_group = command.name == "xreadgroup";
    while let Some(word) = args.get(at) {
        match (args.get(at + 1), args.get(at + 2)) {
            _ if is(word, "streams") => {
                let words = args.len() - at - 1;
                if words == 0 {
                    return Err(Error::Syntax);
                }
                if words % 2 == 1 {
                    return Err(Error::caller(format!(
                        "Unbalanced '{}' list of streams: for each stream key an ID or '{}' must be specified.",
                        command.name,
                        if of_group { '>' } else { '$' }
                    )));
                }
                options.keys = (at + 1, words / 2);
                break;
            }
            _ if of_group && is(word, "noack") => {
                (options.acknowledges, at) = (false, at + 1);
            }
            (Some(count), _) if is(word, "count") => {
                // A count below 1 is none.
                options.count = usize::try_from(int(count)?).ok().filter(|&count| count > 0);
                at += 2;
            }
            (Some(wait), _) if is(word, "block") => {
                let wait_ms = int(wait).map_err(|_| Error::caller("timeout is not an integer or out of range"))?;
                options.block_ms = u64::try_from(wait_ms).map_err(|_| Error::caller("timeout is negative"))?;
                options.block_at = Some(at + 1);
                at += 2;
            }
            (Some(group), Some(consumer)) if of_group && is(word, "group") => {
                options.group = Some((*group, *consumer));
                at += 3;
            }
            _ => return Err(Error::Syntax),
        }
    }
    if options.keys.1 == 0 {
        return Err(Error::Syntax);
    }
    if of_group && options.group.is_none() {
        return Err(Error::caller("Missing GROUP option for XREADGROUP"));
    }
    Ok(options)
}

/// The keys with the ids behind which they are read.
fn streams<'a>(options: &Options<'_>, args: &'a [&'a [u8]]) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
    let (first, count) = options.keys;
    (first..first + count).map(move |at| (args[at], args[at + count]))
}

fn read(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let options = parse(&XREAD, args)?;
    let mut asked = Vec::new();
    for (key, id) in streams(&options, args) {
        view.head_of_kind(key, Kind::Stream)?;
        let id = match id {
            b"$" => Some(view.last_arrived(key)?),
            b"+" => None,
            b">" => {
                return Err(Error::caller(
                    "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
                ));
            }
            id => Some(Id::parse(id, 0)?),
        };
        asked.push((key, id));
    }
    let mut found = Vec::new();
    for (key, id) in asked {
        let (mut entries, mut full) = (Vec::new(), Ok(()));
        let count = if id.is_some() { options.count } else { Some(1) };
        let mut take = |id, cell: lc_crdt::Cell| {
            let value = cell.visible().map(text_of).unwrap_or_default();
            full = view.take(value.len());
            entries.push(entry(view, id, value));
            full.is_ok() && count.is_none_or(|count| entries.len() < count)
        };
        match id {
            Some(id) => view.each_arrived(key, id, &mut take)?,
            None => view.each_entry(key, (Id::default(), Id::MAX), true, &mut take)?,
        }
        full?;
        if !entries.is_empty() {
            found.push((Reply::bulk(key), Reply::Array(entries)));
        }
    }
    Ok(if found.is_empty() { Reply::NilArray } else { Reply::Named(found) })
}

/// The same arguments with the ids that `$` stands for now: while a client waits, they stay those of its question.
pub(crate) fn with_last_ids(view: &View<'_>, args: Args<'_>) -> Result<Vec<Bytes>, Error> {
    let mut words: Vec<Bytes> = args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
    let (first, count) = parse(&XREAD, args)?.keys;
    for at in first..first + count {
        if args[at + count] == b"$" || args[at + count] == b"+" && view.length(args[at], Kind::Stream)? == 0 {
            words[at + count] = view.last_arrived(args[at])?.to_string().into();
        }
    }
    Ok(words)
}

/// The places of the keys and ids in `XREAD` whose id stands for the end of their stream.
pub(crate) fn relative_ids(args: Args<'_>) -> Result<Vec<(usize, usize)>, Error> {
    let (first, count) = parse(&XREAD, args)?.keys;
    Ok((first..first + count).map(|at| (at, at + count)).filter(|(_, id)| matches!(args[*id], b"$" | b"+")).collect())
}

fn read_of_group(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let options = parse(&XREADGROUP, args)?;
    let (group, consumer) = options.group.unwrap_or_default();
    let (names, count) = (GroupNames::of(group), options.count.unwrap_or(usize::MAX));
    for (key, id) in streams(&options, args) {
        if txn.view().head_of_kind(key, Kind::Stream)?.is_none() || txn.view().of_group(key, &names.group())?.is_none()
        {
            return Err(Error::Raised(format!(
                "NOGROUP No such key '{}' or consumer group '{}' in XREADGROUP with GROUP option",
                String::from_utf8_lossy(key),
                String::from_utf8_lossy(group)
            )));
        }
        if id == b"$" {
            return Err(Error::caller(
                "The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
            ));
        }
        if id != b">" {
            Id::parse(id, 0)?;
        }
    }
    let mut found = Vec::new();
    for (key, id) in streams(&options, args) {
        if txn.view().of_group(key, &names.consumer(consumer))?.is_none() {
            txn.see_consumer(key, &names, consumer)?;
        }
        let entries = match id {
            b">" => {
                let given = txn.give_out(key, &names, (consumer, count), options.acknowledges)?;
                if given.is_empty() {
                    continue;
                }
                txn.see_consumer(key, &names, consumer)?;
                given.into_iter().map(|(id, value)| entry(&txn.view(), id, value)).collect()
            }
            id => history(txn, key, &names, (consumer, count), Id::parse(id, 0)?)?,
        };
        found.push((Reply::bulk(key), Reply::Array(entries)));
    }
    Ok(if found.is_empty() { Reply::NilArray } else { Reply::Named(found) })
}

/// The entries behind an id that the consumer was given and has not acknowledged. Those that are removed by now have no fields.
fn history(
    txn: &mut Txn<'_>,
    key: &[u8],
    names: &GroupNames,
    (consumer, count): (&[u8], usize),
    after: Id,
) -> Result<Vec<Reply>, Error> {
    let mut own = Vec::new();
    let from = after.next().unwrap_or(Id::MAX);
    txn.view().each_pending_of(key, (names, consumer), (from, Id::MAX), &mut |id, pending| {
        own.push((id, pending));
        own.len() < count
    })?;
    let mut entries = Vec::new();
    for (id, pending) in own {
        let again = Pending { given_ms: txn.now_ms(), count: pending.count + 1, ..pending };
        txn.put_of_group(key, &names.pending(id), &again.encode())?;
        let cell = txn.view().element_unchecked(key, Kind::Stream, &id.bytes())?;
        entries.push(match cell.and_then(|cell| cell.visible()) {
            Some(value) => entry(&txn.view(), id, text_of(value)),
            None => Reply::Array(vec![Reply::bulk(id.to_string()), Reply::Nil]),
        });
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::proptest;

    use crate::testing::{Replica, settle};

    #[test]
    fn a_reader_goes_on_from_where_it_was() {
        let mut paris = Replica::new(1);
        paris.run("XADD log 1-0 f a");
        paris.run("XADD log 2-0 f b");
        assert_eq!(paris.run("XREAD COUNT 1 STREAMS log none 0 0"), "[[log [[1-0 [f a]]]]]");
        assert_eq!(
            (paris.run("XREAD STREAMS log 1"), paris.run("XREAD STREAMS log $")),
            ("[[log [[2-0 [f b]]]]]".into(), "nil".into())
        );
        assert!(paris.run("XREAD STREAMS log none 0").starts_with("ERR Unbalanced 'xread' list of streams"));
        assert_eq!(paris.run("XREAD COUNT 1 log 0"), "ERR syntax error");
    }

    #[test]
    fn an_entry_that_comes_late_from_another_region_is_read_once() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        for replica in [&mut paris, &mut tokyo] {
            replica.run("XADD log 1-0 f a");
        }
        tokyo.run("XADD log 2-0 f late");
        tokyo.run("XADD log 3-0 f later");
        paris.run("XADD log 5-0 f b");
        assert_eq!(paris.run("XREAD STREAMS log 1"), "[[log [[5-0 [f b]]]]]");
        settle(&mut [&mut paris, &mut tokyo]);
        paris.run("XADD log 6-0 f c");
        assert_eq!(paris.run("XREAD COUNT 1 STREAMS log 5"), "[[log [[2-0 [f late]]]]]");
        assert_eq!(paris.run("XREAD STREAMS log 2"), "[[log [[3-0 [f later]] [6-0 [f c]]]]]");
        assert_eq!(paris.run("XREAD STREAMS log 6"), "nil");
        // By id it stands where it belongs.
        assert!(paris.run("XRANGE log 1 3").starts_with("[[1-0 [f a]] [2-0"));
        paris.run("DEL log");
        assert!(paris.rows.is_empty(), "nothing is left of the notes either");
    }

    #[test]
    fn a_group_gives_each_entry_to_one_consumer() {
        let mut paris = Replica::new(1);
        assert!(paris.run("XREADGROUP GROUP g me STREAMS log >").starts_with("NOGROUP No such key 'log'"));
        assert_eq!(paris.run("XGROUP CREATE log g $ MKSTREAM"), "OK");
        for id in 1..5 {
            paris.run(&format!("XADD log {id}-0 f {id}"));
        }
        assert_eq!(paris.run("XREADGROUP GROUP g me COUNT 2 STREAMS log >"), "[[log [[1-0 [f 1]] [2-0 [f 2]]]]]");
        assert_eq!(paris.run("XREADGROUP GROUP g you COUNT 1 STREAMS log >"), "[[log [[3-0 [f 3]]]]]");
        paris.run("XDEL log 2-0");
        assert_eq!(paris.run("XREADGROUP GROUP g me STREAMS log 0"), "[[log [[1-0 [f 1]] [2-0 nil]]]]");
        assert_eq!(
            (paris.run("XACK log g 1-0 2-0 3-0 9-9"), paris.run("XREADGROUP GROUP g me STREAMS log 0")),
            ("3".into(), "[[log []]]".into())
        );
        assert_eq!(paris.run("XREADGROUP GROUP g me NOACK STREAMS log >"), "[[log [[4-0 [f 4]]]]]");
        assert_eq!(
            (paris.run("XREADGROUP GROUP g me STREAMS log >"), paris.run("XPENDING log g")),
            ("nil".into(), "[0 nil nil nil]".into())
        );
    }

    #[test]
    fn each_region_gives_every_entry_to_its_own_consumers_once() {
        let (mut paris, mut tokyo) = (Replica::new(1).in_region("paris"), Replica::new(2).in_region("tokyo"));
        paris.run("XGROUP CREATE log g 0 MKSTREAM");
        tokyo.pull(&paris);
        paris.run("XADD log 5-0 f paris");
        tokyo.run("XADD log 3-0 f tokyo");
        assert_eq!(paris.run("XREADGROUP GROUP g me STREAMS log >"), "[[log [[5-0 [f paris]]]]]");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.run("XREADGROUP GROUP g me STREAMS log >"), "[[log [[3-0 [f tokyo]]]]]");
        assert_eq!(tokyo.run("XREADGROUP GROUP g you STREAMS log >"), "[[log [[3-0 [f tokyo]] [5-0 [f paris]]]]]");
        settle(&mut [&mut paris, &mut tokyo]);
        for replica in [&mut paris, &mut tokyo] {
            assert_eq!(replica.run("XREADGROUP GROUP g me STREAMS log >"), "nil");
        }
    }

    #[test]
    fn a_late_entry_is_read_though_all_later_ones_are_removed() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        tokyo.run("XADD log 2-0 f late");
        paris.run("XADD log 5-0 f a");
        paris.run("XDEL log 5-0");
        paris.pull(&tokyo);
        assert_eq!(paris.run("XREAD STREAMS log 5"), "[[log [[2-0 [f late]]]]]");
        assert_eq!(paris.run("XREAD STREAMS log $"), "nil", "it is not new to a reader that comes after it");
    }

    /// The ids in a reply.
    fn ids(reply: &str) -> Vec<String> {
        reply.split([' ', '[']).filter(|word| word.contains('-')).map(str::to_owned).collect()
    }

    proptest! {
        /// Steps: either region adds entries, either hears of the other, or a page is read.
        #[test]
        fn pages_of_any_size_hold_every_entry_once(steps in vec((0..6_u8, 1..40_usize), 1..30), kind in 0..3_u8) {
            let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
            paris.run("XGROUP CREATE log g 0 MKSTREAM");
            let (mut added, mut given) = (Vec::new(), Vec::<String>::new());
            let mut read = |paris: &mut Replica, count: usize| {
                let page = ids(&paris.run(&match kind {
                    0 => format!("XREAD COUNT {count} STREAMS log {}", given.last().map_or("0", String::as_str)),
                    _ => format!("XREADGROUP GROUP g me COUNT {count} STREAMS log >"),
                }));
                assert!(page.len() <= count, "{page:?}");
                if kind == 2 {
                    paris.run(&format!("XDEL log {}", page.join(" ")));
                }
                given.extend_from_slice(&page);
                !page.is_empty()
            };
            for (step, count) in steps {
                (paris.now_ms, tokyo.now_ms) = (paris.now_ms + 1, tokyo.now_ms + 1);
                match step {
                    0 => added.extend((0..count).map(|_| paris.run("XADD log * f v"))),
                    1 => added.extend((0..count).map(|_| tokyo.run("XADD log * f v"))),
                    2 => paris.pull(&tokyo),
                    3 => tokyo.pull(&paris),
                    _ => _ = read(&mut paris, count),
                }
            }
            paris.pull(&tokyo);
            while read(&mut paris, 50) {}
            added.sort();
            given.sort();
            assert_eq!(given, added);
        }
    }
}
