//! The short path of the most common write: a string without expiry replaces another one, or creates its key.

use bytes::Bytes;
use lc_core::wire::put_varint;

use crate::cell::{PLAIN, plain_at};
use crate::row::head_row;
use crate::{RowError, Rows, Stamp};

/// The head row of a key that is absent, or has one plain value that the write saw. Nothing of it survives the write, so it
/// need not be decoded.
pub struct PlainString {
    row: Vec<u8>,
    old: Option<Bytes>,
}

impl PlainString {
    /// Reads the head row of a key. `None` if the key is in any other state.
    pub fn read(rows: &dyn Rows, stamp: &Stamp<'_>, key: &[u8]) -> Result<Option<PlainString>, RowError> {
        let row = head_row(key);
        let old = rows.get(&row)?;
        let is_replaced = |old: &Bytes| matches!(plain_at(old), Ok(Some((dot, _))) if stamp.saw(dot));
        Ok(old.as_ref().is_none_or(is_replaced).then_some(PlainString { row, old }))
    }

    /// Changes the row as an [`Op::Put`](crate::Op::Put) without expiry and resets does. The caller reports the key to
    /// [`Rows::touched`].
    pub fn put(self, rows: &mut dyn Rows, stamp: &Stamp<'_>, value: &[u8]) {
        let (replica, seq, hlc) = (u64::from(stamp.dot.replica.0), stamp.dot.seq, stamp.hlc.0.to_le_bytes());
        // A vector without spare capacity becomes `Bytes` without a second allocation.
        let mut new = Vec::with_capacity(1 + varint_bytes(replica) + varint_bytes(seq) + hlc.len() + value.len());
        new.push(PLAIN);
        put_varint(&mut new, replica);
        put_varint(&mut new, seq);
        new.extend_from_slice(&hlc);
        new.extend_from_slice(value);
        if self.old.as_deref() != Some(&new) {
            rows.replace(self.row, self.old.as_ref(), Some(Bytes::from(new)));
        }
    }
}

fn varint_bytes(value: u64) -> usize {
    (value | 1).ilog2() as usize / 7 + 1
}
