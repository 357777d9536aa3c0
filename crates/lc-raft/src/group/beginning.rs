//! Groups that were reinitialized, because most of their members are lost for good.
//!
//! One member continues alone from its own log, and the other remaining members follow it. Lost members may come back with the old log, which does not tell
//! them that they are outvoted. So each new beginning has a random number, which every frame bears from then on: members ignore frames of other
//! beginnings.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_varint};
use lc_env::Disk;
use openraft::{EntryPayload, RaftLogReader};

use super::{in_turn, newcomer};
use crate::log::Log;
use crate::snapshots::Snapshots;
use crate::type_config::{LogId, Members, Snapshot, SnapshotMeta, StoredMembers};
use crate::{Error, Machine, PrefixedDisk, Settings};

/// The group's new beginnings: a random number for each, the latest last. The first beginning has no number. A group that was reinitialized from another
/// one has the other's lineage and one number more.
pub(super) type Lineage = Vec<u64>;

/// The lineage of the group that these bytes describe.
pub(super) fn lineage_of(bytes: &Bytes) -> Option<Lineage> {
    Beginning::decode(bytes.clone()).ok()?.map(|beginning| beginning.lineage)
}

fn put_lineage(out: &mut Vec<u8>, lineage: &[u64]) {
    put_varint(out, lineage.len() as u64);
    lineage.iter().for_each(|id| out.extend_from_slice(&id.to_le_bytes()));
}

fn lineage(reader: &mut Reader) -> Result<Lineage, Malformed> {
    let count = reader.bounded(BEGINNINGS_MAX, "beginnings")?;
    let ids = (0..count).map(|_| reader.fixed_u64("beginning")).collect::<Result<Lineage, Malformed>>()?;
    if ids.is_empty() || ids.contains(&0) { Err(Malformed::OutOfBounds("beginnings")) } else { Ok(ids) }
}

/// The prefix of the group's files: the number of its last beginning.
fn prefix(lineage: &[u64]) -> String {
    format!("{:016x}-", lineage.last().expect("the group was reinitialized"))
}

/// The description of a group that was reinitialized: its lineage, and the snapshot with which all its members begin.
struct Beginning {
    lineage: Lineage,
    /// In the format of a file of [`Snapshots`].
    snapshot: Bytes,
}

impl Beginning {
    fn encode(&self) -> Vec<u8> {
        let mut out = [&MAGIC[..], &[VERSION]].concat();
        put_lineage(&mut out, &self.lineage);
        out.extend_from_slice(&self.snapshot);
        let sum = crc32c::crc32c(&out);
        out.extend_from_slice(&sum.to_le_bytes());
        out
    }

    /// `None`: the bytes are an ordinary snapshot, of a group that was never reinitialized.
    fn decode(bytes: Bytes) -> Result<Option<Beginning>, Malformed> {
        match (bytes.starts_with(MAGIC), bytes.get(MAGIC.len())) {
            (true, Some(&VERSION)) => {}
            (true, Some(&found)) if found > VERSION => {
                return Err(Malformed::Version { what: "format", found, known: VERSION });
            }
            _ => return Ok(None),
        }
        let end = bytes.len().checked_sub(4).ok_or(Malformed::Truncated("file"))?;
        if crc32c::crc32c(&bytes[..end]).to_le_bytes() != bytes[end..] {
            return Err(Malformed::OutOfBounds("checksum"));
        }
        let mut reader = Reader::new(bytes.slice(MAGIC.len() + 1..end));
        let lineage = lineage(&mut reader)?;
        Ok(Some(Beginning { lineage, snapshot: reader.rest() }))
    }

    fn read(disk: &dyn Disk) -> Result<Option<Beginning>, Error> {
        if !disk.list()?.iter().any(|name| name == FILE) {
            return Ok(None);
        }
        Beginning::decode(Bytes::from(disk.read(FILE)?)).map_err(corrupt)
    }
}

/// The location of a group's files.
pub(super) struct Home {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) lineage: Lineage,
}

