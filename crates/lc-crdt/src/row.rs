//! The layout of rows: their keys, and the trait for the store that holds them.
//!
//! Rows are ordered by a 32-bit hash of key or field, so that a scan's cursor is a number which any node understands.
//!
//! ```text
//! h  hash32(key)  key                         -> head       (one per key)
//! e  len key kind hash32(field) field         -> cell       (one per element)
//! e  len key kind field                       -> cell       (the same of an ordered kind: lists and streams)
//! z  len key score(8, ordered) member         -> empty      index, derived
//! x  due_ms(8, big-endian) key                -> empty      index, derived
//! ```

use bytes::Bytes;
use lc_core::wire::{put_varint, varint_of};
use xxhash_rust::xxh3::xxh3_64;

use crate::{Address, BulkRows, Kind, RangeCounts, Sibling};

/// The reason why rows could not be read or changed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RowError {
    /// The row's key is locked by a long write. The command can be repeated once that write has been applied.
    #[error("record rows: a long write has locked a key; the command was not executed, retry shortly")]
    Locked,
    /// The row is being fetched from a bucket. This counts as locked: the command can be repeated soon.
    #[error("record rows: the record is being fetched from the bucket; the command was not executed, retry shortly")]
    Cold,
    /// The row is in a bucket that has not answered in time.
    #[error(
        "record rows: the record is not cached, and the bucket does not respond; the command was not executed, use \
        another region or retry later"
    )]
    Unreachable,
    /// The command has used up its work budget. It can be repeated on a snapshot.
    #[error("record rows: the command continues on a snapshot")]
    OverBudget,
    /// A failover has discarded a write of the row's key, and the node is fetching the key from another node.
    #[error(
        "record rows: a failover discarded a write, and this node is fetching the current record; use another \
        region, or retry shortly"
    )]
    RolledBack,
    /// The rows are unreadable or do not decode; with the reason. The node must not trust its store any more.
    #[error("record rows: {0}")]
    Corrupt(String),
}

impl RowError {
    /// Whether the row is intact, and can be read again soon.
    pub fn is_temporary(&self) -> bool {
        match self {
            RowError::Locked | RowError::Cold | RowError::Unreachable | RowError::RolledBack => true,
            RowError::OverBudget | RowError::Corrupt(_) => false,
        }
    }

    /// Whether this is [`RowError::Locked`] or [`RowError::Cold`].
    pub fn is_locked(&self) -> bool {
        matches!(self, RowError::Locked | RowError::Cold)
    }
}

impl From<lc_core::wire::Malformed> for RowError {
    fn from(malformed: lc_core::wire::Malformed) -> RowError {
        RowError::Corrupt(malformed.to_string())
    }
}

/// The rows of a replica, for reading and changing.
pub trait Rows {
    /// The bytes of a row.
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError>;

    /// Visits rows in `from..to` in order until `visit` answers false.
    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError>;

    /// Those rows of a short span that are known without a search of the store, in order.
    fn recent(&self, _from: &[u8], _to: &[u8]) -> Vec<(Vec<u8>, Bytes)> {
        Vec::new()
    }

