//! `DUMP`, `DUMPPART`: a value in Redis' serialization format.
//!
//! Cost: `DUMP` reads every element; `DUMPPART` about a megabyte of them.

use lc_crdt::{Cell, Kind};
use lc_rdb::{Consumer, Dialect, Field, PendingEntry, Stream, StreamId, Value};

use crate::arguments::{Args, int};
use crate::lists::BEHIND_ALL;
use crate::streams::{GroupNames, Id, group_of, moment_of, unpacked};
use crate::view::text_of;
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, View};

pub(crate) static DUMP: Command = Command {
    name: "dump",
    arity: Arity::Exactly(1),
    group: Group::Keys,
    keys: KeySpec::FIRST,
    syntax: "key",
    summary: "Returns the value in Redis' serialization format, for RESTORE. Streams need Redis 7.0, and hashes with \
        expiring fields Redis 7.4.",
    concurrent: "",
    run: Run::Read(dump),
};

pub(crate) static DUMP_PART: Command = Command {
    name: "dumppart",
    arity: Arity::Exactly(2),
    syntax: "key cursor",
    summary: "Like DUMP, for values of any size. Returns the next cursor, a part of the value, and the key's expiry in \
        Unix ms or -1. The first and the last cursor are empty.",
    run: Run::Read(dump_part),
    ..DUMP
};

fn dump(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let Some(kind) = view.kind(args[0])? else { return Ok(Reply::Nil) };
    let (value, _) = read(view, (args[0], kind), b"", usize::MAX)?;
    Ok(payload(&value))
}

fn dump_part(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let Some(head) = view.head(args[0])? else { return Ok(Reply::Nil) };
    let Some(kind) = head.kind() else { return Ok(Reply::Nil) };
    let (value, next) = read(view, (args[0], kind), args[1], PART_BYTES)?;
    let expiry = Reply::Int(head.expires_ms().map_or(-1, |at_ms| at_ms as i64));
    Ok(Reply::Array(vec![Reply::Bulk(next.into()), payload(&value), expiry]))
}

fn payload(value: &Value) -> Reply {
    Reply::Bulk(lc_rdb::dump(value, Dialect::Redis).into())
}

/// A part of a value, and the cursor of the next part.
fn read(view: &View<'_>, (key, kind): (&[u8], Kind), from: &[u8], bytes_max: usize) -> Result<(Value, Vec<u8>), Error> {
    let page = Page { view, key, from, bytes_max };
    Ok(match kind {
        Kind::List => {
            let (elements, next) = page.read(kind, |_, _, text| Ok(text.to_vec()))?;
            (Value::List(elements), next)
        }
        Kind::Set => {
            let (members, next) = page.read(kind, |member, _, _| Ok(member.to_vec()))?;
            (Value::Set(members), next)
        }
        Kind::Sorted => {
            let (members, next) =
                page.read(kind, |member, cell, _| Ok((member.to_vec(), cell.score().unwrap_or(0.0))))?;
            (Value::Sorted(members), next)
        }
        Kind::Hash => {
            let has_expiry = view.head(key)?.is_some_and(|head| head.length(Kind::FieldExpiry) > 0);
            let (fields, next) = page.read(kind, |name, _, value| {
                let expires_ms = if has_expiry { view.field_expiry(key, name)? } else { None };
                Ok(Field { name: name.to_vec(), value: value.to_vec(), expires_ms })
            })?;
            (Value::Hash(fields), next)
        }
        Kind::Stream | Kind::Group => {
            let (entries, next) = page.read(Kind::Stream, |id, _, texts| {
                Ok((exported(Id::of(id)), unpacked(texts.clone()).into_iter().map(Vec::from).collect()))
            })?;
            let stream = if next.is_empty() { with_groups(view, key, entries)? } else { Stream::of_entries(entries) };
            (Value::Stream(stream), next)
        }
        Kind::Json => {
            let text = view.json_text(key)?.unwrap_or("null".into());
            view.take(text.len())?;
            (Value::Json(text.into()), Vec::new())
        }
        Kind::Map => return Err(Error::WrongType),
        Kind::Quota => return Err(crate::quotas::not_copyable()),
        _ => (Value::String(view.string(key)?.unwrap_or_default().into()), Vec::new()),
    })
}

/// The elements of a collection from a cursor on. The cursor is the name of a list's or stream's element, and the hash
/// of any other element.
struct Page<'a> {
    view: &'a View<'a>,
    key: &'a [u8],
    from: &'a [u8],
    bytes_max: usize,
}

