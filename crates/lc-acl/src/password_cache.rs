//! Remembers verified passwords, because an HTTP client shows its password with every request.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

use crate::ScramKeys;

/// The fingerprint of each verified password, by its `StoredKey`. A removed password is never looked up again.
#[derive(Default)]
pub struct PasswordCache(RwLock<BTreeMap<[u8; 32], [u8; 32]>>);

impl PasswordCache {
    /// Whether `shown` is one of these passwords; `None` if only [`PasswordCache::verify`] can tell.
    pub fn recall(&self, passwords: &[ScramKeys], shown: &[u8]) -> Option<bool> {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let mut verdict = Some(false);
        for keys in passwords {
            // A client cannot predict a fingerprint, so the time of this comparison tells it nothing.
            match known.get(&keys.stored) {
                Some(right) if *right == keys.fingerprint(shown) => return Some(true),
                Some(_) => {}
                None => verdict = None,
            }
        }
        verdict
    }

    /// Whether `shown` is one of these passwords. Takes a few milliseconds.
    pub fn verify(&self, passwords: &[ScramKeys], shown: &[u8]) -> bool {
        let Some(keys) = ScramKeys::matching(passwords, shown).pop() else { return false };
        let mut known = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= ENTRIES_MAX {
            known.clear();
        }
        known.insert(keys.stored, keys.fingerprint(shown));
        true
    }
}

/// Four passwords for each of the most users that a cluster can have.
const ENTRIES_MAX: usize = 4000;

#[cfg(test)]
mod tests {
    use super::{PasswordCache, ScramKeys};

    #[test]
    fn a_verified_password_is_recalled_until_it_is_removed() {
        let [old, new] = [b"old", b"new"].map(|password| ScramKeys::derive([7; 16], password));
        let cache = PasswordCache::default();
        assert!(!cache.verify(&[old, new], b"guess") && cache.verify(&[old, new], b"old"));
        assert_eq!([b"old", b"new"].map(|shown| cache.recall(&[old, new], shown)), [Some(true), None]);
        assert!(cache.verify(&[old, new], b"new"));
        assert_eq!(cache.recall(&[old, new], b"guess"), Some(false));
        assert_eq!(cache.recall(&[new], b"old"), Some(false));
    }
}
