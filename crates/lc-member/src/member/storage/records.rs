//! The rows of a member: the store's table, with its digest, key count, undo log, and changes for watchers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use lc_core::{Dot, Level, ReplicaId, VersionVector, wire};
use lc_crdt::{
    Address, BulkRows, Digest, Head, Kind, Meeting, Merge, RangeCounts, RowError, RowKind, Rows, Sibling, head_of,
    head_row, size_cost,
};
use lc_db::WatchStamp;
use lc_journal::Position;
use lc_policy::{KeyClass, Tables};
use lc_store::{RowTable, Store};

use super::missing::{Missing, MissingRows};
use super::scrub_pass::ScrubPass;
use crate::member::commit::touched::Touched;
use crate::member::failover::heartbeats::Progress;
use crate::member::slices::key_set::Keys;
use crate::member::slot_moves::ChangedKeys;
use crate::member::versions::Histories;
use crate::shares::Shares;
use crate::unsynced::key_hash;
use crate::watches::{Change, Watches};

mod budget;
mod bulk_removal;
pub(crate) mod cache_index;
mod databases;
mod ended;
mod ends;
pub(crate) mod locked_keys;
mod plain_collections;
mod recent_rows;
mod tracking;
mod versioned;

use budget::Budget;
use bulk_removal::BulkRemoval;
use cache_index::CacheIndex;
use databases::{Databases, StoredCounts};
pub(crate) use ended::life_of;
use ended::{Ended, general_head, has_parts, life};
pub(crate) use ends::Ends;
use locked_keys::LockedKeys;
use plain_collections::PlainCollections;

/// The checkpoint of the rows. It is written in the same batch, so that a restart knows where to resume.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Standing {
    /// The applied vector.
    pub applied: VersionVector,
    /// Everything before this position in the journal is applied.
    pub position: Position,
    /// The digest of heads and elements.
    pub digest: Digest,
    /// Keys that exist.
    pub keys: u64,
    /// The highest timestamp seen.
    pub hlc: lc_core::Hlc,
    /// The keys of each database. Earlier releases ignore them, and write none.
    pub databases: Option<StoredCounts>,
}

impl Standing {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![STANDING_VERSION];
        self.applied.encode(&mut out);
        wire::put_varint(&mut out, self.position.0);
        out.extend_from_slice(&self.digest.0.to_le_bytes());
        wire::put_varint(&mut out, self.keys);
        wire::put_varint(&mut out, self.hlc.0);
        self.databases.iter().for_each(|counts| counts.encode(&mut out));
        Bytes::from(out)
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Standing, wire::Malformed> {
        let mut reader = wire::Reader::new(bytes);
        reader.version(STANDING_VERSION, "version of the store checkpoint")?;
        let applied = VersionVector::decode(&mut reader)?;
        let position = Position(reader.varint("position")?);
        let digest = reader.take(16, "digest")?;
        let digest = Digest(u128::from_le_bytes(digest.as_ref().try_into().expect("take() gave sixteen bytes")));
        let keys = reader.varint("keys")?;
        let hlc = lc_core::Hlc(reader.varint("hlc")?);
        let databases = (reader.remaining() > 0).then(|| StoredCounts::decode(&mut reader)).transpose()?.flatten();
        Ok(Standing { applied, position, digest, keys, hlc, databases })
    }
}

