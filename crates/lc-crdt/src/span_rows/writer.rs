//! Encodes the records of ranges as they are read.

use bytes::Bytes;
use lc_core::Span;
use lc_core::wire::{put_bytes, put_varint};

use super::walk::{Seen, walk};
use super::{Known, fingerprint};
use crate::join::KeyRows;
use crate::{Head, Kind, RowError, Rows};

/// The limits of one read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpanLimits {
    /// Bytes to send.
    pub bytes: usize,
    /// Cells and heads to read, sent or not.
    pub cells: usize,
}

/// Encodes the records of some ranges, in the format of [`super::SpanRows::decode`].
///
/// A key that is a single string, as most are, is copied straight from its row.
#[derive(Debug, Default)]
pub struct SpanWriter {
    same: Vec<u8>,
    keys: u64,
    /// The encoded keys, after some free bytes for the front, which is known only at the end.
    body: Vec<u8>,
    /// The key being read, if it is more than a string. It may continue in the next range.
    open: Option<(Bytes, Head, KeyRows)>,
}

impl SpanWriter {
    /// Reads `span` as far as `space` allows, but at least one cell, and skips keys that are not `wanted`. Returns the
    /// position at which reading stopped; `None`: the whole range was read. `known` holds fingerprints made with
    /// `salt`, and `offset` is the number of fingerprints that belong to ranges read earlier.
    ///
    /// # Errors
    /// A row cannot be read or does not decode. The output must then be discarded.
    pub fn read(
        &mut self,
        rows: &dyn Rows,
        span: &Span,
        (known, salt, offset): (&Known, u64, usize),
        wanted: &dyn Fn(&[u8]) -> bool,
        space: &mut SpanLimits,
    ) -> Result<Option<Bytes>, RowError> {
        if self.body.is_empty() {
            self.body.reserve(space.bytes.min(BODY_BYTES_AT_ONCE));
            self.body.resize(FRONT_BYTES, 0);
        }
        walk(rows, span, wanted, &mut space.cells, &mut |seen| {
            let same = match known.0.is_empty() {
                true => None,
                false => known.0.get(&fingerprint(salt, &seen.place(), seen.bytes)),
            };
            if let Some(&at) = same {
                self.mark_same(offset + at);
                return Ok(true);
            }
            let bytes = seen.field.len() + seen.bytes.len() + seen.key.len() + CELL_BYTES;
            if bytes > space.bytes && !self.is_empty() {
                return Ok(false);
            }
            space.bytes = space.bytes.saturating_sub(bytes);
            self.write(&seen)?;
            Ok(true)
        })
    }

    /// The encoded records.
    pub fn finish(mut self) -> Bytes {
        self.finish_key();
        let mut front = Vec::new();
        put_bytes(&mut front, &self.same);
        put_varint(&mut front, self.keys);
        let Some(at) = FRONT_BYTES.checked_sub(front.len()).filter(|_| !self.body.is_empty()) else {
            front.extend_from_slice(self.body.get(FRONT_BYTES..).unwrap_or_default());
            return front.into();
        };
        self.body[at..FRONT_BYTES].copy_from_slice(&front);
        Bytes::from(self.body).slice(at..)
    }

    fn is_empty(&self) -> bool {
        self.keys == 0 && self.open.is_none() && self.same.is_empty()
    }

    fn mark_same(&mut self, at: usize) {
        if self.same.len() <= at / 8 {
            self.same.resize(at / 8 + 1, 0);
        }
        self.same[at / 8] |= 1 << (at % 8);
    }

    fn write(&mut self, seen: &Seen<'_>) -> Result<(), RowError> {
        if self.open.as_ref().is_some_and(|(last, ..)| last != seen.key) {
            self.finish_key();
        }
        if seen.alone {
            self.keys += 1;
            put_bytes(&mut self.body, seen.key);
            KeyRows::encode_head(seen.bytes, 0, &mut self.body);
            return Ok(());
        }
        let new = || (Bytes::copy_from_slice(seen.key), Head::default(), KeyRows::default());
        let (_, head, rows) = self.open.get_or_insert_with(new);
        if seen.kind == Kind::String {
            *head = Head::decode(seen.bytes.clone())?;
        } else {
            head.count(seen.kind, false, true);
            rows.elements.push((seen.kind, Bytes::copy_from_slice(seen.field), seen.bytes.clone()));
        }
        Ok(())
    }

    fn finish_key(&mut self) {
        let Some((key, head, mut rows)) = self.open.take() else { return };
        let mut bytes = Vec::new();
        head.encode(&mut bytes);
        rows.head = Some(bytes.into());
        self.keys += 1;
        put_bytes(&mut self.body, &key);
        rows.encode(&mut self.body);
    }
}

/// Approximate size of a cell beside its key, field and value.
const CELL_BYTES: usize = 8;
/// Space for the count of keys and an empty `same`: the front of an answer to a region without records.
const FRONT_BYTES: usize = 8;
/// Larger than a usual answer.
const BODY_BYTES_AT_ONCE: usize = 300 << 10;
