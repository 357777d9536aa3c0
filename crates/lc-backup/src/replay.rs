//! Fills a store with the rows of a backup and the entries after them, and checks the result against their source.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_api::erasures::ErasureList;
use lc_core::{Hlc, Level, NodeId, Numbering, ReplicaId};
use lc_member::{BackupMoment, Erased, Reached, Restoring};
use lc_policy::Tables;
use lc_store::Store;
use serde::Deserialize;
use serde_json::Value;

use crate::erasures::imported;
use crate::{Checkpoint, Definitions, Error, Source, TableList, Vector, vector_of};

/// Takes a backup in its order: rows, their end, entries, their end. After an error its store is of no use.
pub struct Replay {
    /// The records so far.
    pub restoring: Restoring,
    /// The tables as they applied in the source.
    pub tables: Arc<Tables>,
    /// The source's last uncommitted writes at the latest moment that was read.
    pub uncommitted: Vector,
    /// Entries that wait for more, so that their rows are fetched together.
    entries: Vec<Bytes>,
}

impl Replay {
    /// Begins to fill an empty store.
    pub fn new(store: Arc<dyn Store>, source: &Source, tables: &TableList) -> Result<Replay, Error> {
        let tables = Arc::new(tables.in_force());
        let restoring = Restoring::new(store, &source.region, tables.clone())?;
        Ok(Replay { restoring, tables, uncommitted: Vector::new(), entries: Vec::new() })
    }

    /// Adds a row.
    pub fn row(&mut self, key: &Bytes, value: &Bytes) -> Result<(), Error> {
        Ok(self.restoring.row(key, value)?)
    }

    /// Ends the rows, and checks them against the backup's moment.
    pub fn rows_end(&mut self, moment: &Value) -> Result<(), Error> {
        Ok(self.restoring.rows_end(&moment_of(moment)?)?)
    }

    /// Adds an entry.
    pub fn entry(&mut self, entry: Bytes) -> Result<(), Error> {
        let is_large = entry.len() > WAITING_ENTRY_BYTES_MAX;
        self.entries.push(entry);
        if is_large || self.entries.len() >= WAITING_ENTRIES_MAX { self.replay() } else { Ok(()) }
    }

    fn replay(&mut self) -> Result<(), Error> {
        Ok(self.restoring.entries(std::mem::take(&mut self.entries))?)
    }

    /// The writes that are restored so far.
    pub fn vector(&mut self) -> Result<Vector, Error> {
        self.replay().map(|()| crate::stored(self.restoring.applied()))
    }

    /// Ends the entries of one backup, and checks the records against its moment.
    pub fn entries_end(&mut self, moment: &Value) -> Result<(), Error> {
        self.replay()?;
        let level = moment["level"].as_u64().and_then(|level| level.try_into().ok()).map_or(Level::FIRST, Level);
        self.needs(level)?;
        let end = moment_of(moment)?;
        let uncommitted = Option::<Vector>::deserialize(&moment["uncommitted"]);
        self.uncommitted =
            uncommitted.map_err(|error| Error::Invalid(format!("uncommitted: {error}")))?.unwrap_or_default();
        // Releases c1fe62a and 9eb22f9 do not name their numbering, but no node above 63 exists at their levels.
        let has_high_id = end.vector.iter().any(|(id, _)| Numbering::Standard.decode(id).0.0 > NodeId::SHORT_MAX);
        if moment["legacy_numbering"] == true || level < Level::HANDOVER && has_high_id {
            Numbering::Legacy.adopt();
        }
        Ok(self.restoring.entries_end(&end)?)
    }

    /// Makes this a restore from an archive, which leaves out discarded writes and the entries from `before_ms` on.
    pub fn stop_at(&mut self, before_ms: Option<u64>, definitions: &Definitions) -> Result<(), Error> {
        let tables = self.tables.as_ref().clone().with_homes(definitions.discards.homes());
        self.restoring.stop_at(before_ms, Arc::new(tables.at_level(Level(definitions.level))));
        if definitions.legacy_numbering {
            Numbering::Legacy.adopt();
        }
        self.needs(Level(definitions.level))
    }

