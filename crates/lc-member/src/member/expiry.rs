//! Removing keys that have ended, by entries like any other, so that replicas with equal vectors stay equal.
//!
//! Readers see a key that has ended as gone at once. Its rows go later, because another region may have prolonged the key in time, and that write may
//! be on its way. So the rows wait until every replica has reported that it knows the end and that the end has passed there, and until everything that
//! the replica had executed before is applied here. A region that is away holds that up, for `journal_retain_s` at most and while the disk has space.

mod fields;

use std::collections::VecDeque;

use bytes::Bytes;
use lc_core::ReplicaId;
use lc_crdt::{Rows, expiry_of, expiry_row, expiry_span};
use lc_db::{Error, Txn};
use lc_policy::Tables;
use lc_repl::{Time, is_due};

use super::Member;
use super::passes::Passes;
use super::slices::jobs::Removal;
use super::storage::records::{Records, expiry_owner};
use crate::Settings;

/// The state that a member keeps between two searches for ended keys.
#[derive(Debug, Default)]
pub(super) struct Expiring {
    looked_at: Option<Time>,
    /// Whether more keys may be removed right away.
    hurry: bool,
    /// Whether a long write is removing keys.
    is_running: bool,
    /// The end and the key after which the last look stopped, so that keys which other replicas are to remove do not use up this one's turn.
    place: Option<(u64, Bytes)>,
    /// Ends up to which keys could be removed, and since when; a second or more apart.
    bounds: VecDeque<(Time, u64)>,
    rest: Rest,
}

/// How long the index of ends can be left alone. A read of it can cost many milliseconds, because the store reads the whole index of a file for it, and
/// after elements of several kilobytes such an index has many megabytes.
#[derive(Debug, Default)]
struct Rest {
    /// The number of keys with an end and their average end at the last look; `None`: that look found something, so that another is worthwhile.
    ends: Option<(u64, u64)>,
    looked_at: Time,
    looked_at_ms: u64,
    /// The first end after the last look, Unix ms; 0: not known.
    next_ms: u64,
    /// The first end that other regions still held up at the last look, Unix ms.
    held_ms: u64,
    wait: Time,
}

/// The latest ends of keys that may be removed now, Unix ms.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    /// The latest end of keys whose end this replica chose.
    own_ms: u64,
    /// The latest end of keys that this replica removes in place of another.
    others_ms: u64,
    /// The latest end of keys that are removed even if another region may have prolonged them.
    anyway_ms: u64,
    is_short_of_space: bool,
}

/// A key that may be removed.
struct Due {
    key: Bytes,
    /// Whether another region may have prolonged it.
    early: bool,
    /// The work of removing it, counted in rows.
    rows: u64,
    part: DuePart,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DuePart {
    Key,
    Fields,
    EvictionMarker,
}

/// A search of the expiry index for keys that may be removed.
struct Search<'a> {
    records: &'a Records,
    me: ReplicaId,
    bounds: Bounds,
    may_write: &'a dyn Fn(&[u8]) -> bool,
}

