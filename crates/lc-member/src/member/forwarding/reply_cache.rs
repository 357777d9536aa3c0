//! The replies that primaries gave to forwarded writes. After a failover, the new primary answers a retry with the same
//! reply, and executes only the writes that were not executed before.

use std::collections::{HashMap, VecDeque};
use std::ops::ControlFlow;

use bytes::Bytes;
use lc_core::{Dot, ReplicaId};
use lc_crdt::{Entry, Op};
use lc_db::{Again, View, is_reply, possible_reply_keys, reply_key};
use lc_journal::{Journal, Position};
use lc_policy::{KeyClass, Tables, mark_of_question};
use lc_repl::Time;

use crate::member::Member;
use crate::member::storage::records::Records;

/// The latest replies, taken from the entries that carried them.
#[derive(Default)]
pub(crate) struct ReplyCache {
    /// The cache has every reply sent since this time. `None` until the process has started.
    since: Option<Time>,
    /// The replies by the keys under which they are stored.
    by_mark: HashMap<Bytes, Cached>,
    order: VecDeque<(Time, Bytes)>,
    bytes: usize,
    /// The cache has every reply that earlier processes of this node sent since this time, in Unix ms. `None` if any
    /// reply may be missing.
    own_from_ms: Option<u64>,
}

struct Cached {
    dot: Dot,
    reply: Bytes,
    /// See [`Entry::anchor`].
    anchor: Option<Box<str>>,
}

impl ReplyCache {
    /// Caches the replies in an entry that has been applied.
    pub(crate) fn applied(&mut self, now: Time, entry: &Entry) {
        // Replies are the last ops of their write.
        for op in entry.ops.iter().rev() {
            let Op::Answered { key, reply } = op else { break };
            if !is_reply(op) {
                continue;
            }
            // A copy, because the entry's bytes are a part of a larger frame.
            let (key, reply) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(reply));
            self.bytes += key.len() + reply.len() + REPLY_BYTES;
            self.order.push_back((now, key.clone()));
            let cached = Cached { dot: entry.dot, reply, anchor: entry.anchor().map(Box::from) };
            if let Some(replaced) = self.by_mark.insert(key.clone(), cached) {
                self.bytes -= key.len() + replaced.reply.len() + REPLY_BYTES;
            }
        }
        while self.bytes > BYTES_MAX {
            let Some((at, key)) = self.order.pop_front() else { return };
            if let Some(Cached { reply, .. }) = self.by_mark.remove(&key) {
                self.bytes -= key.len() + reply.len() + REPLY_BYTES;
            }
            (self.since, self.own_from_ms) = (self.since.max(Some(at)), None);
        }
    }

    /// Finds the last replies of this node's earlier processes in the journal.
    pub(crate) fn resume(&mut self, journal: &Journal, me: ReplicaId, last_seq: u64) {
        let begins = OWN_ENTRIES.map(|count| journal.seek(me.0, last_seq.saturating_sub(count).max(1)));
        let is_short = |from: &Position| journal.appended().0 - from.0 <= READ_BYTES_MAX;
        let Some(mut from) = begins.into_iter().find(is_short) else { return };
        let mut own_from_ms = None;
        while from < journal.appended() {
            let read = journal.read(from, CHUNK_BYTES, |record| {
                if record.replica == me.0
                    && let Ok(entry) = Entry::decode(record.payload)
                    && entry.ops.iter().any(is_reply)
                {
                    // Every reply since the first stored one was stored too.
                    own_from_ms.get_or_insert(entry.hlc.ms());
                    self.applied(Time::ZERO, &entry);
                }
                ControlFlow::Continue(())
            });
            match read {
                Ok(next) if next > from => from = next,
                // The unreadable part of the journal may contain a reply.
                _ => {
                    own_from_ms = None;
                    break;
                }
            }
        }
        // `since` is set if a reply was evicted meanwhile, and then any reply may be missing.
        self.own_from_ms = own_from_ms.filter(|_| self.since.is_none());
        self.since = None;
    }

    /// Records the start of this process.
    pub(crate) fn begins(&mut self, now: Time) {
        self.since.get_or_insert(now);
    }

    /// Records have arrived by state transfer without their entries, so replies may be missing.
    pub(crate) fn skipped(&mut self, now: Time) {
        self.since = Some(now);
    }

    /// Whether the cache has every reply sent since this time.
    fn knows_since(&self, asked: Time) -> bool {
        self.since.is_some_and(|since| asked > since)
    }

    fn reply_at(&self, mark: &[u8], tables: &Tables) -> Option<Bytes> {
        let Cached { dot, reply, anchor } = self.by_mark.get(mark)?;
        (!tables.is_op_discarded(anchor.as_deref(), mark, *dot)).then(|| reply.clone())
    }

    /// The reply to a write, if it is known here. The outer `None` means that records cannot be read.
    fn reply_of(&self, tables: &Tables, records: &Records, mark: &[u8]) -> Option<Option<Bytes>> {
        // A node that was primary between the failed primary and this node may also have executed the write.
        let repeated = View::new(records, NEVER_ENDED, 0).string(mark).ok()?;
        Some(repeated.or_else(|| self.reply_at(mark, tables)))
    }

    /// The earlier outcome of a write that was sent to a previous process of this node `asked_ms` ago. `None` if it is
    /// unknown whether that process executed it.
    pub(crate) fn again_here(
        &self,
        tables: &Tables,
        records: &Records,
        now_ms: u64,
        asked_ms: u64,
        is_noted: bool,
        mark: Bytes,
    ) -> Option<Again> {
        let reply = self.reply_of(tables, records, &mark)?;
        let is_sure = self.own_from_ms.is_some_and(|from_ms| from_ms + asked_ms + LATE_MS < now_ms);
        (reply.is_some() || is_noted && is_sure).then_some(Again { mark, reply })
    }

    /// The earlier outcome of a write that was sent to another node at `asked` or later. `None` if it is unknown
    /// whether that node executed it. `is_noted` is true if that node had to store its reply.
    pub(crate) fn again(
        &self,
        tables: &Tables,
        records: &Records,
        asked: Time,
        is_noted: bool,
        mark: Bytes,
    ) -> Option<Again> {
        let reply = self.reply_of(tables, records, &mark)?;
        (reply.is_some() || is_noted && self.knows_since(asked)).then_some(Again { mark, reply })
    }

    /// The key under which the reply to a forwarded request is stored: where an earlier attempt stored it, or else beside
    /// the request's most restricted key.
    pub(crate) fn mark_of(&self, tables: &Tables, records: &Records, keys: &[&[u8]], asker: u64, number: u64) -> Bytes {
        let beside = |key: &[u8]| Bytes::from(mark_of_question(key, asker, number));
        let first = keys.first().copied().unwrap_or_default();
        if tables.placement_version() == 0 || possible_reply_keys(keys).nth(1).is_none() {
            return beside(first);
        }
        // Placements may have changed since an earlier attempt, and with them the most restricted key.
        let stored =
            possible_reply_keys(keys).map(beside).find(|mark| self.reply_of(tables, records, mark) != Some(None));
        stored.unwrap_or_else(|| beside(reply_key(tables, keys).unwrap_or(first)))
    }
}

