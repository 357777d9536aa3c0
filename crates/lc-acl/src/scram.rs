//! The salted form of a password: the keys of SCRAM-SHA-256 (RFC 5802). They verify a SQL client's proof, and also a
//! password that a client shows.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::password::{hex, is_hash};

/// SCRAM sends one salt before the client's proof, so the passwords of one user share it.
pub type Salt = [u8; 16];

/// One password of one user.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ScramKeys {
    /// The salt.
    pub salt: Salt,
    /// `StoredKey`.
    pub stored: [u8; 32],
    /// `ServerKey`.
    pub server: [u8; 32],
}

impl ScramKeys {
    /// The rounds of PBKDF2, as in PostgreSQL. Stored keys depend on it.
    pub const ITERATIONS: u32 = 4096;

    /// The salt for a user's first password. It follows from a random secret of the cluster, so two nodes that set a
    /// password at once choose the same salt, and the salt does not show whether the user exists.
    pub fn salt(secret: &[u8], user: &str) -> Salt {
        first_bytes(&sign(&keyed(secret), format!("lightcone password salt {user}").as_bytes()))
    }

    /// The salt of the verifiers that format levels 14 and 15 store beside unsalted hashes.
    pub fn salt_of_name(user: &str) -> Salt {
        first_bytes(&Sha256::digest(format!("lightcone scram {user}")))
    }

    /// Takes a few milliseconds.
    pub fn derive(salt: Salt, password: &[u8]) -> ScramKeys {
        let mac = keyed_by_password(password);
        let mut round = sign(&mac, &[&salt[..], &1_u32.to_be_bytes()].concat());
        let mut salted = round;
        for _ in 1..ScramKeys::ITERATIONS {
            round = sign(&mac, &round);
            salted.iter_mut().zip(round).for_each(|(sum, byte)| *sum ^= byte);
        }
        let mac = keyed(&salted);
        ScramKeys { salt, stored: Sha256::digest(sign(&mac, b"Client Key")).into(), server: sign(&mac, b"Server Key") }
    }

    /// Those of `all` that belong to this password. Derives keys once for each salt.
    pub(crate) fn matching(all: &[ScramKeys], password: &[u8]) -> Vec<ScramKeys> {
        let salts: std::collections::BTreeSet<Salt> = all.iter().map(|keys| keys.salt).collect();
        salts.into_iter().map(|salt| ScramKeys::derive(salt, password)).filter(|keys| all.contains(keys)).collect()
    }

    /// A quick digest that is equal for exactly the passwords that have equal keys. It must stay in memory.
    pub(crate) fn fingerprint(&self, password: &[u8]) -> [u8; 32] {
        sign(&keyed_by_password(password), &self.stored)
    }

    /// Reads the text of a salted password: `scram.` and then the salt and both keys in Base64.
    pub(crate) fn parse(text: &str) -> Option<ScramKeys> {
        let bytes: [u8; 80] = URL_SAFE_NO_PAD.decode(text.strip_prefix(PREFIX)?).ok()?.try_into().ok()?;
        Some(ScramKeys {
            salt: first_bytes(&bytes),
            stored: first_bytes(&bytes[16..]),
            server: first_bytes(&bytes[48..]),
        })
    }

    /// Reads a verifier of format levels 14 and 15: both keys in hexadecimal.
    pub(crate) fn of_verifier(user: &str, text: &str) -> Option<ScramKeys> {
        let (stored, server) = text.split_at_checked(64).filter(|it| is_hash(it.0) && is_hash(it.1))?;
        let key = |hex: &str| std::array::from_fn(|at| u8::from_str_radix(&hex[2 * at..][..2], 16).unwrap_or_default());
        Some(ScramKeys { salt: ScramKeys::salt_of_name(user), stored: key(stored), server: key(server) })
    }

    /// The text that [`ScramKeys::of_verifier`] reads.
    pub(crate) fn verifier(&self) -> String {
        hex(&[self.stored, self.server].concat())
    }
}

impl From<ScramKeys> for String {
    fn from(keys: ScramKeys) -> String {
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode([&keys.salt[..], &keys.stored, &keys.server].concat()))
    }
}

impl TryFrom<String> for ScramKeys {
    type Error = &'static str;

    fn try_from(text: String) -> Result<ScramKeys, &'static str> {
        ScramKeys::parse(&text).ok_or("invalid salted password")
    }
}

/// The unsalted hash and the verifier of a rule `#HASH:VERIFIER`.
pub(crate) fn split_rule(rule: &str) -> Option<(&str, &str)> {
    let (hash, verifier) = rule.strip_prefix('#')?.split_once(':')?;
    (is_hash(hash) && ScramKeys::of_verifier("", verifier).is_some()).then_some((hash, verifier))
}

fn keyed(key: &[u8]) -> Hmac<Sha256> {
    Hmac::new_from_slice(key).expect("HMAC takes a key of any length")
}

/// Clients use a password unchanged if it cannot be normalized.
fn keyed_by_password(password: &[u8]) -> Hmac<Sha256> {
    let normalized = str::from_utf8(password).ok().and_then(|text| stringprep::saslprep(text).ok());
    keyed(normalized.as_deref().filter(|text| !text.is_empty()).map_or(password, str::as_bytes))
}

fn sign(mac: &Hmac<Sha256>, text: &[u8]) -> [u8; 32] {
    mac.clone().chain_update(text).finalize().into_bytes().into()
}

fn first_bytes<const N: usize>(bytes: &[u8]) -> [u8; N] {
    std::array::from_fn(|at| bytes[at])
}

const PREFIX: &str = "scram.";