impl Member {
    /// Removes the rows of keys that have ended, once that cannot undo what another region has acknowledged. The replica that chose the end
    /// removes the key; another one only after a while, in case the first is away.
    pub(super) fn remove_expired(&mut self, now: Time, wall_ms: u64) {
        let rested = self.passes.expiry.looked_at.is_none_or(|at| is_due(at, now, LOOK_EVERY) || now < at);
        if !rested && !self.passes.expiry.hurry || self.passes.expiry.is_running {
            return;
        }
        let now_ms = self.clocks.right(wall_ms);
        self.passes.expiry.looked_at = Some(now);
        self.counters.keys_removed_early += std::mem::take(&mut self.records.ended.replaced);
        lc_store::without_waiting(|| self.records.count_ends(LOOKED_AT_ONCE));
        lc_store::without_waiting(|| self.records.count_databases(LOOKED_AT_ONCE));
        self.announce_overdue(now_ms);
        let peers = self.settings.peers.iter().map(|peer| peer.node).filter(|node| *node != self.settings.node);
        let mut settled =
            self.replicator.ended_everywhere(peers.chain(self.settings.remote_nodes(&self.tables))).unwrap_or_default();
        settled.ended_ms = settled.ended_ms.min(now_ms);
        self.records.ended.settled = settled;
        let (settled_ms, free_bytes) = (self.records.ended.settled.ended_ms, self.upkeep.space.free_bytes);
        let bounds = self.passes.expiry.bounds((now, now_ms), settled_ms, free_bytes, &self.settings, &self.tables);
        if self.passes.expiry.rest.lasts(self.records.ends.known(), bounds.own_ms, (now, now_ms)) {
            self.passes.expiry.hurry = false;
            return;
        }
        let (due, fetches) = lc_store::without_waiting(|| {
            let (ended_before, mut place) = (self.records.ended.keys, self.passes.expiry.place.take());
            self.records.count_ended(now_ms);
            let may_write = &|key: &[u8]| self.may_write_in_background(key);
            let (due, held_ms) = Search { records: &self.records, me: self.me, bounds, may_write }.due(&mut place);
            let found = !due.is_empty() || place.is_some() || self.records.ended.keys != ended_before;
            self.passes.expiry.place = place;
            self.passes.expiry.rest.renew(&self.records, found, (bounds.own_ms, held_ms), (now, now_ms));
            due
        });
        if !fetches.is_empty() {
            // The next look finds the keys whose heads are being fetched.
            self.passes.expiry.rest = Rest::default();
        }
        self.passes.expiry.hurry = due.iter().map(|due| due.rows).sum::<u64>() >= REMOVED_AT_ONCE;
        let (hashes, due): (Vec<Due>, Vec<Due>) = due.into_iter().partition(|due| due.part == DuePart::Fields);
        self.passes.expiry.hurry |= self.remove_expired_fields(wall_ms, &hashes, bounds);
        if due.is_empty() || self.health.writable().is_err() {
            return;
        }
        self.exchange.notifier.removes_ended = true;
        self.passes.expiry.hurry &= !self.remove_in_background(wall_ms, due);
        self.exchange.notifier.removes_ended = false;
        // The keys that this write removes are counted at its commit, whatever they held.
        self.records.ended.replaced = 0;
    }
}

impl Removal for Vec<Due> {
    fn remove(&self, txn: &mut Txn<'_>) -> Result<(), Error> {
        self.iter().try_for_each(|due| txn.remove_due(&due.key))
    }

    fn committed(&self, member: &mut Member) {
        member.counters.keys_expired += self.iter().filter(|due| due.part == DuePart::Key).count() as u64;
        member.counters.keys_removed_early += self.iter().filter(|due| due.early).count() as u64;
    }

    fn set_running(passes: &mut Passes, is_running: bool) {
        passes.expiry.is_running = is_running;
    }
}

