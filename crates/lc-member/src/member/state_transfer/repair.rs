//! Divergence of replicas that should be equal: finding the records that differ from a peer's, and replacing them by the peer's.
//!
//! Both read all records once, as a state transfer does ([`super`]). No node knows which side is right, so a comparison
//! starts automatically, but a repair only on an operator's request.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::{NodeId, VersionVector};
use lc_policy::Tables;
use lc_repl::{Alarm, Time};

use super::StateTransfer;
use super::ranges::Purpose;
use crate::member::{Health, Member};

/// The records found so far that differ from a peer's.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Differences {
    /// Ranges of about four records in which something differs.
    pub ranges: u64,
    /// Keys; a key so large that it is compared in parts counts once for each of them.
    pub records: u64,
    /// Rows: strings, elements of collections, and the head row of each key.
    pub rows: u64,
    /// Keys by table.
    pub tables: BTreeMap<String, u64>,
    /// Some of the keys.
    pub examples: Vec<Bytes>,
    /// Whether there may be more, because the comparison stopped after too many differences.
    pub more: bool,
}

/// A peer that has the same entries but different records.
#[derive(Clone, PartialEq, Debug)]
pub struct Divergence {
    /// The peer.
    pub peer: NodeId,
    /// The vector that both had applied when the divergence was noticed.
    pub at: VersionVector,
    /// The differences, once they are known.
    pub found: Option<Differences>,
    /// When the records were compared last.
    compared: Option<Time>,
}

/// A repair: records that differ from a peer's are replaced by the peer's.
#[derive(Clone, PartialEq, Debug)]
pub struct Repair {
    /// The peer.
    pub from: NodeId,
    /// When it began.
    pub began: Time,
    /// Its progress.
    pub state: RepairState,
    /// Bytes of records received.
    pub bytes: u64,
    /// The differences that were replaced so far.
    pub replaced: Differences,
}

/// The progress of a repair.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RepairState {
    /// Records are being compared, fetched and replaced.
    Replacing,
    /// All differences are replaced and durable, and a scrub is hashing all records again.
    Counting,
    /// At this time all records matched the peer's.
    Done(Time),
    /// The repair was aborted at this time, for this reason. Records that were already replaced stay replaced.
    GivenUp(Time, String),
}

/// Why a repair cannot start.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RepairRefused {
    /// Another repair is in progress.
    #[error("a repair is already in progress")]
    UnderWay,
    /// Records are being transferred for another reason.
    #[error(
        "this node is catching up from other regions, which also fetches differing records; repair afterwards if it is \
            still needed"
    )]
    CatchingUp,
    /// There is no link to the peer, or its release does not know state transfer.
    #[error("it is unreachable")]
    Unreachable,
    /// The peer does not have all of a table yet, so records that it still lacks would be removed here.
    #[error(
        "table '{0}' is still being copied there, so a repair would delete the records that it has not received yet"
    )]
    Arriving(String),
    /// This node does not accept records from other nodes.
    #[error("{0}")]
    NotWell(String),
}

/// A member's state of divergence and repair.
#[derive(Default)]
pub(crate) struct Repairs {
    diverged: BTreeMap<NodeId, Divergence>,
    repair: Option<Repair>,
    /// The differences that the current comparison or repair has found.
    found: Differences,
    /// The progress of the current work, and when it last changed.
    stands: Option<((u64, u64, u64), Time)>,
}

impl Repairs {
    /// Forgets a node that is no longer a peer.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.diverged.remove(&node);
    }
}

impl Differences {
    pub(crate) fn add(&mut self, table: &str, key: &Bytes, rows: u64) {
        self.records += 1;
        self.rows += rows;
        *self.tables.entry(table.to_owned()).or_default() += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(key.clone());
        }
    }
}

impl Repair {
    /// Whether the repair is still in progress.
    pub fn is_under_way(&self) -> bool {
        matches!(self.state, RepairState::Replacing | RepairState::Counting)
    }
}

impl StateTransfer {
    /// A peer has the same records again.
    pub(crate) fn on_agreed(&mut self, health: &mut Health, peer: NodeId) {
        self.repairs.diverged.remove(&peer);
        health.agreed(peer);
        if self.repairs.diverged.is_empty() {
            health.forget_corruption();
        }
    }