impl Page<'_> {
    fn read<T>(
        &self,
        kind: Kind,
        item: impl Fn(&[u8], &Cell, &bytes::Bytes) -> Result<T, Error>,
    ) -> Result<(Vec<T>, Vec<u8>), Error> {
        let (mut items, mut bytes, mut outcome) = (Vec::new(), 0, Ok(()));
        let (mut last, mut next) = (Vec::new(), Vec::new());
        let mut visit = |cursor: &[u8], name: &[u8], cell: Cell| {
            // Elements with equal hashes stay together.
            if bytes >= self.bytes_max && last != cursor {
                next = cursor.to_vec();
                return false;
            }
            cursor.clone_into(&mut last);
            let has_text = !matches!(kind, Kind::Set | Kind::Sorted);
            let text = has_text.then(|| cell.visible().map(text_of)).flatten().unwrap_or_default();
            bytes += name.len() + text.len() + ELEMENT_BYTES;
            let taken = self.view.take(name.len() + text.len());
            outcome = taken.and_then(|()| item(name, &cell, &text)).map(|item| items.push(item));
            outcome.is_ok()
        };
        // An import reads each key back right after its write, and a scan would seek in every file of the store.
        if let Some(all) = self.from.is_empty().then(|| self.view.recent_elements(self.key, kind)).flatten() {
            all.into_iter().all(|(hash, name, cell)| match kind.is_ordered() {
                true => visit(&name, &name, cell),
                false => visit(&hash.to_be_bytes(), &name, cell),
            });
        } else if kind.is_ordered() {
            let end: &[u8] = if kind == Kind::List { BEHIND_ALL } else { &[0xff; 17] };
            let span = (self.from.min(end), end);
            self.view.each_named(self.key, kind, span, false, &mut |name, cell| visit(name, name, cell))?;
        } else {
            let from = self.from.try_into().map_or(0, u32::from_be_bytes);
            self.view
                .each_element(self.key, kind, from, &mut |hash, name, cell| visit(&hash.to_be_bytes(), name, cell))?;
        }
        outcome.map(|()| (items, next))
    }
}

fn exported(id: Id) -> StreamId {
    StreamId(id.ms, id.seq)
}

fn with_groups(view: &View<'_>, key: &[u8], entries: Vec<(StreamId, Vec<Vec<u8>>)>) -> Result<Stream, Error> {
    let mut groups = Vec::new();
    if view.length(key, Kind::Group)? > 0 {
        view.each_named(key, Kind::Group, (b"g", b"h"), false, &mut |name, _| {
            groups.extend(group_of(name));
            true
        })?;
    }
    Ok(Stream {
        entries,
        last_id: exported(view.last_id(key)?),
        deleted_max: exported(view.removed(key)?.deleted_max),
        entries_added: view.entries_added(key)? as u64,
        groups: groups.iter().map(|name| group(view, key, name)).collect::<Result<_, _>>()?,
    })
}

/// A group as `XINFO` shows it: its position is the furthest delivery in any region.
fn group(view: &View<'_>, key: &[u8], name: &[u8]) -> Result<lc_rdb::Group, Error> {
    let names = GroupNames::of(name);
    let each_row = |(from, to): (Vec<u8>, Vec<u8>), visit: &mut dyn FnMut(&[u8], bytes::Bytes)| {
        view.each_named(key, Kind::Group, (&from, &to), false, &mut |name, cell| {
            visit(names.rest(name), cell.visible().map(text_of).unwrap_or_default());
            true
        })
    };
    let began = Id::of(&view.of_group(key, &names.group())?.unwrap_or_default());
    let (mut last, mut consumers) = (began, std::collections::BTreeMap::new());
    each_row(names.span(2, 3), &mut |_, id| last = last.max(Id::of(&id)))?;
    each_row(names.span(4, 5), &mut |name, seen| {
        consumers.insert(name.to_vec(), (moment_of(seen), Vec::new()));
    })?;
    view.each_pending(key, &names, (Id::default(), Id::MAX), &mut |id, pending| {
        let entry = PendingEntry { id: exported(id), delivered_ms: pending.given_ms, deliveries: pending.count };
        consumers.entry(pending.consumer.to_vec()).or_default().1.push(entry);
        true
    })?;
    let beyond = view.of_group(key, &names.entries_read())?.map(|text| int(&text)).transpose()?;
    let (before, _) = view.entries_around(key, &names, last)?;
    let read = beyond.or((last > began).then_some(0)).map(|beyond| before.saturating_add(beyond));
    Ok(lc_rdb::Group {
        name: name.to_vec(),
        last_id: exported(last),
        entries_read: read.and_then(|read| read.try_into().ok()),
        consumers: consumers
            .into_iter()
            .map(|(name, (seen_ms, pending))| Consumer { name, seen_ms, pending })
            .collect(),
    })
}

const PART_BYTES: usize = 1 << 20;
/// Limits a part to 8,192 elements, so that it is read without a snapshot.
const ELEMENT_BYTES: usize = 128;
