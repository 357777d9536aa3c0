//! The stored form of a client's key.
//!
//! Internal keys share the key space with clients' keys, and are recognized by a word between two zero bytes. A client's
//! key that would be recognized so is stored with [`ESCAPE`] before the second zero byte. All other keys are stored as
//! they are.

use std::borrow::Cow;

use crate::SqlKey;
use crate::global_copies::{GLOBAL, STATUS};
use crate::tables::{LOCKS, MARK, STRANDED};

/// The key under which a client's key is stored. It is never an internal key. A stored key stays as it is, so a request
/// may pass through several nodes that each call this.
pub fn stored_key(key: &[u8]) -> Cow<'_, [u8]> {
    let ends_internal_word = |at: &usize| {
        let (start, is_last) = (&key[..=*at], *at + 1 == key.len());
        let has_suffix = || [LOCKS, STRANDED, GLOBAL, STATUS].iter().any(|word| start.ends_with(word));
        start.ends_with(MARK) || is_last && (has_suffix() || SqlKey::parse(key).is_some())
    };
    if !key.contains(&0) {
        return Cow::Borrowed(key);
    }
    let (mut stored, mut copied) = (Vec::new(), 0);
    for at in (0..key.len()).filter(|at| key[*at] == 0).filter(ends_internal_word) {
        stored.extend_from_slice(&key[copied..at]);
        stored.extend_from_slice(ESCAPE);
        copied = at;
    }
    if stored.is_empty() {
        return Cow::Borrowed(key);
    }
    stored.extend_from_slice(&key[copied..]);
    Cow::Owned(stored)
}

/// The name by which clients know a stored key: the inverse of [`stored_key`].
pub fn client_key(stored: &[u8]) -> Cow<'_, [u8]> {
    if !stored.contains(&0) {
        return Cow::Borrowed(stored);
    }
    let (mut key, mut copied) = (Vec::new(), 0);
    for at in (0..stored.len()).filter(|at| stored[*at] == 0 && stored[..*at].ends_with(ESCAPE)) {
        key.extend_from_slice(&stored[copied..at - ESCAPE.len()]);
        copied = at;
    }
    if copied == 0 {
        return Cow::Borrowed(stored);
    }
    key.extend_from_slice(&stored[copied..]);
    if *stored_key(&key) == *stored { Cow::Owned(key) } else { Cow::Borrowed(stored) }
}

/// Random bytes, none of them ASCII: they change neither a key's table nor its segments or hash tag.
const ESCAPE: &[u8] = b"\xff\xc1\x9e\xe7\xb3\x8d\xf6\xd9";

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use lc_core::Slot;

    use super::{client_key, stored_key};
    use crate::{KeyClass, global_copy_key, mark_of, record_key, slot_of, table_of};

    /// Every key of up to five of these parts.
    fn keys() -> Vec<Vec<u8>> {
        let parts: [&[u8]; 8] = [b"\0", b"id", b"\0id", b"locks", b"stranded", b"global", b"copied", b"t:"];
        let mut keys = BTreeSet::from([Vec::new()]);
        for _ in 0..5 {
            let longer: Vec<_> =
                keys.iter().flat_map(|key| parts.map(|part| [key.as_slice(), part].concat())).collect();
            keys.extend(longer);
        }
        keys.into_iter().collect()
    }

    #[test]
    fn no_key_of_a_client_is_taken_for_an_internal_key() {
        for key in keys() {
            let (stored, shown) = (stored_key(&key), key.escape_ascii());
            assert_eq!(KeyClass::of(&stored), KeyClass::Record, "{shown}");
            assert_eq!((&*client_key(&stored), &*stored_key(&stored)), (&*key, &*stored), "{shown}");
            assert_eq!(slot_of(&stored), Some(Slot::of(&key).number()), "{shown}");
            assert_eq!(table_of(&stored) == b"t", table_of(&key) == b"t", "{shown}");
            let copy = global_copy_key(&stored);
            assert_eq!(KeyClass::of(&copy), KeyClass::GlobalCopy, "{shown}");
            assert_eq!([record_key(&copy), record_key(&mark_of(&stored, b"7"))], [&*stored; 2], "{shown}");
        }
    }

    #[test]
    fn other_binary_keys_are_stored_as_they_are() {
        for key in [b"a\0b\0".as_slice(), b"a\0id", b"a\0locks\0b", b"\xff\0"] {
            assert_eq!((&*stored_key(key), &*client_key(key)), (key, key));
        }
    }
}
