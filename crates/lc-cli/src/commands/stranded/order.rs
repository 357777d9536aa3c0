//! Holds back the stranded writes whose replay would break the order of their keys' writes.
//!
//! A node does so for a single replay, but has to read its whole list for that.

use std::collections::{HashMap, HashSet};

use lc_api::stranded::StrandedWrite;
use serde_json::Value;

/// The writes of one replay, oldest first.
#[derive(Default)]
pub(super) struct Order {
    writes: Vec<Write>,
    /// The last expiry of each key, as its write's position and its time.
    expiries: HashMap<String, (usize, u64)>,
    /// The fields of each key whose writes were skipped, and may still be replayed. `None` is the whole key.
    skipped: HashMap<String, HashSet<Option<String>>>,
}

struct Write {
    /// Without their values.
    operations: Vec<Value>,
    /// The position of each write that used a key before this write's expiry of it, and the time of that expiry.
    followers: Vec<(usize, u64)>,
}

impl Order {
    pub(super) fn push(&mut self, write: &StrandedWrite) {
        let (at, mut operations) = (self.writes.len(), write.operations.clone());
        for operation in &mut operations {
            let key = operation["key"].to_string();
            let replaces_key =
                operation["operation"] == "delete" || operation["operation"] == "set" && operation["type"] == "string";
            if let Some(&(earlier, at_ms)) = self.expiries.get(&key)
                && earlier != at
                && !replaces_key
                && write.decided_ms < at_ms
            {
                self.writes[earlier].followers.push((at, at_ms));
            }
            if replaces_key || operation["operation"] == "expire" {
                self.expiries.remove(&key);
            }
            self.expiries.extend(expiry_ms(operation).map(|at_ms| (key, (at, at_ms))));
            operation.as_object_mut().map(|fields| fields.remove("value"));
        }
        self.writes.push(Write { operations, followers: Vec::new() });
    }

    /// Why the write at a position must not be replayed now.
    pub(super) fn obstacle(&self, at: usize, now_ms: u64) -> Option<&'static str> {
        let write = &self.writes[at];
        let is_skipped = |(key, field): (String, Option<String>)| {
            self.skipped.get(&key).is_some_and(|it| field.is_none() || it.contains(&field) || it.contains(&None))
        };
        let expires_first =
            |&(follower, at_ms): &(usize, u64)| at_ms <= now_ms + REPLAY_MS * (follower - at + 1) as u64;
        match () {
            () if write.operations.iter().map(address).any(is_skipped) => Some("earlier write"),
            () => write.followers.iter().any(expires_first).then_some(EXPIRY),
        }
    }

    /// Records that a write stays on the list, and may be replayed later.
    pub(super) fn skip(&mut self, at: usize) {
        for (key, field) in self.writes[at].operations.iter().map(address) {
            self.skipped.entry(key).or_default().insert(field);
        }
    }

    pub(super) fn operations(&self, at: usize) -> &[Value] {
        &self.writes[at].operations
    }
}

/// The key, and the field or member unless the order of all the key's writes matters.
fn address(operation: &Value) -> (String, Option<String>) {
    let has_fields = ["hash", "set", "zset"].iter().any(|name| operation["type"] == *name);
    (
        operation["key"].to_string(),
        Some(&operation["field"]).filter(|it| has_fields && !it.is_null()).map(Value::to_string),
    )
}

/// The time at which an operation lets a key or a field expire.
fn expiry_ms(operation: &Value) -> Option<u64> {
    match operation["words"][0] == "HPEXPIREAT" {
        true => operation["words"][2].as_str()?.parse().ok(),
        false => operation["expires_ms"].as_u64(),
    }
}

pub(super) const EXPIRY: &str = "expiry";
/// The time that the replay of one write may take from a distant region.
const REPLAY_MS: u64 = 500;
