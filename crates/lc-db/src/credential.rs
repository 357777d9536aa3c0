//! The secret that a client has to present: a password or a token.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

/// A secret that can be replaced while clients come and go. All clones share it, and it is never printed.
#[derive(Clone)]
pub struct Credential(Arc<RwLock<String>>);

impl Credential {
    /// A credential with this secret.
    pub fn new(secret: String) -> Credential {
        Credential(Arc::new(RwLock::new(secret)))
    }

    /// Replaces the secret. Clients that are already authenticated stay connected.
    pub fn replace(&self, secret: String) {
        // The lock may be poisoned by a panic elsewhere, but the text is always complete.
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = secret;
    }

    /// Computes a value from the secret, such as a verifier.
    pub fn derive<T>(&self, compute: impl FnOnce(&str) -> T) -> T {
        compute(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Whether `shown` is the secret. Compares every byte, so that the time taken reveals nothing about the secret.
    pub fn is(&self, shown: &[u8]) -> bool {
        let secret = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let right = secret.as_bytes();
        let mut difference = right.len() ^ shown.len();
        for (at, byte) in shown.iter().enumerate() {
            difference |= usize::from(byte ^ right.get(at).copied().unwrap_or(0));
        }
        difference == 0
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credential (hidden)")
    }
}

#[cfg(test)]
mod tests {
    use super::Credential;

    #[test]
    fn only_the_whole_secret_is_it_and_a_new_one_takes_its_place_everywhere() {
        let credential = Credential::new("abc".to_owned());
        let at_a_listener = credential.clone();
        assert!(at_a_listener.is(b"abc"));
        for wrong in [&b"abd"[..], b"ab", b"abcd", b"abc\0", b""] {
            assert!(!at_a_listener.is(wrong), "{wrong:?}");
        }
        credential.replace("xyz".to_owned());
        assert!(at_a_listener.is(b"xyz") && !at_a_listener.is(b"abc"));
        assert!(!format!("{credential:?}").contains("xyz"));
    }
}
