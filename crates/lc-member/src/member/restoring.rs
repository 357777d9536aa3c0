//! A data directory made from a backup: the rows, the entries after them, and an identity that no node has had.

mod cut;
pub(crate) mod erasures;
mod in_bucket;
mod locks;
mod maps;
pub(crate) mod references;
mod replies;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Level, NodeId, Numbering, ReplicaId, VersionVector};
use lc_crdt::{Entry, RowKind, Rows, head_of, head_span};
use lc_env::Disk;
use lc_policy::{Shard, Tables};
use lc_store::{RowTable, Store, TableOptions, Trailer};

use self::cut::{Cut, Verdict};
use self::references::Reached;
use super::backup::{BackupMoment, is_copied, is_ledger};
use super::failover::rollback::{ROLLBACK_ROW, Rollback};
use super::opening::replay_one;
use super::state_transfer::ranges::Ranges;
use super::storage::missing::key_of_any;
use super::storage::records::{Records, Standing};
use crate::ledger::Ledger;
use crate::placement::encoded;
use crate::{Error, Identity};

/// Another store, and a choice of the keys that go there.
pub type Elsewhere<'a> = (Arc<dyn Store>, &'a dyn Fn(&[u8]) -> bool);

/// Takes a backup in, in its order: rows, [`Restoring::rows_end`], entries, [`Restoring::entries_end`]; then [`Restoring::finish`]. After an error the
/// data that it has written is of no use.
pub struct Restoring {
    records: Records,
    ledger: Ledger,
    standing: Standing,
    /// The region of the backup.
    region: String,
    entries: u64,
    /// Empty, because no records come by state transfer.
    ranges: Ranges,
    level: Level,
    /// Set for a point-in-time restore, with the tables that name the discarded writes.
    cut: Option<(Cut, Arc<Tables>)>,
    /// The time of the last write before the replayed entries, Unix ms.
    rows_ms: u64,
    /// The highest incarnation that the node's id is known to have had.
    used_incarnation: u16,
    /// Whether a copy of the records includes the conflict ledger.
    copies_ledger: bool,
    /// Set if only the keys with this prefix are wanted. Digests then cannot be checked.
    prefix: Option<Vec<u8>>,
    /// For each replica, the end of its last discarded range that the records are known to lack.
    rolled_back: VersionVector,
}

impl Restoring {
    /// Fills an empty store with the records that a node of `region` had under these tables.
    pub fn new(store: Arc<dyn Store>, region: &str, tables: Arc<Tables>) -> Result<Restoring, Error> {
        let (records, standing) = Records::open(RowTable::new(store, &table_options()), region, tables)?;
        let ranges = Ranges::open(&records, NodeId(0), 0)?;
        let (ledger, region, level) = (Ledger::default(), region.to_owned(), Level::FIRST);
        Ok(Restoring {
            records,
            ledger,
            standing,
            region,
            entries: 0,
            ranges,
            level,
            cut: None,
            rows_ms: 0,
            used_incarnation: 0,
            copies_ledger: false,
            prefix: None,
            rolled_back: VersionVector::new(),
        })
    }

    /// The records are of a cluster of this level.
    pub fn needs(&mut self, level: Level) {
        self.level = self.level.max(level);
    }

    /// The node's id had this incarnation in the old cluster, even if it wrote nothing then.
    pub fn follow_incarnation(&mut self, incarnation: u16) {
        self.used_incarnation = incarnation;
    }

    /// The source knew of this replica's discarded ranges up to `upto`, so the records lack their writes. Without the
    /// journal, a node that rejoins the same cluster could not tell that, and would fetch all records.
    pub fn note_rolled_back(&mut self, replica: ReplicaId, upto: u64) {
        self.rolled_back.raise(replica, upto);
    }

    /// Leaves out the entries from `before_ms` on, and the writes that `tables` lists as discarded by a failover.
    pub fn stop_at(&mut self, before_ms: Option<u64>, tables: Arc<Tables>) {
        self.cut = Some((Cut::before(before_ms), tables));
    }

    /// After [`Restoring::stop_at`], also leaves out the entries that rely on more than these shards have.
    pub fn stay_within(&mut self, shards: BTreeMap<u16, Reached>) {
        self.cut = self.cut.take().map(|(cut, tables)| (cut.within(shards), tables));
    }

    /// After [`Restoring::stop_at`], also leaves out every key that lacks this prefix.
    pub fn keep_only(&mut self, prefix: Vec<u8>) {
        self.prefix = Some(prefix);
    }

    /// The writes that are restored so far.
    pub fn applied(&self) -> &VersionVector {
        &self.standing.applied
    }

