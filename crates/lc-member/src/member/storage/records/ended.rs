//! Counts the keys that have expired but are not removed yet, so that a key count can exclude them.

use bytes::Bytes;
use lc_crdt::{Cell, Head, Rows, expiry_of, expiry_row, expiry_span, head_of, head_row};
use lc_policy::KeyClass;
use lc_repl::Settled;

use super::databases::ByDatabase;
use super::{Records, choices_of_end};

/// Expired keys that are not removed yet, up to a cursor in the expiry index.
#[derive(Clone, Default)]
pub(crate) struct Ended {
    /// The number of such keys before the cursor.
    pub keys: u64,
    /// The expiry times that no region can extend any more.
    pub settled: Settled,
    /// Local writes that overwrote a key whose expiry another region may have extended, and removed elements or increments of it.
    pub replaced: u64,
    /// The first expiry time and key that were not counted yet.
    place: (u64, Bytes),
}

impl Ended {
    /// Accounts for a changed head row. Heads after the cursor are counted when the cursor reaches them. Returns
    /// whether an expired key was removed.
    pub(crate) fn replace(&mut self, row: &[u8], old: Option<u64>, new: Option<u64>) -> bool {
        let counted =
            |end: Option<u64>| end.is_some_and(|end_ms| (end_ms, head_of(row)) < (self.place.0, self.place.1.as_ref()));
        match (counted(old), counted(new)) {
            (false, true) => self.keys += 1,
            (true, false) => {
                self.keys = self.keys.saturating_sub(1);
                return true;
            }
            _ => {}
        }
        false
    }

    /// Whether no region can have extended the expiry of an expired key.
    pub(crate) fn is_settled(&self, head: &Head) -> bool {
        let in_time = head.expires_ms().is_none_or(|end_ms| end_ms <= self.settled.ended_ms);
        in_time && choices_of_end(head).all(|(_, dot)| self.settled.known.covers(dot))
    }

    /// Restarts the count from the first expiry time.
    pub(crate) fn reset(&mut self) {
        (self.keys, self.place) = (0, (0, Bytes::new()));
    }
}

impl Records {
    /// Counts the keys that have expired since the last call.
    pub(crate) fn count_ended(&mut self, now_ms: u64) {
        if now_ms.saturating_add(SET_BACK_MS) < self.ended.place.0 {
            // The clock was set back, and some keys have not expired after all.
            self.ended.reset();
            self.databases.forget_expired();
        }
        let (place_ms, key) = self.ended.place.clone();
        if now_ms < place_ms {
            return;
        }
        let (mut keys, mut left, mut place) = (0, LOOKED_AT_ONCE, (now_ms.saturating_add(1), Bytes::new()));
        let mut found = ByDatabase::default();
        let mut count = |row: &[u8], _: &Bytes| {
            let (end_ms, key) = expiry_of(row);
            if left == 0 {
                place = (end_ms, Bytes::copy_from_slice(key));
                return false;
            }
            left -= 1;
            let expired = u64::from(self.ends_at(key) == Some(end_ms) && KeyClass::test(key, KeyClass::is_counted));
            keys += expired;
            found.of(key).into_iter().for_each(|counts| counts.expired += expired);
            true
        };
        let (from, to) = (expiry_row(place_ms, &key), expiry_span(now_ms).1);
        let (scanned, fetches) = lc_store::without_waiting(|| self.scan_briefly(&from, &to, &mut count));
        // Unreadable rows are counted once they can be read again.
        if let Some(stopped_at) = scanned.ok().filter(|_| fetches.is_empty()) {
            let place =
                stopped_at.as_deref().map(expiry_of).map_or(place, |(ms, key)| (ms, Bytes::copy_from_slice(key)));
            (self.ended.keys, self.ended.place) = (self.ended.keys + keys, place);
            self.databases.add(&found);
        }
    }

    fn ends_at(&self, key: &[u8]) -> Option<u64> {
        life_of(self.get(&head_row(key)).ok()?.as_ref()).1
    }
}

/// Whether the key of a head row has a value, and when it expires.
pub(crate) fn life_of(bytes: Option<&Bytes>) -> (bool, Option<u64>) {
    life(bytes, general_head(bytes).as_ref())
}

/// The same, given the row's [`general_head`].
pub(super) fn life(bytes: Option<&Bytes>, general: Option<&Head>) -> (bool, Option<u64>) {
    match general {
        Some(head) if head.exists() => (true, head.expires_ms()),
        _ => (bytes.is_some_and(|bytes| Cell::is_plain_row(bytes)), None),
    }
}

/// Decodes a head unless it is a plain string, which most keys are. A plain string has no expiry and no elements.
#[inline]
pub(super) fn general_head(bytes: Option<&Bytes>) -> Option<Head> {
    Head::decode_shared(bytes.filter(|bytes| !Cell::is_plain_row(bytes))?).ok()
}

/// Whether a key has elements or increments, which overwriting its value would not remove.
pub(crate) fn has_parts(head: &Head) -> bool {
    head.has_elements() || !head.string.counts.is_empty()
}

/// About ten milliseconds. Keys that all expire at once are counted over several calls.
const LOOKED_AT_ONCE: usize = 4096;
/// A clock that was set back by less than this catches up soon enough without a new count.
const SET_BACK_MS: u64 = 2000;
