//! The encoding of a reply between nodes, for a command that one region ran for another.
//!
//! A tag, then the value; numbers and lengths as in [`lc_core::wire`]. Errors are encoded as values, so that the asking
//! region answers with the same code, status and text as the region that ran the command.

use lc_core::wire::{Malformed, Reader, put_bytes, put_signed, put_varint};

use crate::{Error, Reply};

mod error;
mod shards;

impl Reply {
    /// Appends its bytes. A reply nested deeper than [`REPLY_DEPTH_MAX`] can be encoded, but not decoded.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Reply::Word(word) => tagged_bytes(TAG_WORD, word.as_bytes(), out),
            Reply::Int(value) => {
                out.push(TAG_INT);
                put_signed(out, *value);
            }
            Reply::Bulk(bytes) => tagged_bytes(TAG_BULK, bytes, out),
            Reply::Nil => out.push(TAG_NIL),
            Reply::NilArray => out.push(TAG_NIL_ARRAY),
            Reply::Bool(false) => out.push(TAG_FALSE),
            Reply::Bool(true) => out.push(TAG_TRUE),
            Reply::Double(value) => {
                out.push(TAG_DOUBLE);
                out.extend_from_slice(&value.to_bits().to_le_bytes());
            }
            // Subscriptions are a node's own, so the last two never leave it.
            Reply::Array(items) | Reply::Push(items) | Reply::Several(items) => encode_list(TAG_ARRAY, items, out),
            Reply::Set(items) => encode_list(TAG_SET, items, out),
            Reply::Map(pairs) => encode_pairs(TAG_MAP, pairs, out),
            Reply::Pairs(pairs) => encode_pairs(TAG_PAIRS, pairs, out),
            Reply::Named(pairs) => encode_pairs(TAG_NAMED, pairs, out),
            Reply::ByProtocol(both) => encode_list(TAG_BY_PROTOCOL, &both[..], out),
            Reply::Text(text) => tagged_bytes(TAG_TEXT, text.as_bytes(), out),
            Reply::Error(error) => {
                out.push(TAG_ERROR);
                error.encode(out);
            }
        }
    }

    /// The size of its encoding, give or take a few bytes.
    ///
    /// # Errors
    /// It has more than `max` bytes.
    pub fn encoded_bytes(&self, max: usize) -> Result<usize, Error> {
        let bytes = match self {
            Reply::Word(_) | Reply::Int(_) | Reply::Nil | Reply::NilArray => 0,
            Reply::Bulk(bytes) => bytes.len(),
            _ => {
                let mut encoded = Vec::new();
                self.encode(&mut encoded);
                encoded.len()
            }
        };
        if bytes > max { Err(Error::TooLarge { what: "reply to a forwarded write", bytes, max }) } else { Ok(bytes) }
    }

    /// Reads the output of [`Reply::encode`]. Memory is bounded by the number of bytes read: about 60 times as much for
    /// a list of nothing but nils.
    pub fn decode(reader: &mut Reader) -> Result<Reply, Malformed> {
        decode_within(reader, REPLY_DEPTH_MAX)
    }
}

/// The deepest allowed nesting: a script's reply with its innermost values, inside `EXEC`.
pub const REPLY_DEPTH_MAX: usize = lc_script::DEPTH_MAX + 2;

fn decode_within(reader: &mut Reader, depth: usize) -> Result<Reply, Malformed> {
    let depth_left = depth.checked_sub(1).ok_or(Malformed::OutOfBounds("depth of a reply"))?;
    match reader.byte("reply tag")? {
        TAG_WORD => Ok(word(any_bytes(reader)?)),
        TAG_INT => Ok(Reply::Int(reader.signed("integer")?)),
        TAG_BULK => Ok(Reply::Bulk(any_bytes(reader)?)),
        TAG_NIL => Ok(Reply::Nil),
        TAG_NIL_ARRAY => Ok(Reply::NilArray),
        TAG_FALSE => Ok(Reply::Bool(false)),
        TAG_TRUE => Ok(Reply::Bool(true)),
        TAG_DOUBLE => Ok(Reply::Double(f64::from_bits(reader.fixed_u64("double")?))),
        TAG_ARRAY => decode_list(reader, depth_left).map(Reply::Array),
        TAG_SET => decode_list(reader, depth_left).map(Reply::Set),
        TAG_MAP => decode_pairs(reader, depth_left).map(Reply::Map),
        TAG_PAIRS => decode_pairs(reader, depth_left).map(Reply::Pairs),
        TAG_NAMED => decode_pairs(reader, depth_left).map(Reply::Named),
        TAG_BY_PROTOCOL => {
            let both = decode_list(reader, depth_left)?.try_into();
            both.map(Reply::ByProtocol).map_err(|_| Malformed::OutOfBounds("shapes of a reply"))
        }
        TAG_TEXT => text(reader, "text").map(Reply::Text),
        TAG_ERROR => Error::decode(reader).map(Reply::Error),
        _ => Err(Malformed::Unknown("reply tag")),
    }
}

