//! One line of the log.

use hmac::{Hmac, KeyInit, Mac};
use lc_api::audit::{Access, Flow, Refusal};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// A record, as it is stored.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    /// Counts from 1, without gaps.
    pub seq: u64,
    pub at_ms: u64,
    /// The hash of the previous line; empty in the first record.
    pub prev: String,
    #[serde(flatten)]
    pub content: Content,
}

/// What a record says.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Content {
    /// A change of policy, an operator's request, or a gap in the log.
    Event(Event),
    /// Frames that were sent since the previous totals.
    Flows {
        /// One item for each destination, table and reason.
        flows: Vec<Flow>,
    },
    /// One user's commands on one table since the previous totals.
    Access {
        /// The counts.
        #[serde(flatten)]
        access: Access,
        /// Fingerprints of keys.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        keys: Vec<String>,
    },
    /// Refusals of one kind since the previous totals.
    Refusal(Refusal),
    /// The heads of other nodes' logs, as those nodes reported them.
    Witness {
        /// Each log, and its head.
        heads: Vec<(LogId, Checkpoint)>,
    },
    /// Another node's log no longer has a record that it had reported.
    Mismatch {
        /// That log.
        log: LogId,
        /// The record.
        checkpoint: Checkpoint,
    },
    /// Older records were removed, because their retention period had ended.
    Pruned {
        /// The first record that was kept.
        first_seq: u64,
    },
}

/// Something that happened once. Its texts must not contain keys or values.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Event {
    /// A word such as `policy` or `erasure`.
    pub kind: String,
    /// The user or node that caused it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// The table that it concerns.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub table: String,
    /// What happened.
    pub detail: String,
    /// For a change of the catalogue, its version afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// For an erasure, the fingerprints of its keys' hashes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
}

impl Event {
    /// An event without a user or a table.
    pub fn new(kind: &str, detail: impl Into<String>) -> Event {
        Event { kind: kind.to_owned(), detail: detail.into(), ..Event::default() }
    }

    /// Adds the user.
    #[must_use]
    pub fn user(self, user: &str) -> Event {
        Event { user: user.to_owned(), ..self }
    }

    /// Adds the table.
    #[must_use]
    pub fn table(self, table: &str) -> Event {
        Event { table: table.to_owned(), ..self }
    }
}

/// Names a log. A node that is reinitialized gets a new incarnation, and may start a new log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct LogId {
    /// The node's id.
    pub node: u16,
    /// The node's incarnation.
    pub incarnation: u16,
}

/// A record's number and hash. The hash covers all earlier records too.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Checkpoint {
    /// 0 for an empty log.
    pub seq: u64,
    /// SHA-256 of the record's line without its line break, in hexadecimal.
    pub hash: String,
}

/// Stands for a key in the log. Without the cluster's secret, nobody can test a guess.
pub fn fingerprint(secret: &[u8; 32], key: &[u8]) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC takes a key of any length");
    mac.update(key);
    hex(&mac.finalize().into_bytes()[..8])
}

pub(crate) fn hash(line: &[u8]) -> String {
    hex(&Sha256::digest(line))
}

fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}
