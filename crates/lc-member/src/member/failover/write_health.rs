//! Whether this node can write, and when it gives up its lease because it cannot.
//!
//! A primary that can still sync hands its tables over (`handovers.rs`). A primary that cannot, or whose handover does not finish, stops renewing its lease, and
//! its peers fail over as after a crash. A primary keeps its lease while no healthy node could succeed it: if all disks are full, clients must be able to delete.

use lc_journal::Position;
use lc_repl::Time;

use crate::Readiness;
use crate::member::Member;

/// The progress of the disk, and the duration of a fault.
#[derive(Debug, Default)]
pub(crate) struct WriteHealth {
    looked_at: Option<Time>,
    /// The durable position of the journal, and how long a sync has been pending there.
    journal: Option<(Position, Time)>,
    /// The number of finished flushes, and how long writers have been waiting for the next one.
    flush: Option<(u64, Time)>,
    fault_since: Option<Time>,
    stopping_since: Option<Time>,
    is_draining: bool,
    resigns: bool,
}

/// Adds `step` to the time for which work has been pending at the same mark. `pending` is the present mark, or `None` if no work is pending.
fn stalled_for<T: PartialEq>(watch: &mut Option<(T, Time)>, pending: Option<T>, step: Time) -> Time {
    let before = watch.take().filter(|(mark, _)| Some(mark) == pending.as_ref());
    *watch = pending.map(|mark| (mark, before.map_or(Time::ZERO, |(_, waited)| waited + step)));
    watch.as_ref().map_or(Time::ZERO, |(_, waited)| *waited)
}

impl WriteHealth {
    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining
    }

    /// How long ago this node began to stop.
    pub(crate) fn stopping_for(&self, now: Time) -> Option<Time> {
        self.stopping_since.map(|since| now.saturating_sub(since))
    }

    /// How long this node has had a fault that makes it refuse writes.
    pub(crate) fn faulty_for(&self, now: Time) -> Option<Time> {
        self.fault_since.map(|since| now.saturating_sub(since))
    }
}

impl Member {
    /// This node's ability to execute writes.
    pub fn readiness(&self) -> Readiness {
        let space = &self.upkeep.space;
        let is_behind =
            || self.is_transferring() || self.upkeep.disk_repair.is_rebuilding() || !self.records.missing.is_empty();
        match () {
            () if self.health.disk_failure().is_some() => Readiness::DiskFailed,
            () if space.stalled.is_some() => Readiness::DiskStalled,
            () if self.records.is_remote && space.is_used_up() && !space.is_low() => Readiness::DiskStalled,
            () if space.is_used_up() => Readiness::DiskFull,
            () if self.health.is_unconfirmed() => Readiness::Unconfirmed,
            () if self.failover.health.stopping_since.is_some() => Readiness::Stopping,
            () if space.is_low() => Readiness::DiskLow,
            () if self.health.clock_apart().is_some() => Readiness::ClockApart,
            () if self.health.executes_writes().is_err() || is_behind() || self.failover.health.is_draining() => {
                Readiness::Busy
            }
            () => Readiness::Ready,
        }
    }

    /// Whether the disk makes this node refuse writes that add data.
    pub(crate) fn is_read_only(&self) -> bool {
        let space = &self.upkeep.space;
        space.is_low() || space.is_used_up() || space.stalled.is_some() || self.health.disk_failure().is_some()
    }

    /// True if this node has given up its lease because it cannot write.
    pub fn has_given_up_lease(&self) -> bool {
        self.failover.health.resigns
    }

    /// Begins an orderly stop: this node hands its tables over and accepts no new ones.
    pub fn begin_stop(&mut self) {
        let now = self.failover.last_time();
        self.failover.health.stopping_since.get_or_insert(now);
    }

    /// While its region is drained, a node hands its tables over and is not offered new ones. Unlike a stopping node,
    /// it still takes part in the failover of other nodes.
    pub fn set_draining(&mut self, is_draining: bool) {
        self.failover.health.is_draining = is_draining;
    }

    /// Detects a stalled disk, and determines whether to give up the lease. Call with each tick.
    pub(crate) fn look_at_write_health(&mut self, now: Time) {
        self.look_for_stall(now);
        if self.replicator.journal().is_read_only != self.is_read_only() {
            self.report_journal(now);
        }
        let readiness = self.readiness();
        let since = self.failover.health.fault_since;
        self.failover.health.fault_since = readiness.fault().map(|_| since.unwrap_or(now));
        let is_overdue = self.failover.health.faulty_for(now).is_some_and(|lasted| lasted >= RESIGN_AFTER);
        self.failover.health.resigns = (readiness.is_disk_down() || is_overdue) && self.has_healthy_successor(now);
    }

    fn look_for_stall(&mut self, now: Time) {
        let is_trying = self.health.writable().is_ok() && !self.upkeep.space.is_used_up();
        let sync = (is_trying && self.wants_sync()).then(|| self.durable());
        let holds_writers_back = self.must_writers_wait_for_flush() && !self.upkeep.disk_repair.is_rebuilding();
        let flush = (is_trying && holds_writers_back).then_some(self.counters.flushes);
        let health = &mut self.failover.health;
        // A pause of the whole process says nothing about the disk.
        let step = now.saturating_sub(health.looked_at.replace(now).unwrap_or(now)).min(STEP_MAX);
        let (sync, flush) = (stalled_for(&mut health.journal, sync, step), stalled_for(&mut health.flush, flush, step));
        self.upkeep.space.stalled = match () {
            () if sync >= SYNC_STALLED_AFTER => Some("a sync of the journal"),
            () if flush >= FLUSH_STALLED_AFTER => Some("a write to the record store"),
            () => None,
        };
    }

    /// True if this node is the primary of a table with automatic failover that a reachable, healthy node holds as well.
    fn has_healthy_successor(&self, now: Time) -> bool {
        let is_healthy = |peer: &&crate::Peer| {
            let readiness = self.failover.leases.lock().readiness_of(now, peer.node);
            readiness.is_some_and(|readiness| readiness.fault().is_none() && readiness != Readiness::Stopping)
        };
        let healthy: Vec<&crate::Peer> = self.settings.peers.iter().filter(is_healthy).collect();
        let mut tables =
            self.primary_tables().chain(self.released_tables()).filter(|table| table.policy.failover.is_auto());
        let counts = |peer: &crate::Peer, ack| self.tables.homes().counts(peer.node, ack);
        tables.any(|table| healthy.iter().any(|peer| table.is_held_in(&peer.region) && counts(peer, table.policy.ack)))
    }
}

/// A busy disk can take a second or two for a sync.
const SYNC_STALLED_AFTER: Time = Time::from_secs(4);
/// A flush writes up to `dirty_bytes_max`, and can wait for a compaction.
const FLUSH_STALLED_AFTER: Time = Time::from_secs(60);
/// Many times the interval between the ticks of a member that waits for its disk.
const STEP_MAX: Time = Time::from_millis(200);
/// Long enough for a handover to begin and finish.
const RESIGN_AFTER: Time = Time::from_secs(6);
