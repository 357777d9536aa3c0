//! Keeping to placements: data that must not be in this region is not written, stored or served here.

use bytes::Bytes;
use lc_core::NodeId;
use lc_crdt::{Entry, Op, forget_row};
use lc_db::{KeyList, ReadRequirement, Work, held_here};
use lc_policy::{KeyClass, Tables};
use lc_repl::Digests;

use super::Member;
use crate::shares::{LAST_ROW, belongs_in};
use crate::{Settings, placement};

impl Settings {
    /// Whether a peer may be given these keys' records, and this region has them. A region that must not have them any more
    /// would answer that there are none.
    pub(super) fn may_have(&self, tables: &Tables, peer: NodeId, keys: &KeyList) -> Result<(), lc_db::Error> {
        let keys = keys.samples(tables);
        check_slots(tables, keys.iter().copied())?;
        held_here(tables, &self.region, &keys)?;
        held_here(tables, self.region_of(tables, peer), &keys)
    }

    /// Whether a peer may be given the reply to some work, and this region has the keys that it reads.
    pub(super) fn may_answer(&self, tables: &Tables, peer: NodeId, work: &Work) -> Result<(), lc_db::Error> {
        lc_db::may_answer(work, tables, &self.region)?;
        lc_db::may_answer(work, tables, self.region_of(tables, peer))
    }

    /// Whether a peer may be asked this: the question alone reveals the keys, and tables may have changed since it was made.
    pub(super) fn may_be_asked(&self, tables: &Tables, peer: NodeId, requirement: &ReadRequirement) -> bool {
        match &requirement.quorum {
            Some(_) => self.may_have(tables, peer, &requirement.keys).is_ok(),
            None => requirement.work.as_ref().is_some_and(|work| self.may_answer(tables, peer, work).is_ok()),
        }
    }

    /// Refuses a write if it touches keys that must not be here.
    pub(super) fn check_residency(&self, tables: &Tables, ops: &[Op]) -> Result<(), lc_db::Error> {
        let region = &self.region;
        let Some(withheld) = tables.withheld_from(region).next() else { return Ok(()) };
        if ops.iter().any(|op| matches!(op, Op::Clear { .. })) {
            // The clear would remove keys that this region cannot see.
            return Err(lc_db::Error::elsewhere(withheld, region));
        }
        let keys: Vec<&[u8]> = ops.iter().filter_map(|op| op.key().map(AsRef::as_ref)).collect();
        held_here(tables, region, &keys)
    }

    /// Whether an entry that came can be applied: nothing was withheld from it that this region should have, and the
    /// catalogue here is as new as the sender's was.
    pub(super) fn is_understood(&self, tables: &Tables, entry: &Entry) -> bool {
        placement::is_understood(entry, tables, &self.region)
    }

    /// An entry without the parts that must not be here, because the tables may have changed since its sender checked; `None`: it has no such parts.
    pub(super) fn as_held_here(&self, tables: &Tables, entry: &Entry) -> Option<(Entry, Bytes)> {
        placement::stripped(entry, tables, &self.region)
    }
}

impl Member {
    /// Refuses reads of keys that must not be here, or whose table waits for other backups.
    pub(super) fn check_read(&self, keys: &[&[u8]]) -> Result<(), lc_db::Error> {
        check_slots(&self.tables, keys.iter().copied())?;
        self.check_quorum_read(keys, false)?;
        if self.tables.homes().hides_waiting
            && let Some(key) = keys.iter().find(|key| self.tables.primary(key).is_err_and(|why| why.awaited.is_some()))
        {
            lc_db::primary_of(&self.tables, &[*key])?;
        }
        if self.tables.restricted().is_empty() {
            return Ok(());
        }
        held_here(&self.tables, &self.settings.region, keys)
    }

    /// Whether the digest does not match the applied vector for the moment, after a bulk removal or a split, or during
    /// a large entry.
    pub fn is_digest_pending(&self) -> bool {
        self.records.is_digest_pending() || self.has_backlog() || self.has_foreign_rows()
    }

