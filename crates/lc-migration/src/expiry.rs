//! Tracks when imported keys expire, so that no write is replayed on a key that only Lightcone has expired.
//!
//! Such a write would create the key again, in part and without an expiry. The follower copies the key instead.

use std::collections::HashMap;
use std::hash::BuildHasher;

use lc_rdb::Value;

use super::replay::Write;
use super::{Content, Key};

/// The keys that have an expiry, by a 64-bit hash of their names. A time that is too early only causes a needless copy.
#[derive(Default)]
pub(super) struct Expiries(HashMap<u64, Times>);

/// Unix ms.
#[derive(Clone, Copy, PartialEq)]
struct Times {
    key_ms: u64,
    /// No field of the hash expires before this.
    field_ms: u64,
}

impl Expiries {
    fn get(&self, key: &Key) -> Times {
        self.0.get(&self.0.hasher().hash_one(key)).copied().unwrap_or(LASTING)
    }

    fn set(&mut self, key: &Key, times: Times) {
        let hash = self.0.hasher().hash_one(key);
        match times == LASTING {
            true => self.0.remove(&hash),
            false => self.0.insert(hash, times),
        };
    }

    /// Records the source's state of a key.
    pub(super) fn copied(&mut self, key: &Key, content: Option<&Content>) {
        let Some(Content { value, expires_ms }) = content else { return self.set(key, LASTING) };
        let fields = if let Value::Hash(fields) = value { &fields[..] } else { &[] };
        let field_ms = fields.iter().filter_map(|field| field.expires_ms).min().unwrap_or(NEVER);
        self.set(key, Times { key_ms: expires_ms.unwrap_or(NEVER), field_ms });
    }

    /// Records a key whose value may differ from the source's, so that the next write that depends on it is copied.
    pub(super) fn require_copy(&mut self, key: &Key) {
        self.set(key, Times { key_ms: 0, ..LASTING });
    }

    /// The time before which Lightcone must execute a write, for it to have the same effect as in the source.
    pub(super) fn deadline_ms(&self, write: &Write) -> u64 {
        if write.replaces() || write.is_any("hdel") {
            return NEVER;
        }
        // The replies of `HPEXPIREAT` and `HPERSIST` show a missing field.
        let ignores_fields = write.is_any("hset hmset hpexpireat hpersist")
            || write.is_any("hsetex") && !write.has_option("keepttl fxx");
        // A hash that loses its last field loses its own expiry too.
        let deadline =
            |it: Times| if ignores_fields && it.key_ms == NEVER { NEVER } else { it.key_ms.min(it.field_ms) };
        write.keys.iter().map(|key| deadline(self.get(key))).min().unwrap_or(NEVER)
    }

    /// Whether each of a write's keys, or one of its fields, is due to expire by now.
    pub(super) fn may_have_expired(&self, write: &Write, now_ms: u64) -> bool {
        let due_ms = now_ms + SOURCE_CLOCK_ERROR_MS;
        write.keys.iter().map(|key| self.get(key)).all(|times| times.key_ms.min(times.field_ms) <= due_ms)
    }

    /// Records the effect of a write that is sent.
    pub(super) fn replayed(&mut self, write: &Write) {
        let Some(key) = write.keys.first() else { return };
        let (before, at_ms) = (self.get(key), write.expires_ms().unwrap_or(NEVER));
        match (&write.words[0][..], &write.keys[..]) {
            (b"set", _) if write.has_option("keepttl") => {}
            (b"set" | b"mset" | b"del" | b"unlink", keys) => {
                keys.iter().for_each(|key| self.set(key, Times { key_ms: at_ms, ..LASTING }));
            }
            (b"pexpireat" | b"persist", _) => self.set(key, Times { key_ms: at_ms, ..before }),
            (b"hpexpireat" | b"hsetex", _) => self.set(key, Times { field_ms: before.field_ms.min(at_ms), ..before }),
            (b"copy", [_, to]) => self.set(to, before),
            (b"rename" | b"renamenx" | b"move", [_, to]) => {
                self.set(key, LASTING);
                self.set(to, before);
            }
            _ => {}
        }
    }
}

/// If the source's clock were further ahead, its expiries would pass for writes, and the cut-over would not end.
const SOURCE_CLOCK_ERROR_MS: u64 = 60_000;
const NEVER: u64 = u64::MAX;
const LASTING: Times = Times { key_ms: NEVER, field_ms: NEVER };

#[cfg(test)]
mod tests {
    use super::{Expiries, NEVER, Write};

    #[test]
    fn a_write_is_due_before_the_data_that_it_changes_expires() {
        let write = |line: &str| Write::new(line.split(' ').map(Vec::from).collect(), 0, 0);
        for (earlier, last, deadline_ms) in [
            ("set a 1 PXAT 50;set a 2 KEEPTTL;rename a b", "incr b", 50),
            ("set a 1 PXAT 50", "set a 2 KEEPTTL", 50),
            ("set a 1 PXAT 50", "set a keepttl", NEVER),
            ("set a 1 PXAT 50;del a", "incr a", NEVER),
            ("pexpireat a 50;pexpireat a 90 GT", "rpoplpush b a", 90),
            ("hsetex h PXAT 40 FIELDS 1 f 1;hpexpireat h 70 FIELDS 1 g", "hincrby h f 1", 40),
            ("hpexpireat h 40 FIELDS 1 f", "hset h g 1", NEVER),
            ("hpexpireat h 40 FIELDS 1 f;pexpireat h 90", "hset h g 1", 40),
        ] {
            let mut expiries = Expiries::default();
            earlier.split(';').for_each(|line| expiries.replayed(&write(line)));
            assert_eq!(expiries.deadline_ms(&write(last)), deadline_ms, "{earlier}; {last}");
        }
    }
}
