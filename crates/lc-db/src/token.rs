//! Session tokens: the entries that a session has seen, as text that only this cluster can have written.
//!
//! A token names, for each replica, the latest write that the session may have seen. It is no secret and no permission.
//! The signature prevents clients from making regions wait for writes that never existed. docs/formats/session-token.md
//! draws the bytes.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{ReplicaId, VersionVector, limits};
use sha2::Sha256;

use crate::Error;

mod base64url;
mod cursor;

/// The key that signs the session tokens of a cluster. Every node has it, no client does.
#[derive(Clone)]
pub struct SessionKey {
    id: u8,
    secret: [u8; SECRET_BYTES],
}

impl SessionKey {
    /// Creates the key from its secret, which is drawn at random once for the whole cluster.
    pub fn new(secret: [u8; SECRET_BYTES]) -> SessionKey {
        let id = mac_of(&secret, FINGERPRINT_LABEL).finalize().into_bytes()[0];
        SessionKey { id, secret }
    }

    /// A one-byte fingerprint, which nearly always tells two keys apart and reveals nothing useful about the secret.
    pub fn id(&self) -> u8 {
        self.id
    }

    fn mac(&self, signed: &[u8]) -> Hmac<Sha256> {
        mac_of(&self.secret, signed)
    }
}

impl fmt::Debug for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SessionKey({:02x})", self.id)
    }
}

/// The text form of a version vector, signed.
pub struct Token;

impl Token {
    /// A token for everything in `vector`.
    pub fn seal(vector: &VersionVector, key: &SessionKey) -> String {
        let mut bytes = vec![VERSION, key.id];
        bytes.extend(encode_vector(vector));
        signed(bytes, key)
    }

    /// A token with a vector for each shard. That of shard 0 alone is the token of a cluster without shards.
    pub fn seal_shards(vectors: &BTreeMap<u16, VersionVector>, key: &SessionKey) -> String {
        if let Some(vector) = vectors.get(&0).filter(|_| vectors.len() == 1) {
            return Token::seal(vector, key);
        }
        let mut bytes = vec![SHARDS_VERSION, key.id];
        for (shard, vector) in vectors {
            put_varint(&mut bytes, u64::from(*shard));
            put_bytes(&mut bytes, &encode_vector(vector));
        }
        signed(bytes, key)
    }

    /// Like [`Token::open`], with the vector of each shard.
    pub fn open_shards(text: &[u8], keys: &[SessionKey]) -> Result<BTreeMap<u16, VersionVector>, Error> {
        open(text, keys).map_err(|refusal| Error::Token(refusal.to_string()))
    }

    /// Verifies a token and returns its version vector. `keys` are the keys that may have signed it: the current one,
    /// and former ones that are still valid.
    ///
    /// # Errors
    /// [`Error::Token`], which says whether the text is no token at all, has a newer version, belongs to another
    /// cluster (or to a key that is no longer valid), or was damaged or forged.
    pub fn open(text: &[u8], keys: &[SessionKey]) -> Result<VersionVector, Error> {
        Ok(Token::open_shards(text, keys)?.remove(&0).unwrap_or_default())
    }
}

/// Bytes of a key's secret.
pub const SECRET_BYTES: usize = 32;

/// Why a token is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
enum Refusal {
    #[error("this is not a session token")]
    NotAToken,
    #[error(
        "it has version {0}, and this node reads version {SHARDS_VERSION}: upgrade the node, or start a new session"
    )]
    Newer(u8),
    #[error("it belongs to another cluster, or its key has expired: start a new session")]
    Foreign,
    #[error("it is forged or damaged: its signature does not match")]
    Forged,
}

fn encode_vector(vector: &VersionVector) -> Vec<u8> {
    let (mut bytes, mut before) = (Vec::new(), 0);
    for (replica, seq) in vector.iter() {
        put_varint(&mut bytes, u64::from(replica.0 - before));
        put_varint(&mut bytes, seq);
        before = replica.0;
    }
    bytes
}

