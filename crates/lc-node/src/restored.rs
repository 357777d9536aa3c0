//! Makes a data directory from a backup before the node's first start: completely or not at all.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use lc_api::erasures::ErasureList;
use lc_backup::erasures::exported;
use lc_backup::{Erased, Plan, Replay, Source, TableList, Vector, is_wanted, stored};
use lc_bucket::CLAIM_FILE;
use lc_catalogue::{Edition, Origin, Provenance, Restore, RestorePlan, RestoredWrites};
use lc_core::{NodeId, ReplicaId, VersionVector};
use lc_env::encryption::Keys;
use lc_env::{Disk, RealDisk};
use lc_policy::{Home, Shard, Table, Tables, Writers};
use lc_store::Store;

use crate::control_plane::RESTORED_TABLES;
use crate::encryption::{self, create_store, records_name};
use crate::erasure::lists::RESTORED_ERASURES;
use crate::storage::bucket::begin_restore;
use crate::{BEGINS_CLUSTER, Config, Error};

/// A restored data directory that is being filled, beside its final path. If it is dropped before [`Draft::finish`], the next attempt removes it.
pub struct Draft {
    place: PathBuf,
    source: Source,
    draft: PathBuf,
    store: Arc<dyn Store>,
    replay: Replay,
    keys: Option<Arc<dyn Keys>>,
    /// The last field, because it must be dropped after the store.
    prefix: Option<lc_bucket::Restore>,
}

/// The node that is restored.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    /// The new cluster's name.
    pub cluster: &'a str,
    /// The node's id.
    pub node_id: u16,
    /// The node's region.
    pub region: &'a str,
    /// The region of the old cluster that it replaces, usually of the same name.
    pub in_place_of: &'a str,
    /// The tables whose records are restored; all if this is empty.
    pub only: &'a [String],
    /// The erasures that are known beside the backup.
    pub erasures: &'a ErasureList,
    /// Removes the erased rows of SQL databases, which a node cannot decode, and returns their number.
    pub erase_rows: fn(&mut Replay, &Erased) -> Result<u64, String>,
    /// The tables, users and services to declare.
    pub declared: &'a Plan,
    /// The old cluster, as far as the backup records it.
    pub provenance: &'a Provenance,
    /// The edition at the time of the records. That of `provenance` may be later.
    pub edition: Edition,
    /// The placement version of a backup that does not list its failovers.
    pub placement_version: Option<u64>,
    /// The regions whose backups the tables with a home wait for.
    pub awaited: &'a BTreeSet<String>,
    /// The node's shard, unless shards stay disabled. The backup may also have keys of slots that were moving.
    pub shard: Option<&'a Shard>,
    /// How spares restore the other shards.
    pub plan: Option<&'a RestorePlan>,
    /// Whether the node begins the new cluster, although its configuration is that of a member.
    pub begins_cluster: bool,
    /// Whether keys may stay locked for a region that is left out.
    pub may_keep_locks: bool,
}

/// The result of a restore.
#[derive(Clone, Debug)]
pub struct Restored {
    /// Number of keys.
    pub keys: u64,
    /// The restored writes.
    pub vector: Vector,
    /// The number of writes that were left out because a failover discarded them.
    pub discarded: u64,
    /// Digest of the records, hexadecimal.
    pub digest: String,
    /// The node's incarnation, above every incarnation that wrote records of the backup.
    pub incarnation: u16,
    /// Tables that were not restored.
    pub left_out: Vec<String>,
    /// Whether the conflict ledger was restored; it is not if a table was left out.
    pub has_ledger: bool,
    /// The number of records and rows that were left out because they have been erased.
    pub erased: u64,
    /// The regions for which some table with a home waits.
    pub awaited: Vec<String>,
    /// The regions that are left out, although only they can unlock some keys.
    pub locking: BTreeSet<String>,
}