    /// Like [`Rows::scan`], from the last row to the first. A store that can scan backwards should override this
    /// method, which collects the whole span first.
    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        let mut span = Vec::new();
        self.scan(from, to, &mut |row, bytes| {
            span.push((row.to_vec(), bytes.clone()));
            true
        })?;
        span.iter().rev().all(|(row, bytes)| visit(row, bytes));
        Ok(())
    }

    /// Like [`Rows::scan`] or [`Rows::scan_back`], in a store that keeps removed rows for a while. The scan steps over at most
    /// `dead_rows_left` of them, and subtracts their number. If that ends it, returns the edge between the visited rows and the
    /// rest.
    fn scan_within(
        &self,
        range: std::ops::Range<&[u8]>,
        down: bool,
        _dead_rows_left: &mut u64,
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<Option<Bytes>, RowError> {
        let scanned =
            if down { self.scan_back(range.start, range.end, visit) } else { self.scan(range.start, range.end, visit) };
        scanned.map(|()| None)
    }

    /// Replaces a row. `old` is the row's value from [`Rows::get`]; a `new` of `None` removes the row.
    fn replace(&mut self, row: Vec<u8>, old: Option<&Bytes>, new: Option<Bytes>);

    /// Inserts a row that does not exist yet, like [`Rows::replace`]. Both arguments may be slices of one message.
    /// Nearly all of that message is inserted, so the store may keep it in memory for as long as any of its rows.
    fn bring(&mut self, row: Bytes, new: Bytes) {
        self.replace(row.to_vec(), None, Some(Bytes::copy_from_slice(&new)));
    }

    /// The number of keys in each database, if the store keeps count.
    fn key_counts(&self) -> Option<[u64; 16]> {
        None
    }

    /// False if no element of this collection has increments. A store that does not know answers true.
    fn may_have_increments(&self, _key: &[u8], _kind: Kind) -> bool {
        true
    }

    /// False if no transaction has locked any key. A store that does not know answers true.
    fn may_have_locks(&self) -> bool {
        true
    }

    /// Bulk removal, if the store can do it at this moment. It must not offer it while an op applies to only some cells,
    /// except to a [`crate::SlicedDeletion`].
    fn bulk(&mut self) -> Option<&mut dyn BulkRows> {
        None
    }

    /// The counts of ranges that the store keeps current, if it does.
    fn range_counts(&self) -> Option<&RangeCounts> {
        None
    }

    /// Whether a long command is stopped with [`RowError::OverBudget`], and repeated on a snapshot.
    fn has_budget(&self) -> bool {
        false
    }

    /// Counts other work against the budget, as this many lookups. False if the budget is used up; the command is then
    /// repeated, whatever it returns.
    fn charge(&self, _lookups: u32) -> bool {
        true
    }

    /// Where commands report the keys that they use; `None` unless there are cache tables.
    fn key_usage(&self) -> Option<&dyn crate::KeyUsage> {
        None
    }

    /// Declares that the following accesses depend only on the keys of these databases (one bit each), whichever rows
    /// they visit. `None` ends the declaration. A write that runs on a snapshot locks these databases instead of keys.
    fn declare_scope(&mut self, _databases: Option<u16>) {}

    /// Tells watchers that `key` has changed or is about to; `None`: every key.
    fn touched(&mut self, key: Option<&[u8]>);

    /// Reports concurrent values in one cell to the conflict ledger: either they stand side by side, or a write that
    /// saw them all has replaced them. Called while rows change, so it must not change records.
    fn met(&mut self, _at: &Address, _meeting: Meeting<'_>) {}

    /// Reports an op that removes an element which is gone already.
    fn removed_again(&mut self, _at: &Address) {}
}

/// Concurrent values of one cell.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Meeting<'a> {
    /// All current values of the cell, at least two.
    Standing(&'a [Sibling]),
    /// At least two values that one op replaced or removed together.
    Replaced {
        /// The removed values.
        gone: &'a [Sibling],
        /// Whether the op named each value, so that its writer was shown all of them.
        named: bool,
    },
    /// At least two values that were deliberately collapsed into one.
    Collapsed {
        /// The removed values.
        gone: &'a [Sibling],
        /// The value that stays.
        kept: &'a [u8],
    },
    /// A cell of a JSON document may hide other writes, or be hidden. The value is that of a client's write, or an
    /// [`crate::document::increment_text`]. The other meetings mean nothing for such cells.
    Document(Option<&'a Sibling>),
}

/// The kind of a row, by its first byte.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RowKind {
    /// A key's head.
    Head,
    /// A collection's element.
    Element,
    /// An index row, derived from others and not part of digests.
    Index,
    /// Any other row; the node's own notes.
    Other,
}

impl RowKind {
    /// The kind of a row key.
    pub fn of(row: &[u8]) -> RowKind {
        match row.first() {
            Some(b'h') => RowKind::Head,
            Some(b'e') => RowKind::Element,
            Some(b'z' | b'x') => RowKind::Index,
            _ => RowKind::Other,
        }
    }
}

/// The row of a key's head.
pub fn head_row(key: &[u8]) -> Vec<u8> {
    let mut row = Vec::with_capacity(5 + key.len());
    put_head_row(key, &mut row);
    row
}

/// Appends the row of a key's head.
pub fn put_head_row(key: &[u8], out: &mut Vec<u8>) {
    out.push(b'h');
    out.extend_from_slice(&hash32(key));
    out.extend_from_slice(key);
}

/// The key of a head row.
pub fn head_of(row: &[u8]) -> &[u8] {
    row.get(5..).unwrap_or_default()
}

/// All heads whose hash is at least `cursor`.
pub fn head_span(cursor: u32) -> (Vec<u8>, Vec<u8>) {
    let mut from = vec![b'h'];
    from.extend_from_slice(&cursor.to_be_bytes());
    (from, vec![b'h' + 1])
}

/// The row of an element.
pub fn element_row(key: &[u8], kind: Kind, field: &[u8]) -> Vec<u8> {
    let mut row = element_prefix(key, kind);
    put_name(kind, field, &mut row);
    row
}

/// Appends the name of an element as rows and positions have it.
pub(crate) fn put_name(kind: Kind, field: &[u8], out: &mut Vec<u8>) {
    if !kind.is_ordered() {
        out.extend_from_slice(&hash32(field));
    }
    out.extend_from_slice(field);
}

/// The prefix of all element rows of one kind.
pub fn element_prefix(key: &[u8], kind: Kind) -> Vec<u8> {
    let mut row = keyed(b'e', key);
    row.push(kind as u8);
    row
}

/// (hash, field) of an element row, given the length of its [`element_prefix`]. The hash is 0 for ordered kinds.
pub fn element_of(row: &[u8], prefix: usize) -> (u32, &[u8]) {
    let kind = prefix.checked_sub(1).and_then(|at| row.get(at)).and_then(|&tag| Kind::from_tag(tag).ok());
    if kind.is_some_and(Kind::is_ordered) {
        return (0, row.get(prefix..).unwrap_or_default());
    }
    let hash = row.get(prefix..prefix + 4).and_then(|bytes| bytes.try_into().ok()).map_or(0, u32::from_be_bytes);
    (hash, row.get(prefix + 4..).unwrap_or_default())
}

/// (key, kind) of an element row; the kind is `None` if its tag is unknown.
pub(crate) fn element_key_kind(row: &[u8]) -> Option<(&[u8], Option<Kind>)> {
    let (length, used) = varint_of(row.get(1..)?, "key length").ok()?;
    let end = usize::try_from(length).ok()?.checked_add(1 + used)?;
    Some((row.get(1 + used..end)?, Kind::from_tag(*row.get(end)?).ok()))
}

/// The row of a sorted-set member in the index by score.
pub fn score_row(key: &[u8], score: f64, member: &[u8]) -> Vec<u8> {
    let mut row = score_prefix(key);
    row.extend_from_slice(&score_bytes(score));
    row.extend_from_slice(member);
    row
}

/// The prefix of one sorted set's index rows.
pub fn score_prefix(key: &[u8]) -> Vec<u8> {
    keyed(b'z', key)
}

/// The rows of one sorted set in the index by score.
pub(crate) fn score_span(key: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let prefix = score_prefix(key);
    // No score sorts as high as eight bytes of 0xff.
    let end = [prefix.as_slice(), &[0xff; 8]].concat();
    (prefix, end)
}

/// (score, member) of an index row, given the length of its [`score_prefix`].
pub fn score_of(row: &[u8], prefix: usize) -> (f64, &[u8]) {
    let score = row.get(prefix..prefix + 8).and_then(|bytes| bytes.try_into().ok()).map_or(0.0, score_from_bytes);
    (score, row.get(prefix + 8..).unwrap_or_default())
}

/// The score as eight bytes, which sort like the floats.
pub fn score_bytes(score: f64) -> [u8; 8] {
    // Minus zero equals zero, so it must sort with it.
    let bits = if score == 0.0 { 0 } else { score.to_bits() };
    let ordered = if bits >> 63 == 1 { !bits } else { bits | 1 << 63 };
    ordered.to_be_bytes()
}

/// The float of [`score_bytes`].
pub fn score_from_bytes(bytes: [u8; 8]) -> f64 {
    let ordered = u64::from_be_bytes(bytes);
    f64::from_bits(if ordered >> 63 == 1 { ordered & !(1 << 63) } else { !ordered })
}

/// The row of a key in the index by due time.
pub fn expiry_row(due_ms: u64, key: &[u8]) -> Vec<u8> {
    let mut row = vec![b'x'];
    row.extend_from_slice(&due_ms.to_be_bytes());
    row.extend_from_slice(key);
    row
}

/// (due, key) of an expiry row.
pub fn expiry_of(row: &[u8]) -> (u64, &[u8]) {
    let due = row.get(1..9).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes);
    (due, row.get(9..).unwrap_or_default())
}

