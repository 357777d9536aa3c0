//! The hidden keys that carry a record's global fields to every region.
//!
//! A record stays whole in its table's regions. Its *global copy* is a separate key that is placed everywhere, so
//! replication, digests and state transfer need not know about fields.

use crate::partitions::table_prefix;
use crate::tables::without_mark;
use crate::{KeyClass, Table, parent_of, table_of};

/// The name of the built-in table of all global copies. No declared table can have it.
pub(crate) const GLOBAL_COPIES_TABLE: &str = "#global";

/// The key of a record's global copy.
pub fn global_copy_key(key: &[u8]) -> Vec<u8> {
    [key, GLOBAL].concat()
}

/// Whether a key is a [`global_copy_key`] or a [`Table::copy_status_key`].
#[inline]
pub(crate) fn is_global_copy(key: &[u8]) -> bool {
    key.strip_suffix(GLOBAL).is_some_and(|record| without_mark(record).len() == record.len())
}

/// The record that a global copy belongs to; any other key as it is.
pub fn owner_key(key: &[u8]) -> &[u8] {
    if is_global_copy(key) { &key[..key.len() - GLOBAL.len()] } else { key }
}

impl Table {
    /// Whether this key of the table has a global copy. The copy reveals the key's name, so the name must be an opaque
    /// id unless the table allows any.
    pub fn has_global_copy(&self, key: &[u8]) -> bool {
        let residency = &self.policy.residency;
        !residency.global_fields.is_empty()
            && KeyClass::of(key).is_client_data()
            && (residency.allows_any_keys || self.has_opaque_id(key))
    }

    /// Whether the part of a key after the table's name is made of numbers, UUIDs or hexadecimal ids.
    pub fn has_opaque_id(&self, key: &[u8]) -> bool {
        let start = if parent_of(&self.name).is_some() { table_prefix(key).len() } else { table_of(key).len() };
        let id = &key[start..];
        id.iter().any(u8::is_ascii_digit) && id.iter().all(|byte| byte.is_ascii_hexdigit() || b"-:}".contains(byte))
    }

    /// The key of the hidden hash in which each region of the table records the fields that it has finished copying.
    pub fn copy_status_key(&self) -> Vec<u8> {
        [self.name.as_bytes(), b":", STATUS, GLOBAL].concat()
    }
}

pub(crate) const GLOBAL: &[u8] = b"\0global\0";
pub(crate) const STATUS: &[u8] = b"\0copied\0";