pub(crate) struct Records {
    pub table: RowTable<dyn Store>,
    /// Whether the store is in a bucket.
    pub is_remote: bool,
    /// See [`Records::is_digest_pending`].
    pub digest: Digest,
    pub keys: u64,
    databases: Databases,
    /// The keys that were created since the last entry; `None` unless notifications need them.
    pub created: Option<Vec<Bytes>>,
    bulk: BulkRemoval,
    plain_collections: PlainCollections,
    /// Keys that have expired and are not removed yet.
    pub ended: Ended,
    /// Statistics of the keys that have an expiry.
    pub ends: Ends,
    pub watches: Watches,
    /// The versions of SQL databases.
    pub histories: Histories,
    /// About how much has been removed from SQL maps since the start.
    pub removed_map_bytes: u64,
    tracking: Option<tracking::Tracking>,
    /// Set while this node exports moving slots.
    pub moving: Option<Box<ChangedKeys>>,
    /// Set while slots move, and for a while afterwards.
    pub slot_index: Option<Box<crate::member::slot_moves::SlotIndex>>,
    range_counts: RangeCounts,
    pub cache_index: Option<CacheIndex>,
    /// Set at every use of a row, so that a long command keeps the node's lease.
    pub progress: Progress,
    /// The tables, whose merge rules determine which of several values lost.
    pub tables: Arc<Tables>,
    /// Digests of tables that not every region has.
    pub shares: Shares,
    /// Keys whose rows are unreadable or were rolled back.
    pub missing: Missing,
    /// Keys that a long write or a large entry has changed only in part. Reading them fails, unless `ignores_locks`.
    pub locked: LockedKeys,
    pub ignores_locks: bool,
    pub budget: Budget,
    size_read: AtomicU64,
    /// The hash of the last large row that was read. Commands read a head several times.
    last_large_row: AtomicU64,
    /// How often keys were found missing.
    pub misses: u64,
    /// Whether keys are missing only because of a rollback.
    pub rolled_back: bool,
    /// Whether a map has a placeholder for its head, which only a rebuild of the store replaces.
    pub has_placeholders: bool,
    /// False if no table has locks of transactions, so that commands need not look for them.
    pub may_have_locks: bool,
    /// Whether there is no other region.
    pub alone: bool,
    /// Whether rows are being replaced by another region's. Missing keys then read as absent, and the received rows are not cached, because no client here
    /// has asked for them.
    pub filling: bool,
    /// The current scrub's pass over all rows.
    pub scrub_pass: Option<ScrubPass>,
    /// Losses that have just happened and are not in the ledger yet.
    pub lost: Vec<Lost>,
    /// The lists from which the current entry removes elements that were already gone; `None` except while another
    /// node's entry is applied.
    pub popped_twice: Option<Vec<Bytes>>,
    /// The keys that the current command has read; `None` unless [`crate::Member::observe`] is running.
    pub observed: Option<parking_lot::Mutex<Touched>>,
    /// Valid only while changes can be undone. It is kept afterwards, so that the next write can reuse its memory.
    undo: Undo,
    undoable: bool,
    /// Whether keys that other nodes change are recorded in `heard`.
    pub(crate) listens: bool,
    /// Hashes of keys that writes of other regions have changed; `None`: all keys.
    heard: Vec<Option<u64>>,
}

/// A value that lost to a concurrent write.
pub(crate) struct Lost {
    pub table: String,
    pub at: Address,
    pub loser: Sibling,
    pub winner: Sibling,
    pub rule: &'static str,
}

/// The old state that a failed write must restore.
#[derive(Default)]
struct Undo {
    rows: Vec<(Vec<u8>, Option<Bytes>)>,
    /// For each bulk removal, the numbers of `rows` and of pending ranges before it.
    bulk_removals: Vec<(usize, usize)>,
    digest: Digest,
    shares: Vec<Digest>,
    scrub_pass: Option<(Digest, u64)>,
    keys: u64,
    /// The counts of expired keys, and of expired keys that were overwritten.
    ended: (u64, u64),
    ends: (u64, u128),
    touched: Vec<Option<u64>>,
    /// Changes to report to watchers once the write is kept.
    watched: Vec<(Bytes, Change)>,
}

impl Undo {
    /// Forgets the last write; its vectors stay for the next one, unless they are large.
    fn begin(&mut self) {
        self.rows.clear();
        self.bulk_removals.clear();
        self.shares.clear();
        self.touched.clear();
        self.watched.clear();
        self.touched.shrink_to(UNDO_ROWS_KEPT);
    }
}

