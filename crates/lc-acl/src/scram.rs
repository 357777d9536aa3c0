//! The keys with which SQL clients' SCRAM-SHA-256 proofs are verified (RFC 5802).

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

use crate::password::{hash, hex, is_hash};

/// The verifier of one password of one user.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ScramKeys {
    /// `StoredKey`.
    pub stored: [u8; 32],
    /// `ServerKey`.
    pub server: [u8; 32],
}

impl ScramKeys {
    /// The rounds of PBKDF2, as in PostgreSQL. Stored keys depend on it.
    pub const ITERATIONS: u32 = 4096;

    /// The salt follows from the name, so a user's passwords share it, and it does not show whether the user exists.
    /// A random salt would not protect a stolen catalogue, which also has the passwords' plain hashes.
    pub fn salt(user: &str) -> Vec<u8> {
        Sha256::digest(format!("lightcone scram {user}"))[..16].to_vec()
    }

    /// Takes a few milliseconds.
    pub fn derive(user: &str, password: &[u8]) -> ScramKeys {
        let keyed = |key: &[u8]| Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
        let sign = |mac: &Hmac<Sha256>, text: &[u8]| -> [u8; 32] {
            mac.clone().chain_update(text).finalize().into_bytes().into()
        };
        // Clients use a password unchanged if it cannot be normalized.
        let normalized = str::from_utf8(password).ok().and_then(|text| stringprep::saslprep(text).ok());
        let mac = keyed(normalized.as_deref().filter(|text| !text.is_empty()).map_or(password, str::as_bytes));
        let mut round = sign(&mac, &[&ScramKeys::salt(user)[..], &1_u32.to_be_bytes()].concat());
        let mut salted = round;
        for _ in 1..ScramKeys::ITERATIONS {
            round = sign(&mac, &round);
            salted.iter_mut().zip(round).for_each(|(sum, byte)| *sum ^= byte);
        }
        let mac = keyed(&salted);
        ScramKeys { stored: Sha256::digest(sign(&mac, b"Client Key")).into(), server: sign(&mac, b"Server Key") }
    }

    /// Reads both keys in hexadecimal.
    pub(crate) fn parse(text: &str) -> Option<ScramKeys> {
        let (stored, server) = text.split_at_checked(64).filter(|it| is_hash(it.0) && is_hash(it.1))?;
        let key = |hex: &str| std::array::from_fn(|at| u8::from_str_radix(&hex[2 * at..][..2], 16).unwrap_or_default());
        Some(ScramKeys { stored: key(stored), server: key(server) })
    }
}

/// Turns `#HASH` into `#HASH:KEYS` in the `rules` that [`crate::hash_passwords`] has made of these `words`.
pub fn with_verifiers(user: &str, words: &[impl AsRef<[u8]>], mut rules: Vec<String>) -> Vec<String> {
    for password in words.iter().filter_map(|word| word.as_ref().strip_prefix(b">")).take(DERIVED_MAX) {
        let (added, keys) = (format!("#{}", hash(password)), ScramKeys::derive(user, password));
        for rule in rules.iter_mut().filter(|rule| **rule == added) {
            *rule = format!("{added}:{}{}", hex(&keys.stored), hex(&keys.server));
        }
    }
    rules
}

/// The hash and the keys of a rule from [`with_verifiers`].
pub(crate) fn split_rule(rule: &str) -> Option<(&str, &str)> {
    rule.strip_prefix('#')?.split_once(':').filter(|(hash, keys)| is_hash(hash) && ScramKeys::parse(keys).is_some())
}

/// Limits the time of one command.
const DERIVED_MAX: usize = 4;
