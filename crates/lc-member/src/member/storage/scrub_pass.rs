//! A scrub's pass over all rows, a part at a time, while they change. It detects corruption on disk, which the
//! incrementally updated digest cannot.

use bytes::Bytes;
use lc_crdt::{Digest, Head, RowKind, RowRange};
use lc_policy::KeyClass;
use lc_store::RangeId;

/// The digest of the rows before a cursor, and how many of them are existing keys.
pub(crate) struct ScrubPass {
    place: Vec<u8>,
    sums: (Digest, u64),
    /// Removed ranges whose rows are still in the digest.
    pending: Vec<RangeId>,
}

impl ScrubPass {
    /// Begins at the first row.
    pub(crate) fn begin() -> ScrubPass {
        ScrubPass { place: FIRST_ROW.to_vec(), sums: (Digest::default(), 0), pending: Vec::new() }
    }

    /// The cursor from which the scrub continues.
    pub(crate) fn place(&self) -> &[u8] {
        &self.place
    }

    /// Adds the next row.
    pub(crate) fn add(&mut self, row: &[u8], value: &Bytes) {
        self.account(row, None, Some(value));
        self.place.clear();
        self.place.extend_from_slice(row);
        self.place.push(0);
    }

    /// Moves the cursor over a range without rows.
    pub(crate) fn skip_to(&mut self, place: Vec<u8>) {
        self.place = place;
    }

    /// Accounts for a changed row. A row after the cursor is read when the cursor reaches it.
    pub(crate) fn replace(&mut self, row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        if row < self.place.as_slice() {
            self.account(row, old, new);
        }
    }

    /// Accounts for a removed range of elements, which lies entirely before or after the pass's position.
    pub(crate) fn range_removed(&mut self, id: RangeId, range: &RowRange) {
        if range.start < self.place {
            self.pending.push(id);
        }
    }

    /// Takes the digest of a removed range's rows, which a flush has computed.
    pub(crate) fn settle(&mut self, id: RangeId, sum: u128) {
        for _ in self.pending.extract_if(.., |pending| *pending == id) {
            self.sums.0.0 = self.sums.0.0.wrapping_sub(sum);
        }
    }

    fn account(&mut self, row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        let kind = RowKind::of(row);
        if !matches!(kind, RowKind::Head | RowKind::Element) {
            return;
        }
        let (digest, keys) = &mut self.sums;
        digest.replace(row, old.map(AsRef::as_ref), new.map(AsRef::as_ref));
        if kind == RowKind::Head && KeyClass::test(lc_crdt::head_of(row), KeyClass::is_counted) {
            *keys += u64::from(new.is_some_and(Head::row_exists));
            *keys = keys.saturating_sub(u64::from(old.is_some_and(Head::row_exists)));
        }
    }

    /// Digest and number of keys so far.
    pub(crate) fn sums(&self) -> (Digest, u64) {
        self.sums
    }

    /// Restores the result of [`ScrubPass::sums`]. No row may have been added since.
    pub(crate) fn put_back(&mut self, sums: (Digest, u64)) {
        self.sums = sums;
    }
}

/// The first element. Elements sort before heads, and no other rows count.
const FIRST_ROW: &[u8] = b"e";
/// After the last head.
pub(crate) const LAST_ROW: &[u8] = b"i";