impl Search<'_> {
    /// The keys that may be removed, and the first end after those that may; 0 if rows cannot be read. Continues
    /// after `place`, and sets it if the search stops early.
    fn due(&self, place: &mut Option<(u64, Bytes)>) -> (Vec<Due>, u64) {
        let bounds = self.bounds;
        let (first, to) = expiry_span(bounds.own_ms);
        let after = |(end_ms, key): (u64, Bytes)| [expiry_row(end_ms, &key), vec![0]].concat();
        let from = place.take().map(after).filter(|from| *from < to).unwrap_or(first);
        let (mut due, mut looked, mut rows) = (Vec::new(), 0, 0);
        let (mut held_ms, size_read) = (u64::MAX, self.records.size_read());
        let scanned = self.records.scan_briefly(&from, &expiry_span(u64::MAX).1, &mut |row, _| {
            let (end_ms, key) = expiry_of(row);
            if end_ms > bounds.own_ms {
                held_ms = end_ms;
                return false;
            }
            looked += 1;
            due.extend(self.due_key(end_ms, key).inspect(|due| rows += due.rows));
            let more = rows + self.records.size_read() - size_read < REMOVED_AT_ONCE && looked < LOOKED_AT_ONCE;
            if !more {
                *place = Some((end_ms, Bytes::copy_from_slice(key)));
            }
            more
        });
        match scanned.as_ref().ok().and_then(Option::as_deref).map(expiry_of) {
            Some((end_ms, _)) if end_ms > bounds.own_ms => held_ms = end_ms,
            Some((end_ms, key)) => *place = Some((end_ms, Bytes::copy_from_slice(key))),
            None => {}
        }
        if scanned.is_ok() { (due, held_ms) } else { (Vec::new(), 0) }
    }

    /// `None`: the key has to wait, or another replica removes it.
    fn due_key(&self, end_ms: u64, key: &[u8]) -> Option<Due> {
        let bounds = self.bounds;
        let head = lc_crdt::Head::decode(self.records.get(&lc_crdt::head_row(key)).ok()??).ok()?;
        if head.exists() && head.expires_ms() != Some(end_ms) {
            return self.due_hash(key, &head);
        }
        let early = !self.records.ended.is_settled(&head);
        let is_own = expiry_owner(&head) == Some(self.me);
        let (part, rows) = match head.is_only_eviction_marker() {
            true => (DuePart::EvictionMarker, ROWS_OF_A_MARKER),
            false => (DuePart::Key, ROWS_OF_A_KEY + head.lengths.iter().sum::<u64>()),
        };
        // However late an absent region returns, its writes must not become fragments in a cache.
        let is_cached = self.records.cache_index.as_ref().is_some_and(|index| index.cache_of(key).is_some());
        if early && is_cached && !bounds.is_short_of_space {
            return None;
        }
        // The last part of a hidden key may be on its way still, and would then show an incomplete value.
        let delay_ms = if head.is_hidden() { HIDDEN_KEPT_MS } else { 0 };
        let may =
            (end_ms <= bounds.others_ms || is_own) && (!early || end_ms.saturating_add(delay_ms) <= bounds.anyway_ms);
        // If a key has a primary, only the primary removes it.
        (may && (self.may_write)(key)).then(|| Due { key: Bytes::copy_from_slice(key), early, rows, part })
    }
}

/// The first end of a key after a moment, Unix ms; 0 if rows cannot be read.
fn next_end(records: &Records, after_ms: u64) -> u64 {
    let mut next_ms = u64::MAX;
    let (from, to) = (expiry_span(after_ms).1, expiry_span(u64::MAX).1);
    let scanned = records.scan_briefly(&from, &to, &mut |row, _| {
        next_ms = expiry_of(row).0;
        false
    });
    scanned.map_or(0, |stopped_at| stopped_at.map_or(next_ms, |row| expiry_of(&row).0))
}

impl Rest {
    /// Sets how long the index can be left alone after a search.
    fn renew(&mut self, records: &Records, found: bool, (own_ms, held_ms): (u64, u64), (now, now_ms): (Time, u64)) {
        let ends = records.ends.known().filter(|_| !found);
        let was = std::mem::take(self);
        let mut rest = Rest { ends, looked_at: now, looked_at_ms: now_ms, held_ms, ..Rest::default() };
        // Where ends come and go all the time, a search for the next one would be wasted.
        if ends.is_some() && ends == was.ends {
            rest.next_ms = if was.next_ms > now_ms { was.next_ms } else { next_end(records, now_ms) };
            let is_same = was.is_same(ends, own_ms, now_ms);
            rest.wait = if is_same { (was.wait * 2).min(LOOK_SELDOM) } else { LOOK_EVERY };
        }
        *self = rest;
    }

    /// Whether a look now would find nothing new. `ends`: the number of keys with an end and their average end; `None`: not counted yet.
    fn lasts(&self, ends: Option<(u64, u64)>, own_ms: u64, (now, now_ms): (Time, u64)) -> bool {
        // A changed end can leave the average as it was, and a key may wait for more than its end: so there is a look now and then in any case.
        let has_waited = now.saturating_sub(self.looked_at) >= self.wait || now < self.looked_at;
        matches!(ends, Some((0, _))) || (self.is_same(ends, own_ms, now_ms) && !has_waited)
    }