    /// The number of entries of which a failover discarded ops.
    pub fn discarded(&self) -> u64 {
        self.cut.as_ref().map_or(0, |(cut, _)| cut.discarded())
    }

    /// Takes a row. Writes to the store now and then.
    pub fn row(&mut self, key: &Bytes, value: &Bytes) -> Result<(), Error> {
        if !is_copied(key) {
            return Err(wrong("the backup contains a row of a kind that is never backed up"));
        }
        if self.prefix.as_ref().is_none_or(|prefix| key_of_any(key).is_some_and(|key| key.starts_with(prefix))) {
            put(&mut self.records, key, value);
        }
        flush_if_large(&mut self.records)
    }

    /// All rows came. Checks that they are those of this moment.
    pub fn rows_end(&mut self, moment: &BackupMoment) -> Result<(), Error> {
        self.check(moment, "the rows")?;
        self.rows_end_unchecked(moment)
    }

    /// Like [`Restoring::rows_end`], for rows whose digest is unknown because some tables were left out.
    pub fn rows_end_unchecked(&mut self, moment: &BackupMoment) -> Result<(), Error> {
        self.standing.applied = moment.vector.clone();
        (self.standing.hlc, self.rows_ms) = (moment.hlc, moment.hlc.ms());
        self.ledger = Ledger::open(&self.records.table)?;
        Ok(())
    }

    /// Takes an entry; one that the rows contain already is passed over.
    pub fn entry(&mut self, mut entry: Bytes) -> Result<(), Error> {
        if let Some((cut, tables)) = &mut self.cut {
            let decoded = Entry::decode(entry.clone());
            let decoded = decoded.map_err(|source| Error::Malformed { what: "journal entry", source })?;
            if self.standing.applied.covers(decoded.dot) {
                return Ok(());
            }
            let mut kept = match cut.judge(&decoded, tables) {
                Verdict::Whole => self.prefix.is_some().then(|| decoded.ops.clone()),
                Verdict::Partly(ops) => Some(ops),
                Verdict::LeftOut => return Ok(()),
            };
            if let Some((ops, prefix)) = kept.as_mut().zip(self.prefix.as_ref()) {
                ops.retain(|op| op.key().is_some_and(|key| key.starts_with(prefix)));
            }
            if let Some(ops) = kept {
                (_, entry) = encoded(Entry { ops, ..decoded });
            }
        }
        let Restoring { region, records, ledger, standing, entries, ranges, .. } = self;
        replay_one(region, records, ledger, standing, entry, entries, ranges)?;
        flush_if_large(&mut self.records)
    }

    /// All entries of a backup came. Checks that the state is that of this moment; an increment's entries may follow.
    pub fn entries_end(&mut self, moment: &BackupMoment) -> Result<(), Error> {
        if self.standing.applied != moment.vector {
            return Err(wrong(&format!(
                "the entries end at {}, and the backup was made at {}",
                self.standing.applied, moment.vector
            )));
        }
        self.standing.hlc = self.standing.hlc.max(moment.hlc);
        self.check(moment, "the rows after replaying all entries")
    }

    /// Checks the records against a moment of the source, if they have exactly the writes of that moment.
    pub fn check_if_at(&self, moment: &BackupMoment) -> Result<(), Error> {
        let is_at = self.standing.applied == moment.vector && self.discarded() == 0;
        if is_at { self.check(moment, "the rows after replaying the log") } else { Ok(()) }
    }

    /// The keys that transactions of other shards have locked for a write.
    pub fn locked_keys(&self) -> Result<Vec<Vec<u8>>, Error> {
        Ok(locks::keys_locked_across_shards(&self.records)?)
    }

    /// Whether the records have keys of other shards, as they do while slots move.
    pub fn has_keys_outside(&self, shard: &Shard) -> Result<bool, Error> {
        let ((from, to), mut is_found) = (head_span(0), false);
        if !shard.slots.is_all() {
            self.records.scan(&from, &to, &mut |row, _| {
                is_found = !shard.owns(head_of(row));
                !is_found
            })?;
        }
        Ok(is_found)
    }

    fn check(&self, moment: &BackupMoment, what: &str) -> Result<(), Error> {
        let found = (self.records.digest.0, self.records.keys);
        if self.prefix.is_none() && found != (moment.digest, moment.keys) {
            return Err(wrong(&format!(
                "{what} have digest {:032x} and {} keys, and the node had {:032x} and {} keys",
                found.0, found.1, moment.digest, moment.keys
            )));
        }
        Ok(())
    }

    fn keeps(&self, row: &[u8], keep: &dyn Fn(&[u8]) -> bool) -> bool {
        if is_ledger(row) { self.copies_ledger } else { key_of_any(row).is_some_and(keep) }
    }

