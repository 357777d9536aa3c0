//! A member's part in the split of its shard: the pause, its two reports, and the removal of the other half's rows.
//!
//! The pause follows from the tables alone, so it survives a restart. docs/internals/split.md has the protocol.

use bytes::Bytes;
use lc_core::{Dot, VersionVector};
use lc_crdt::{Entry, Op, RowError};
use lc_policy::{Read, SlotMoves, SlotSet, Tables, slot_of};
use lc_repl::Replicator;

use super::Member;
use super::slices::batches::Received;
use super::storage::records::Records;

/// The progress of the removal of foreign rows.
pub(super) struct ForeignRows {
    /// The version of the last split whose foreign rows are all removed.
    removed_for: u64,
    /// The same for the rows of the running flush, and for those in the store.
    flushing_for: u64,
    flushed_for: u64,
    pub(super) shard: super::cloning::StoredShard,
}

impl ForeignRows {
    pub(super) fn open(records: &Records) -> Result<ForeignRows, lc_store::Error> {
        let stored = records.table.get(SPLIT_ROW)?.and_then(|bytes| bytes.as_ref().try_into().ok());
        let shard = super::cloning::StoredShard::open(records)?;
        let removed_for = stored.map_or(0, u64::from_le_bytes);
        Ok(ForeignRows { removed_for, flushing_for: removed_for, flushed_for: removed_for, shard })
    }

    /// Whether a crash would bring removed rows back. Their removal is in no journal.
    pub(super) fn wants_flush(&self) -> bool {
        self.flushed_for < self.removed_for
    }

    pub(super) fn flush_begins(&mut self) {
        self.flushing_for = self.removed_for;
    }

    pub(super) fn flush_succeeded(&mut self) {
        self.flushed_for = self.flushing_for;
    }
}

impl Member {
    /// The durable version vector, once this node has stopped for the split of this version and has no later entry of
    /// its own.
    pub fn stopped_for_split(&self, version: u64) -> Option<VersionVector> {
        self.tables.splits().pause.as_ref().filter(|pause| pause.version == version)?;
        let durable = self.replicator.durable();
        (durable.get(self.me) >= self.write_path.last_seq && self.why_unfit_for_split().is_none())
            .then(|| durable.clone())
    }

    /// The digest of all rows, once this node has exactly the entries of that split's cut.
    pub fn digest_at_cut(&self, version: u64) -> Option<u128> {
        let cut = self.tables.splits().pause.as_ref().filter(|pause| pause.version == version)?.cut.as_ref()?;
        // After the split, only the other shard might know whether a forwarded write was executed.
        let is_ready = self.replicator.applied() == cut
            && self.replicator.durable() == cut
            && !self.exchange.forwarding.has_writes_in_doubt()
            && !self.is_digest_pending()
            && self.why_unfit_for_split().is_none();
        is_ready.then_some(self.records.digest.0)
    }

    /// Why the version vector does not describe this node's rows, if it does not.
    pub fn why_unfit_for_split(&self) -> Option<&'static str> {
        let is_copying = !self.state_transfer.is_even() || self.state_transfer.ranges.has_doubts();
        match () {
            () if self.health.is_unconfirmed() || self.readable().is_err() || is_copying => Some("is catching up"),
            () if !self.records.missing.is_empty() || !self.has_rolled_back() => Some("is repairing records"),
            () if self.upkeep.rollback.is_noting() => Some("is listing stranded writes"),
            () if self.has_foreign_rows() || self.records.shares.walk_from().is_some() => {
                Some("is still removing records that belong elsewhere")
            }
            () => None,
        }
    }

    /// Whether rows of slots that a split gave away may still be stored here.
    pub fn has_foreign_rows(&self) -> bool {
        self.foreign_rows.removed_for < self.tables.splits().last_version
    }

    /// Makes quorum reads wait, because the regions that they count may belong to another shard by now. All reads of
    /// slots that may have moved wait too.
    pub(super) fn check_quorum_read(&self, keys: &[&[u8]], is_merged: bool) -> Result<(), lc_db::Error> {
        super::slot_moves::check_keys(self, SlotMoves::uncertain, keys.iter().copied())?;
        let has_quorum = |key: &&[u8]| matches!(self.tables.of_key(key).policy.read, Read::Quorum(_));
        let waits = is_at_cut(&self.tables, &self.replicator) && (is_merged || keys.iter().any(has_quorum));
        if waits { Err(RowError::Locked.into()) } else { Ok(()) }
    }

    /// Call after the tables have changed.
    pub(super) fn follow_split(&mut self, before: &Tables) {
        self.follow_shard();
        let (old, new) = (before.splits(), self.tables.splits());
        if old.last_version != new.last_version {
            self.records.shares.walk_all();
        }
        if (old.last_version, old.pause.is_some()) != (new.last_version, new.pause.is_some()) {
            rerun_waiting_commands(self);
        }
    }

    /// Starts the walk over all rows, if foreign rows are left and no walk is running.
    pub(super) fn look_for_foreign_rows(&mut self) {
        self.follow_shard();
        if self.has_foreign_rows() && self.records.shares.walk_from().is_none() {
            self.records.shares.walk_all();
        }
    }

    /// A walk over all rows has ended. The note is flushed together with the last removals.
    pub(super) fn foreign_rows_removed(&mut self) {
        if self.has_foreign_rows() {
            self.foreign_rows.removed_for = self.tables.splits().last_version;
            let version = Bytes::copy_from_slice(&self.foreign_rows.removed_for.to_le_bytes());
            self.records.table.put(Bytes::from_static(SPLIT_ROW), Some(version));
        }
    }
}

