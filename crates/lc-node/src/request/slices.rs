//! The threads of long writes: one applies the backlog in slices, and each job of the member gets its own.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_core::NodeId;
use lc_crdt::Entry;
use lc_member::{EntryBatch, LongJob, LongWrite, Member};
use parking_lot::RwLockWriteGuard;
use tokio::sync::watch;

use crate::Node;
use crate::storage::disk_threads::Wakeup;

/// The signals between the member, the thread that applies slices, and the commands that wait for locked keys.
#[derive(Default)]
pub(crate) struct Slices {
    pub wakeup: Wakeup,
    /// Changes whenever keys have been unlocked.
    pub unlocked: watch::Sender<()>,
}

impl Slices {
    /// Call after the member has been changed.
    pub(crate) fn notify(&self, member: &mut Member) {
        if member.take_unlocked() {
            self.unlocked.send_replace(());
        }
        if member.has_slices() {
            self.wakeup.urgent();
        }
    }
}

/// Applies the backlog, installs transferred records, starts jobs and computes outlines, until the node stops.
pub(crate) fn run(node: &Arc<Node>) {
    node.outlines.enable_worker();
    // A large entry takes tens of milliseconds to free. A state transfer may share it, and must not be its last owner.
    let mut applied = Vec::new();
    while !node.stopping.load(Ordering::SeqCst) {
        node.slices.wakeup.wait();
        applied.retain(is_shared);
        while !node.stopping.load(Ordering::SeqCst) && node.member.read().has_slices() {
            node.outlines.compute_requested();
            let mut member = node.member.write();
            let (complete, jobs) = (apply_slices(node, &mut member), member.take_long_jobs());
            node.release_after_slice(member);
            applied.extend(complete);
            applied.retain(is_shared);
            for job in jobs {
                let node = node.clone();
                // The member limits how many run at once. A job that outlives the node is refused when it commits.
                drop(lc_env::spawn_thread("long-write", move || run_job(&node, job)));
            }
            lc_env::pause(SLICE_PAUSE);
        }
    }
}

/// Applies slices for one hold of the lock. Their cost varies tenfold with the machine and with what is cached, so the
/// clock ends the hold. Returns the entries that are complete.
fn apply_slices(node: &Node, member: &mut Member) -> Vec<Arc<Entry>> {
    let until = node.now() + SLICES_HOLD;
    let (mut complete, mut frames) = (member.apply_slice(), Vec::new());
    while member.has_backlog() && member.has_slices() && node.now() < until {
        complete.extend(member.apply_slice());
    }
    while member.has_transfer_slice() && node.now() < until {
        member.continue_transfer(node.now(), &mut frames);
    }
    node.send(frames);
    complete
}

fn is_shared(entry: &Arc<Entry>) -> bool {
    Arc::strong_count(entry) > 1
}

fn run_job(node: &Node, mut job: LongJob) {
    job.run();
    while node.commit_part(&mut job.write) {
        job.run();
    }
    let (mut member, mut frames) = (node.member.write(), Vec::new());
    let ended = member.finish_long_job((node.now(), node.wall_ms()), job, &mut frames);
    node.send(frames);
    node.release_after_slice(member);
    node.wakeup.urgent();
    drop(ended);
}

impl Node {
    /// Hands a peer's entries to the member. The work on large entries is done before each batch takes the lock.
    pub(crate) fn receive_entries(&self, peer: NodeId, batches: Vec<EntryBatch>) {
        for batch in batches {
            batch.prepare_outlines(&self.tables(), &self.outlines);
            let held = self.with_member(|member, frames| {
                let began = self.now();
                member.entries(began, self.wall_ms(), peer, batch, frames);
                self.now().saturating_sub(began)
            });
            // A client's write takes the lock three times, and must not wait for a batch each time.
            if held >= LONG_HOLD {
                lc_env::pause(if self.is_flush_behind() { held.min(FLUSH_PAUSE_MAX) } else { SLICE_PAUSE });
            }
        }
    }

    /// Commits the part of a long write that has just run, unless it is the last one. Returns whether another part has
    /// to run. Blocks while the previous part is applied, and while flushes are behind.
    pub(crate) fn commit_part(&self, write: &mut LongWrite) -> bool {
        if !write.has_next_part() {
            return false;
        }
        let until = self.now() + PART_WAIT_MAX;
        while !self.member.read().can_commit_part(write) && self.now() < until && !self.stopping.load(Ordering::SeqCst)
        {
            lc_env::pause(PART_POLL);
        }
        let mut member = self.member.write();
        let continues = member.commit_part(self.now(), write);
        self.release_after_slice(member);
        self.wakeup.urgent();
        continues
    }

    /// Wakes the tasks that a slice or a commit has affected, and passes the member to the thread that has waited
    /// longest.
    pub(crate) fn release_after_slice(&self, mut member: RwLockWriteGuard<'_, Member>) {
        self.deliver_settled(&mut member);
        RwLockWriteGuard::unlock_fair(member);
        self.deliver_late();
        self.activity.stir(self.now());
    }
}

const SLICES_HOLD: Duration = Duration::from_micros(1500);
/// Leaves other clients a fifth of the member's time or more.
const SLICE_PAUSE: Duration = Duration::from_micros(400);
const LONG_HOLD: Duration = Duration::from_millis(2);
/// Leaves the processor to a flush that is behind. Other frames wait meanwhile.
const FLUSH_PAUSE_MAX: Duration = Duration::from_millis(10);
const PART_POLL: Duration = Duration::from_millis(2);
/// A disk that is full or has stalled makes the commit fail by then.
const PART_WAIT_MAX: Duration = Duration::from_secs(10);
