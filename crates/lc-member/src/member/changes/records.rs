//! Reads the merged state of changed keys and of snapshots, a page at a time.
//!
//! Expired keys and fields are read like any others, with their expiry times. A record then depends only on the rows,
//! and every change of it has an entry.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use lc_crdt::{Cell, Head, Kind, Merge, Op, RowError, Rows, Visible, element_of, element_prefix, head_of, head_span};
use lc_db::{Error, UnmergedString, View};

use super::batch::Item;
use super::cursor::Mode;
use super::progress::{Advance, Rest, Source};
use super::{Cursor, Element, Event, Record, Value};
use crate::Member;
use crate::member::storage::records::Records;

/// The parts of keys whose state has yet to be sent.
#[derive(Default)]
pub(super) struct RecordReader {
    queue: VecDeque<Queued>,
    /// The parts that were read since the queue was filled. Their records include every queued change of them.
    done: BTreeSet<(Bytes, Part)>,
    keys_read: Vec<Bytes>,
}

enum Queued {
    Part(Source, Bytes, Part),
    /// The cursor's step once the parts before it have been delivered.
    Advance(Advance),
}

/// A part of a key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Part {
    Whole,
    /// The whole key, but no record if it does not exist.
    Existing,
    /// The key's existence and expiry. The kind is the type that the op concerns, if any.
    Head(Option<Kind>),
    Element(Kind, Bytes),
    /// The elements from one name to before another.
    Range(Kind, Bytes, Bytes),
    Rest(Rest),
}

impl Part {
    /// The part of its key that an op may change.
    pub(super) fn changed_by(op: &Op) -> Option<Part> {
        if let Some(marker) = lc_db::CopyMarker::of(op) {
            // The elements of the earlier entries were hidden until now.
            return (marker == lc_db::CopyMarker::Last).then_some(Part::Whole);
        }
        Some(match op {
            Op::Put { at, .. } | Op::Add { at, .. } | Op::Remove { at, .. } => match at.kind {
                Kind::Hash | Kind::Set | Kind::Sorted | Kind::List | Kind::Stream => {
                    Part::Element(at.kind, at.field.clone())
                }
                Kind::FieldExpiry => Part::Element(Kind::Hash, at.field.slice_ref(View::field_of_expiry(&at.field)?)),
                Kind::Group => Part::Head(Some(Kind::Stream)),
                Kind::Json if matches!(op, Op::Put { .. }) && lc_db::is_bookkeeping(op) => return None,
                _ => Part::Whole,
            },
            Op::RemoveSpan { kind: kind @ (Kind::List | Kind::Stream), from, to, .. } => {
                Part::Range(*kind, from.clone(), to.clone())
            }
            Op::RemoveSpan { kind: Kind::Group, .. } => Part::Head(Some(Kind::Stream)),
            Op::Expire { at_ms, .. } if lc_crdt::EvictionMarker::describes_write(*at_ms) => return None,
            Op::Expire { at_ms, .. } if lc_crdt::CarriedExpiry::decode(*at_ms).is_some() => return None,
            Op::Expire { .. } => Part::Head(None),
            _ => Part::Whole,
        })
    }

    /// Whether a record of only this part keeps a consumer's copy of the key right. Concurrent writes of different
    /// types leave several types in one key, and a change of one may hide or reveal all elements of another.
    fn is_enough(&self, head: &Head, shown: Kind) -> bool {
        let has_one_type = || Kind::COLLECTIONS.iter().all(|kind| kind.is_shown_as(shown) || head.length(*kind) == 0);
        match self {
            Part::Whole | Part::Existing => false,
            _ if matches!(shown, Kind::String | Kind::Json) => false,
            Part::Rest(rest) => rest.kind == shown,
            Part::Head(kind) => kind.is_none_or(|kind| kind == shown) && has_one_type(),
            Part::Element(kind, _) | Part::Range(kind, ..) => *kind == shown && has_one_type(),
        }
    }
}

