//! `XINFO`: what is known of a stream, its groups and their consumers.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_crdt::Kind;

use super::xgroup::no_group;
use super::xrange::entry;
use crate::arguments::{Args, int, is};
use crate::commands::subcommand::{Subcommands, help};
use crate::streams::{GroupNames, Id, group_of, moment_of};
use crate::view::text_of;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static COMMAND: Command = Command {
    name: "xinfo",
    arity: Arity::AtLeast(1),
    group: Group::Streams,
    keys: KeySpec { first: 2, last: 2, step: 1 },
    syntax: "STREAM key [FULL [COUNT count]] | GROUPS key | CONSUMERS key group | HELP",
    summary: "Returns information about a stream, its groups and their consumers.",
    concurrent: "",
    run: Run::Read(run),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "XINFO",
    offered: &[
        ("stream", Arity::Between(1, 4)),
        ("groups", Arity::Exactly(1)),
        ("consumers", Arity::Exactly(2)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[],
};

fn run(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    let name = sub.lower();
    if name == "help" {
        return Ok(help(HELP));
    }
    let key = sub.args[0];
    if view.head_of_kind(key, Kind::Stream)?.is_none() {
        return Err(Error::caller("no such key"));
    }
    match name.as_str() {
        "stream" => match &sub.args[1..] {
            [] => stream(view, key),
            [full, rest @ ..] if is(full, "full") => whole(view, key, shown_of(rest)?),
            _ => Err(Error::Syntax),
        },
        "groups" => Ok(Reply::Array(groups(view, key)?)),
        "consumers" => consumers(view, key, sub.args[1]),
        _ => Err(sub.unknown()),
    }
}

fn stream(view: &View<'_>, key: &[u8]) -> Result<Reply, Error> {
    let edge = |is_back| {
        let mut found = None;
        view.each_entry(key, (Id::default(), Id::MAX), is_back, &mut |id, cell| {
            found = Some((id, cell.visible().map(text_of).unwrap_or_default()));
            false
        })?;
        Ok::<_, Error>(found)
    };
    let (first, last) = (edge(false)?, edge(true)?);
    let length = view.length(key, Kind::Stream)? as i64;
    let first_id = first.as_ref().map_or(Id::default(), |(id, _)| *id);
    let shown = |found: Option<(Id, Bytes)>| found.map_or(Reply::Nil, |(id, value)| entry(view, id, value));
    Ok(Reply::fields([
        ("length", Reply::Int(length)),
        ("radix-tree-keys", Reply::Int(1)),
        ("radix-tree-nodes", Reply::Int(2)),
        ("last-generated-id", Reply::bulk(view.last_id(key)?.to_string())),
        ("max-deleted-entry-id", Reply::bulk(view.removed(key)?.deleted_max.to_string())),
        ("entries-added", Reply::Int(view.entries_added(key)?)),
        ("recorded-first-entry-id", Reply::bulk(first_id.to_string())),
        ("groups", Reply::count(names_of_groups(view, key)?.len())),
        ("first-entry", shown(first)),
        ("last-entry", shown(last)),
    ]))
}

/// How many entries `FULL` shows of each list; 0: all.
fn shown_of(words: Args<'_>) -> Result<usize, Error> {
    match words {
        [] => Ok(SHOWN),
        [word, number] if is(word, "count") => Ok(usize::try_from(int(number)?).unwrap_or(SHOWN)),
        _ => Err(Error::Syntax),
    }
}

/// The stream with its first entries, and with its groups, their consumers and what these were given.
fn whole(view: &View<'_>, key: &[u8], count: usize) -> Result<Reply, Error> {
    let Reply::Map(mut fields) = stream(view, key)? else { return Err(Error::Syntax) };
    fields.truncate(fields.len() - SUMMARY_ONLY);
    let mut entries = Vec::new();
    view.each_entry(key, (Id::default(), Id::MAX), false, &mut |id, cell| {
        entries.push(entry(view, id, cell.visible().map(text_of).unwrap_or_default()));
        entries.len() != count
    })?;
    let groups =
        names_of_groups(view, key)?.into_iter().map(|(group, began)| whole_group(view, key, group, &began, count));
    fields.push((Reply::bulk("entries"), Reply::Array(entries)));
    fields.push((Reply::bulk("groups"), Reply::Array(groups.collect::<Result<_, _>>()?)));
    Ok(Reply::Map(fields))
}

fn whole_group(view: &View<'_>, key: &[u8], group: Bytes, began: &[u8], count: usize) -> Result<Reply, Error> {
    let Reply::Map(mut fields) = about(view, key, group.clone(), began)? else { return Err(Error::Syntax) };
    fields.retain(|(name, _)| ![Reply::bulk("consumers"), Reply::bulk("pending")].contains(name));
    let names = GroupNames::of(&group);
    let (known, shown_max) = (consumers_of(view, key, &names)?, if count == 0 { usize::MAX } else { count });
    let all = known.values().map(|(_, pending)| pending).sum();
    // The scan ends once every consumer has all the entries that are shown of it. By then the group has them too.
    let mut missing: usize = known.values().map(|(_, pending)| shown_max.min(*pending as usize)).sum();
    let (mut pending, mut of_consumer) = (Vec::new(), BTreeMap::<Bytes, Vec<Reply>>::new());
    view.each_pending(key, &names, (Id::default(), Id::MAX), &mut |id, open| {
        let (id, given, times) =
            (Reply::bulk(id.to_string()), Reply::Int(open.given_ms as i64), Reply::Int(open.count as i64));
        if pending.len() < shown_max {
            let consumer = Reply::Bulk(open.consumer.clone());
            pending.push(Reply::Array(vec![id.clone(), consumer, given.clone(), times.clone()]));
        }
        let own = of_consumer.entry(open.consumer).or_default();
        if own.len() < shown_max {
            own.push(Reply::Array(vec![id, given, times]));
            missing = missing.saturating_sub(1);
        }
        missing > 0
    })?;
    let consumers = known.into_iter().map(|(name, (seen_ms, pending))| {
        let given = Reply::Array(of_consumer.remove(&name).unwrap_or_default());
        let (seen, all) = (Reply::Int(seen_ms as i64), Reply::Int(pending));
        Reply::fields([
            ("name", Reply::Bulk(name)),
            ("seen-time", seen.clone()),
            ("active-time", seen),
            ("pel-count", all),
            ("pending", given),
        ])
    });
    let consumers = Reply::Array(consumers.collect());
    let more = [("pel-count", Reply::Int(all)), ("pending", Reply::Array(pending)), ("consumers", consumers)];
    fields.extend(more.map(|(name, value)| (Reply::bulk(name), value)));
    Ok(Reply::Map(fields))
}

fn groups(view: &View<'_>, key: &[u8]) -> Result<Vec<Reply>, Error> {
    names_of_groups(view, key)?.into_iter().map(|(group, began)| about(view, key, group, &began)).collect()
}

/// The groups of a stream, each with the entry after which it began.
pub(super) fn names_of_groups(view: &View<'_>, key: &[u8]) -> Result<Vec<(Bytes, Bytes)>, Error> {
    let (mut found, mut from) = (Vec::new(), b"g".to_vec());
    loop {
        let mut next = None;
        view.each_named(key, Kind::Group, (&from, b"h"), false, &mut |name, cell| {
            next = group_of(name).map(|group| (group, cell.visible().map(text_of).unwrap_or_default()));
            next.is_none()
        })?;
        let Some((group, began)) = next else { return Ok(found) };
        // Skips the group's pending entries and consumers.
        from = GroupNames::of(&group).span(0, 5).1;
        found.push((group, began));
    }
}

fn about(view: &View<'_>, key: &[u8], group: Bytes, began: &[u8]) -> Result<Reply, Error> {
    let names = GroupNames::of(&group);
    let (pending, consumers) =
        (view.pending_counts(key, &names)?.values().sum::<u64>(), view.consumer_count(key, &names)?);
    let mut last = Id::of(began);
    let (from, to) = names.span(2, 3);
    view.each_named(key, Kind::Group, (&from, &to), false, &mut |_, cell| {
        last = last.max(Id::of(&cell.visible().map(text_of).unwrap_or_default()));
        true
    })?;
    let (before, behind) = view.entries_around(key, &names, last)?;
    let beyond = view.of_group(key, &names.entries_read())?.map(|text| int(&text)).transpose()?;
    // As in Redis, the count is unknown until the group has read something or was told it.
    let read = beyond.or((last > Id::of(began)).then_some(0)).map(|beyond| before.saturating_add(beyond));
    // A group that stands before all entries lags by all of them, whatever count it was told.
    let is_first = behind.unsigned_abs() == view.length(key, Kind::Stream)?;
    let lag = behind.saturating_sub(beyond.filter(|_| !is_first).unwrap_or(0));
    Ok(Reply::fields([
        ("name", Reply::Bulk(group)),
        ("consumers", Reply::Int(consumers as i64)),
        ("pending", Reply::Int(pending as i64)),
        ("last-delivered-id", Reply::bulk(last.to_string())),
        ("entries-read", read.map_or(Reply::Nil, Reply::Int)),
        ("lag", Reply::Int(lag)),
    ]))
}

fn consumers(view: &View<'_>, key: &[u8], group: &[u8]) -> Result<Reply, Error> {
    let names = GroupNames::of(group);
    if view.of_group(key, &names.group())?.is_none() {
        return Err(no_group(key, group));
    }
    let about = |(name, (seen_ms, pending)): (Bytes, (u64, i64))| {
        let idle = Reply::Int(view.now_ms().saturating_sub(seen_ms) as i64);
        Reply::fields([("name", Reply::Bulk(name)), ("pending", Reply::Int(pending)), ("idle", idle)])
    };
    Ok(Reply::Array(consumers_of(view, key, &names)?.into_iter().map(about).collect()))
}

/// The consumers of a group, each with the moment when it was last seen, and how many entries it has not acknowledged.
fn consumers_of(view: &View<'_>, key: &[u8], names: &GroupNames) -> Result<BTreeMap<Bytes, (u64, i64)>, Error> {
    let mut found: BTreeMap<Bytes, (u64, i64)> = BTreeMap::new();
    let (from, to) = names.span(4, 5);
    view.each_named(key, Kind::Group, (&from, &to), false, &mut |name, cell| {
        let seen_ms = moment_of(cell.visible().map(text_of).unwrap_or_default());
        found.insert(Bytes::copy_from_slice(names.rest(name)), (seen_ms, 0));
        true
    })?;
    for (consumer, count) in view.pending_counts(key, names)? {
        found.entry(consumer).or_default().1 = count as i64;
    }
    Ok(found)
}

/// How many entries `FULL` shows unless it is told otherwise.
const SHOWN: usize = 10;
/// The last fields of `XINFO STREAM`, which `FULL` has in another form.
const SUMMARY_ONLY: usize = 3;

const HELP: &[&str] = &[
    "XINFO subcommand ...:",
    "STREAM key [FULL [COUNT count]] -- the stream's length and its first and last entries; with FULL, its first \
        entries and all its groups",
    "GROUPS key -- the stream's consumer groups",
    "CONSUMERS key group -- the consumers of a group",
    "HELP -- this text",
];

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_crdt::{RangeCounts, RowError, Rows};

    use crate::testing::{MapRows, Replica, show};
    use crate::{View, read_command};

    #[test]
    fn streams_groups_and_consumers_are_described() {
        let mut paris = Replica::new(1);
        paris.run("XADD log 1-0 f a");
        paris.run("XADD log 2-0 f b");
        paris.run("XGROUP CREATE log g 0");
        paris.run("XREADGROUP GROUP g me COUNT 1 STREAMS log >");
        paris.now_ms += 9;
        assert!(paris.run("XINFO STREAM log").contains("first-entry=[1-0 [f a]] groups=1 last-entry=[2-0 [f b]]"));
        assert_eq!(
            paris.run("XINFO GROUPS log"),
            "[{consumers=1 entries-read=1 lag=1 last-delivered-id=1-0 name=g pending=1}]"
        );
        assert_eq!(paris.run("XINFO CONSUMERS log g"), "[{idle=9 name=me pending=1}]");
        let whole = paris.run("XINFO STREAM log FULL COUNT 1");
        assert!(
            whole.contains("entries=[[1-0 [f a]]]") && whole.contains("pel-count=1 pending=[[1-0 1000000 1]]"),
            "{whole}"
        );
        assert_eq!(paris.run("XINFO STREAM log FULL COUNT"), "ERR syntax error");
        assert_eq!(paris.run("XINFO GROUPS none"), "ERR no such key");
    }

    #[test]
    fn entries_count_after_they_are_removed() {
        let mut paris = Replica::new(1);
        (1..7).for_each(|id| drop(paris.run(&format!("XADD log {id}-0 f v"))));
        for (line, asked, told) in [
            ("XGROUP CREATE log g 0", "GROUPS", "entries-read=nil lag=6"),
            ("XREADGROUP GROUP g me COUNT 4 STREAMS log >", "GROUPS", "entries-read=4 lag=2"),
            ("XTRIM log MAXLEN 4", "STREAM", "entries-added=6"),
            ("XDEL log 4-0 3-0", "STREAM", "max-deleted-entry-id=4-0"),
            ("XADD log 7-0 f v", "GROUPS", "entries-read=4 lag=3"),
            ("XGROUP SETID log g 5 ENTRIESREAD 1", "GROUPS", "entries-read=1 lag=6"),
            ("XGROUP SETID log g 0 ENTRIESREAD 9", "GROUPS", "entries-read=9 lag=3"),
            ("XGROUP SETID log g 5", "GROUPS", "entries-read=nil lag=2"),
            ("XSETID log 9 ENTRIESADDED 20", "STREAM", "entries-added=20"),
        ] {
            paris.run(line);
            let about = paris.run(&format!("XINFO {asked} log"));
            assert!(about.contains(told), "{line}: {about}");
        }
    }

    /// Rows that remember counts, as a node's do.
    struct Remembering(MapRows, RangeCounts);

    impl Rows for Remembering {
        fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
            self.0.get(row)
        }

        fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
            self.0.scan(from, to, visit)
        }

        fn scan_back(
            &self,
            from: &[u8],
            to: &[u8],
            visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
        ) -> Result<(), RowError> {
            self.0.scan_back(from, to, visit)
        }

        fn replace(&mut self, row: Vec<u8>, old: Option<&Bytes>, new: Option<Bytes>) {
            self.1.replace(&row, old, new.as_ref());
            self.0.replace(row, old, new);
        }

        fn range_counts(&self) -> Option<&RangeCounts> {
            Some(&self.1)
        }

        fn touched(&mut self, _key: Option<&[u8]>) {}
    }

    #[test]
    fn monitoring_a_long_stream_does_not_scan_it_again() {
        let mut paris = Replica::new(1);
        paris.run("EVAL \"for i = 1, 6000 do redis.call('XADD', KEYS[1], i, 'f', 'v') end\" 1 log");
        paris.run("XGROUP CREATE log g 0");
        paris.run("XGROUP CREATE log unread 0");
        paris.run("XREADGROUP GROUP g me COUNT 3000 STREAMS log >");
        let rows = Remembering(paris.rows.clone(), RangeCounts::default());
        let read = |line: &str| {
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            show(&read_command(&words, &View::new(&rows, paris.now_ms, 1)).unwrap())
        };
        assert!(read("XINFO GROUPS log").contains("3000"));
        for line in [
            "XINFO GROUPS log",
            "XINFO STREAM log",
            "XINFO STREAM log FULL",
            "XINFO CONSUMERS log g",
            "XPENDING log g",
            "XPENDING log g - + 10 other",
        ] {
            let before = rows.0.visited();
            read(line);
            assert!(rows.0.visited() - before < 200, "{line}: {} rows", rows.0.visited() - before);
        }
    }
}