/// Runs blocked commands again at either end of a pause: a primary returns forwarded ones to their senders, and those
/// of another shard's keys are redirected.
pub(super) fn rerun_waiting_commands(member: &mut Member) {
    member.exchange.waiters.call_all();
    member.exchange.call_waiters();
    member.slices.note_unlock();
}

/// The error of a write that has waited for the end of the pause in vain.
pub(super) fn paused() -> lc_db::Error {
    lc_db::Error::NoHome(
        "the shard is being split, and this node has not heard the outcome yet; the command was not executed, retry"
            .to_owned(),
    )
}

const SPLIT_ROW: &[u8] = b"m\0split";

pub(crate) fn is_paused(tables: &Tables) -> bool {
    tables.splits().pause.is_some()
}

fn split_cut(tables: &Tables) -> Option<&VersionVector> {
    tables.splits().pause.as_ref()?.cut.as_ref()
}

/// Whether this node may have confirmed, so that other nodes may have completed the split already.
pub(super) fn is_at_cut(tables: &Tables, replicator: &Replicator<Received>) -> bool {
    split_cut(tables).is_some_and(|cut| replicator.applied().covers_all(cut))
}

/// Whether an entry was written after the split. This node could pass it on to the other half.
pub(super) fn is_beyond_cut(tables: &Tables, dot: Dot) -> bool {
    split_cut(tables).is_some_and(|cut| !cut.covers(dot))
}

/// Refuses every write during the pause. Clients' writes then wait as for a primary that is changing.
pub(super) fn check_not_paused(tables: &Tables) -> Result<(), lc_db::Error> {
    if is_paused(tables) { Err(paused()) } else { Ok(()) }
}

/// An entry without its ops on other shards' keys; `None` if it has none. A node that joins after a split may get
/// entries from before it.
pub(super) fn without_foreign_ops(tables: &Tables, entry: &Entry) -> Option<(Entry, Bytes)> {
    if tables.splits().last_version == 0 {
        return None;
    }
    // Once slots have moved, the present ones no longer tell what a split has given away.
    let closed = tables.slot_moves().splits.values();
    let closed = closed.filter(|(entries, _)| entries.get(&entry.dot.replica.0) >= Some(&entry.dot.seq));
    let kept = closed.map(|(_, slots)| slots).chain(tables.half().map(|half| &half.slots));
    let owns = |key: &[u8]| kept.clone().all(|slots: &SlotSet| slot_of(key).is_none_or(|slot| slots.contains(slot)));
    let is_own = |op: &Op| match op {
        Op::Clear { resets } => resets.iter().all(|reset| owns(&reset.at.key)),
        op => op.key().is_none_or(|key| owns(key)),
    };
    if entry.ops.iter().all(is_own) {
        return None;
    }
    let mut entry = entry.clone();
    for op in &mut entry.ops {
        if let Op::Clear { resets } = op {
            resets.retain(|reset| owns(&reset.at.key));
        }
    }
    entry.ops.retain(is_own);
    Some(crate::placement::encoded(entry))
}
