//! A row in one allocation, which layers, the cache and readers share.

use std::sync::Arc;

use bytes::Bytes;

/// The key's length with a tombstone flag, then the key, then the value.
#[derive(Clone)]
pub(super) struct Packed(Arc<[u8]>);

impl Packed {
    /// A row, or a tombstone if there is no value.
    pub(super) fn new(key: &[u8], value: Option<&[u8]>) -> Packed {
        let header = (key.len() as u32 | if value.is_some() { 0 } else { TOMBSTONE }).to_le_bytes();
        let value = value.unwrap_or_default();
        let (value_at, end) = (HEADER_BYTES + key.len(), HEADER_BYTES + key.len() + value.len());
        // A vector would have to be copied again, and each page of new memory costs a fault.
        let mut row: Arc<[u8]> = std::iter::repeat_n(0, end).collect();
        let bytes = Arc::get_mut(&mut row).expect("the row is not shared yet");
        bytes[..HEADER_BYTES].copy_from_slice(&header);
        bytes[HEADER_BYTES..value_at].copy_from_slice(key);
        bytes[value_at..].copy_from_slice(value);
        Packed(row)
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.0[HEADER_BYTES..self.value_at()]
    }

    pub(super) fn is_tombstone(&self) -> bool {
        self.header() & TOMBSTONE != 0
    }

    pub(super) fn value(&self) -> Option<&[u8]> {
        (!self.is_tombstone()).then(|| &self.0[self.value_at()..])
    }

    /// The value without a copy. It keeps the row's memory alive.
    pub(super) fn shared_value(&self) -> Option<Bytes> {
        self.value().map(|value| if value.is_empty() { Bytes::new() } else { Bytes::from_owner(Value(self.clone())) })
    }

    /// Replaces the value, in place if its length stays the same and no reader holds the row.
    pub(super) fn set_value(&mut self, value: Option<&[u8]>) {
        let value_at = self.value_at();
        if let Some(value) = value.filter(|new| self.value().is_some_and(|old| old.len() == new.len()))
            && let Some(bytes) = Arc::get_mut(&mut self.0)
        {
            return bytes[value_at..].copy_from_slice(value);
        }
        *self = Packed::new(self.key(), value);
    }

    /// The memory that the row takes: its bytes, two reference counts, and the allocator's rounding.
    pub(super) fn memory_bytes(&self) -> usize {
        let bytes = self.0.len() + 16;
        bytes + bytes / 8
    }

    /// The whole allocation, without reading any of it.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    fn header(&self) -> u32 {
        self.0.first_chunk().map_or(0, |header| u32::from_le_bytes(*header))
    }

    fn value_at(&self) -> usize {
        HEADER_BYTES + (self.header() & !TOMBSTONE) as usize
    }
}

struct Value(Packed);

impl AsRef<[u8]> for Value {
    fn as_ref(&self) -> &[u8] {
        self.0.value().unwrap_or_default()
    }
}

const HEADER_BYTES: usize = 4;
const TOMBSTONE: u32 = 1 << 31;

#[cfg(test)]
mod tests {
    use super::Packed;

    #[test]
    fn a_reader_keeps_the_value_that_it_was_given() {
        let mut row = Packed::new(b"key", Some(b"old"));
        let held = row.shared_value();
        row.set_value(Some(b"new"));
        assert_eq!((held.as_deref(), row.value()), (Some(&b"old"[..]), Some(&b"new"[..])));
    }

    #[test]
    fn an_empty_value_is_not_a_tombstone() {
        let mut row = Packed::new(&[7; 1000], Some(b""));
        assert_eq!(row.value(), Some(&b""[..]));
        row.set_value(None);
        assert_eq!((row.key(), row.value()), (&[7; 1000][..], None));
        row.set_value(Some(b""));
        assert!(!row.is_tombstone());
    }
}