impl Records {
    /// Opens the rows of a store, and reads their checkpoint.
    pub(crate) fn open(
        table: RowTable<dyn Store>,
        region: &str,
        tables: Arc<Tables>,
    ) -> Result<(Records, Standing), crate::Error> {
        let standing = match table.get(STANDING_ROW)? {
            Some(bytes) => Standing::decode(bytes)
                .map_err(|source| crate::Error::Malformed { what: "store checkpoint", source })?,
            None => Standing::default(),
        };
        let missing = match table.get(MISSING_ROW)? {
            Some(bytes) => Missing::decode(bytes)
                .map_err(|source| crate::Error::Malformed { what: "list of missing records", source })?,
            None => Missing::default(),
        };
        let rolled_back = !missing.is_empty() && table.get(ROLLED_BACK_ROW)?.is_some();
        let records = Records {
            has_placeholders: !missing.is_empty() && table.get(PLACEHOLDERS_ROW)?.is_some(),
            is_remote: table.store().remote_stats().is_some(),
            table,
            missing,
            locked: LockedKeys::default(),
            ignores_locks: false,
            budget: Budget::default(),
            size_read: AtomicU64::new(0),
            last_large_row: AtomicU64::new(0),
            misses: 0,
            rolled_back,
            may_have_locks: true,
            alone: false,
            filling: false,
            digest: standing.digest,
            keys: standing.keys,
            databases: Databases::new(standing.keys, standing.databases),
            created: None,
            bulk: BulkRemoval::default(),
            plain_collections: PlainCollections::default(),
            ended: Ended::default(),
            ends: Ends::default(),
            watches: Watches::default(),
            histories: Histories::of(region, &tables),
            removed_map_bytes: 0,
            tracking: None,
            moving: None,
            slot_index: None,
            cache_index: CacheIndex::of(&tables, region, None),
            range_counts: RangeCounts::default(),
            progress: Progress::default(),
            shares: Shares::new(region, &tables),
            tables,
            scrub_pass: None,
            lost: Vec::new(),
            popped_twice: None,
            observed: None,
            undo: Undo::default(),
            undoable: false,
            listens: false,
            heard: Vec::new(),
        };
        Ok((records, standing))
    }

    /// The checkpoint of frozen rows.
    pub(crate) fn standing_of(frozen: &dyn lc_store::Frozen) -> Result<Standing, crate::Error> {
        let malformed = |source| crate::Error::Malformed { what: "store checkpoint", source };
        frozen
            .get(STANDING_ROW)?
            .map_or_else(|| Ok(Standing::default()), |bytes| Standing::decode(bytes).map_err(malformed))
    }

    /// Uses these tables from now on.
    pub(crate) fn set_tables(&mut self, region: &str, tables: Arc<Tables>) {
        if !self.shares.are_of(&tables) {
            self.shares = Shares::new(region, &tables);
        }
        self.invalidate_if_changed(&tables);
        self.histories.set_tables(region, &tables);
        self.cache_index = CacheIndex::of(&tables, region, self.cache_index.take());
        self.tables = tables;
        self.may_have_locks = true;
    }

    /// Marks these keys or elements as missing, because a failover discarded writes to them.
    pub(crate) fn roll_back(&mut self, missing: impl IntoIterator<Item = lc_core::Span>) {
        let rolled_back = self.rolled_back || self.missing.is_empty();
        self.miss(missing);
        self.set_rolled_back(rolled_back);
        self.histories.interrupt_where(|table| self.missing.touches_sql_table(table));
    }

    /// Stores why keys are missing, so that a restart does not mistake a rollback for corruption.
    fn set_rolled_back(&mut self, rolled_back: bool) {
        if self.rolled_back != rolled_back && (!rolled_back || self.tables.level() >= Level::CONSENSUS) {
            self.table.put(Bytes::from_static(ROLLED_BACK_ROW), rolled_back.then(|| Bytes::from_static(&[1])));
        }
        self.rolled_back = rolled_back;
    }

    /// Marks these keys as missing, in memory and in the store.
    pub(crate) fn miss(&mut self, missing: impl IntoIterator<Item = lc_core::Span>) {
        self.missing.add(missing);
        self.misses += 1;
        self.slot_index = None;
        self.cache_index.iter_mut().for_each(CacheIndex::reset);
        self.invalidate_all();
        self.may_have_locks = true;
        self.range_counts = RangeCounts::default();
        self.set_rolled_back(false);
        self.table.put(Bytes::from_static(MISSING_ROW), Some(self.missing.encode()));
    }

    /// Clears the list of missing keys, in the same flush as the records that have arrived.
    pub(crate) fn miss_nothing(&mut self) {
        self.missing = Missing::default();
        self.set_rolled_back(false);
        self.table.put(Bytes::from_static(MISSING_ROW), None);
    }