impl Draft {
    /// Begins a restore beside the node's data directory, which must not exist yet.
    /// `tables` are the backup's tables, as they applied in its source.
    pub fn begin(
        node: &Config,
        source: Source,
        tables: &TableList,
        keys: Option<Arc<dyn Keys>>,
    ) -> Result<Draft, Error> {
        let place = node.data_dir.as_path();
        refuse_taken(place)?;
        let draft = draft_of(place)?;
        clear(&draft, place).map_err(on(&draft))?;
        if node.bucket.is_none() && draft.exists() {
            return Err(Error::Restore(format!("{REMAINS}, and then remove {}", draft.display())));
        }
        fs::create_dir_all(&draft).and_then(|()| fs::write(draft.join(MARK), MARK_TEXT)).map_err(on(&draft))?;
        let begun = node.bucket.as_ref().map(|bucket| begin_restore(node, bucket, &draft, keys.as_ref()));
        let (prefix, store) = match begun.transpose().inspect_err(|_| drop(clear(&draft, place)))? {
            Some((prefix, store)) => (Some(prefix), store),
            None => (None, create_store(&draft.join(records_name(keys.is_some())), keys.as_ref())?),
        };
        let replay = Replay::new(store.clone(), &source, tables)?;
        Ok(Draft { place: place.to_owned(), source, draft, store, replay, keys, prefix })
    }

    /// Takes the rows and entries.
    pub fn replay(&mut self) -> &mut Replay {
        &mut self.replay
    }

    /// Whether a restore to `place` has finished, and its node has not started yet.
    pub fn is_finished(place: &Path) -> bool {
        place.join(RESTORED_TABLES).exists()
    }

    /// The directory that will become the data directory.
    pub fn directory(&self) -> &Path {
        &self.draft
    }

    /// Moves the directory to its place. Leaves out the tables that the target must not have by the declared
    /// placements, and those that it does not want.
    pub fn finish(self, target: &Target<'_>) -> Result<Restored, Error> {
        let Draft { prefix, place, source, draft, store, mut replay, keys } = self;
        let (Target { cluster, node_id, in_place_of, .. }, declared) = (*target, target.declared.tables.in_force());
        let tables = replay.tables.clone();
        // Records are in the backup by their table of that time, and may be here by their table in the new cluster.
        let is_here = |then: &Table, now: &Table| {
            source.has(then) && is_wanted(target.only, &then.name) && now.is_held_in(in_place_of)
        };
        // Tables that were never in the backup need not be removed, unless they have claimed tagged keys since.
        let is_absent = |then: &Table, now: &Table| {
            let is_elsewhere = !then.receives(&source.region) || !then.receives(&source.location);
            is_elsewhere && then.policy.hash_tags == now.policy.hash_tags
        };
        let pairs = || declared.iter().map(|now| (tables.named_or_enclosing(&now.name), now));
        let has_all = pairs().all(|(then, now)| is_here(then, now) || is_absent(then, now));
        let left_out = pairs().filter(|&(then, now)| !is_here(then, now)).map(|(_, now)| now.name.clone()).collect();
        let erased = replay.apply_erasures(target.erasures, &declared, has_all)?;
        let erased_rows = (target.erase_rows)(&mut replay, &erased).map_err(Error::Restore)?;
        let Replay { mut restoring, uncommitted, .. } = replay;
        restoring.follow_incarnation(target.provenance.incarnations.get(&node_id).copied().unwrap_or(0));
        target.provenance.discarded.iter().for_each(|range| restoring.note_rolled_back(ReplicaId(range.0), range.2));
        let keep = |key: &[u8]| {
            is_here(tables.of_key(key), declared.of_key(key))
                && !erased.keys.covers(key)
                && target.shard.is_none_or(|it| it.owns(key))
        };
        let has_foreign_keys = target.shard.map_or(Ok(false), |shard| restoring.has_keys_outside(shard))?;
        let (discarded, is_copied) = (restoring.discarded(), !has_all || erased.needs_copy || has_foreign_keys);
        let locking = locking_regions(&restoring.locked_keys()?, &declared, target)?;
        let disk = encryption::with_keys(RealDisk::open(&draft)?, keys.as_ref());
        if keys.is_some() && prefix.is_none() {
            encryption::mark(disk.as_ref())?;
        }
        let node = NodeId(node_id);
        let (identity, moment) = if !is_copied {
            restoring.finish(disk.as_ref(), cluster, node, None)?
        } else if prefix.is_some() {
            restoring.retain(&keep)?;
            restoring.finish(disk.as_ref(), cluster, node, None)?
        } else {
            // Removed rows would stay on this disk until a compaction, so the rows to keep are copied to a new store.
            let kept = create_store(&draft.join("kept"), keys.as_ref())?;
            restoring.finish(disk.as_ref(), cluster, node, Some((kept, &keep)))?
        };
        let restore = serde_json::to_vec(&declaration(&moment.vector, uncommitted, &erased.ids, target));
        disk.write_atomic(RESTORED_TABLES, &restore.map_err(|error| Error::Restore(error.to_string()))?)?;
        let list = ErasureList { erased: erased.unfinished.iter().map(exported).collect(), ..ErasureList::default() };
        disk.write_atomic(RESTORED_ERASURES, lc_api::to_json(&list).to_string().as_bytes())?;
        if let Some((prefix, store)) = prefix.zip(Some(store)) {
            prefix.finish(store, is_copied).map_err(|error| Error::Bucket(error.to_string()))?;
        } else if is_copied {
            let records = draft.join(records_name(keys.is_some()));
            fs::remove_dir_all(&records).map_err(on(&draft))?;
            fs::rename(draft.join("kept"), records).map_err(on(&draft))?;
        }
        put_in_place(&draft, &place, target.begins_cluster).map_err(on(&place))?;
        Ok(Restored {
            keys: moment.keys,
            vector: stored(&moment.vector),
            discarded,
            digest: format!("{:032x}", moment.digest),
            incarnation: identity.incarnation,
            left_out,
            has_ledger: has_all,
            erased: erased.records + erased_rows,
            awaited: awaited_by_homes(&declared, target),
            locking,
        })
    }
}