/// All expiry rows due at `now_ms` or before.
pub fn expiry_span(now_ms: u64) -> (Vec<u8>, Vec<u8>) {
    (vec![b'x'], expiry_row(now_ms.saturating_add(1), b""))
}

/// The first row after all rows with this prefix, which may end with any byte.
pub fn past(prefix: &[u8]) -> Vec<u8> {
    let last = prefix.iter().rposition(|&byte| byte < u8::MAX).expect("a row begins with a letter");
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    end
}

fn keyed(tag: u8, key: &[u8]) -> Vec<u8> {
    let mut row = Vec::with_capacity(key.len() + 32);
    row.push(tag);
    put_varint(&mut row, key.len() as u64);
    row.extend_from_slice(key);
    row
}

/// What reading a value costs beyond a short one, in rows: one for each KiB. Every limit on the rows that one hold of a
/// node's lock may visit adds this. It is capped, so that one value of any size fits into a command's budget.
#[inline]
pub fn size_cost(value: &[u8]) -> u64 {
    (value.len() as u64 >> 10).min(4096)
}

pub(crate) fn hash32(bytes: &[u8]) -> [u8; 4] {
    ((xxh3_64(bytes) >> 32) as u32).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::{past, score_bytes, score_from_bytes};

    #[test]
    fn the_end_of_a_prefix_carries_over_its_last_bytes() {
        assert_eq!(past(b"e\xffa"), b"e\xffb");
        assert_eq!(past(b"ea\xff\xff"), b"eb");
    }

    #[test]
    fn scores_sort_as_floats_do() {
        let scores = [f64::NEG_INFINITY, -1e300, -1.5, -0.0, 1e-300, 2.0, f64::INFINITY];
        for pair in scores.windows(2) {
            assert!(score_bytes(pair[0]) < score_bytes(pair[1]), "{pair:?}");
        }
        for score in scores {
            assert_eq!(score_from_bytes(score_bytes(score)), score);
        }
    }
}