impl Member {
    /// Whether a stranded write was applied after all, because its sender retried it at the new primary.
    pub fn counts_after_all(&self, stranded: &Entry) -> Result<bool, lc_db::Error> {
        // Further replies are those of earlier requests in the write's pipeline.
        let own = stranded.ops.iter().find(|op| is_reply(op)).and_then(Op::key);
        own.map_or(Ok(false), |key| Ok(View::new(&self.records, NEVER_ENDED, 0).string(key)?.is_some()))
    }

    /// Whether another write with a stranded write's request id has been applied.
    pub fn was_retried_by_client(&self, stranded: &Entry) -> Result<bool, lc_db::Error> {
        let view = View::new(&self.records, NEVER_ENDED, 0);
        for key in stranded.ops.iter().filter_map(Op::key).filter(|key| KeyClass::of(key) == KeyClass::RequestId) {
            let mut replies = view.stored_head(key)?.into_iter().flat_map(|head| head.string.siblings);
            if replies.any(|reply| reply.dot != stranded.dot && !self.tables.is_discarded(key, reply.dot)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// How many of its own entries this node reads at startup: the largest of these counts that does not delay the start.
const OWN_ENTRIES: [u64; 4] = [20_000, 2000, 200, 20];
const READ_BYTES_MAX: u64 = 16 << 20;
const CHUNK_BYTES: usize = 1 << 20;
/// An entry's timestamp may be this far ahead of the clock of the node that executed it.
const LATE_MS: u64 = 1000;
/// A time at which no stored reply has expired.
const NEVER_ENDED: u64 = 0;
/// The approximate memory overhead of a cached reply.
const REPLY_BYTES: usize = 160;
/// About 50,000 replies: enough for the seconds that a failover takes.
const BYTES_MAX: usize = 16 << 20;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
    use lc_crdt::{Entry, Op};
    use lc_policy::Tables;
    use lc_repl::Time;

    use super::{BYTES_MAX, ReplyCache};

    fn mark(number: u64) -> Bytes {
        lc_policy::mark_of_question(b"k", 7, number).into()
    }

    fn entry(number: u64, reply: usize) -> Entry {
        let op = Op::Answered { key: mark(number), reply: Bytes::from(vec![0; reply]) };
        let dot = Dot::new(ReplicaId(1), number);
        Entry { dot, prev_seq: number - 1, hlc: Hlc(0), deps: VersionVector::new(), ops: vec![op] }
    }

    #[test]
    fn an_evicted_reply_is_not_mistaken_for_a_write_that_was_never_executed() {
        let (mut answered, tables) = (ReplyCache::default(), Tables::default());
        assert!(!answered.knows_since(Time::from_secs(1)), "the process has not begun");
        answered.begins(Time::from_secs(1));
        for second in 2..=10 {
            answered.applied(Time::from_secs(second), &entry(second, BYTES_MAX / 4));
        }
        assert!(answered.bytes <= BYTES_MAX);
        assert!(answered.reply_at(&mark(10), &tables).is_some());
        assert!(answered.reply_at(&mark(2), &tables).is_none());
        assert!(answered.knows_since(Time::from_secs(8)) && !answered.knows_since(Time::from_secs(7)));
        answered.skipped(Time::from_secs(11));
        assert!(!answered.knows_since(Time::from_secs(11)));
    }
}
