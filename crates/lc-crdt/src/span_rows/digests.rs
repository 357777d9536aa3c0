//! A scan that hashes every row of every record, a bounded number of rows at a time.

use std::ops::Range;

use bytes::Bytes;

use super::walk::row_hash;
use crate::row::{element_prefix, head_of, head_span, past, size_cost};
use crate::{Digest, Head, Kind, RowError, Rows};

/// The position of the scan. A large collection takes several steps.
#[derive(Clone, Debug)]
pub struct DigestScan {
    salt: u64,
    /// The heads that are left.
    heads: Range<Vec<u8>>,
    /// The hash of the last key that was begun.
    hash: u32,
    /// The elements of that key that are left.
    elements: Vec<Range<Vec<u8>>>,
}

impl DigestScan {
    /// A scan from the first key.
    pub fn new(salt: u64) -> DigestScan {
        let (from, to) = head_span(0);
        DigestScan { salt, heads: from..to, hash: 0, elements: Vec::new() }
    }

    /// The key hash that the scan has reached.
    pub fn hash(&self) -> u32 {
        self.hash
    }

    /// Reads up to `rows_max` short rows, and passes the key hash and the digest of each to `visit`. Returns whether all rows
    /// have been read.
    pub fn advance(
        &mut self,
        rows: &dyn Rows,
        rows_max: usize,
        wanted: &dyn Fn(&[u8]) -> bool,
        visit: &mut dyn FnMut(u32, u64),
    ) -> Result<bool, RowError> {
        let mut left = rows_max.max(1);
        self.read_elements(rows, &mut left, visit)?;
        if left == 0 {
            return Ok(false);
        }
        let (heads, mut outcome) = (self.heads.clone(), Ok(()));
        let stopped_at =
            rows.scan_within(&heads.start..&heads.end, false, &mut { DEAD_ROWS_MAX }, &mut |row, bytes| {
                (self.hash, left) = (row_hash(row), left.saturating_sub(1 + size_cost(bytes) as usize));
                if wanted(head_of(row)) {
                    visit(self.hash, Digest::salted(self.salt, row, bytes));
                    self.elements = element_ranges(head_of(row), bytes);
                    outcome = self.read_elements(rows, &mut left, visit);
                }
                if left == 0 {
                    self.heads.start = after(row);
                }
                left > 0 && outcome.is_ok()
            })?;
        if let Some(row) = stopped_at {
            (self.heads.start, left) = (row.into(), 0);
        }
        outcome.map(|()| left > 0)
    }

    fn read_elements(
        &mut self,
        rows: &dyn Rows,
        left: &mut usize,
        visit: &mut dyn FnMut(u32, u64),
    ) -> Result<(), RowError> {
        while *left > 0
            && let Some(range) = self.elements.pop()
        {
            let stopped_at =
                rows.scan_within(&range.start..&range.end, false, &mut { DEAD_ROWS_MAX }, &mut |row, bytes| {
                    visit(self.hash, Digest::salted(self.salt, row, bytes));
                    *left = left.saturating_sub(1 + size_cost(bytes) as usize);
                    if *left == 0 {
                        self.elements.push(after(row)..range.end.clone());
                    }
                    *left > 0
                })?;
            if let Some(row) = stopped_at {
                self.elements.push(row.into()..range.end);
                *left = 0;
            }
        }
        Ok(())
    }
}

fn element_ranges(key: &[u8], head: &Bytes) -> Vec<Range<Vec<u8>>> {
    if matches!(Head::plain(head), Ok(Some(_))) {
        return Vec::new();
    }
    // A head that does not decode differs from the other side's in any case, so its elements can be skipped.
    let Ok(head) = Head::decode(head.clone()) else { return Vec::new() };
    let kinds = Kind::COLLECTIONS.into_iter().filter(|&kind| head.length(kind) > 0);
    kinds.map(|kind| element_prefix(key, kind)).map(|prefix| prefix.clone()..past(&prefix)).collect()
}

/// A step ends after this many removed rows in one range.
const DEAD_ROWS_MAX: u64 = 4096;

/// The first possible row after this one.
fn after(row: &[u8]) -> Vec<u8> {
    [row, &[0]].concat()
}