impl RecordReader {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Queues what a consumer with this cursor lacks of a part.
    pub(super) fn queue(&mut self, cursor: &Cursor, source: Source, key: Bytes, part: Part) {
        self.done.clear();
        if !cursor.has_records_of(source) {
            self.queue.push_back(Queued::Part(source, key, cursor.rest_of(source).map_or(part, Part::Rest)));
        }
    }

    /// Queues a step of the cursor behind the queued parts. Returns it if there are none.
    pub(super) fn after_queued(&mut self, advance: Advance) -> Option<Item> {
        if self.queue.is_empty() {
            return Some(Item::Advance(advance));
        }
        self.queue.push_back(Queued::Advance(advance));
        None
    }

    /// Drops the queued parts, and returns the cursor's steps that have waited for them.
    pub(super) fn skip_all(&mut self) -> impl Iterator<Item = Item> {
        self.queue.drain(..).filter_map(|queued| match queued {
            Queued::Advance(advance) => Some(Item::Advance(advance)),
            Queued::Part(..) => None,
        })
    }

    /// Queues the next wanted keys of a snapshot, from a hash on.
    pub(super) fn queue_page(
        &mut self,
        records: &Records,
        cursor: &Cursor,
        from: u32,
        is_wanted: &dyn Fn(&[u8]) -> bool,
    ) -> Result<(), RowError> {
        let ((from, to), mut keys) = (head_span(from), Vec::new());
        let (mut examined, mut last, mut next) = (0, None, None);
        records.scan(&from, &to, &mut |row, value| {
            let hash = row.get(1..).and_then(<[u8]>::first_chunk).map(|hash| u32::from_be_bytes(*hash));
            if (examined >= HEADS_MAX || keys.len() >= READS_MAX) && hash != last {
                next = hash;
                return false;
            }
            (examined, last) = (examined + 1 + lc_crdt::size_cost(value) as usize, hash);
            let key = head_of(row);
            keys.extend(
                hash.filter(|_| is_wanted(key)).map(|it| (Source::of_key(it, key), Bytes::copy_from_slice(key))),
            );
            true
        })?;
        keys.sort_unstable();
        for (source, key) in keys {
            self.queue(cursor, source, key, Part::Existing);
        }
        self.queue.push_back(Queued::Advance(Advance::Mode(next.map_or(Mode::SnapshotSent, Mode::Snapshot))));
        Ok(())
    }

    /// The keys that the last [`RecordReader::read`] has looked at.
    pub(super) fn keys_read(&self) -> impl Iterator<Item = &[u8]> {
        self.keys_read.iter().map(AsRef::as_ref)
    }

    /// Reads a page of the queue. A part that cannot be read ends the page, and stays queued.
    pub(super) fn read(&mut self, member: &Member, may_show: &dyn Fn(&[u8]) -> bool) -> (Vec<Item>, Option<Error>) {
        let rows = Unobserved(&member.records);
        let mut page = Page { rows: &rows, view: View::new(&rows, 0, 0).under(&member.tables), reads: 0, bytes: 0 };
        let (mut items, mut last_record) = (Vec::new(), 0);
        self.keys_read.clear();
        while let Some(queued) = self.queue.pop_front() {
            let (source, key, part) = match queued {
                Queued::Part(source, key, part) if may_show(&key) && !self.is_done(&key, &part) => (source, key, part),
                Queued::Part(source, ..) => {
                    items.push(Item::Advance(Advance::Records(source, None)));
                    continue;
                }
                Queued::Advance(advance) => {
                    items.push(Item::Advance(advance));
                    continue;
                }
            };
            let (record, left) = match (!page.is_full()).then(|| page.read(&key, &part)) {
                Some(Ok(read)) => read,
                unread => {
                    self.queue.push_front(Queued::Part(source, key, part));
                    return (items, unread.and_then(Result::err));
                }
            };
            // A key may be missing because it was erased, and then its name must not be shown.
            let is_shown = record.kind.is_some() || !matches!(part, Part::Existing | Part::Rest(_));
            self.done.insert((key.clone(), if record.replaces && is_shown { Part::Whole } else { part }));
            match items.get_mut(last_record) {
                _ if !is_shown => {}
                Some(Item::Event(Event::Record(last)))
                    if last.key == key && !record.replaces && record.range.is_none() =>
                {
                    last.elements.extend(record.elements);
                }
                _ => {
                    last_record = items.len();
                    items.push(match left.unmerged {
                        Some(string) => Item::Unmerged(record, string),
                        None => Item::Event(Event::Record(record)),
                    });
                }
            }
            items.push(Item::Advance(Advance::Records(source, left.rest.clone())));
            if let Some(rest) = left.rest {
                self.queue.push_front(Queued::Part(source, key.clone(), Part::Rest(rest)));
            }
            self.keys_read.push(key);
        }
        (items, None)
    }