    /// The store was rebuilt. `was` and `is` are the digest and key count of all its rows before and after.
    pub(crate) fn rebuilt(&mut self, region: &str, was: (Digest, u64), is: (Digest, u64)) {
        self.table.forget_clean();
        self.slot_index = None;
        self.cache_index.iter_mut().for_each(CacheIndex::reset);
        self.invalidate_all();
        let digest = Digest(self.digest.0.wrapping_sub(was.0.0).wrapping_add(is.0.0));
        self.scrubbed(region, (digest, self.keys.saturating_sub(was.1.saturating_sub(is.1))));
        self.scrub_pass = None;
    }

    /// Records a read of the observed command, if there is one.
    pub(crate) fn note_touched(&self, note: impl FnOnce(&mut Touched, &Tables)) {
        if let Some(touched) = &self.observed {
            note(&mut touched.lock(), &self.tables);
        }
    }

    fn why_unreadable(&self) -> &'static str {
        if self.alone { MISSING_ALONE } else { MISSING }
    }

    fn why_missing(&self) -> RowError {
        if self.rolled_back { RowError::RolledBack } else { RowError::Corrupt(self.why_unreadable().to_owned()) }
    }

    /// The missing keys, for the readers of a snapshot.
    pub(crate) fn missing_rows(&self) -> MissingRows {
        MissingRows { keys: self.missing.clone(), error: self.why_missing() }
    }

    /// Refuses an access to locked keys, and one beyond the budget.
    #[inline]
    fn admit<'a>(&self, keys: impl FnOnce() -> Option<Keys<'a>>) -> Result<(), RowError> {
        let has_locks = !self.locked.is_empty() && !self.ignores_locks && !self.filling;
        if has_locks && keys().is_some_and(|keys| self.locked.has_any(keys)) {
            return Err(RowError::Locked);
        }
        self.budget.check(Budget::LOOKUP_COST)
    }

    /// The [`size_cost`] of all values that have been read so far.
    pub(crate) fn size_read(&self) -> u64 {
        self.size_read.load(Ordering::Relaxed)
    }

    /// A scan for a background pass, which also ends after some thousand removed rows. Returns the row at which to
    /// continue then.
    pub(crate) fn scan_briefly(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<Option<Vec<u8>>, RowError> {
        Ok(self.scan_within(from..to, false, &mut { DEAD_ROWS_AT_ONCE }, visit)?.map(Vec::from))
    }

    /// Grows with each changed row and each large value that is read. Comparable only until the next flush begins.
    pub(crate) fn work_done(&self) -> u64 {
        self.table.dirty_changes() + self.size_read()
    }

    #[inline]
    fn note_size(&self, row: &[u8], value: &Bytes) {
        let cost = size_cost(value);
        if cost == 0 {
            return;
        }
        let hash = key_hash(row);
        if self.last_large_row.swap(hash, Ordering::Relaxed) != hash {
            self.size_read.fetch_add(cost, Ordering::Relaxed);
            self.budget.spend(cost as i64 * Budget::SIZE_COST);
        }
    }

    fn guard(&self, row: &[u8]) -> Result<(), RowError> {
        self.admit(|| lc_crdt::key_of_row(row).map(Keys::One))?;
        if self.missing.is_empty() || self.filling || !self.missing.has_row(row) {
            return Ok(());
        }
        Err(self.why_missing())
    }

    fn guard_all(&self, from: &[u8], to: &[u8]) -> Result<(), RowError> {
        self.admit(|| Keys::of_scan(from))?;
        if self.missing.is_empty() || self.filling || !self.missing.hides(from..to) {
            return Ok(());
        }
        Err(self.why_missing())
    }

    /// Adopts the digest and the key count that a scrub found.
    pub(crate) fn scrubbed(&mut self, region: &str, (digest, keys): (Digest, u64)) {
        (self.digest, self.keys) = (digest, keys);
        self.range_counts = RangeCounts::default();
        self.ended.reset();
        self.ends = Ends::default();
        self.databases = Databases::new(self.keys, None);
        self.shares = Shares::new(region, &self.tables);
    }

    /// Takes the hashes of the recorded keys.
    pub(crate) fn take_heard(&mut self) -> Vec<Option<u64>> {
        std::mem::take(&mut self.heard)
    }

    /// From here on, changes can be undone.
    pub(crate) fn begin(&mut self) {
        self.undoable = true;
        self.undo.begin();
        self.databases.begin();
        (self.undo.digest, self.undo.keys) = (self.digest, self.keys);
        self.undo.ended = (self.ended.keys, self.ended.replaced);
        self.undo.ends = self.ends.sums();
        self.undo.shares.extend(self.shares.sums());
        self.undo.scrub_pass = self.scrub_pass.as_ref().map(ScrubPass::sums);
    }

    /// Keeps the changes since [`Records::begin`]; returns the hashes of the keys they touched (`None`: all keys).
    pub(crate) fn keep(&mut self) -> &[Option<u64>] {
        self.undoable = false;
        self.set_writer(None);
        for (key, change) in self.undo.watched.drain(..) {
            self.watches.changed(&key, change);
        }
        self.undo.rows.clear();
        self.undo.rows.shrink_to(UNDO_ROWS_KEPT);
        &self.undo.touched
    }

    /// The rows that were replaced since [`Records::begin`], in order, each with its previous value.
    pub(crate) fn replaced_rows(&self) -> impl Iterator<Item = (&[u8], Option<&Bytes>)> {
        self.undo.rows.iter().map(|(row, old)| (row.as_slice(), old.as_ref()))
    }

    /// Undoes the changes since [`Records::begin`].
    pub(crate) fn undo(&mut self) {
        if !std::mem::take(&mut self.undoable) {
            return;
        }
        self.set_writer(None);
        self.undo_bulk_removals();
        for (row, old) in self.undo.rows.drain(..).rev() {
            self.progress.note();
            self.range_counts.forget(&row);
            self.table.put(row, old);
        }
        (self.digest, self.keys) = (self.undo.digest, self.undo.keys);
        (self.ended.keys, self.ended.replaced) = self.undo.ended;
        self.ends.put_back(self.undo.ends);
        self.databases.undo();
        self.created.iter_mut().for_each(Vec::clear);
        self.shares.put_back(&self.undo.shares);
        if let Some((scrub_pass, sums)) = self.scrub_pass.as_mut().zip(self.undo.scrub_pass) {
            scrub_pass.put_back(sums);
        }
        self.lost.clear();
    }

    /// Records as lost the `siblings` that the table's rule does not keep in full.
    fn lose(&mut self, at: &Address, siblings: &[Sibling], rule: Option<&'static str>) {
        // Regions routinely record the progress of a stream's groups concurrently, and no client has written these values.
        // A conflict in a global copy repeats the one in its record.
        if matches!(at.kind, Kind::Group | Kind::Json) || at.kind.combines_values() || KeyClass::of(&at.key).is_global()
        {
            return;
        }
        // The source of a move has recorded the conflicts of the records that this shard imports.
        if self
            .tables
            .slot_moves()
            .running
            .as_ref()
            .is_some_and(|it| !it.is_source && !it.is_committed() && it.has(&at.key))
        {
            return;
        }
        let table = self.tables.of_key(&at.key).clone();
        let by_time = at.kind != Kind::String || table.policy.merge == Merge::Typed;
        let merge = if by_time { &Merge::Lww } else { &table.policy.merge };
        // Readers are shown all siblings, so none has lost.
        if *merge == Merge::Siblings {
            return;
        }
        let Some((winner, losers)) = merge.winner_and_losers(siblings) else { return };
        let rule = rule.unwrap_or(merge.name());
        // The latest version of a merged document may have lost a field as well: to the latest of the others.
        let latest_but = |loser: usize| {
            let others = (0..siblings.len()).filter(|&at| at != loser);
            others.max_by_key(|&at| (siblings[at].hlc, siblings[at].dot))
        };
        let lost = losers.into_iter().filter_map(|loser| {
            let winner = if loser == winner { latest_but(loser)? } else { winner };
            Some(Lost {
                table: table.name.clone(),
                at: at.clone(),
                loser: siblings[loser].clone(),
                winner: siblings[winner].clone(),
                rule,
            })
        });
        self.lost.extend(lost);
    }

    /// Records the writes that a cell of a JSON document hides. Unreadable rows are left out.
    fn lose_in_document(&mut self, at: &Address, written: Option<&Sibling>) {
        for lc_db::json::Loss { at, loser, winner } in lc_db::json::losses(self, at, written).unwrap_or_default() {
            self.lost.push(Lost { table: self.tables.of_key(&at.key).name.clone(), at, loser, winner, rule: "lww" });
        }
    }

    /// Records as lost all values but the kept one. The replica that collapsed them used a rule that may not have
    /// arrived here yet.
    fn collapsed(&mut self, at: &Address, gone: &[Sibling], kept: &[u8]) {
        let latest = |kept_only: bool| {
            let able = gone.iter().filter(|sibling| !kept_only || sibling.value.as_ref() == kept);
            able.max_by_key(|sibling| (sibling.hlc, sibling.dot))
        };
        // A merged value is none of the siblings; the latest one stands for it.
        let Some(winner) = latest(true).or_else(|| latest(false)) else { return };
        let table = &self.tables.of_key(&at.key).name;
        let lost = gone.iter().filter(|sibling| sibling.dot != winner.dot).map(|loser| Lost {
            table: table.clone(),
            at: at.clone(),
            loser: loser.clone(),
            winner: winner.clone(),
            rule: "collapse",
        });
        self.lost.extend(lost);
    }

    /// The number of keys, possibly including some that have just expired.
    pub(crate) fn living_keys(&self) -> u64 {
        self.keys.saturating_sub(self.ended.keys + self.hidden_hashes())
    }

    /// The number of hashes that store a table's locks, stranded writes or erased keys. Earlier releases count them as
    /// keys, and the nodes of a mixed cluster must agree.
    fn hidden_hashes(&self) -> u64 {
        if self.tables.level() < Level::CONSENSUS {
            return 0;
        }
        let has_primaries = self.tables.has_primaries();
        let homed = self.tables.iter().filter(|_| has_primaries);
        let keys = homed.flat_map(|table| [table.locks_key(), lc_policy::stranded_key(&table.name)]);
        // The list of erased global copies is one of them, and so is not among the keys in the first place.
        let mut lists = lc_db::erasure::indexed_lists(&lc_db::View::new(self, 0, 0)).unwrap_or_default();
        lists.extend(self.tables.iter().map(|table| table.name.clone()));
        let keys = keys.chain(lists.iter().map(|table| lc_policy::erasure_list_key(table)));
        keys.filter(|key| self.table.get(&head_row(key)).is_ok_and(|head| life_of(head.as_ref()).0)).count() as u64
    }

    /// Starts watching a key for a client.
    pub(crate) fn watch(&mut self, key: &[u8], now_ms: u64) -> WatchStamp {
        // Unreadable rows count as having no expiry, and their replacement counts as a change.
        let head = self.get(&head_row(key)).unwrap_or_default();
        self.watches.watch(key, head.as_ref(), now_ms)
    }

    fn tell_watchers(&mut self, row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        let Some((key, change)) = self.watches.change_of(row, old, new) else { return };
        if self.undoable {
            self.undo.watched.push((key, change));
        } else {
            self.watches.changed(&key, change);
        }
    }

    fn replace_row(&mut self, row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        self.progress.note();
        self.budget.spend(Budget::CHANGE_COST);
        self.tell_watchers(row, old, new);
        if let Some(tracking) = &self.tracking {
            tracking.row_changed(row, old, new);
        }
        self.range_counts.replace(row, old, new);
        let kind = RowKind::of(row);
        let (old_bytes, new_bytes) = (old.map(Bytes::as_ref), new.map(Bytes::as_ref));
        if matches!(kind, RowKind::Head | RowKind::Element) {
            self.digest.replace(row, old_bytes, new_bytes);
            if let Some(moving) = &mut self.moving {
                moving.row_changed(&self.tables, row, old, new);
            }
            if let Some(index) = &self.cache_index {
                index.changed(lc_crdt::key_of_row(row).unwrap_or_default());
            }
            self.shares.replace(&self.tables, row, old_bytes, new_bytes);
            if let Some(value) = new {
                self.bulk.written(kind, row);
                if kind == RowKind::Element {
                    self.plain_collections.element_written(row, value);
                }
            }
        }
        if !self.histories.is_empty() && kind == RowKind::Element {
            self.map_element_changed(row, old, new.is_none());
        }
        if kind == RowKind::Head {
            self.count_key(row, old, new);
            if let Some(index) = self.slot_index.as_mut().filter(|_| old.is_none()) {
                index.head_created(row);
            }
            self.may_have_locks |= KeyClass::test(head_of(row), |class| class == KeyClass::Locks);
        }
        if row.starts_with(ENDS) {
            let before = self.ends.sums().0;
            self.ends.replace(row, old.is_some(), new.is_some());
            if self.ends.sums().0 != before {
                self.databases.expiry_changed(row, new.is_some());
            }
        }
        if let Some(scrub_pass) = &mut self.scrub_pass {
            scrub_pass.replace(row, old, new);
        }
        // The node's own notes are written without being read first, and a missing key's rows may only seem absent.
        let is_new = old.is_none() && kind != RowKind::Other && self.missing.is_empty();
        match new_bytes {
            _ if self.filling => self.table.put_uncached(row, new_bytes),
            Some(value) if is_new => self.table.insert(row, value),
            _ => self.table.put_slice(row, new_bytes),
        }
    }

    fn count_key(&mut self, row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        let (old_head, new_head) = (general_head(old), general_head(new));
        let ((before, old_end), (after, new_end)) = (life(old, old_head.as_ref()), life(new, new_head.as_ref()));
        self.plain_collections.head_changed(head_of(row), old_head.as_ref(), new_head.as_ref());
        if !KeyClass::test(head_of(row), KeyClass::is_counted) {
            return;
        }
        let expired = self.ended.keys as i64;
        if self.ended.replace(row, old_end, new_end) && self.undoable {
            let lost = old_head.is_some_and(|head| has_parts(&head) && !self.ended.is_settled(&head));
            self.ended.replaced += u64::from(lost);
        }
        self.databases.head_changed(row, i64::from(after) - i64::from(before), self.ended.keys as i64 - expired);
        if let Some(created) = self.created.as_mut().filter(|created| created.len() < CREATED_MAX) {
            created.extend((after && !before && !self.filling).then(|| Bytes::copy_from_slice(head_of(row))));
        }
        self.keys = match (before, after) {
            (false, true) => self.keys + 1,
            (true, false) => self.keys.saturating_sub(1),
            _ => self.keys,
        };
    }
}

