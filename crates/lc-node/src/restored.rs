//! Makes a data directory from a backup before the node's first start: completely or not at all.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Hlc, Level, NodeId, ReplicaId};
use lc_env::RealDisk;
use lc_member::{BackupMoment, Restoring};
use lc_policy::{Placement, Policy, Table, Tables};
use lc_store::{FjallOptions, FjallStore, Store};
use serde_json::Value;

use crate::{BEGINS_CLUSTER, Error};

/// A restored data directory that is being filled, beside its final path. If it is dropped before [`Draft::finish`], the next attempt removes it.
pub struct Draft {
    place: PathBuf,
    /// The region in which the backup was made.
    made_in: String,
    draft: PathBuf,
    store: Arc<dyn Store>,
    restoring: Restoring,
    tables: Arc<Tables>,
}

/// The result of a restore.
#[derive(Clone, Debug)]
pub struct Restored {
    /// Number of keys.
    pub keys: u64,
    /// Digest of the records, hexadecimal.
    pub digest: String,
    /// The node's incarnation, above every incarnation that wrote records of the backup.
    pub incarnation: u16,
    /// Tables that were not restored.
    pub left_out: Vec<String>,
    /// Whether the conflict ledger was restored; it is not if a table was left out.
    pub has_ledger: bool,
}

/// A table that the node would begin without, although its region is to have the records or the backup has them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lacking {
    /// Its name.
    pub table: String,
    /// The table's placement.
    pub placement: String,
    /// The backup has the table's records, but the region must not have them; otherwise the other way round.
    pub is_in_backup: bool,
}

/// The tables that a node in `region` would lack after restoring a backup made in `made_in` with these tables. If `only` is not empty, just its tables are
/// considered.
pub fn lacking(tables: &Value, made_in: &str, region: &str, only: &[String]) -> Result<Vec<Lacking>, Error> {
    let tables = tables_of(tables)?;
    let expected = tables.iter().filter(|table| only.is_empty() || only.contains(&table.name));
    // A table that neither region may have is not missed.
    let lacking = expected.filter(|table| table.is_held_in(made_in) != table.is_held_in(region));
    let lacking = lacking.map(|table| Lacking {
        table: table.name.clone(),
        placement: table.policy.placement.to_string(),
        is_in_backup: table.is_held_in(made_in),
    });
    Ok(lacking.collect())
}

/// The tables without records in a backup made in `region`, because they are placed elsewhere.
pub fn placed_elsewhere(tables: &Value, region: &str) -> Result<Vec<String>, Error> {
    let tables = tables_of(tables)?;
    Ok(tables.iter().filter(|table| !table.is_held_in(region)).map(|table| table.name.clone()).collect())
}

impl Draft {
    /// Begins a restore beside `place`, which must not exist yet. `tables` are the backup's tables, as they applied in `region`.
    pub fn begin(place: &Path, region: &str, tables: &Value) -> Result<Draft, Error> {
        refuse_taken(place)?;
        let draft = draft_of(place)?;
        let tables = Arc::new(tables_of(tables)?);
        clear(&draft)?;
        fs::create_dir_all(&draft).and_then(|()| fs::write(draft.join(MARK), MARK_TEXT)).map_err(on(&draft))?;
        let store: Arc<dyn Store> = Arc::new(FjallStore::open(&draft.join("records"), &FjallOptions::default())?);
        let restoring = Restoring::new(store.clone(), region, tables.clone())?;
        Ok(Draft { place: place.to_owned(), made_in: region.to_owned(), draft, store, restoring, tables })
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
        Ok(self.restoring.entry(entry)?)
    }

    /// Ends the entries of one backup, and checks the records against its moment.
    pub fn entries_end(&mut self, moment: &Value) -> Result<(), Error> {
        let level = moment["level"].as_u64().and_then(|level| level.try_into().ok()).map_or(Level::FIRST, Level);
        if level > Level::NEWEST {
            let (level, newest) = (level.0, Level::NEWEST.0);
            return Err(Error::Restore(format!(
                "the backup has records of format level {level}; this release reads up to {newest}"
            )));
        }
        self.restoring.needs(level);
        Ok(self.restoring.entries_end(&moment_of(moment)?)?)
    }

