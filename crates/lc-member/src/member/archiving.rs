//! A member's part in continuous backup: whether its journal explains its rows, and which data an archive may have.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::NodeId;
use lc_core::wire::Malformed;
use lc_crdt::Entry;
use lc_journal::Position;
use lc_policy::Tables;
use lc_repl::Time;

use super::Member;
use super::backup::{BackupMoment, is_ledger};
use super::storage::missing::key_of_any;
use crate::{Error, placement};

/// The slot of the key that a row belongs to; `None` for rows that every shard has.
pub fn slot_of_row(row: &[u8]) -> Option<u16> {
    key_of_any(row).filter(|_| !is_ledger(row)).and_then(lc_policy::slot_of)
}

/// A member at a moment up to which an archive can take its journal.
#[derive(Clone, Debug)]
pub struct ArchiveMoment {
    /// The time.
    pub at: Time,
    /// The applied entries.
    pub records: BackupMoment,
    /// See [`Member::transfers_begun`].
    pub transfers: u64,
    /// The staleness of each peer for which it is known.
    pub staleness: BTreeMap<NodeId, Time>,
}

impl ArchiveMoment {
    /// The present moment.
    pub fn of(member: &Member, now: Time) -> Result<ArchiveMoment, Error> {
        let staleness = member.peer_regions().filter_map(|(node, _)| Some((node, member.staleness_of(now, node)?)));
        let (records, transfers) = (member.backup_moment(), member.transfers_begun()?);
        Ok(ArchiveMoment { at: now, records, transfers, staleness: staleness.collect() })
    }

    /// The moment before the first transfer since [`ArchiveMoment::forget_transfers`], or else the present one.
    pub fn before_transfers(member: &Member, now: Time) -> Result<ArchiveMoment, Error> {
        member.passes.retention.before_transfers.clone().map_or_else(|| ArchiveMoment::of(member, now), Ok)
    }

    /// Makes [`ArchiveMoment::before_transfers`] ignore the transfers so far.
    pub fn forget_transfers(member: &mut Member) {
        member.passes.retention.before_transfers = None;
    }
}

impl Member {
    /// How many state transfers and repairs have begun in this data directory. They change rows without an entry, so an
    /// archive needs a new snapshot whenever this number has changed.
    pub fn transfers_begun(&self) -> Result<u64, Error> {
        let bytes = self.records.table.get(TRANSFERS_ROW)?;
        Ok(bytes.and_then(|bytes| bytes.as_ref().try_into().ok()).map_or(0, u64::from_le_bytes))
    }

    /// Counts a transfer before it changes any row, so that no flush has its rows without the count.
    pub(super) fn count_transfer(&mut self, now: Time) {
        self.passes.retention.before_transfers = ArchiveMoment::before_transfers(self, now).ok();
        // An unreadable count must not become one that an archive already knows.
        let count = self.transfers_begun().unwrap_or(self.settings.table.hash_seed).wrapping_add(1);
        self.records.table.put(Bytes::from_static(TRANSFERS_ROW), Some(Bytes::copy_from_slice(&count.to_le_bytes())));
    }

    /// Whether the rows are exactly the result of the applied entries, and no transfer is changing them.
    pub fn is_fit_for_snapshot(&self) -> Result<bool, Error> {
        let is_replacing = self.is_transferring() && !self.state_transfer.is_comparing();
        let is_settled = self.has_rolled_back() && self.placement_settled().is_some();
        Ok(is_settled && !is_replacing && self.has_exact_rows() && !self.is_being_filled()?)
    }

    /// Keeps the journal from `position` on for an archive, within the limits of journal retention.
    pub fn keep_journal_for_archive(&mut self, position: Position) {
        self.passes.retention.archived = Some(position);
    }
}

/// An entry without the ops that the region `location` must not have.
pub fn entry_for_archive(entry: Bytes, tables: &Tables, location: &str) -> Result<Bytes, Malformed> {
    if !tables.filters_entries_for(location) {
        return Ok(entry);
    }
    let decoded = Entry::decode(entry.clone())?;
    Ok(placement::stripped(&decoded, tables, location).map_or(entry, |(_, bytes)| bytes))
}

/// Whether a row of a backup belongs to a key that the region `location` may have. Rows of the conflict ledger never
/// do, because their keys cannot be told from the row key.
pub fn is_row_for_archive(row: &[u8], tables: &Tables, location: &str) -> bool {
    !is_ledger(row) && key_of_any(row).is_some_and(|key| tables.may_receive(location, key))
}

const TRANSFERS_ROW: &[u8] = b"m\0transfers";