    /// Whether no end has come or gone since the last look, none has been reached, and other regions hold up the same ones.
    fn is_same(&self, ends: Option<(u64, u64)>, own_ms: u64, now_ms: u64) -> bool {
        let in_time = (self.looked_at_ms..self.next_ms).contains(&now_ms) && own_ms < self.held_ms;
        ends.is_some() && ends == self.ends && in_time
    }
}

impl Expiring {
    pub(super) fn has_work(&self) -> bool {
        self.hurry
    }

    /// Whether no key is waiting to be removed, and none is known to expire up to `until_ms`, Unix ms.
    pub(super) fn rests_until(&self, records: &Records, until_ms: u64) -> bool {
        let ends = records.ends.known();
        matches!(ends, Some((0, _))) || records.ended.keys == 0 && self.rest.is_same(ends, 0, until_ms)
    }

    fn bounds(
        &mut self,
        (now, now_ms): (Time, u64),
        settled_ms: u64,
        free_bytes: Option<u64>,
        settings: &Settings,
        tables: &Tables,
    ) -> Bounds {
        if free_bytes.is_some_and(|free| free < settings.disk.reserve_bytes.saturating_mul(2)) {
            return Bounds { own_ms: now_ms, others_ms: now_ms, anyway_ms: now_ms, is_short_of_space: true };
        }
        let absences_ms = tables.remotes().values().map(|remote| remote.absence_max_ms);
        let anyway_ms = now_ms.saturating_sub(absences_ms.fold(settings.disk.journal_retain_ms, u64::max));
        let own_ms = settled_ms.max(anyway_ms);
        // Ranked by node id, so that two replicas that stand in do not both write the same removal.
        // High ids count by their position, or the wait would grow with every replaced machine.
        let me = settings.node;
        let position = || settings.peers.iter().filter(|peer| peer.node < me).count() as u32 + 1;
        let delay = STAND_IN_AFTER * if me.0 <= lc_core::NodeId::SHORT_MAX { u32::from(me.0) } else { position() };
        let others_ms = self.bound_before(now, own_ms, delay);
        Bounds { own_ms, others_ms, anyway_ms, is_short_of_space: false }
    }

    /// The latest end up to which keys could be removed `ago` before now already.
    fn bound_before(&mut self, now: Time, bound_ms: u64, ago: Time) -> u64 {
        // The bound goes back when a clock does.
        self.bounds.iter_mut().for_each(|(_, before_ms)| *before_ms = bound_ms.min(*before_ms));
        if self.bounds.back().is_none_or(|&(at, _)| now.saturating_sub(at) >= (ago / BOUNDS_KEPT).max(LOOK_EVERY)) {
            self.bounds.push_back((now, bound_ms));
        }
        while self.bounds.get(1).is_some_and(|&(at, _)| now.saturating_sub(at) >= ago) {
            self.bounds.pop_front();
        }
        let first = self.bounds.front().filter(|&&(at, _)| now.saturating_sub(at) >= ago);
        first.map_or(0, |&(_, bound_ms)| bound_ms)
    }
}

