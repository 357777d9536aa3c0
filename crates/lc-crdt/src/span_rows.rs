//! The records of a range as they are sent: key by key, without the cells that the asker has already.

mod digests;
mod parts;
mod walk;
mod writer;

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Span, limits};

use crate::join::KeyRows;
use crate::row::{head_of, put_head_row};
use crate::{Digest, RowError, Rows};

pub use digests::DigestScan;
use walk::walk;
pub(crate) use walk::{heads_from, holds_head, meets, scan_elements};
pub use writer::{SpanLimits, SpanWriter};

/// The records of some ranges. If a key has cells outside of the ranges, or cells that the asker has already, these are
/// left out, and the head's lengths count only the cells included.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct SpanRows {
    /// Head rows of keys, in order, and the rows of each key.
    pub keys: Vec<(Bytes, KeyRows)>,
    /// Which of the asker's cells are unchanged at the sender: one bit each, in the order of the request.
    pub same: Vec<u8>,
}

/// The cells that an asker has, by fingerprint.
#[derive(Clone, Default, Debug)]
pub struct Known(HashMap<[u8; FINGERPRINT_BYTES], usize>);

impl Known {
    /// Reads concatenated fingerprints; an incomplete last one is ignored.
    pub fn new(fingerprints: &[u8]) -> Known {
        let each = fingerprints.as_chunks::<FINGERPRINT_BYTES>().0.iter().enumerate();
        Known(each.map(|(at, print)| (*print, at)).collect())
    }
}

impl SpanRows {
    /// The positions in `places` whose cells are unchanged at the sender. `offset` is the number of the first one in
    /// the request.
    pub fn same_among(&self, places: &[Bytes], offset: usize) -> BTreeSet<Bytes> {
        let is_same = |at: usize| self.same.get(at / 8).is_some_and(|byte| byte >> (at % 8) & 1 == 1);
        let named = places.iter().enumerate().filter(|(at, _)| is_same(offset + at));
        named.map(|(_, place)| place.clone()).collect()
    }

    /// Appends its bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, &self.same);
        put_varint(out, self.keys.len() as u64);
        for (row, rows) in &self.keys {
            put_bytes(out, head_of(row));
            rows.encode(out);
        }
    }

    /// Reads the output of [`SpanRows::encode`] or of a [`SpanWriter`], and checks every row, so that the records can be
    /// installed.
    pub fn decode(bytes: Bytes) -> Result<SpanRows, Malformed> {
        let mut reader = Reader::new(bytes);
        let same = reader.bytes(reader.remaining(), "cells that are the same")?.to_vec();
        let count = reader.bounded(reader.remaining() as u64, "keys of a range")?;
        // Beyond this capacity the vector grows only as bytes arrive.
        let mut held = Vec::with_capacity(KEYS_AT_ONCE.min(count as usize));
        let (mut rows, mut last) = (Vec::with_capacity(HEADS_BYTES_AT_ONCE.min(reader.remaining())), 0..0);
        for _ in 0..count {
            let from = rows.len();
            put_head_row(&reader.bytes(limits::KEY_BYTES_MAX, "key")?, &mut rows);
            if rows[last] >= rows[from..] {
                return Err(Malformed::OutOfBounds("order of keys"));
            }
            last = from..rows.len();
            held.push((last.clone(), KeyRows::decode(&mut reader)?));
        }
        reader.end("rows of a range")?;
        // All rows share one buffer, because installed rows are freed together.
        let rows = Bytes::from(rows);
        let keys = held.into_iter().map(|(place, held)| (rows.slice(place), held)).collect();
        Ok(SpanRows { keys, same })
    }
}

/// Concatenated fingerprints, and the positions of their cells.
pub type Prints = (Vec<u8>, Vec<Bytes>);

/// Fingerprints of the cells of the `wanted` keys in a range, and their positions. `None` if there are more than
/// `cells_max`: receiving the whole range then costs less.
pub fn fingerprints(
    rows: &dyn Rows,
    span: &Span,
    wanted: &dyn Fn(&[u8]) -> bool,
    salt: u64,
    cells_max: usize,
) -> Result<Option<Prints>, RowError> {
    let (mut prints, mut places) = (Vec::new(), Vec::new());
    let stopped = walk(rows, span, wanted, &mut (2 * cells_max + 2), &mut |seen| {
        let place = seen.place();
        prints.extend_from_slice(&fingerprint(salt, &place, seen.bytes));
        places.push(Bytes::from(place));
        Ok(places.len() <= cells_max)
    })?;
    Ok(if stopped.is_some() || places.len() > cells_max { None } else { Some((prints, places)) })
}

fn fingerprint(salt: u64, place: &[u8], bytes: &[u8]) -> [u8; FINGERPRINT_BYTES] {
    let digest = Digest::salted(salt, place, bytes).to_le_bytes();
    digest[..FINGERPRINT_BYTES].try_into().expect("six of eight bytes")
}

/// More keys than a usual answer of small records has.
const KEYS_AT_ONCE: usize = 2048;
const HEADS_BYTES_AT_ONCE: usize = 64 << 10;
/// The chance of taking two different cells for equal is one in 2^48 for each pair, with another salt each time.
pub const FINGERPRINT_BYTES: usize = 6;