    fn is_done(&self, key: &Bytes, part: &Part) -> bool {
        let has = |part: &Part| self.done.contains(&(key.clone(), part.clone()));
        !matches!(part, Part::Rest(_)) && (has(&Part::Whole) || has(part))
    }
}

/// What a record lacks of its part.
#[derive(Default)]
struct Left {
    rest: Option<Rest>,
    unmerged: Option<Box<UnmergedString>>,
}

/// The work of one hold of the member.
struct Page<'a> {
    rows: &'a dyn Rows,
    view: View<'a>,
    reads: usize,
    bytes: usize,
}

impl Page<'_> {
    fn is_full(&self) -> bool {
        self.reads >= READS_MAX || self.bytes >= PAGE_BYTES
    }

    /// The record of a part, and what is left to do for it.
    fn read(&mut self, key: &Bytes, part: &Part) -> Result<(Record, Left), Error> {
        let head = self.view.stored_head(key)?.filter(Head::exists).unwrap_or_default();
        let kind = head.kind().map(|kind| if kind == Kind::Group { Kind::Stream } else { kind });
        let mut record = Record {
            key: key.clone(),
            kind,
            expires_ms: head.expires_ms(),
            replaces: kind.is_none_or(|kind| !part.is_enough(&head, kind)),
            range: None,
            value: None,
            elements: Vec::new(),
        };
        (self.reads, self.bytes) = (self.reads + 1, self.bytes + key.len());
        let Some(kind) = kind else { return Ok((record, Left::default())) };
        let wanted = match part {
            // Its elements are internal.
            _ if kind == Kind::Quota => return Ok((record, Left::default())),
            _ if kind == Kind::String => return self.read_string(record, head),
            _ if kind == Kind::Json => {
                record.value = self.view.json_text(key)?;
                self.reads += head.length(kind) as usize;
                self.bytes += record.value.as_ref().map_or(0, Bytes::len);
                return Ok((record, Left::default()));
            }
            Part::Element(_, name) if !record.replaces => {
                let cell = self.view.element_unchecked(key, kind, name)?;
                record.elements.push(self.element((key, kind, &head), name.clone(), cell.as_ref())?);
                return Ok((record, Left::default()));
            }
            Part::Head(_) if !record.replaces => return Ok((record, Left::default())),
            Part::Range(_, from, to) if !record.replaces => {
                record.range = Some((from.clone(), to.clone()));
                Rest { kind, from: from.clone(), to: Some(to.clone()) }
            }
            Part::Rest(rest) if !record.replaces => rest.clone(),
            _ => Rest { kind, from: Bytes::new(), to: None },
        };
        let next = self.read_elements((key, &head), &wanted, &mut record.elements)?;
        Ok((record, Left { rest: next.map(|from| Rest { from, ..wanted }), unmerged: None }))
    }

    fn read_string(&mut self, mut record: Record, head: Head) -> Result<(Record, Left), Error> {
        let Some(string) = self.view.unmerged_string(&record.key, head)? else {
            record.value = self.view.string(&record.key)?;
            self.bytes += record.value.as_ref().map_or(0, Bytes::len);
            return Ok((record, Left::default()));
        };
        self.bytes += string.bytes();
        if matches!(self.view.merge_of(&record.key), Merge::Function(_)) {
            self.reads += READS_MAX / FUNCTION_RUNS_MAX;
        }
        Ok((record, Left { rest: None, unmerged: Some(Box::new(string)) }))
    }

    /// Reads elements until the page is full. Returns the [`Rest::from`] of those that it has left out.
    fn read_elements(
        &mut self,
        (key, head): (&[u8], &Head),
        wanted: &Rest,
        elements: &mut Vec<Element>,
    ) -> Result<Option<Bytes>, Error> {
        let (kind, prefix) = (wanted.kind, element_prefix(key, wanted.kind));
        let from = [&prefix[..], &wanted.from[..]].concat();
        let to = match &wanted.to {
            Some(to) => [&prefix[..], &to[..]].concat(),
            None => [&prefix[..prefix.len() - 1], &[kind as u8 + 1]].concat(),
        };
        if from >= to {
            return Ok(None);
        }
        let (mut found, mut last_hash, mut next) = (Vec::new(), 0, None);
        let (mut reads, mut bytes) = (self.reads, self.bytes);
        self.rows.scan(&from, &to, &mut |row, value| {
            let (hash, name) = element_of(row, prefix.len());
            // A cursor must not reveal a field or a member, so their pages end between two hashes.
            let may_end = !found.is_empty() && (kind.is_ordered() || hash != last_hash);
            if may_end && (reads >= READS_MAX || bytes >= PAGE_BYTES) {
                next = Some(Bytes::from(if kind.is_ordered() { name.to_vec() } else { hash.to_be_bytes().to_vec() }));
                return false;
            }
            last_hash = hash;
            (reads, bytes) = (reads + 1, bytes + row.len() + value.len());
            found.push((Bytes::copy_from_slice(name), value.clone()));
            true
        })?;
        for (name, value) in found {
            let cell = Cell::decode(value).map_err(RowError::from)?;
            elements.push(self.element((key, kind, head), name, Some(&cell))?);
        }
        (self.reads, self.bytes) = (reads, bytes);
        Ok(next)
    }

    fn element(&mut self, of: (&[u8], Kind, &Head), name: Bytes, cell: Option<&Cell>) -> Result<Element, Error> {
        let (key, kind, head) = of;
        let value = cell.and_then(|cell| match kind {
            Kind::Sorted => cell.score().map(Value::Score),
            _ => Some(match cell.visible()? {
                Visible::Text(bytes) => {
                    self.bytes += bytes.len();
                    Value::of(kind, bytes)
                }
                Visible::Number(number) => Value::Text(number.to_string().into()),
            }),
        });
        let may_expire = kind == Kind::Hash && head.length(Kind::FieldExpiry) > 0;
        let expires_ms = if may_expire { self.view.field_expiry(key, &name)? } else { None };
        self.bytes += name.len();
        Ok(Element { name, value, expires_ms })
    }
}

/// The records without their usage statistics: a feed must not keep the keys of a cache table from being evicted.
struct Unobserved<'a>(&'a Records);

impl Rows for Unobserved<'_> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.0.get(row)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.0.scan(from, to, visit)
    }

    fn replace(&mut self, _row: Vec<u8>, _old: Option<&Bytes>, _new: Option<Bytes>) {
        unreachable!("a view holds its rows by shared reference")
    }

    fn touched(&mut self, _key: Option<&[u8]>) {}
}

/// Keys and elements in one page.
const READS_MAX: usize = 512;
/// A run of a merge function takes up to 40 ms of processor time, and a consumer expects an event every 2 s, also
/// from an overloaded node.
const FUNCTION_RUNS_MAX: usize = 4;
/// A page has at least one value, however large it is.
const PAGE_BYTES: usize = 256 << 10;
/// The keys of all tables that one page of a snapshot examines, as one `SCAN` does at most.
const HEADS_MAX: usize = 8192;