    /// Makes a node's data directory of the restored records. With `elsewhere` they go to another store, and only those of the chosen keys. `disk` gets an
    /// identity that no earlier write has, and an empty journal. Returns the identity and the moment that the node begins with.
    pub fn finish(
        mut self,
        disk: &dyn Disk,
        cluster: &str,
        node: NodeId,
        elsewhere: Option<Elsewhere<'_>>,
    ) -> Result<(Identity, BackupMoment), Error> {
        locks::retain(&mut self.records, lc_db::outlives_restore)?;
        if let Some((store, keep)) = elsewhere {
            flush(&mut self.records, None)?;
            self.records = copied(&self, store, keep)?;
        }
        if !self.rolled_back.is_empty() {
            self.records.table.put(Bytes::from_static(ROLLBACK_ROW), Some(Rollback::restored_row(&self.rolled_back)));
        }
        let standing =
            Standing { digest: self.records.digest, keys: self.records.keys, databases: None, ..self.standing };
        flush(&mut self.records, Some(&standing))?;
        let incarnation = unused_incarnation(&standing.applied, node, self.used_incarnation)?;
        let identity = Identity { level: self.level, ..Identity::new(cluster, node, incarnation) };
        identity.write(disk)?;
        let before: BTreeMap<u16, u64> = standing.applied.iter().map(|(replica, seq)| (replica.0, seq)).collect();
        lc_journal::begin_after(disk, &before)?;
        let moment = BackupMoment {
            vector: standing.applied,
            position: standing.position,
            digest: standing.digest.0,
            keys: standing.keys,
            hlc: standing.hlc,
            ..BackupMoment::default()
        };
        Ok((identity, moment))
    }
}

/// The incarnation above every one of the node that wrote anything, because a dot is never used twice. It is never 0,
/// like that of every node in a restored cluster.
fn unused_incarnation(vector: &VersionVector, node: NodeId, known: u16) -> Result<u16, Error> {
    let numbering = Numbering::of_process();
    if numbering == Numbering::Legacy && node.0 > NodeId::SHORT_MAX {
        return Err(wrong("the backup's cluster reinitialized a node more than 511 times; choose a node id up to 63"));
    }
    let used = vector.iter().filter(|(replica, _)| replica.node() == node).map(|(replica, _)| replica.incarnation());
    let incarnation = used.fold(known, u16::max).saturating_add(1);
    if incarnation > numbering.incarnation_max(node) {
        return Err(wrong(&format!("node id {} has been used {incarnation} times; choose another node id", node.0)));
    }
    Ok(incarnation)
}

/// Copies the records of the chosen keys into another store. The conflict ledger stays behind if a table
/// does, because it may quote that table.
fn copied(restoring: &Restoring, store: Arc<dyn Store>, keep: &dyn Fn(&[u8]) -> bool) -> Result<Records, Error> {
    let Restoring { records: from, region, .. } = restoring;
    let (mut to, _) = Records::open(RowTable::new(store, &table_options()), region, from.tables.clone())?;
    for row in from.table.scan(&[FIRST_ROW], None) {
        let (key, value) = row?;
        if is_copied(&key) && restoring.keeps(&key, keep) {
            put(&mut to, &key, &value);
            flush_if_large(&mut to)?;
        }
    }
    Ok(to)
}

fn put(records: &mut Records, key: &Bytes, value: &Bytes) {
    // Copied, because the value that was read is a slice of a whole file.
    let value = Bytes::copy_from_slice(value);
    match RowKind::of(key) {
        RowKind::Other => records.table.put(Bytes::copy_from_slice(key), Some(value)),
        _ => records.replace(key.to_vec(), None, Some(value)),
    }
}

fn flush_if_large(records: &mut Records) -> Result<(), Error> {
    if records.table.dirty_bytes() < DIRTY_BYTES_MAX { Ok(()) } else { flush(records, None) }
}

fn flush(records: &mut Records, standing: Option<&Standing>) -> Result<(), Error> {
    if let Some(job) = records.table.begin_flush(standing.map_or_else(Vec::new, |standing| standing.rows(&Vec::new())))
    {
        records.table.finish_flush(job.run())?;
    }
    Ok(())
}

fn wrong(why: &str) -> Error {
    Error::Backup { why: why.to_owned() }
}

/// Every row is read or written about once, so nothing is gained by keeping many.
fn table_options() -> TableOptions {
    TableOptions { cache_bytes: 16 << 20, hash_seed: 0 }
}

const FIRST_ROW: u8 = 0;
const DIRTY_BYTES_MAX: usize = 64 << 20;