impl Rows for Records {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.progress.note();
        self.note_touched(|touched, tables| touched.row(tables, row));
        self.guard(row)?;
        let value = self.table.get(row).map_err(|error| unread(error, self.why_unreadable()))?;
        value.iter().for_each(|value| self.note_size(row, value));
        Ok(value)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.scan_within(from..to, false, &mut { u64::MAX }, visit).map(drop)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.scan_within(from..to, true, &mut { u64::MAX }, visit).map(drop)
    }

    fn scan_within(
        &self,
        range: std::ops::Range<&[u8]>,
        down: bool,
        dead_rows_left: &mut u64,
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<Option<Bytes>, RowError> {
        self.guard_all(range.start, range.end)?;
        self.note_touched(|touched, _| touched.scan(range.start));
        let allowed = self.budget.dead_rows_left().min(*dead_rows_left);
        let mut left = allowed;
        let stopped_at = self.table.visit_within(range, down, &mut left, &mut |row, value| {
            self.progress.note();
            self.note_size(row, value);
            self.budget.spend(Budget::SCANNED_ROW_COST) && visit(row, value)
        });
        *dead_rows_left -= allowed - left;
        let stopped_at = stopped_at.map_err(|error| unread(error, self.why_unreadable()))?;
        self.budget.check(Budget::DEAD_ROW_COST * (allowed - left) as i64)?;
        Ok(stopped_at)
    }

    fn replace(&mut self, row: Vec<u8>, old: Option<&Bytes>, new: Option<Bytes>) {
        self.replace_row(&row, old, new.as_ref());
        if self.undoable {
            self.undo.rows.push((row, old.cloned()));
        }
    }

    fn recent(&self, from: &[u8], to: &[u8]) -> Vec<(Vec<u8>, Bytes)> {
        self.guard_all(from, to).map(|()| self.table.recent(from, to)).unwrap_or_default()
    }

    fn key_usage(&self) -> Option<&dyn lc_crdt::KeyUsage> {
        self.cache_index.as_ref().map(|index| index as &dyn lc_crdt::KeyUsage)
    }

    fn range_counts(&self) -> Option<&RangeCounts> {
        self.missing.is_empty().then_some(&self.range_counts)
    }

    fn key_counts(&self) -> Option<[u64; 16]> {
        self.note_touched(|touched, _| touched.is_all = true);
        // The counts include the second copy of moving slots.
        let are_exact = self.locked.is_empty() && self.tables.slot_moves().running.is_none();
        are_exact.then(|| self.keys_by_database()).flatten()
    }

    fn bring(&mut self, row: Bytes, new: Bytes) {
        self.replace(row.to_vec(), None, Some(new));
    }

    fn may_have_increments(&self, key: &[u8], kind: Kind) -> bool {
        self.plain_collections.may_have_increments(key, kind)
    }

    fn may_have_locks(&self) -> bool {
        self.may_have_locks
    }

    fn has_budget(&self) -> bool {
        self.budget.is_limited()
    }

    fn charge(&self, lookups: u32) -> bool {
        self.budget.spend(i64::from(lookups) * Budget::LOOKUP_COST)
    }

    fn bulk(&mut self) -> Option<&mut dyn BulkRows> {
        self.can_remove_in_bulk().then_some(self)
    }

    fn touched(&mut self, key: Option<&[u8]>) {
        if self.undoable {
            self.undo.touched.push(key.map(key_hash));
        } else if self.listens {
            self.heard.push(key.map(key_hash));
        }
    }

    fn removed_again(&mut self, at: &Address) {
        let is_element = at.kind == Kind::List && lc_db::CopyMarker::at(at).is_none();
        if let Some(lists) = self.popped_twice.as_mut().filter(|_| is_element) {
            lists.push(at.key.clone());
        }
    }

    fn met(&mut self, at: &Address, meeting: Meeting<'_>) {
        match meeting {
            Meeting::Standing(siblings) => self.lose(at, siblings, None),
            // These siblings were recorded when they first conflicted, unless the table had another rule then.
            Meeting::Replaced { gone, named: false } => self.lose(at, gone, Some("collapse")),
            Meeting::Replaced { named: true, .. } => {}
            Meeting::Collapsed { gone, kept } => self.collapsed(at, gone, kept),
            Meeting::Document(written) => self.lose_in_document(at, written),
        }
    }
}