    /// Digests to compare with peers, each over the rows that the peer may have, too.
    pub(super) fn digests(&self) -> Digests {
        let (all, shares) = (self.records.digest, &self.records.shares);
        // Some ranges are ahead of the applied vector or lack records, so equal vectors would not mean equal rows.
        if !self.state_transfer.is_even() || self.state_transfer.ranges.has_doubts() || !self.records.missing.is_empty()
        {
            return Digests::default();
        }
        if self.is_digest_pending() || !self.outdated_tables().is_empty() {
            return Digests::default();
        }
        if self.tables.restricted().is_empty() {
            // A node that does not know of a failover still has writes that are discarded here.
            // One that does not know of a split still has the other half's rows.
            let homes = self.tables.homes();
            let is_uniform =
                homes.discards.is_empty() && homes.remote_cutoffs.is_empty() && self.tables.splits().last_version == 0;
            let placement = if is_uniform { 0 } else { self.tables.placement_version() };
            return Digests { placement, ..Digests::of_all(all.0) };
        }
        let peers = self.settings.peers.iter().map(|peer| peer.node).chain(self.settings.remote_nodes(&self.tables));
        Digests {
            shared: None,
            apart: peers.map(|node| (node, shares.with(all, self.region_of(node)))).collect(),
            placement: self.tables.placement_version(),
        }
    }

    /// Goes on with the walk over all rows after a change of placements, and removes those that must not be here any more.
    pub(super) fn walk_placements(&mut self) {
        self.look_for_foreign_rows();
        let Some(from) = self.records.shares.walk_from().map(<[u8]>::to_vec) else { return };
        let (mut rows, mut cost) = (Vec::new(), 0);
        let mut take = |row: &[u8], value: &Bytes| {
            rows.push((Bytes::copy_from_slice(row), value.clone()));
            cost += 1 + lc_crdt::size_cost(value);
            cost < ROWS_AT_ONCE
        };
        let (scanned, fetches) = lc_store::without_waiting(|| self.records.scan_briefly(&from, LAST_ROW, &mut take));
        if !fetches.is_empty()
            || scanned.is_err() && self.upkeep.disk_repair.met_corruption(&self.records)
            || self.records.is_removal_cold(&rows)
        {
            return;
        }
        let after_last = rows.last().filter(|_| cost >= ROWS_AT_ONCE).map(|(last, _)| [last.as_ref(), &[0]].concat());
        let next = after_last.or_else(|| scanned.clone().ok().flatten());
        let tables = self.tables.clone();
        let astray = self.records.shares.walked(&tables, rows, next);
        self.counters.rows_removed_elsewhere += astray.len() as u64;
        let removed = astray.iter().try_for_each(|(row, value)| forget_row(&mut self.records, row, value));
        if let Err(error) = scanned.and(removed) {
            self.health.fail(format!("delete rows outside this region's placement: {error}"));
        }
        if self.records.shares.walk_from().is_none() {
            self.forget_conflicts_elsewhere();
            self.foreign_rows_removed();
        }
    }

    /// Removes the losses of keys that must not be here from the conflict ledger, whatever their table was called when they lost.
    fn forget_conflicts_elsewhere(&mut self) {
        let (tables, region) = (self.tables.clone(), &self.settings.region);
        if tables.not_received_in(region).next().is_none() && !self.has_foreign_rows() {
            return;
        }
        if let Err(error) = self.ledger.forget_keys(&mut self.records.table, &|key| !belongs_in(&tables, region, key)) {
            self.health.fail(format!("conflict ledger: {error}"));
        }
    }
}

/// Rows that are walked over in one tick.
const ROWS_AT_ONCE: u64 = 1000;

/// Refuses keys that belong to another shard.
pub(super) fn check_slots<'a>(tables: &Tables, keys: impl Iterator<Item = &'a [u8]>) -> Result<(), lc_db::Error> {
    let Some(shard) = tables.shard() else { return Ok(()) };
    // The prefix of a database stands for all its keys, and a flush stores its reply beside a key that stands for a table.
    let is_exempt = |key: &[u8]| {
        !KeyClass::of(lc_policy::owner_key(key)).is_user_data()
            || (1..16).any(|it| lc_db::database_prefix(it) == Some(key))
    };
    let foreign = keys.filter(|key| !shard.owns(key) && !is_exempt(key)).find_map(lc_policy::slot_of);
    foreign.map_or(Ok(()), |slot| Err(lc_db::Error::Moved(slot)))
}