    /// After [`Replay::stop_at`], also leaves out the entries that rely on more than these shards have.
    pub fn stay_within(&mut self, shards: BTreeMap<u16, Reached>) {
        self.restoring.stay_within(shards);
    }

    /// Ends the rows of an archive's snapshot, and checks them if their digest is known.
    pub fn snapshot_end(&mut self, checkpoint: &Checkpoint) -> Result<(), Error> {
        match checkpoint.digest {
            Some(_) => Ok(self.restoring.rows_end(&moment_at(checkpoint)?)?),
            None => Ok(self.restoring.rows_end_unchecked(&moment_at(checkpoint)?)?),
        }
    }

    /// Checks the records after a segment of an archive's log, if they can be compared with the source's.
    pub fn segment_end(&mut self, checkpoint: &Checkpoint) -> Result<(), Error> {
        self.replay()?;
        // A segment that ends in the middle of an upload has only a vector.
        if checkpoint.hlc > 0 {
            self.uncommitted.clone_from(&checkpoint.uncommitted);
        }
        match checkpoint.digest {
            Some(_) => Ok(self.restoring.check_if_at(&moment_at(checkpoint)?)?),
            None => Ok(()),
        }
    }

    fn needs(&mut self, level: Level) -> Result<(), Error> {
        if level > Level::NEWEST {
            let (level, newest) = (level.0, Level::NEWEST.0);
            return Err(Error::Invalid(format!(
                "the backup has records of format level {level}; this release reads up to {newest}"
            )));
        }
        // Earlier releases cannot read the file with the restored tables.
        self.restoring.needs(level.max(Level::LIFECYCLE));
        Ok(())
    }

    /// Finds the erasures that the records lack. See [`Restoring::apply_erasures`].
    pub fn apply_erasures(&mut self, list: &ErasureList, declared: &Tables, has_all: bool) -> Result<Erased, Error> {
        Ok(self.restoring.apply_erasures(&imported(list).map_err(Error::Invalid)?, declared, has_all)?)
    }
}

fn moment_at(checkpoint: &Checkpoint) -> Result<BackupMoment, Error> {
    let (digest, keys) = checkpoint.digest.as_ref().map_or(("0", 0), |(digest, keys)| (digest, *keys));
    let digest = u128::from_str_radix(digest, 16).map_err(|error| Error::Invalid(format!("digest: {error}")))?;
    let (vector, hlc) = (vector_of(&checkpoint.vector), Hlc(checkpoint.hlc));
    Ok(BackupMoment { vector, digest, keys, hlc, ..BackupMoment::default() })
}

/// Parses a moment from a backup's manifest.
fn moment_of(told: &Value) -> Result<BackupMoment, Error> {
    let wrong = || Error::Invalid("the backup's manifest has missing or invalid times".to_owned());
    let mut moment = BackupMoment {
        digest: told["digest"].as_str().and_then(|hex| u128::from_str_radix(hex, 16).ok()).ok_or_else(wrong)?,
        keys: told["keys"].as_u64().ok_or_else(wrong)?,
        hlc: Hlc(told["hlc"].as_u64().ok_or_else(wrong)?),
        ..BackupMoment::default()
    };
    for (replica, seq) in told["vector"].as_object().ok_or_else(wrong)? {
        let replica = replica.parse().map_err(|_| wrong())?;
        moment.vector.raise(ReplicaId(replica), seq.as_u64().filter(|seq| *seq > 0).ok_or_else(wrong)?);
    }
    Ok(moment)
}

const WAITING_ENTRIES_MAX: usize = 256;
const WAITING_ENTRY_BYTES_MAX: usize = 64 << 10;