    fn note_progress(&mut self) {
        let bytes = self.ranges.progress().map(|(_, progress)| progress.bytes);
        let found = &self.repairs.found;
        if let Some(repair) = self.repairs.repair.as_mut().filter(|repair| repair.state == RepairState::Replacing) {
            repair.bytes = bytes.unwrap_or(0).max(repair.bytes);
            repair.replaced = found.clone();
        }
    }

    /// Records the keys that differed from the peer's, with the number of rows of each.
    pub(crate) fn on_differed(&mut self, tables: &Tables, differed: &BTreeMap<Bytes, u64>) {
        let tables = tables.clone();
        self.repairs.found.ranges += 1;
        for (key, rows) in differed {
            self.repairs.found.add(&tables.of_key(key).name, key, *rows);
        }
        self.note_progress();
    }

    /// The comparison with this peer has ended.
    pub(crate) fn on_compared(&mut self, peer: Option<NodeId>) {
        let found = std::mem::take(&mut self.repairs.found);
        if let Some(divergence) = peer.and_then(|peer| self.repairs.diverged.get_mut(&peer)) {
            divergence.found = Some(found);
        }
    }

    /// All differences are replaced, and must be flushed.
    pub(crate) fn on_replaced(&mut self, bytes: u64) {
        self.note_progress();
        if let Some(repair) = &mut self.repairs.repair {
            repair.bytes = bytes;
        }
    }

    pub(crate) fn end_repair(&mut self, outcome: Result<(), String>) {
        let now = self.now;
        if let Some(repair) = self.repairs.repair.as_mut().filter(|repair| repair.is_under_way()) {
            repair.state = match outcome {
                Ok(()) => {
                    // Differences that were found earlier may not exist any more.
                    self.repairs.diverged.values_mut().for_each(|it| (it.found, it.compared) = (None, None));
                    RepairState::Done(now)
                }
                Err(why) => RepairState::GivenUp(now, why),
            };
        }
    }
}

impl Member {
    /// Peers that have the same entries but different records.
    pub fn diverged(&self) -> impl Iterator<Item = &Divergence> {
        self.state_transfer.repairs.diverged.values()
    }

    /// The repair in progress, or the last one since the member opened.
    pub fn repair(&self) -> Option<&Repair> {
        self.state_transfer.repairs.repair.as_ref()
    }

    /// Whether a node can send records now.
    pub fn reaches(&self, node: NodeId) -> bool {
        self.replicator.sources().contains(&node)
    }

    /// The nearest reachable node that stores every table of which this region has data.
    pub fn nearest_holder(&self) -> Option<NodeId> {
        self.settings.holders_of_all(&self.tables, &self.replicator.sources()).first().copied()
    }

    /// Compares all records with those of a peer, and replaces the ones that differ. Writes continue meanwhile. None is
    /// lost, because the peer answers only once it has applied this node's writes. [`Member::repair`] reports the
    /// progress.
    ///
    /// # Errors
    /// Why it cannot begin now.
    pub fn begin_repair(&mut self, now: Time, from: NodeId) -> Result<(), RepairRefused> {
        if self.repair().is_some_and(Repair::is_under_way) {
            return Err(RepairRefused::UnderWay);
        }
        if !self.health.may_be_filled() {
            return Err(RepairRefused::NotWell(self.health.executes_writes().err().unwrap_or_default()));
        }
        if self.state_transfer.is_comparing() {
            self.state_transfer.ranges.abort_fill();
        }
        if !self.state_transfer.is_even() || self.state_transfer.ranges.progress().is_some() {
            return Err(RepairRefused::CatchingUp);
        }
        if !self.replicator.sources().contains(&from) {
            return Err(RepairRefused::Unreachable);
        }
        let (here, there) = (&self.settings.region, self.region_of(from));
        let arriving = |table: &&std::sync::Arc<lc_policy::Table>| {
            table.receives(here) && table.receives(there) && !table.is_held_in(there)
        };
        if let Some(table) = self.tables.restricted().iter().find(arriving) {
            return Err(RepairRefused::Arriving(table.name.clone()));
        }
        // Compare and replace the records as they are on disk, not as they are cached.
        self.records.table.forget_clean();
        let (replaced, state) = (Differences::default(), RepairState::Replacing);
        self.state_transfer.repairs.repair = Some(Repair { from, began: now, state, bytes: 0, replaced });
        (self.state_transfer.repairs.found, self.state_transfer.repairs.stands) = (Differences::default(), None);
        self.begin_filling(now, Purpose::Fill(Bytes::new()), vec![from]);
        Ok(())
    }