impl Home {
    /// Finds the files of the last beginning, and completes a change that a crash interrupted. Blocks.
    pub(super) fn find(disk: Arc<dyn Disk>) -> Result<Home, Error> {
        let Some(Beginning { lineage, snapshot }) = Beginning::read(disk.as_ref())? else {
            return Ok(Home { disk, lineage: Lineage::default() });
        };
        let prefix = prefix(&lineage);
        let own = PrefixedDisk::new(Arc::clone(&disk), prefix.clone());
        if !own.list()?.iter().any(|name| name == FILE) {
            own.write_atomic(FILE, &snapshot)?;
        }
        // Remove the files of earlier beginnings: their logs are not valid any more.
        let stays = |name: &str| name == FILE || name == newcomer::FILE || name.starts_with(&prefix);
        let others = disk.list()?.into_iter().filter(|name| !stays(name));
        others.map(|name| disk.remove(&name)).collect::<Result<Vec<()>, _>>()?;
        disk.sync_dir()?;
        Ok(Home { disk: Arc::new(own), lineage })
    }
}

/// Reinitializes the group of these files with this member alone. The whole log is kept, committed or not: it contains all decisions in which this member
/// took part, and nobody was told that the remaining entries failed. `machine` must be empty.
///
/// The change takes effect by one atomically written file. The member must not be running; its next start is in the new group.
pub(super) async fn reinitialize(
    settings: &Settings,
    disk: Arc<dyn Disk>,
    mut machine: Box<dyn Machine>,
    id: u64,
) -> Result<(), Error> {
    let whole = Arc::clone(&disk);
    let Home { disk: old, .. } = in_turn(settings, move || Home::find(whole)).await?;
    let last = replay(settings, old, machine.as_mut()).await?;
    begin_with(settings, disk, BTreeSet::from([settings.me]), (last, machine.snapshot()), id).await
}

/// Replaces the group of these files with one of these voters, whose log begins after `last` with this state. Members
/// that pass the same arguments are in the same group afterwards.
pub(super) async fn begin_with(
    settings: &Settings,
    disk: Arc<dyn Disk>,
    voters: BTreeSet<u16>,
    (last, state): (u64, Vec<u8>),
    id: u64,
) -> Result<(), Error> {
    let whole = Arc::clone(&disk);
    let Home { lineage, .. } = in_turn(settings, move || Home::find(whole)).await?;
    if lineage.last() == Some(&id) {
        return Ok(());
    }
    if lineage.len() as u64 >= BEGINNINGS_MAX {
        return Err(Error::Refused { why: format!("it was already reinitialized {BEGINNINGS_MAX} times") });
    }
    let lineage: Lineage = lineage.into_iter().chain([id]).collect();
    // Terms start again at 0.
    let at = LogId::new_term_index(0, last);
    let members = Members::new_with_defaults(vec![voters], []);
    let meta = SnapshotMeta { last_log_id: Some(at), last_membership: StoredMembers::new(Some(at), members) };
    let own: Arc<dyn Disk> = Arc::new(PrefixedDisk::new(Arc::clone(&disk), prefix(&lineage)));
    let snapshots = Snapshots::open(Arc::clone(&own), settings.disk_work).await?;
    let kept = snapshots.keep(Snapshot { meta, snapshot: Bytes::from(state) }).await;
    kept.map_err(|error| Error::Stopped { why: error.to_string() })?;
    in_turn(settings, move || {
        let beginning = Beginning { lineage, snapshot: Bytes::from(own.read(FILE)?) };
        disk.write_atomic(FILE, &beginning.encode())?;
        newcomer::settle(disk.as_ref())
    })
    .await
}

/// Restores everything on disk into the machine, and returns the last index.
async fn replay(settings: &Settings, disk: Arc<dyn Disk>, machine: &mut dyn Machine) -> Result<u64, Error> {
    let snapshots = Snapshots::open(Arc::clone(&disk), settings.disk_work).await?;
    let mut last = None;
    if let Some(snapshot) = snapshots.newest().await {
        machine.restore(&snapshot.snapshot).map_err(|why| Error::Corrupt { what: format!("snapshot: {why}") })?;
        last = snapshot.meta.last_log_id.map(|id| id.index);
    }
    let mut log = Log::open(disk, settings.disk_work, settings.segment_bytes).await?;
    let from = last.map_or(0, |last| last + 1);
    let entries = log.try_get_log_entries(from..).await;
    log.close().await;
    for entry in entries.map_err(|error| Error::Stopped { why: error.to_string() })? {
        let index = entry.log_id.index;
        if last.is_some_and(|last| index != last + 1) {
            return Err(Error::Corrupt {
                what: format!("entry {index} of the Raft log does not directly follow the snapshot"),
            });
        }
        if let EntryPayload::Normal(command) = entry.payload {
            machine.apply(index, &command.0);
        }
        last = Some(index);
    }
    last.ok_or_else(|| Error::Refused { why: "this node has no Raft group yet".to_owned() })
}

