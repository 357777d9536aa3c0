//! Hides the expired fields of a hash until their rows are removed.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_crdt::{Cell, Head, Kind, element_of, element_prefix, past};

use super::View;
use crate::Error;
use crate::field_expiry::{choice_name, index_name, merged, parse_index_name};

impl View<'_> {
    /// When a field expires, Unix ms; `None` if it has no expiry or no row. The time may have passed.
    pub fn field_expiry(&self, key: &[u8], field: &[u8]) -> Result<Option<u64>, Error> {
        let Some(choices) = self.expiry_choices(key, field)? else { return Ok(None) };
        Ok(self.element_unchecked(key, Kind::Hash, field)?.and_then(|cell| merged(&cell, &choices)))
    }

    /// The field whose expiry time a cell of [`Kind::FieldExpiry`] holds; `None` for a cell of the index by time.
    pub fn field_of_expiry(name: &[u8]) -> Option<&[u8]> {
        crate::field_expiry::field_of(name)
    }

    pub(crate) fn expiry_choices(&self, key: &[u8], field: &[u8]) -> Result<Option<Cell>, Error> {
        self.element_unchecked(key, Kind::FieldExpiry, &choice_name(field))
    }

    /// Whether a field of the hash with this head has expired.
    #[inline]
    pub(crate) fn has_field_expired(&self, key: &[u8], head: &Head, field: &[u8]) -> Result<bool, Error> {
        Ok(head.has_due_fields(self.now_ms) && self.field_expiry(key, field)?.is_some_and(|ms| ms <= self.now_ms))
    }

    /// Visits (time, field) in the hash's index by time. A field may have a later expiry than its entry says.
    pub(crate) fn each_timed_field(
        &self,
        key: &[u8],
        head: &Head,
        visit: &mut dyn FnMut(u64, &[u8]) -> bool,
    ) -> Result<(), Error> {
        // Starting at the timer skips the tombstones of earlier entries.
        let Some((from_ms, _)) = head.field_timer() else { return Ok(()) };
        let (from, to) = (index_name(from_ms, b""), index_name(u64::MAX, b""));
        self.each_cell((key, Kind::FieldExpiry), &from[..]..&to[..], false, &mut |name, _| {
            parse_index_name(name).is_none_or(|(at_ms, field)| visit(at_ms, field))
        })
    }

    /// The elements that have expired and still have rows. Only hashes have any.
    pub(super) fn expired_fields(&self, key: &[u8], kind: Kind, head: &Head) -> Result<BTreeSet<Bytes>, Error> {
        let (mut due, mut expired) = (Vec::new(), BTreeSet::new());
        if kind == Kind::Hash && head.has_due_fields(self.now_ms) {
            self.each_timed_field(key, head, &mut |at_ms, field| {
                due.extend((at_ms <= self.now_ms).then(|| Bytes::copy_from_slice(field)));
                at_ms <= self.now_ms
            })?;
        }
        for field in due {
            if self.has_field_expired(key, head, &field)? {
                expired.insert(field);
            }
        }
        Ok(expired)
    }

    /// Whether a key holds nothing but expired fields, so that it does not exist for clients.
    #[inline]
    pub(crate) fn has_only_expired_fields(&self, key: &[u8], head: &Head) -> Result<bool, Error> {
        if head.has_due_fields(self.now_ms) { self.lacks_live_field(key, head) } else { Ok(false) }
    }

    /// When a key that has only fields with an expiry loses the last one, Unix ms. After concurrent changes of a field
    /// this is an estimate.
    pub fn last_field_expiry(&self, key: &[u8], head: &Head) -> Result<Option<u64>, Error> {
        let Some((from_ms, _)) = head.field_timer().filter(|_| !has_lasting_part(head)) else { return Ok(None) };
        let (from, to, mut last) = (index_name(from_ms, b""), index_name(u64::MAX, b""), None);
        self.each_cell((key, Kind::FieldExpiry), &from[..]..&to[..], true, &mut |name, _| {
            last = parse_index_name(name).map(|(at_ms, _)| at_ms);
            false
        })?;
        Ok(last)
    }

    #[cold]
    fn lacks_live_field(&self, key: &[u8], head: &Head) -> Result<bool, Error> {
        if has_lasting_part(head) {
            return Ok(false);
        }
        let (prefix, mut expired) = (element_prefix(key, Kind::Hash), Ok(true));
        self.rows.scan(&prefix, &past(&prefix), &mut |row, _| {
            expired = self.has_field_expired(key, head, element_of(row, prefix.len()).1);
            matches!(expired, Ok(true))
        })?;
        expired
    }
}

/// Whether a key certainly has something other than fields with an expiry.
fn has_lasting_part(head: &Head) -> bool {
    let of_hash = head.length(Kind::Hash) + head.length(Kind::FieldExpiry);
    // A field with an expiry has two cells of that kind.
    let some_never_expire = 2 * head.length(Kind::Hash) > head.length(Kind::FieldExpiry);
    some_never_expire || !head.string.is_empty() || head.lengths.iter().sum::<u64>() > of_hash
}