fn tagged_bytes(tag: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(tag);
    put_bytes(out, bytes);
}

fn encode_list(tag: u8, items: &[Reply], out: &mut Vec<u8>) {
    out.push(tag);
    put_varint(out, items.len() as u64);
    items.iter().for_each(|item| item.encode(out));
}

fn encode_pairs(tag: u8, pairs: &[(Reply, Reply)], out: &mut Vec<u8>) {
    out.push(tag);
    put_varint(out, pairs.len() as u64);
    for (one, other) in pairs {
        one.encode(out);
        other.encode(out);
    }
}

fn decode_list(reader: &mut Reader, depth: usize) -> Result<Vec<Reply>, Malformed> {
    // Allocate nothing in advance: each item takes at least a byte, so a false count runs into the end.
    let count = reader.bounded(reader.remaining() as u64, "list length")?;
    (0..count).map(|_| decode_within(reader, depth)).collect()
}

fn decode_pairs(reader: &mut Reader, depth: usize) -> Result<Vec<(Reply, Reply)>, Malformed> {
    let count = reader.bounded(reader.remaining() as u64, "count of pairs")?;
    (0..count).map(|_| Ok((decode_within(reader, depth)?, decode_within(reader, depth)?))).collect()
}

/// Reads bytes of any length; the frame around them has its own limit.
fn any_bytes(reader: &mut Reader) -> Result<bytes::Bytes, Malformed> {
    reader.bytes(reader.remaining(), "bytes")
}

fn text(reader: &mut Reader, what: &'static str) -> Result<String, Malformed> {
    String::from_utf8(any_bytes(reader)?.into()).map_err(|_| Malformed::OutOfBounds(what))
}

/// One of the fixed words that commands answer. An unknown word, perhaps from a newer node or a script, becomes bytes, which
/// read the same to the client.
pub(crate) fn word(bytes: bytes::Bytes) -> Reply {
    match WORDS.iter().find(|word| word.as_bytes() == bytes) {
        Some(word) => Reply::Word(word),
        None => Reply::Bulk(bytes),
    }
}

const WORDS: &[&str] = &[
    "OK",
    "QUEUED",
    "PONG",
    "RESET",
    "none",
    "string",
    "hash",
    "set",
    "zset",
    "list",
    "stream",
    "quota",
    "ReJSON-RL",
    // Parts of `JSON.RESP`.
    "{",
    "[",
    "true",
    "false",
    // Flags of functions.
    "no-writes",
    "allow-oom",
    "allow-stale",
    "no-cluster",
    "allow-cross-slot-keys",
];

const TAG_WORD: u8 = 1;
const TAG_INT: u8 = 2;
const TAG_BULK: u8 = 3;
const TAG_NIL: u8 = 4;
const TAG_NIL_ARRAY: u8 = 5;
const TAG_FALSE: u8 = 6;
const TAG_TRUE: u8 = 7;
const TAG_DOUBLE: u8 = 8;
const TAG_ARRAY: u8 = 9;
const TAG_SET: u8 = 10;
const TAG_MAP: u8 = 11;
const TAG_PAIRS: u8 = 12;
const TAG_TEXT: u8 = 13;
const TAG_ERROR: u8 = 14;
const TAG_NAMED: u8 = 15;
const TAG_BY_PROTOCOL: u8 = 16;

#[cfg(test)]
mod tests;
