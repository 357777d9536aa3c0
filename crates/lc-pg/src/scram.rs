//! The server's side of SCRAM-SHA-256 (RFC 5802 and 7677), with the channel binding `tls-server-end-point`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

pub(crate) const MECHANISM: &str = "SCRAM-SHA-256";
pub(crate) const BOUND_MECHANISM: &str = "SCRAM-SHA-256-PLUS";

/// What a server stores of a user's passwords. The exchange has one salt, so they share it.
#[derive(Clone)]
pub struct Verifier {
    /// Sent to the client.
    pub salt: Vec<u8>,
    /// The rounds of PBKDF2.
    pub iterations: u32,
    /// `StoredKey` and `ServerKey` of each password. An unknown or disabled user has none.
    pub keys: Vec<([u8; 32], [u8; 32])>,
}

/// An exchange after the client's first message.
pub(crate) struct Exchange {
    /// The server's first message.
    pub challenge: String,
    /// The client's last message, up to its proof.
    expected: String,
    signed: String,
}

impl Exchange {
    pub fn start(
        mechanism: &str,
        first: &[u8],
        end_point: Option<&[u8]>,
        verifier: &Verifier,
        random: &[u8],
    ) -> Option<Exchange> {
        let (flag, bare) = str::from_utf8(first).ok()?.split_once(",,")?;
        let bound = match (mechanism, flag, end_point) {
            (BOUND_MECHANISM, "p=tls-server-end-point", Some(end_point)) => end_point,
            // `y` says that the client saw no offer of binding. If there was one, somebody has removed it.
            (MECHANISM, "n", _) | (MECHANISM, "y", None) => &[],
            _ => return None,
        };
        let header = [flag.as_bytes(), b",,", bound].concat();
        // The user was named in the startup message.
        let nonce =
            bare.strip_prefix("n=")?.split(',').nth(1)?.strip_prefix("r=")?.to_owned() + &STANDARD.encode(random);
        let challenge = format!("r={nonce},s={},i={}", STANDARD.encode(&verifier.salt), verifier.iterations);
        let expected = format!("c={},r={nonce}", STANDARD.encode(header));
        Some(Exchange { signed: format!("{bare},{challenge},{expected}"), challenge, expected })
    }

    /// The server's last message, if the client's proves that it knows a password.
    pub fn finish(&self, last: &[u8], verifier: &Verifier) -> Option<String> {
        let proof = last.strip_prefix(self.expected.as_bytes())?.strip_prefix(b",p=")?;
        let proof: [u8; 32] = STANDARD.decode(proof).ok()?.try_into().ok()?;
        let (_, server_key) = verifier.keys.iter().find(|(stored_key, _)| {
            let client_key: Vec<u8> = self.sign(stored_key).iter().zip(proof).map(|(a, b)| a ^ b).collect();
            // The client cannot predict the hash of a wrong proof, so the time of this comparison tells it nothing.
            Sha256::digest(client_key)[..] == stored_key[..]
        })?;
        Some(format!("v={}", STANDARD.encode(self.sign(server_key))))
    }

    fn sign(&self, key: &[u8]) -> [u8; 32] {
        let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
        mac.chain_update(&self.signed).finalize().into_bytes().into()
    }
}