/// The region that a locked key names as its home. `None` unless its table takes the home from a segment of the key.
pub fn home_of_lock<'a>(tables: &'a Tables, key: &'a [u8]) -> Option<&'a [u8]> {
    let Writers::Home(home @ Home::Segment(_)) = &tables.of_key(key).policy.writers else { return None };
    home.of_key(key)
}

/// Only the primary in a key's home can finish its transaction.
fn locking_regions(locked: &[Vec<u8>], tables: &Tables, target: &Target<'_>) -> Result<BTreeSet<String>, Error> {
    let is_home = |region: &str, key: &[u8]| home_of_lock(tables, key) == Some(region.as_bytes());
    let is_left_out =
        |it: &&String| !target.awaited.contains(*it) && ![target.region, target.in_place_of].contains(&&***it);
    let left_out = target.provenance.regions.iter().filter(is_left_out);
    let locking = BTreeSet::from_iter(left_out.filter(|it| locked.iter().any(|key| is_home(it, key))).cloned());
    match locking.first().filter(|_| !target.may_keep_locks) {
        Some(region) => Err(Error::Restore(format!(
            "transactions across shards had locked keys whose home is {region}, and they would stay locked without that \
             region; add {region} to --wait-for, or pass --allow-partial-transactions"
        ))),
        None => Ok(locking),
    }
}

fn awaited_by_homes(tables: &Tables, target: &Target<'_>) -> Vec<String> {
    let is_needed =
        |region: &&String| tables.iter().any(|it| it.policy.writers != Writers::Any && it.is_held_in(region));
    target.awaited.iter().filter(is_needed).cloned().collect()
}