/// The error that a client gets for unreadable rows.
fn unread(error: lc_store::Error, why_missing: &str) -> RowError {
    match error {
        lc_store::Error::Corrupt { .. } => RowError::Corrupt(format!("{why_missing} ({error})")),
        error => super::remote_rows::row_error(error),
    }
}

/// The replica that must remove an expired key: the one that set the winning expiry.
pub(crate) fn expiry_owner(head: &Head) -> Option<ReplicaId> {
    choices_of_end(head).max_by_key(|&(at_ms, dot)| (at_ms.unwrap_or(u64::MAX), dot)).map(|(_, dot)| dot.replica)
}

/// The concurrent expiry times of a key, each with the dot of its write; `None` means no expiry.
pub(crate) fn choices_of_end(head: &Head) -> impl Iterator<Item = (Option<u64>, Dot)> + '_ {
    head.expiry_times().chain(head.orphaned_writes().map(|choice| (choice.at_ms, choice.dot)))
}

/// Stepping over this many removed rows takes a few milliseconds.
pub(crate) const DEAD_ROWS_AT_ONCE: u64 = 4096;
/// The prefix of the rows of the expiry index.
const ENDS: &[u8] = b"x";
/// Further keys of one entry get no `new` event.
const CREATED_MAX: usize = 8192;
/// Far more than a usual write changes.
const UNDO_ROWS_KEPT: usize = 1024;
pub(crate) const STANDING_ROW: &[u8] = b"m\0standing";
pub(crate) const MISSING_ROW: &[u8] = b"m\0missing";
pub(crate) const ROLLED_BACK_ROW: &[u8] = b"m\0rolled-back";
pub(crate) const PLACEHOLDERS_ROW: &[u8] = b"m\0placeholders";
pub(crate) const ADOPTED_ROW: &[u8] = b"m\0adopted";
const MISSING_ALONE: &str = "the record was lost to disk corruption, and no other region has it; restore a backup";
const MISSING: &str = "the record was lost to disk corruption and is being fetched from another region; use another \
    region, or retry shortly";
const STANDING_VERSION: u8 = 1;