const LOOK_EVERY: Time = Time::from_millis(100);
/// While nothing changes, looks become as rare as this.
const LOOK_SELDOM: Time = Time::from_secs(5);
/// One entry removes keys until it has this many rows: 256 strings, or fewer collections.
const REMOVED_AT_ONCE: u64 = 256 * ROWS_OF_A_KEY;
/// The work for a key beside its elements, counted in rows.
const ROWS_OF_A_KEY: u64 = 16;
/// One entry clears as many markers as one eviction can leave.
const ROWS_OF_A_MARKER: u64 = 2;
/// Rows that other replicas are to remove are passed over, but not without end.
const LOOKED_AT_ONCE: usize = 4096;
/// How much longer a key that is hidden while its parts arrive is kept where it would be removed even if another region may have changed it.
const HIDDEN_KEPT_MS: u64 = 3_600_000;
const STAND_IN_AFTER: Time = Time::from_secs(10);
/// About so many earlier bounds are remembered.
const BOUNDS_KEPT: u32 = 64;

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use bytes::Bytes;
    use lc_core::NodeId;
    use lc_db::{Expiry, Reply};
    use lc_env::MemoryDisk;
    use lc_store::{MemoryStore, RowChange, RowIter, Store};

    use super::{Expiring, Time};
    use crate::{Member, Settings, Write};

    const WALL_MS: u64 = 1_800_000_000_000;

    /// Counts how often the rows of the index of ends are looked for.
    #[derive(Default)]
    struct Counting {
        store: MemoryStore,
        looks: AtomicUsize,
    }

    impl Store for Counting {
        fn get(&self, key: &[u8]) -> Result<Option<Bytes>, lc_store::Error> {
            self.store.get(key)
        }

        fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
            self.looks.fetch_add(usize::from(from.starts_with(b"x")), Ordering::Relaxed);
            self.store.scan(from, to)
        }

        fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
            self.store.scan_back(from, to)
        }

        fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), lc_store::Error> {
            self.store.commit(rows)
        }

        fn approximate_bytes(&self) -> u64 {
            self.store.approximate_bytes()
        }
    }

    #[test]
    fn the_index_of_ends_is_left_alone_until_a_key_ends() {
        let store = Arc::new(Counting::default());
        let settings = Settings::new("test", NodeId(1), "here");
        let mut member = Member::open(settings, Arc::new(MemoryDisk::new()), store.clone()).expect("opened");
        // Ticks every 50 ms from one second to another; returns how often the index was looked at.
        let run = |member: &mut Member, from_s: u64, to_s: u64| {
            let before = store.looks.load(Ordering::Relaxed);
            for at_ms in (from_s * 1000..to_s * 1000).step_by(50) {
                member.tick(Time::from_millis(at_ms), WALL_MS + at_ms, &mut Vec::new());
                if let Some(job) = member.begin_sync() {
                    member.finish_sync(Time::from_millis(at_ms), job.run(), &mut Vec::new()).expect("synced");
                }
            }
            store.looks.load(Ordering::Relaxed) - before
        };
        let set = |member: &mut Member, at_s: u64, key: &[u8], end: Expiry| {
            let wrote = member.run_write(Write::immediate(WALL_MS + at_s * 1000, 1), &mut |txn| {
                txn.set_string(key, b"1", end).map(|()| Reply::OK)
            });
            wrote.result().expect("written");
        };
        set(&mut member, 0, b"stays", Expiry::Never);
        assert_eq!(run(&mut member, 0, 60), 0, "no key ends");
        set(&mut member, 60, b"goes", Expiry::At(WALL_MS + 100_000));
        let looks = run(&mut member, 60, 100);
        assert!((1..100).contains(&looks), "{looks} looks before the key ends");
        assert_eq!((member.key_count(), member.counters.keys_expired), (2, 0));
        run(&mut member, 100, 101);
        assert_eq!((member.key_count(), member.counters.keys_expired), (1, 1));
        assert_eq!(run(&mut member, 101, 160), 0, "no key ends any more");
    }

    #[test]
    fn a_stand_in_waits_from_the_moment_at_which_the_owner_could_have_removed_the_key() {
        let mut expiring = Expiring::default();
        let ago = Time::from_secs(20);
        let mut at = |second: u64, bound_ms: u64| expiring.bound_before(Time::from_secs(second), bound_ms, ago);
        // A region is away until second 100; all that ended meanwhile may go at once then.
        assert!((0..100).all(|second| at(second, 5) <= 5));
        assert!((100..120).all(|second| at(second, second * 1000) == 5));
        assert!((99_000..=101_000).contains(&at(121, 121_000)));
        assert_eq!(at(130, 7), 7, "a clock was set back");
        assert!(expiring.bounds.len() <= 70);
    }
}