/// Moves this member to the group that a peer reinitialized; `beginning` comes from that peer's [`crate::Group::beginning`]. Decisions that it does not contain
/// are lost. The member must not be running.
pub(super) async fn follow(settings: &Settings, disk: Arc<dyn Disk>, beginning: Bytes) -> Result<(), Error> {
    in_turn(settings, move || {
        let none = || Error::Refused { why: "the data does not describe a reinitialized group".to_owned() };
        let theirs = Beginning::decode(beginning.clone()).map_err(corrupt)?.ok_or_else(none)?;
        let ours = Beginning::read(disk.as_ref())?.map(|ours| ours.lineage).unwrap_or_default();
        if ours == theirs.lineage {
            return Ok(());
        }
        if !theirs.lineage.starts_with(&ours) {
            return Err(Error::Refused { why: "that group was not reinitialized from this group".to_owned() });
        }
        Ok(disk.write_atomic(FILE, &beginning)?)
    })
    .await
}

/// The description with which others can follow; `None`: the group was never reinitialized.
pub(super) fn bytes(disk: &dyn Disk) -> Result<Option<Bytes>, Error> {
    Ok(Beginning::read(disk)?.map(|beginning| Bytes::from(beginning.encode())))
}

fn corrupt(error: Malformed) -> Error {
    Error::Corrupt { what: format!("Raft snapshot: {error}") }
}

/// Has the name of an ordinary snapshot: a release that does not know new beginnings then refuses to start, instead of continuing in the old group.
const FILE: &str = "snapshot";
const MAGIC: &[u8; 7] = b"LCRAFTS";
const VERSION: u8 = 2;
/// Each beginning costs eight bytes in a file, and in an occasional frame.
const BEGINNINGS_MAX: u64 = 1000;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_env::{Disk, MemoryDisk};

    use super::{Beginning, FILE, Home, lineage_of};
    use crate::golden::golden;

    #[test]
    fn files_of_earlier_releases_are_read_and_written_alike() {
        let beginning = Beginning { lineage: vec![7, u64::MAX], snapshot: Bytes::from_static(b"a snapshot") };
        let read = Beginning::decode(golden("beginning_2", &beginning.encode())).unwrap().unwrap();
        assert_eq!((read.lineage, read.snapshot), (beginning.lineage, beginning.snapshot));
        assert!(Beginning::decode(Bytes::from_static(b"LCRAFTS\x01 and more")).unwrap().is_none(), "begun once");
    }

    /// A crash may come after the file that reinitializes the group was written, and before its snapshot was copied to the group's own files.
    #[test]
    fn a_beginning_that_a_crash_cut_short_is_ended_at_the_next_start() {
        let disk = std::sync::Arc::new(MemoryDisk::new());
        disk.write_atomic("00000000000000000000.journal", b"an old log").unwrap();
        disk.write_atomic("0000000000000009-snapshot", b"of a beginning that came to nothing").unwrap();
        let beginning = Beginning { lineage: vec![7], snapshot: Bytes::from_static(b"a snapshot") };
        disk.write_atomic(FILE, &beginning.encode()).unwrap();
        for _ in 0..2 {
            let home = Home::find(disk.clone()).unwrap();
            assert_eq!((home.lineage, home.disk.read(FILE).unwrap()), (vec![7], b"a snapshot".to_vec()));
            assert_eq!(disk.list().unwrap(), ["0000000000000007-snapshot", "snapshot"]);
        }
        assert_eq!(lineage_of(&disk.read(FILE).unwrap().into()), Some(vec![7]));
        disk.corrupt(FILE, 20, 1);
        assert!(Home::find(disk).is_err());
    }
}
