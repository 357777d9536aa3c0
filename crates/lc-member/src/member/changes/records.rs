//! Reads the merged state of changed keys and of snapshots, a page at a time.
//!
//! Expired keys and fields are read like any others, with their expiry times. A record then depends only on the rows,
//! and every change of it has an entry.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use lc_crdt::{
    Cell, Head, Kind, Op, RowError, Rows, Visible, element_of, element_prefix, element_row, head_of, head_span,
};
use lc_db::{Error, View};

use super::{Element, Record, Value};
use crate::Member;
use crate::member::storage::records::Records;

/// The parts of keys whose state has yet to be sent.
#[derive(Default)]
pub(super) struct RecordReader {
    queue: VecDeque<(Bytes, Part)>,
    /// Everything that was queued since the last read.
    queued: BTreeSet<(Bytes, Part)>,
    keys_read: Vec<Bytes>,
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
    /// The rest of a large key or range, from one row to before another.
    Rest(Kind, Vec<u8>, Vec<u8>),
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
                _ => Part::Whole,
            },
            Op::RemoveSpan { kind: kind @ (Kind::List | Kind::Stream), from, to, .. } => {
                Part::Range(*kind, from.clone(), to.clone())
            }
            Op::RemoveSpan { kind: Kind::Group, .. } => Part::Head(Some(Kind::Stream)),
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
            _ if shown == Kind::String => false,
            Part::Rest(kind, ..) => *kind == shown,
            Part::Head(kind) => kind.is_none_or(|kind| kind == shown) && has_one_type(),
            Part::Element(kind, _) | Part::Range(kind, ..) => *kind == shown && has_one_type(),
        }
    }
}

impl RecordReader {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn queue(&mut self, key: Bytes, part: Part) {
        if self.queued.insert((key.clone(), part.clone())) {
            self.queue.push_back((key, part));
        }
    }

    /// Queues the next wanted keys of a snapshot, from a hash on. Returns the hash at which the next page begins.
    pub(super) fn queue_page(
        &mut self,
        member: &Member,
        from: u32,
        is_wanted: &dyn Fn(&[u8]) -> bool,
    ) -> Result<Option<u32>, RowError> {
        let ((from, to), mut keys) = (head_span(from), Vec::new());
        let (mut examined, mut last, mut next) = (0, None, None);
        member.records.scan(&from, &to, &mut |row, value| {
            let hash = row.get(1..).and_then(<[u8]>::first_chunk).map(|hash| u32::from_be_bytes(*hash));
            if (examined >= HEADS_MAX || keys.len() >= READS_MAX) && hash != last {
                next = hash;
                return false;
            }
            (examined, last) = (examined + 1 + lc_crdt::size_cost(value) as usize, hash);
            keys.extend(is_wanted(head_of(row)).then(|| Bytes::copy_from_slice(head_of(row))));
            true
        })?;
        self.queue.extend(keys.into_iter().map(|key| (key, Part::Existing)));
        Ok(next)
    }

    /// The keys that the last [`RecordReader::read`] has looked at.
    pub(super) fn keys_read(&self) -> impl Iterator<Item = &[u8]> {
        self.keys_read.iter().map(AsRef::as_ref)
    }

    /// Reads a page of the queue. A part that cannot be read ends the page, and stays queued.
    pub(super) fn read(&mut self, member: &Member, may_show: &dyn Fn(&[u8]) -> bool) -> (Vec<Record>, Option<Error>) {
        let rows = Unobserved(&member.records);
        let mut page = Page { rows: &rows, view: View::new(&rows, 0, 0).under(&member.tables), reads: 0, bytes: 0 };
        let mut records: Vec<Record> = Vec::new();
        self.queued.clear();
        self.keys_read.clear();
        while !page.is_full()
            && let Some((key, part)) = self.queue.pop_front()
        {
            if !may_show(&key) {
                continue;
            }
            let (record, rest) = match page.read(&key, &part) {
                Ok(read) => read,
                Err(error) => {
                    self.queue.push_front((key, part));
                    // Parts without a record need the same wait as others, so their page must be delivered.
                    return (records, self.keys_read.is_empty().then_some(error));
                }
            };
            if record.replaces && part != Part::Existing {
                self.queue.retain(|(other, _)| *other != key);
            }
            if let Some(rest) = rest {
                self.queue.push_front((key.clone(), rest));
            }
            match records.last_mut() {
                _ if part == Part::Existing && record.kind.is_none() => {}
                Some(last) if last.key == key && !record.replaces && record.range.is_none() => {
                    last.elements.extend(record.elements);
                }
                _ => records.push(record),
            }
            self.keys_read.push(key);
        }
        (records, None)
    }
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

    /// The record of a part, and what is left of the part if the page is full.
    fn read(&mut self, key: &Bytes, part: &Part) -> Result<(Record, Option<Part>), Error> {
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
        let Some(kind) = kind else { return Ok((record, None)) };
        let (from, to) = match part {
            // Its elements are internal.
            _ if kind == Kind::Quota => return Ok((record, None)),
            _ if kind == Kind::String => {
                record.value = self.view.string(key)?;
                self.bytes += record.value.as_ref().map_or(0, Bytes::len);
                return Ok((record, None));
            }
            Part::Element(_, name) if !record.replaces => {
                let cell = self.view.element_unchecked(key, kind, name)?;
                record.elements.push(self.element((key, kind, &head), name.clone(), cell.as_ref())?);
                return Ok((record, None));
            }
            Part::Head(_) if !record.replaces => return Ok((record, None)),
            Part::Range(_, from, to) if !record.replaces => {
                record.range = Some((from.clone(), to.clone()));
                (element_row(key, kind, from), element_row(key, kind, to))
            }
            Part::Rest(_, from, to) if !record.replaces => (from.clone(), to.clone()),
            _ => {
                let prefix = element_prefix(key, kind);
                let past = [&prefix[..prefix.len() - 1], &[kind as u8 + 1]].concat();
                (prefix, past)
            }
        };
        let next = self.read_elements((key, kind, &head), (&from, &to), &mut record.elements)?;
        Ok((record, next.map(|next| Part::Rest(kind, next, to))))
    }

    /// Reads the elements between two rows until the page is full. Returns the first row that it has left out.
    fn read_elements(
        &mut self,
        (key, kind, head): (&[u8], Kind, &Head),
        (from, to): (&[u8], &[u8]),
        elements: &mut Vec<Element>,
    ) -> Result<Option<Vec<u8>>, Error> {
        let (prefix, mut found, mut next) = (element_prefix(key, kind).len(), Vec::new(), None);
        let (mut reads, mut bytes) = (self.reads, self.bytes);
        if from >= to {
            return Ok(None);
        }
        self.rows.scan(from, to, &mut |row, value| {
            if !found.is_empty() && (reads >= READS_MAX || bytes >= PAGE_BYTES) {
                next = Some(row.to_vec());
                return false;
            }
            (reads, bytes) = (reads + 1, bytes + row.len() + value.len());
            found.push((Bytes::copy_from_slice(element_of(row, prefix).1), value.clone()));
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
/// A page has at least one value, however large it is.
const PAGE_BYTES: usize = 256 << 10;
/// The keys of all tables that one page of a snapshot examines, as one `SCAN` does at most.
const HEADS_MAX: usize = 8192;