/// What the restored node tells the catalogue at its first start.
fn declaration(vector: &VersionVector, mut uncommitted: Vector, erasures: &[u64], target: &Target<'_>) -> Restore {
    let mut used: BTreeMap<u16, u16> = target.provenance.incarnations.clone();
    for (replica, _) in vector.iter() {
        let highest = used.entry(replica.node().0).or_default();
        *highest = replica.incarnation().max(*highest);
    }
    let discarded = target.provenance.discarded.clone();
    // The restore has left out the writes after its time, and those that it knows to be discarded.
    uncommitted.retain(|replica, seq| {
        *seq = vector.get(ReplicaId(*replica)).min(*seq);
        !discarded.iter().any(|entries| entries.include(*replica, *seq))
    });
    let tables = target.declared.tables.declarations();
    let has_homes = tables.iter().any(|table| table.policy.writers != Writers::Any);
    let origin = Origin {
        writes: RestoredWrites { node: target.node_id, vector: stored(vector) },
        uncommitted,
        discarded,
        placement_version: target.placement_version.filter(|_| has_homes),
        table_names: None,
        erasures: erasures.iter().copied().take(Origin::ERASURES_MAX).collect(),
        region: target.region.to_owned(),
        awaited: target.awaited.clone(),
        edition: target.provenance.edition,
        records_edition: Some(target.edition).filter(|edition| *edition != target.provenance.edition),
        clusters: target.provenance.clusters.clone(),
        is_shard: target.shard.is_some_and(|shard| *shard != Shard::whole()),
    };
    let Target { region, in_place_of, .. } = *target;
    let (mut access, mut setup) = (target.declared.access.clone(), target.declared.setup.clone());
    access.directory.rename_region(in_place_of, region);
    setup.services.values_mut().for_each(|service| service.rename_region(in_place_of, region));
    Restore {
        access,
        setup,
        origin: Some(origin),
        shard: target.shard.cloned(),
        plan: target.plan.cloned().map(Box::new),
        merged: None,
        incarnations: used.into_iter().map(|(node, incarnation)| (node, incarnation.saturating_add(1))).collect(),
        tables: tables.into_iter().map(|table| table.renamed(in_place_of, region)).collect(),
        replaces: (in_place_of != region).then(|| (in_place_of.to_owned(), region.to_owned())),
    }
}

/// Removes the remains of a failed restore to `place`. Fails if its records may still be in a bucket.
pub fn discard_draft(place: &Path) -> Result<(), Error> {
    let draft = draft_of(place)?;
    clear(&draft, place).map_err(on(&draft))?;
    if draft.exists() { Err(Error::Restore(REMAINS.to_owned())) } else { Ok(()) }
}

fn put_in_place(draft: &Path, place: &Path, begins_cluster: bool) -> io::Result<()> {
    let has_marker = place.join(BEGINS_CLUSTER).try_exists()?;
    if begins_cluster || has_marker {
        let text = if has_marker { b"".as_slice() } else { NEW_CLUSTER_TEXT };
        let written = RealDisk::open(draft).and_then(|disk| disk.write_atomic(BEGINS_CLUSTER, text));
        written.map_err(io::Error::other)?;
    }
    fs::remove_file(draft.join(MARK))?;
    File::open(draft)?.sync_all()?;
    if has_marker {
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

/// Removes the draft of an interrupted restore to `place`, and nothing else. Its claim to a prefix stays, so that the
/// next attempt may clear that. Can be repeated after a crash.
fn clear(draft: &Path, place: &Path) -> io::Result<()> {
    if !draft.exists() {
        return Ok(());
    }
    let entries = fs::read_dir(draft)?.collect::<io::Result<Vec<_>>>()?;
    if !entries.is_empty() && !draft.join(MARK).exists() {
        // The mark is removed just before the final rename.
        if !Draft::is_finished(draft) {
            return Err(io::Error::other("it already exists and was not created by a restore; move it away first"));
        }
        fs::write(draft.join(MARK), MARK_TEXT)?;
    }
    if fs::read(draft.join(BEGINS_CLUSTER)).is_ok_and(|text| text != NEW_CLUSTER_TEXT) {
        fs::create_dir_all(place)?;
        File::create(place.join(BEGINS_CLUSTER))?.sync_all()?;
    }
    for entry in entries.iter().filter(|it| it.file_name() != MARK && it.file_name() != CLAIM_FILE) {
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    if draft.join(CLAIM_FILE).exists() { Ok(()) } else { fs::remove_dir_all(draft) }
}

fn on(path: &Path) -> impl Fn(io::Error) -> Error {
    let path = path.display().to_string();
    move |error| Error::Restore(format!("{path}: {error}"))
}

/// File that marks a draft directory, which a later restore may remove.
const MARK: &str = "restore-draft";
const MARK_TEXT: &str = "Made by `lightcone restore`, which was interrupted if this is still here.\n";
/// The content of [`BEGINS_CLUSTER`] unless the data directory had that file, which a failed restore must give back.
const NEW_CLUSTER_TEXT: &[u8] = b"Made by `lightcone restore`.\n";
const REMAINS: &str = "the bucket may keep the records of an unfinished restore, including erased ones. Repeat that \
    restore, or delete its prefix with `lightcone bucket delete`";
