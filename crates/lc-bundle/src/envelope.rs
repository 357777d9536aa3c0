//! The end of a bundle: its sender and recipient, the hashes of its chunks, its manifest, and the signature.

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use lc_core::wire::{Reader, put_bytes, put_varint};

use crate::{CHUNK_BYTES_MAX, Cipher, Error};

/// The facts about a bundle that are not encrypted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Header {
    /// The cluster's id, as text.
    pub cluster_id: String,
    /// The sender's node id.
    pub sender: u16,
    /// The recipient's region.
    pub region: String,
    /// When the bundle was written, Unix ms.
    pub created_ms: u64,
    /// A random value from which the bundle's key is derived.
    pub salt: [u8; 32],
}

/// A decoded envelope. Nothing in it can be trusted until `proof` has been checked against `signed`.
#[derive(Clone, Debug)]
pub struct Envelope {
    /// The sender and the recipient.
    pub header: Header,
    /// The bytes that the sender has signed.
    pub signed: Bytes,
    /// The signature and the sender's certificates.
    pub proof: Vec<Vec<u8>>,
    hashes: Bytes,
    manifest: Bytes,
}

impl Envelope {
    /// Decodes the bytes that [`crate::scan`] returns.
    pub fn decode(bytes: Bytes) -> Result<Envelope, Error> {
        let mut outer = Reader::new(bytes);
        let signed = outer.bytes(CHUNK_BYTES_MAX, "signed bytes")?;
        let count = outer.bounded(16, "count of proofs")?;
        let proof = (0..count).map(|_| outer.bytes(1 << 16, "proof").map(Vec::from)).collect::<Result<_, _>>()?;
        outer.end("envelope")?;
        let mut reader = Reader::new(signed.slice(CONTEXT.len().min(signed.len())..));
        let mut text = || reader.bytes(64, "name").map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        let (cluster_id, region) = (text()?, text()?);
        let (sender, created_ms) = (reader.bounded(u16::MAX.into(), "sender")? as u16, reader.varint("time")?);
        let salt = reader.take(32, "salt")?.as_ref().try_into().map_err(|_| Error::Damaged)?;
        let (hashes, manifest) = (reader.bytes(CHUNK_BYTES_MAX, "hashes")?, reader.rest());
        if !signed.starts_with(CONTEXT) {
            return Err(Error::Damaged);
        }
        Ok(Envelope {
            header: Header { cluster_id, sender, region, created_ms, salt },
            signed,
            proof,
            hashes,
            manifest,
        })
    }

    /// The number of chunks.
    pub fn chunk_count(&self) -> usize {
        self.hashes.len() / HASH_BYTES
    }

    /// Decrypts the manifest.
    pub fn manifest(&self, cipher: &Cipher) -> Result<Bytes, Error> {
        cipher.open(MANIFEST, &self.manifest)
    }

    /// Checks a chunk against its hash, and decrypts it.
    pub fn part(&self, cipher: &Cipher, number: usize, chunk: &[u8]) -> Result<Bytes, Error> {
        match self.hashes.chunks(HASH_BYTES).nth(number) == Some(&hash(chunk)) {
            true => cipher.open(number as u64, chunk),
            false => Err(Error::Damaged),
        }
    }

    pub(crate) fn has_hashes(&self, hashes: &[u8]) -> bool {
        self.hashes == hashes
    }
}

/// The bytes to sign.
pub(crate) fn signed(header: &Header, hashes: &[u8], sealed_manifest: &[u8]) -> Vec<u8> {
    let mut out = CONTEXT.to_vec();
    put_bytes(&mut out, header.cluster_id.as_bytes());
    put_bytes(&mut out, header.region.as_bytes());
    put_varint(&mut out, header.sender.into());
    put_varint(&mut out, header.created_ms);
    out.extend_from_slice(&header.salt);
    put_bytes(&mut out, hashes);
    out.extend_from_slice(sealed_manifest);
    out
}

pub(crate) fn encode(signed: &[u8], proof: &[Vec<u8>]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes(&mut out, signed);
    put_varint(&mut out, proof.len() as u64);
    proof.iter().for_each(|bytes| put_bytes(&mut out, bytes));
    out
}

pub(crate) fn hash(chunk: &[u8]) -> Vec<u8> {
    digest(&SHA256, chunk).as_ref().to_vec()
}

/// The nonce of the manifest.
pub(crate) const MANIFEST: u64 = u64::MAX;
const HASH_BYTES: usize = 32;
/// Begins the signed bytes, so that a signature is of no use in a TLS handshake.
const CONTEXT: &[u8] = b"lightcone bundle 1\0";