    /// Moves the directory to its place, for node `node_id` that replaces `region` of the backup. Leaves out the tables that the region must not have by the
    /// backup's placements, and, if `only` is not empty, all tables that it does not list.
    pub fn finish(self, cluster: &str, node_id: u16, region: &str, only: &[String]) -> Result<Restored, Error> {
        let Draft { place, made_in, draft, store, restoring, tables } = self;
        let wanted = |table: &Table| table.is_held_in(region) && (only.is_empty() || only.contains(&table.name));
        // Tables that were never in the backup need not be removed.
        let has_all = tables.iter().all(|table| wanted(table) || !table.receives(&made_in));
        let is_here = |table: &Table| wanted(table) && table.is_held_in(&made_in);
        let left_out = tables.iter().filter(|table| !is_here(table)).map(|table| table.name.clone()).collect();
        let keep = |key: &[u8]| wanted(tables.of_key(key));
        let disk = RealDisk::open(&draft)?;
        let node = NodeId(node_id);
        let (identity, moment) = if has_all {
            restoring.finish(&disk, cluster, node, None)?
        } else {
            // Removed rows would stay on this disk until a compaction, so the rows to keep are copied to a new store.
            let kept: Arc<dyn Store> = Arc::new(FjallStore::open(&draft.join("kept"), &FjallOptions::default())?);
            restoring.finish(&disk, cluster, node, Some((kept, &keep)))?
        };
        drop((store, disk));
        if !has_all {
            fs::remove_dir_all(draft.join("records")).map_err(on(&draft))?;
            fs::rename(draft.join("kept"), draft.join("records")).map_err(on(&draft))?;
        }
        keep_beginning(&draft, &place).and_then(|()| put_in_place(&draft, &place)).map_err(on(&place))?;
        Ok(Restored {
            keys: moment.keys,
            digest: format!("{:032x}", moment.digest),
            incarnation: identity.incarnation,
            left_out,
            has_ledger: has_all,
        })
    }
}

/// Removes the remains of an interrupted restore to `place`.
pub fn discard_draft(place: &Path) -> Result<(), Error> {
    clear(&draft_of(place)?)
}

/// A node that begins a cluster does so with the restored records.
fn keep_beginning(draft: &Path, place: &Path) -> io::Result<()> {
    match fs::copy(place.join(BEGINS_CLUSTER), draft.join(BEGINS_CLUSTER)) {
        Ok(_) => File::open(draft.join(BEGINS_CLUSTER))?.sync_all(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

fn put_in_place(draft: &Path, place: &Path) -> io::Result<()> {
    fs::remove_file(draft.join(MARK))?;
    File::open(draft)?.sync_all()?;
    if draft.join(BEGINS_CLUSTER).exists() {
        fs::remove_file(place.join(BEGINS_CLUSTER))?;
    }
    // `rename` replaces an empty directory and nothing else, in one step.
    fs::rename(draft, place)?;
    File::open(parent_of(place))?.sync_all()
}

fn refuse_taken(place: &Path) -> Result<(), Error> {
    match fs::read_dir(place) {
        Ok(mut entries) => match entries.find(|entry| !entry.as_ref().is_ok_and(|at| at.file_name() == BEGINS_CLUSTER))
        {
            None => Ok(()),
            Some(_) => Err(Error::Restore(format!(
                "the data directory {} is not empty; move it away first, because a restore creates a new one",
                place.display()
            ))),
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(on(place)(error)),
    }
}

fn draft_of(place: &Path) -> Result<PathBuf, Error> {
    let name = place
        .file_name()
        .ok_or_else(|| Error::Restore(format!("{} is not a valid directory name", place.display())))?;
    let mut name = name.to_owned();
    name.push(".draft");
    Ok(parent_of(place).join(name))
}

fn parent_of(place: &Path) -> &Path {
    place.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Removes a draft of an interrupted restore, and nothing else.
fn clear(draft: &Path) -> Result<(), Error> {
    if !draft.exists() {
        return Ok(());
    }
    if !draft.join(MARK).exists() {
        return Err(Error::Restore(format!(
            "{} already exists and was not created by a restore; move it away first",
            draft.display()
        )));
    }
    fs::remove_dir_all(draft).map_err(on(draft))
}

fn on(path: &Path) -> impl Fn(io::Error) -> Error {
    let path = path.display().to_string();
    move |error| Error::Restore(format!("{path}: {error}"))
}

fn tables_of(listed: &Value) -> Result<Tables, Error> {
    let wrong = |what: &str| Error::Restore(format!("invalid tables in the backup: {what}"));
    let mut tables = Vec::new();
    for listed in listed.as_array().ok_or_else(|| wrong("not a list"))? {
        let name = listed["name"].as_str().ok_or_else(|| wrong("a table has no name"))?.to_owned();
        let policy: Policy =
            serde_json::from_value(listed["policy"].clone()).map_err(|error| wrong(&format!("{name}: {error}")))?;
        let number = |member: &str| listed[member].as_u64().unwrap_or(0);
        let target: Option<Placement> =
            serde_json::from_value(listed["target"].clone()).map_err(|error| wrong(&format!("{name}: {error}")))?;
        let (version, placement_version) = (number("version"), number("placement_version"));
        tables.push(Table { name, version, policy, placement_version, target });
    }
    Ok(Tables::new(0, tables))
}

/// Parses a moment from a backup's manifest.
fn moment_of(told: &Value) -> Result<BackupMoment, Error> {
    let wrong = || Error::Restore("the backup's manifest has missing or invalid times".to_owned());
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

/// File that marks a draft directory, which a later restore may remove.
const MARK: &str = "restore-draft";
const MARK_TEXT: &str = "Made by `lightcone restore`, which was interrupted if this is still here.\n";
