//! The keys of index entries: the sortable form of the values, then the row id unless the values identify the row.

use std::ops::Bound;

use lc_sql_txn::{KeyRange, after_prefix};
use lc_sql_types::{KeyOrder, Result, Value, can_decode_key, decode_key, encode_key, error};

use super::RowId;
use super::rules::IndexRules;
use crate::context::Context;
use crate::schema::{ColumnId, Index, IndexKey};

/// The encodings of all values except NULL start with a byte in this range.
const NOT_NULL: std::ops::Range<u8> = 0x01..0xFE;

/// A row's keys in one index, in a reusable buffer.
#[derive(Default, PartialEq)]
pub(super) struct EntryKey {
    /// Empty if a partial index leaves the row out, or the index is inverted.
    pub bytes: Vec<u8>,
    /// The keys in an inverted index, in ascending order.
    terms: Vec<Vec<u8>>,
    /// The length of the values that an exclusion constraint compares by `=`, if the row can violate it.
    excluding_length: Option<usize>,
    /// The length of the values if no other row may have them, otherwise 0.
    unique_length: usize,
}

impl EntryKey {
    pub fn set(&mut self, cx: &mut Context, index: &Index, rules: &IndexRules, id: RowId, row: &[Value]) -> Result<()> {
        self.bytes.clear();
        self.terms.clear();
        (self.unique_length, self.excluding_length) = (0, None);
        if let Some(predicate) = &rules.predicate
            && !matches!(predicate.eval(cx, row)?, Value::Bool(true))
        {
            return Ok(());
        }
        if index.is_inverted() {
            return super::inverted::push_keys(cx, index, rules, (id, row), &mut self.terms);
        }
        let (mut has_null, mut equal_length) = (false, 0);
        for &at in &rules.stored_order {
            let value = rules.value(cx, at, row)?;
            has_null |= value.is_null();
            encode(&value, &index.keys[at], &mut self.bytes);
            if index.exclusion.get(at).is_some_and(|it| it == "=") {
                equal_length = self.bytes.len();
            }
        }
        self.excluding_length = (!index.exclusion.is_empty() && !has_null).then_some(equal_length);
        if index.unique && (index.nulls_not_distinct || !has_null) {
            self.unique_length = self.bytes.len();
        }
        if self.unique_length == 0 || index.deferrable {
            self.bytes.extend(id.to_be_bytes());
        }
        Ok(())
    }

    pub fn all(&self) -> impl Iterator<Item = &[u8]> {
        self.terms.iter().chain(Some(&self.bytes).filter(|it| !it.is_empty())).map(Vec::as_slice)
    }

    /// Removes the terms that both have, so that an update writes only the others.
    pub fn leave_differences(&mut self, other: &mut EntryKey) {
        let shared = Vec::from_iter(self.terms.extract_if(.., |it| other.terms.binary_search(it).is_ok()));
        other.terms.retain(|it| shared.binary_search(it).is_err());
    }

    /// The part that all conflicting rows of an exclusion constraint have. It also names their lock.
    pub fn excluding(&self) -> Option<&[u8]> {
        self.excluding_length.map(|length| &self.bytes[..length])
    }

    /// The part that must be unique, which also names the entry's lock.
    pub fn unique(&self) -> Option<&[u8]> {
        (self.unique_length > 0).then(|| &self.bytes[..self.unique_length])
    }
}

#[inline]
pub(super) fn encode(value: &Value, key: &IndexKey, out: &mut Vec<u8>) {
    let order = KeyOrder { descending: key.descending, nulls_first: key.nulls_first };
    if key.order.is_linguistic() {
        encode_key(&key.order.sort_key(value), order, out)
    } else {
        encode_key(value, order, out)
    }
}

/// Appends the values of an index's first keys.
pub(super) fn encode_prefix<'a>(index: &Index, values: impl IntoIterator<Item = &'a Value>, out: &mut Vec<u8>) {
    for (key, value) in index.keys.iter().zip(values) {
        encode(value, key, out);
    }
}

/// The entries whose first keys are not distinct from `equal`, and whose next key lies within the bounds, if there are any.
pub(crate) fn index_range(index: &Index, equal: &[Value], bounds: Option<[Bound<&Value>; 2]>) -> KeyRange {
    let mut prefix = Vec::new();
    encode_prefix(index, equal, &mut prefix);
    let Some((key, [low, high])) = index.keys.get(equal.len()).zip(bounds) else {
        return KeyRange::prefix(&prefix);
    };
    let before = |value| {
        let mut bytes = prefix.clone();
        encode(value, key, &mut bytes);
        bytes
    };
    // No encoding starts with 0xFF, so every one has a successor.
    let after = |value| after_prefix(&before(value)).unwrap_or_default();
    let (first, last) = if key.descending { (high, low) } else { (low, high) };
    let start = match first {
        Bound::Included(value) => before(value),
        Bound::Excluded(value) => after(value),
        Bound::Unbounded => [&prefix[..], &[NOT_NULL.start]].concat(),
    };
    let end = match last {
        Bound::Included(value) => after(value),
        Bound::Excluded(value) => before(value),
        Bound::Unbounded => [&prefix[..], &[NOT_NULL.end]].concat(),
    };
    KeyRange { end: Some(if end < start { start.clone() } else { end }), start }
}

impl IndexKey {
    /// The column whose values an entry holds completely.
    pub fn stored_column(&self) -> Option<ColumnId> {
        self.column().filter(|_| can_decode_key(self.ty) && !self.order.is_linguistic())
    }
}

/// Sets the places of `row` to the first values of an entry.
pub(super) fn decode_entry(index: &Index, mut entry: &[u8], places: &[usize], row: &mut [Value]) -> Result<()> {
    for (key, place) in index.keys.iter().zip(places) {
        row[*place] = decode_key(&mut entry, key.ty, key.descending)
            .ok_or_else(|| error!(INDEX_CORRUPTED, "an entry of index \"{}\" is corrupt", index.name))?;
    }
    Ok(())
}

/// Decodes the key of a row, or the value of an index entry.
pub(crate) fn row_id(bytes: &[u8]) -> Result<RowId> {
    bytes.try_into().map(RowId::from_be_bytes).map_err(|_| error!(DATA_CORRUPTED, "a stored row id is corrupt"))
}
