//! Frees the space of removed records at once while the disk is nearly full, or after SQL has removed many rows: a flush writes the removals to the record store, and a compaction there
//! rewrites the rows without the removed ones. Otherwise both wait until enough has changed, and clients that may only remove never change
//! enough.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use lc_env::{Clock, RealClock};
use lc_member::Kept;
use lc_store::Store;

use crate::Node;

/// The state that the flushing thread keeps for reclaiming space.
pub(crate) struct Reclaiming {
    /// Sends the thread the number of bytes that a compaction may use.
    orders: SyncSender<u64>,
    busy: Arc<AtomicBool>,
    flush_at: Duration,
    /// Reclaiming continues until this time after space was short: otherwise the next writes would be refused again.
    short_until: Duration,
    /// Rows were flushed since the last order.
    is_due: bool,
    /// Time of the next attempt without a flush: even if nothing can be flushed any more, there may be space for a compaction by then.
    again_at: Duration,
    removals: Removals,
}

/// Tells when SQL has removed a good part of the store, and has stopped.
#[derive(Default)]
struct Removals {
    /// [`lc_member::DiskSpace::removed_bytes`] at the last compaction, and now.
    reclaimed: u64,
    seen: u64,
    /// When it last grew by much.
    grown: (u64, Duration),
}

impl Removals {
    fn is_due(&mut self, now: Duration, removed_bytes: u64, store_bytes: impl FnOnce() -> u64) -> bool {
        self.seen = removed_bytes;
        if removed_bytes.wrapping_sub(self.grown.0) > REMOVED_BYTES_MIN {
            self.grown = (removed_bytes, now);
        }
        let pending = removed_bytes.wrapping_sub(self.reclaimed);
        pending > REMOVED_BYTES_MIN && now >= self.grown.1 + QUIET_FOR && pending > store_bytes() / 2
    }
}

impl Reclaiming {
    /// Starts the reclaiming thread. It ends after its current order once this value is dropped; nobody has to wait for it.
    pub(crate) fn start(store: Arc<dyn Store>) -> Reclaiming {
        let (orders, taken) = sync_channel(1);
        let busy = Arc::new(AtomicBool::new(false));
        let told = busy.clone();
        drop(lc_env::spawn_thread("row-reclaim", move || work(&*store, &taken, &told)));
        Reclaiming {
            orders,
            busy,
            flush_at: Duration::ZERO,
            short_until: Duration::ZERO,
            is_due: true,
            again_at: Duration::ZERO,
            removals: Removals::default(),
        }
    }

    /// Whether changed rows are to be flushed although they are few.
    pub(crate) fn wants_flush(&mut self, node: &Node) -> bool {
        let now = node.now();
        let is_short = self.is_short(node) || self.has_many_removals(node);
        let is_tight = || {
            let member = node.member.read();
            (is_short || member.space().is_tight()) && member.dirty_bytes() > 0
        };
        let wanted = now >= self.flush_at && is_tight();
        if wanted {
            self.flush_at = now + FLUSH_EVERY;
        }
        wanted
    }

    fn is_short(&mut self, node: &Node) -> bool {
        let lacks_space = {
            let member = node.member.read();
            member.space().is_low() || member.space().is_used_up()
        };
        if lacks_space {
            self.short_until = node.now() + SHORT_FOR;
        }
        node.now() < self.short_until
    }

    fn has_many_removals(&mut self, node: &Node) -> bool {
        let removed_bytes = node.member.read().space().removed_bytes;
        self.removals.is_due(node.now(), removed_bytes, || node.store.approximate_bytes())
    }

    /// Records that rows were flushed.
    pub(crate) fn flushed(&mut self) {
        self.is_due = true;
    }

    /// Shortens the journal and orders a compaction, if that may free space.
    pub(crate) fn look(&mut self, node: &Node) {
        let now = node.now();
        let is_due = self.is_due || now >= self.again_at;
        if !is_due || self.busy.load(Ordering::Acquire) {
            return;
        }
        // The store has the removals only after a flush.
        let has_flushed = now < self.flush_at || node.member.read().dirty_bytes() == 0;
        if !(self.is_short(node) || has_flushed && self.has_many_removals(node)) {
            return;
        }
        self.removals.reclaimed = self.removals.seen;
        self.again_at = now + AGAIN_EVERY;

        // The journal drops only segments that are complete and flushed. Clients that may only remove would never fill
        // the newest one, and its last entries may have changed no row that asks for a flush.
        if self.is_short(node) {
            let mut member = node.member.write();
            let journal = member.journal_view();
            if journal.kept == Some(Kept::Unflushed) {
                member.ask_flush();
            }
            let is_one_large_segment = journal.kept.is_none() && journal.bytes > SEGMENT_BYTES_MIN;
            // A refusal means that the node cannot write at present. The next look tries again.
            let has_ended = is_one_large_segment && member.end_journal_segment(node.wall_ms()).is_ok();
            drop(member);
            if has_ended {
                node.activity.stir(now);
                node.wakeup.urgent();
            }
        }

        let free = node.member.read().space().free_bytes.unwrap_or(0);
        // Other writers need some space meanwhile.
        let space = free.saturating_sub(KEPT_BYTES) / 4 * 3;
        self.busy.store(true, Ordering::Release);
        self.is_due = self.orders.try_send(space).is_err();
    }
}

fn work(store: &dyn Store, orders: &Receiver<u64>, busy: &AtomicBool) {
    let clock = RealClock::new();
    while let Ok(room_bytes) = orders.recv() {
        let begun = clock.monotonic();
        match store.reclaim(room_bytes) {
            Ok(Some(0)) => {}
            Ok(Some(bytes)) => tracing::info!(bytes, "reclaimed the disk space of deleted records"),
            Ok(None) => tracing::warn!(
                room_bytes,
                "the space of deleted records stays in use, because compaction needs more space than is free; free up disk space"
            ),
            Err(error) => tracing::warn!(%error, "cannot reclaim the disk space of deleted records; will retry"),
        }
        // The pause keeps the compactions to a quarter of the time.
        lc_env::pause((clock.monotonic().saturating_sub(begun) * 3).clamp(PAUSE_MIN, PAUSE_MAX));
        busy.store(false, Ordering::Release);
    }
}

/// Shortest interval between flushes of few rows: each flush adds a table that reads have to search.
const FLUSH_EVERY: Duration = Duration::from_secs(5);
const AGAIN_EVERY: Duration = Duration::from_secs(10);
const SHORT_FOR: Duration = Duration::from_secs(30);
/// Less is not worth a compaction, however small the store is.
const REMOVED_BYTES_MIN: u64 = 8 << 20;
/// A compaction would compete with the statement that is still removing rows.
const QUIET_FOR: Duration = Duration::from_secs(5);
/// A smaller segment of the journal is not worth a new one.
const SEGMENT_BYTES_MIN: u64 = 4 << 20;
const KEPT_BYTES: u64 = 4 << 20;
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(60);
