//! The two threads that wait for the disk: one syncs the journal, the other flushes rows.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use lc_core::Fault;
use lc_journal::SyncJob;
use parking_lot::{Condvar, Mutex};

use crate::Node;
use crate::monitoring::disk_repair_log::DiskRepairLog;
use crate::storage::durable::Waits;
use crate::storage::reclaiming::Reclaiming;

/// Tells a thread that there is work.
#[derive(Default)]
pub(crate) struct Wakeup {
    wanted: Mutex<Wanted>,
    changed: Condvar,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
enum Wanted {
    #[default]
    Nothing,
    /// Peers' entries are durable at their origin already, so several of them may share a sync.
    Soon,
    /// A client waits.
    Now,
}

impl Wakeup {
    /// A client waits for a sync.
    pub(crate) fn urgent(&self) {
        self.raise(Wanted::Now);
    }

    /// Peers' entries are to become durable soon.
    pub(crate) fn soon(&self) {
        self.raise(Wanted::Soon);
    }

    fn raise(&self, wanted: Wanted) {
        let mut current = self.wanted.lock();
        if *current < wanted {
            *current = wanted;
            self.changed.notify_one();
        }
    }

    /// Waits for work. Work that is wanted `Soon` waits a little longer, to share a sync.
    pub(crate) fn wait(&self) {
        let mut current = self.wanted.lock();
        if *current == Wanted::Nothing {
            self.changed.wait_for(&mut current, IDLE);
        }
        if *current == Wanted::Soon {
            self.changed.wait_while_for(&mut current, |wanted| *wanted < Wanted::Now, SOON);
        }
        *current = Wanted::Nothing;
    }
}

pub(crate) fn start(node: &Arc<Node>) -> Vec<JoinHandle<()>> {
    let (syncer, flusher, slicer) = (node.clone(), node.clone(), node.clone());
    vec![
        lc_env::spawn_thread("journal-sync", move || sync_loop(&syncer)),
        lc_env::spawn_thread("row-flush", move || flush_loop(&flusher)),
        lc_env::spawn_thread("slices", move || crate::request::slices::run(&slicer)),
    ]
}

fn sync_loop(node: &Node) {
    let mut synced_at = Duration::ZERO;
    loop {
        node.wakeup.wait();
        let stopping = node.stopping.load(Ordering::SeqCst);
        node.gathering.finish(node.now(), synced_at);
        if sync_all(node) {
            synced_at = node.now();
        }
        if stopping {
            return;
        }
    }
}

/// Syncs until no appended entry is left, or a sync fails. Returns whether any has succeeded.
fn sync_all(node: &Node) -> bool {
    let (mut next, mut has_synced) = (node.member.write().begin_sync(), false);
    while let Some(job) = next {
        let ControlFlow::Continue(begun) = sync(node, job) else { break };
        has_synced = true;
        next = begun.or_else(|| {
            let now = node.now();
            node.gathering.finish(now, now);
            node.member.write().begin_sync()
        });
    }
    has_synced
}

/// Runs a sync. If enough clients wait for the next one, begins it in the same hold of the lock: on a busy node, each wait
/// for the lock can add milliseconds to every write.
fn sync(node: &Node, job: SyncJob) -> ControlFlow<(), Option<SyncJob>> {
    let began = node.now();
    let done = job.run();
    node.note_sync(began);
    let mut frames = Vec::new();
    let mut member = node.member.write();
    let outcome = member.finish_sync(node.now(), done, &mut frames);
    node.send(frames);
    // A write can be committed by its copy here.
    node.deliver_settled(&mut member);
    let next = if outcome.is_ok() && node.gathering.try_finish(node.now()) { member.begin_sync() } else { None };
    drop(member);
    match outcome {
        Ok(position) => {
            // Without the lock, because the woken threads may take this one's core, and need the lock next.
            node.durable
                .send_modify(|durable| (durable.position, durable.waits) = (durable.position.max(position), None));
            node.deliver_late();
            node.tell_traced(position);
            ControlFlow::Continue(next)
        }
        Err(error) if error.fault() == Fault::Unavailable => {
            wait_for_disk(node, &Waits { why: error.to_string(), is_disk_full: error.is_full() });
            ControlFlow::Break(())
        }
        Err(error) => {
            node.fail(&error.to_string());
            ControlFlow::Break(())
        }
    }
}

/// The journal cannot be written at the moment. The same write is tried again, and the waiting clients are told.
fn wait_for_disk(node: &Node, waits: &Waits) {
    node.durable.send_if_modified(|durable| {
        let news = durable.waits.is_none();
        if news {
            let why = &waits.why;
            match waits.is_disk_full {
                true => tracing::error!(why, "the disk is full: writes wait, reads continue"),
                false => tracing::error!(why, "a system resource is exhausted: writes wait, reads continue"),
            }
            durable.waits = Some(waits.clone());
        }
        news
    });
    if !node.stopping.load(Ordering::SeqCst) {
        lc_env::pause(SPACE_CHECK_INTERVAL);
        node.wakeup.soon();
    }
}

fn flush_loop(node: &Node) {
    let mut said = DiskRepairLog::default();
    let mut reclaiming = Reclaiming::start(node.store.clone());
    let mut reencryption = crate::encryption::Reencryption::default();
    while !node.stopping.load(Ordering::SeqCst) {
        node.activity.pause_flusher();
        let even_if_small = reclaiming.wants_flush(node);
        if flush_once(node, even_if_small) {
            reclaiming.flushed();
        }
        node.store.refresh();
        reclaiming.look(node);
        said.look(node);
        reencryption.step(node.control_plane.disk.as_ref());
        truncate_once(node);
        node.forget_idle_backup();
    }
    // Not required: after a restart the rows would be rebuilt from the journal, which takes longer.
    flush_once(node, true);
}

/// Returns whether rows were flushed.
fn flush_once(node: &Node, even_if_small: bool) -> bool {
    let begun = node.member.write().begin_flush(even_if_small);
    let mut has_flushed = false;
    if let Some((job, position)) = begun {
        node.wakeup.urgent();
        // Do not wait on a full disk: this thread also truncates the journal, which frees space.
        let goes = wait_durable(node, position) && has_space_for(node, job.bytes());
        let done = if goes { lc_env::run_in_background(|| job.run()) } else { job.put_off(why_put_off(node)) };
        // Bound to a name, so that the flushed rows are dropped after the lock is released.
        let flushed = node.member.write().finish_flush(done);
        match flushed {
            Err(error) if error.fault() == Fault::Unavailable => flush_waits(node),
            Err(error) => node.fail(&error.to_string()),
            Ok(rows) => {
                lc_env::run_in_background(|| drop(rows));
                has_flushed = true;
            }
        }
    }
    node.note_dirty_bytes(&node.member.read());
    has_flushed
}

/// The reason for putting a flush off: the journal waits for the disk, or the rows found no space.
fn why_put_off(node: &Node) -> lc_store::Error {
    let doing = "commit rows";
    match &node.durable.borrow().waits {
        Some(Waits { why, is_disk_full: false }) => lc_store::Error::Passing { doing, why: why.clone() },
        _ => lc_store::Error::Full { doing },
    }
}

/// A commit that fails half-way leaves its files behind, so a large commit that would run out of space is not begun. A small one is tried on the fullest
/// disk: a compaction may have taken the last byte, the store removes its files just before the commit, and removals have to reach the store before the next
/// compaction takes that space again.
fn has_space_for(node: &Node, bytes: usize) -> bool {
    let free = node.member.read().space().free_bytes;
    bytes <= SMALL_FLUSH_BYTES || free.is_none_or(|free| free > (bytes as u64).saturating_add(FLUSH_SPACE_BYTES))
}

/// Waits a little, and lets the store repair the damage of a full disk. The repair needs no space and frees some: a commit or a compaction that ran
/// out of space has left files behind, which may be all that fills the disk, and only opening the store again removes them.
fn flush_waits(node: &Node) {
    if let Err(error) = node.store.repair() {
        tracing::error!(%error, "the record store has not recovered from the full disk");
    }
    for _ in 0..FLUSH_WAIT_LOOKS {
        if node.stopping.load(Ordering::SeqCst) {
            return;
        }
        lc_env::pause(SPACE_CHECK_INTERVAL);
    }
}

/// Drops the part of the journal that no node needs any more.
fn truncate_once(node: &Node) {
    if (node.now().as_millis() as u64) < node.truncate_again_at.load(Ordering::Relaxed) {
        return;
    }
    let Some(job) = node.member.write().begin_truncate() else { return };
    let done = job.run();
    let outcome = node.member.write().finish_truncate(done);
    if let Err(error) = outcome {
        tracing::warn!(%error, "cannot delete the oldest journal segment; will retry");
        node.truncate_again_at.store(node.now().as_millis() as u64 + TRUNCATE_PAUSE_MS, Ordering::Relaxed);
    }
}

/// Waits until the journal is durable up to `position`. The store must never contain a write that the journal may still lose.
fn wait_durable(node: &Node, position: lc_journal::Position) -> bool {
    let mut stopping_since = None;
    loop {
        {
            let durable = node.durable.borrow();
            if durable.position >= position {
                return true;
            }
            if durable.failed.is_some() || durable.waits.is_some() {
                return false;
            }
        }
        lc_env::pause(Duration::from_millis(1));
        // While the node stops, the syncing thread may have ended already, or may still run its last sync.
        if node.stopping.load(Ordering::SeqCst)
            && !sync_all(node)
            && node.now() > *stopping_since.get_or_insert(node.now()) + LAST_SYNC_MAX
        {
            return false;
        }
    }
}

/// Longest sleep of a thread. Work wakes it, so this only covers a missed wake-up.
const IDLE: Duration = Duration::from_secs(1);
/// How long peers' entries wait to share a sync; acknowledgements go out every 10 ms anyway.
const SOON: Duration = Duration::from_millis(5);
/// Interval between checks for free space.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(200);
const TRUNCATE_PAUSE_MS: u64 = 5_000;
const FLUSH_WAIT_LOOKS: u32 = 5;
/// Disk space that a commit needs beyond its rows, for tables, the manifest and the store's own files. Kept small, because flushing removals, which gives space
/// back, needs some space itself.
const FLUSH_SPACE_BYTES: u64 = 512 << 10;
const SMALL_FLUSH_BYTES: usize = 4 << 20;
/// How long the last flush waits for a running sync.
const LAST_SYNC_MAX: Duration = Duration::from_secs(5);