    /// Handles a replication alarm, which is raised once each time its cause appears.
    pub(crate) fn on_alarm(&mut self, alarm: Alarm) {
        if let Alarm::Diverged { peer, at } = &alarm {
            self.counters.divergences += 1;
            let of_peer = Divergence { peer: *peer, at: at.clone(), found: None, compared: None };
            self.state_transfer.repairs.diverged.insert(*peer, of_peer);
        }
        // An empty node that joins a restored cluster finds old writes under its id, until it gets its incarnation.
        let is_stale = matches!(alarm, Alarm::StaleData { .. });
        if self.health.alarm(alarm) && !(is_stale && self.state_transfer.newcomer.is_some()) {
            self.counters.alarms += 1;
            self.health.is_stale_data_counted |= is_stale;
        }
    }

    /// Starts a comparison with a diverged peer that was not compared recently.
    pub(crate) fn compare_diverged(&mut self, now: Time) {
        let sources = self.replicator.sources();
        let due = |divergence: &&mut Divergence| {
            sources.contains(&divergence.peer)
                && divergence.compared.is_none_or(|at| divergence.found.is_none() && now.saturating_sub(at) >= AGAIN)
        };
        let Some(divergence) = self.state_transfer.repairs.diverged.values_mut().find(due) else { return };
        divergence.compared = Some(now);
        let peer = divergence.peer;
        (self.state_transfer.repairs.found, self.state_transfer.repairs.stands) = (Differences::default(), None);
        self.begin_filling(now, Purpose::Compare, vec![peer]);
    }

    /// All differences are replaced, and on the disk.
    pub(crate) fn on_repaired(&mut self) {
        self.counters.repairs += 1;
        self.counters.repaired_stretches += self.state_transfer.repairs.found.ranges;
        self.state_transfer.note_progress();
        if let Some(repair) = &mut self.state_transfer.repairs.repair {
            repair.state = RepairState::Counting;
        }
        self.passes.scrub.restart_after_repair(&mut self.records);
    }

    /// Aborts a comparison or repair whose peer has long been silent, and a comparison that finds too many differences.
    pub(crate) fn look_at_progress(&mut self, now: Time) {
        let Some(view) = self.state_transfer.ranges.view() else { return };
        if view.left.is_some() {
            self.state_transfer.comes_since.get_or_insert(now);
        }
        if *view.purpose != Purpose::Compare && *view.purpose != Purpose::Fill(Bytes::new()) {
            return;
        }
        let (from, replaces) = (view.from, *view.purpose != Purpose::Compare);
        let stands = (view.progress.bytes, view.progress.ranges, view.moved);
        let since = match self.state_transfer.repairs.stands {
            Some((before, since)) if before == stands => since,
            _ => now,
        };
        self.state_transfer.repairs.stands = Some((stands, since));
        if !replaces && stands.0 > COMPARED_BYTES_MAX {
            self.state_transfer.repairs.found.more = true;
            self.state_transfer.ranges.abort_fill();
            return self.state_transfer.on_compared(from);
        }
        self.state_transfer.note_progress();
        let reached = from.is_some_and(|from| self.replicator.sources().contains(&from));
        let (timeout, why) = match reached {
            true => (TIMEOUT, "has not sent anything for 30 s"),
            false => (TIMEOUT_WITHOUT_LINK, "has become unreachable"),
        };
        if now.saturating_sub(since) < timeout {
            return;
        }
        self.state_transfer.ranges.abort_fill();
        if replaces {
            let region = from.map_or("an unknown region", |from| self.region_of(from)).to_owned();
            self.state_transfer.end_repair(Err(format!("{region} {why}")));
        }
    }
}

const EXAMPLES_MAX: usize = 10;
/// Bytes of records that a comparison may fetch, which are not kept. A region that differs by more has to be repaired anyway.
const COMPARED_BYTES_MAX: u64 = 32 << 20;
/// A failed comparison is retried after this long.
const AGAIN: Time = Time::from_secs(60);
const TIMEOUT: Time = Time::from_secs(30);
const TIMEOUT_WITHOUT_LINK: Time = Time::from_secs(5);