fn signed(mut bytes: Vec<u8>, key: &SessionKey) -> String {
    let mac = key.mac(&bytes).finalize().into_bytes();
    bytes.extend_from_slice(&mac[..MAC_BYTES]);
    base64url::encode(&bytes)
}

fn open(text: &[u8], keys: &[SessionKey]) -> Result<BTreeMap<u16, VersionVector>, Refusal> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Refusal::NotAToken);
    }
    let bytes = base64url::decode(text).ok_or(Refusal::NotAToken)?;
    let signed = bytes.len().checked_sub(MAC_BYTES).ok_or(Refusal::NotAToken)?;
    let (signed, mac) = bytes.split_at(signed);
    let [version, id, vector @ ..] = signed else { return Err(Refusal::NotAToken) };
    match *version {
        0 => return Err(Refusal::NotAToken),
        VERSION | SHARDS_VERSION => {}
        newer => return Err(Refusal::Newer(newer)),
    }
    let mut candidates = keys.iter().filter(|key| key.id == *id).peekable();
    if candidates.peek().is_none() {
        return Err(Refusal::Foreign);
    }
    // The comparison takes constant time, so that the time of a refusal does not reveal how much of a guess was right.
    if !candidates.any(|key| key.mac(signed).verify_truncated_left(mac).is_ok()) {
        return Err(Refusal::Forged);
    }
    // The signature is valid, so a node of this cluster wrote the token. Bytes that do not decode are refused all the
    // same.
    let vectors = match *version {
        VERSION => decode_vector(vector).map(|vector| BTreeMap::from([(0, vector)])),
        _ => decode_shards(vector),
    };
    vectors.map_err(|_| Refusal::NotAToken)
}

fn decode_shards(bytes: &[u8]) -> Result<BTreeMap<u16, VersionVector>, Malformed> {
    let (mut reader, mut vectors) = (Reader::new(Bytes::copy_from_slice(bytes)), BTreeMap::new());
    while reader.remaining() > 0 {
        let shard = reader.bounded(u64::from(u16::MAX), "shard")? as u16;
        vectors.insert(shard, decode_vector(&reader.bytes(bytes.len(), "vector")?)?);
    }
    Ok(vectors)
}

fn decode_vector(bytes: &[u8]) -> Result<VersionVector, Malformed> {
    let mut reader = Reader::new(Bytes::copy_from_slice(bytes));
    let mut vector = VersionVector::new();
    let mut replica = 0u64;
    while reader.remaining() > 0 {
        let step = reader.bounded(u64::from(u16::MAX), "replica")?;
        replica += step;
        let seq = reader.varint("sequence")?;
        let first = vector.is_empty();
        if replica > u64::from(u16::MAX) || seq == 0 || (step == 0 && !first) || vector.len() == limits::REPLICAS_MAX {
            return Err(Malformed::OutOfBounds("vector"));
        }
        vector.raise(ReplicaId(replica as u16), seq);
    }
    Ok(vector)
}

fn mac_of(secret: &[u8; SECRET_BYTES], signed: &[u8]) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC takes a key of any length");
    mac.update(signed);
    mac
}

const VERSION: u8 = 1;
/// One vector for each shard.
const SHARDS_VERSION: u8 = 2;
/// Half of SHA-256: an even chance of forging one token would take 2^64 guesses.
const MAC_BYTES: usize = 16;
/// No token begins with these bytes, so a fingerprint never equals the signature of a token.
const FINGERPRINT_LABEL: &[u8] = b"\0lightcone session key";
/// The size of a vector with the highest number of replicas, each with the largest numbers: 3 + 10 bytes. Five regions
/// take 64.
const TEXT_BYTES_MAX: usize = (2 + limits::REPLICAS_MAX * 13 + MAC_BYTES).div_ceil(3) * 4;

#[cfg(test)]
mod tests;
