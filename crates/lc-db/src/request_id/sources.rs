//! The keys whose data a stored reply may show. An erasure of one of them empties the reply, and keeps the id.

use bytes::Bytes;
use lc_core::wire::Reader;

use super::{FINGERPRINT_BYTES, shows_nothing};
use crate::Reply;
use crate::erasure::{KeyHash, hash_of};

/// It follows the fingerprint, and leaves out the key beside which the reply is stored.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Sources {
    Keys(Vec<KeyHash>),
    /// The request has read keys that it does not name, or names too many.
    Any,
}

impl Sources {
    pub(super) fn of(reply: &Reply, beside: &[u8], keys: &[&[u8]], has_undeclared_keys: bool) -> Sources {
        if shows_nothing(reply) {
            return Sources::Keys(Vec::new());
        }
        if has_undeclared_keys || keys.len() > KEYS_MAX {
            return Sources::Any;
        }
        let mut hashes: Vec<KeyHash> = keys.iter().filter(|key| **key != beside).map(|key| hash_of(key)).collect();
        hashes.sort_unstable();
        hashes.dedup();
        Sources::Keys(hashes)
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Sources::Keys(hashes) => out.extend(hashes.as_flattened()),
            Sources::Any => out.push(ANY),
        }
    }

    pub(super) fn decode(bytes: &[u8]) -> Sources {
        match bytes.as_chunks() {
            (hashes, []) => Sources::Keys(hashes.to_vec()),
            _ => Sources::Any,
        }
    }
}

/// Whether the value of a stored reply may show a key that `is_erased` selects, other than the one beside which it is stored.
pub fn may_show_erased(stored: Bytes, is_erased: &dyn Fn(&KeyHash) -> bool) -> bool {
    let mut reader = Reader::new(stored);
    let Ok(reply) = Reply::decode(&mut reader) else { return false };
    match reader.rest().get(FINGERPRINT_BYTES..).map(Sources::decode) {
        Some(Sources::Keys(hashes)) => hashes.iter().any(is_erased),
        Some(Sources::Any) => true,
        // An earlier release has stored it, or a retry after a failover.
        None => has_text(&reply),
    }
}

/// Whether a reply has more than numbers and fixed words.
pub(super) fn has_text(reply: &Reply) -> bool {
    match reply {
        Reply::Word(_) | Reply::Int(_) | Reply::Nil | Reply::NilArray | Reply::Bool(_) | Reply::Double(_) => false,
        Reply::Array(replies) | Reply::Set(replies) | Reply::Several(replies) => replies.iter().any(has_text),
        _ => true,
    }
}

const ANY: u8 = 1;
/// Their hashes take 1 KiB.
const KEYS_MAX: usize = 64;
