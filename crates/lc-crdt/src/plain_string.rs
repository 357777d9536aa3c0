//! The short path of the most common write: a string without expiry replaces another one, or creates its key.

use bytes::Bytes;

use crate::cell::{encode_plain, plain_at};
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
        let mut new = Vec::new();
        encode_plain(stamp.dot, stamp.hlc, value, &mut new);
        if self.old.as_deref() != Some(&new) {
            rows.replace(self.row, self.old.as_ref(), Some(Bytes::from(new)));
        }
    }
}
