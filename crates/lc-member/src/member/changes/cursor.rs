//! A consumer's place in a feed. It names writes and no journal position, so it is valid on every node.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Level, VersionVector};
use lc_policy::{Shard, SlotSet, Tables, sql_database};
use lc_repl::Replicator;

use super::progress::Progress;
use super::{FeedError, notices, shard_of, slots};
use crate::Settings;
use crate::member::slices::batches::Received;

/// What a consumer has received. docs/formats/change-cursor.md has its bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cursor {
    pub(super) table: String,
    /// With the slots that it had at this place of the feed.
    pub(super) shard: Shard,
    /// The version of the last change of these slots; 0 for none.
    pub(super) slots_version: u64,
    /// Whether the feed is a part of one over all shards.
    pub(super) is_part: bool,
    /// Set while a snapshot covers only the slots that have just entered the shard.
    pub(super) snapshot_slots: Option<SlotSet>,
    /// See [`notices::definition`].
    pub(super) definition: u32,
    /// The table's placement version when the consumer last had all changes.
    pub(super) placement: u64,
    /// How many ranges of discarded writes have been taken into account, for each partition with any. Only a SQL
    /// database has other partitions than 0.
    pub(super) discards: BTreeMap<u8, usize>,
    pub(super) mode: Mode,
    /// The entries whose events have all been delivered.
    pub(super) passed: VersionVector,
    /// Covers every write that an event may have shown.
    pub(super) shown: VersionVector,
    pub(super) progress: Progress,
}

/// What a feed sends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    Changes,
    /// Changes and records.
    Records,
    /// The start of a snapshot.
    SnapshotDue,
    /// The records whose keys have this hash or a higher one.
    Snapshot(u32),
    /// The end of a snapshot.
    SnapshotSent,
}

impl Cursor {
    /// The cursor after everything that a member has applied.
    pub(super) fn now(
        settings: &Settings,
        tables: &Tables,
        replicator: &Replicator<Received>,
        name: &str,
        mode: Mode,
    ) -> Cursor {
        let table = tables.named(name);
        let discards = notices::discards(tables, name).filter(|(_, ranges)| !ranges.is_empty());
        Cursor {
            table: name.to_owned(),
            shard: shard_of(tables),
            slots_version: slots::last_version(tables),
            is_part: false,
            snapshot_slots: None,
            definition: table.map_or(0, |table| notices::definition(settings, tables, table)),
            placement: table.map_or(0, |table| table.placement_version),
            discards: discards.map(|(number, ranges)| (number, ranges.len())).collect(),
            mode,
            passed: replicator.applied().clone(),
            shown: VersionVector::new(),
            progress: Progress::default(),
        }
    }

    pub(super) fn discards_of(&self, partition: u8) -> usize {
        self.discards.get(&partition).copied().unwrap_or(0)
    }

    /// Fails for the cursor of another shard than this node's.
    pub fn check_shard(&self, own: u16) -> Result<(), FeedError> {
        let theirs = self.shard.number;
        if theirs == own {
            return Ok(());
        }
        Err(FeedError::BadCursor(format!("it belongs to shard {theirs}, and this node to shard {own}")))
    }

    /// The feed's shard, with the slots that it had at this place.
    pub fn shard(&self) -> &Shard {
        &self.shard
    }

    /// Whether a snapshot is due or unfinished.
    pub fn is_in_snapshot(&self) -> bool {
        !matches!(self.mode, Mode::Changes | Mode::Records)
    }

    /// The slots of that snapshot, or else all of the shard.
    pub fn snapshot_slots(&self) -> &SlotSet {
        self.snapshot_slots.as_ref().unwrap_or(&self.shard.slots)
    }

    /// Whether the feed sends records.
    pub fn has_records(&self) -> bool {
        self.mode != Mode::Changes
    }

    /// The entries whose events have all been delivered, or that are older than the feed.
    pub fn passed(&self) -> &VersionVector {
        &self.passed
    }

    /// The cursor's bytes, without a signature, in a version that every node of a cluster at this level reads.
    pub fn encode(&self, level: Level) -> Vec<u8> {
        let version = match () {
            () if self.is_part || self.slots_version > 0 => WITH_SLOTS,
            () if level >= Level::LIFECYCLE && self.progress != Progress::default() => WITH_PROGRESS,
            () => WITHOUT_PROGRESS,
        };
        let mut out = vec![version];
        put_bytes(&mut out, self.table.as_bytes());
        put_varint(&mut out, u64::from(self.shard.number));
        put_bytes(&mut out, self.shard.slots.to_string().as_bytes());
        let mode = match self.mode {
            Mode::Changes => 0,
            Mode::Records => 1,
            Mode::SnapshotDue => 2,
            Mode::SnapshotSent => 3,
            Mode::Snapshot(hash) => FIRST_HASH + u64::from(hash),
        };
        for number in [u64::from(self.definition), self.placement, self.discards_of(0) as u64, mode] {
            put_varint(&mut out, number);
        }
        self.passed.encode(&mut out);
        self.shown.encode(&mut out);
        if version >= WITH_PROGRESS {
            self.progress.encode(&mut out);
        }
        if version >= WITH_SLOTS {
            put_varint(&mut out, self.slots_version);
            out.push(u8::from(self.is_part));
            put_bytes(&mut out, self.snapshot_slots.clone().unwrap_or_default().to_string().as_bytes());
        }
        for (&partition, &count) in self.discards.range(1..) {
            out.push(partition);
            put_varint(&mut out, count as u64);
        }
        out
    }

    /// Reads the output of [`Cursor::encode`].
    pub fn decode(bytes: Bytes) -> Result<Cursor, Malformed> {
        let version = bytes.first().copied().unwrap_or(0).clamp(WITHOUT_PROGRESS, WITH_SLOTS);
        let mut reader = Reader::new(bytes);
        reader.version(version, "cursor version")?;
        let table = String::from_utf8_lossy(&reader.bytes(TEXT_BYTES_MAX, "table")?).into_owned();
        let number = reader.bounded(u64::from(u16::MAX), "shard")? as u16;
        let shard = Shard { number, slots: read_slots(&mut reader)? };
        let definition = reader.bounded(u64::from(u32::MAX), "definition")? as u32;
        let placement = reader.varint("placement version")?;
        let count = |reader: &mut Reader| reader.bounded(u64::from(u32::MAX), "discards").map(|count| count as usize);
        let mut discards = BTreeMap::from([(0, count(&mut reader)?)]);
        let mode = match reader.bounded(FIRST_HASH + u64::from(u32::MAX), "mode")? {
            0 => Mode::Changes,
            1 => Mode::Records,
            2 => Mode::SnapshotDue,
            3 => Mode::SnapshotSent,
            number => Mode::Snapshot((number - FIRST_HASH) as u32),
        };
        let (passed, shown) = (VersionVector::decode(&mut reader)?, VersionVector::decode(&mut reader)?);
        let progress = if version >= WITH_PROGRESS { Progress::decode(&mut reader)? } else { Progress::default() };
        let (slots_version, is_part, snapshot_slots) = match version {
            WITH_SLOTS => (reader.varint("slots version")?, reader.byte("part")? == 1, read_slots(&mut reader)?),
            _ => Default::default(),
        };
        let snapshot_slots = Some(snapshot_slots).filter(|slots| !slots.is_empty());
        while sql_database(&table).is_some() && reader.remaining() > 0 {
            discards.insert(reader.byte("partition")?, count(&mut reader)?);
        }
        discards.retain(|_, count| *count > 0);
        reader.end("cursor")?;
        Ok(Cursor {
            table,
            shard,
            slots_version,
            is_part,
            snapshot_slots,
            definition,
            placement,
            discards,
            mode,
            passed,
            shown,
            progress,
        })
    }
}

fn read_slots(reader: &mut Reader) -> Result<SlotSet, Malformed> {
    let text = reader.bytes(SlotSet::TEXT_BYTES_MAX, "slots")?;
    String::from_utf8_lossy(&text).parse().map_err(|_| Malformed::OutOfBounds("slots"))
}

/// The versions of the encoding.
const WITHOUT_PROGRESS: u8 = 1;
const WITH_PROGRESS: u8 = 2;
const WITH_SLOTS: u8 = 3;
const FIRST_HASH: u64 = 4;
const TEXT_BYTES_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{Dot, Level, ReplicaId};
    use lc_crdt::Kind;
    use lc_policy::Shard;

    use super::super::progress::{Advance, Progress, Rest, Source};
    use super::{Cursor, Mode};

    /// Consumers store cursors, so every later release has to read these bytes.
    const VERSION_1: &[u8] = b"\x01\x05users\x00\x070-16383\x07\x03\x01\x0d\x02\x01\x05\x02\x06\x01\x01\x04";

    #[test]
    fn the_bytes_of_version_1_stay_readable_and_no_part_of_them_is_a_cursor() {
        let cursor = Cursor {
            table: "users".to_owned(),
            shard: Shard::whole(),
            slots_version: 0,
            is_part: false,
            snapshot_slots: None,
            definition: 7,
            placement: 3,
            discards: [(0, 1)].into(),
            mode: Mode::Snapshot(9),
            passed: [(ReplicaId(1), 5), (ReplicaId(2), 6)].into_iter().collect(),
            shown: [(ReplicaId(1), 4)].into_iter().collect(),
            progress: Progress::default(),
        };
        assert_eq!(cursor.encode(Level::NEWEST), VERSION_1);
        assert_eq!(Cursor::decode(Bytes::from_static(VERSION_1)), Ok(cursor));
        assert!((0..VERSION_1.len()).all(|end| Cursor::decode(Bytes::from_static(&VERSION_1[..end])).is_err()));
    }

    #[test]
    fn positions_within_entries_and_keys_are_written_from_level_14_on() {
        let mut cursor = Cursor::decode(Bytes::from_static(VERSION_1)).expect("a cursor");
        let rest = Rest { kind: Kind::List, from: "a".into(), to: Some("z".into()) };
        cursor.advance(&Advance::Change(Dot::new(ReplicaId(1), 8), 2));
        cursor.advance(&Advance::Records(Source::Op(Dot::new(ReplicaId(1), 6), 7), Some(rest)));
        cursor.advance(&Advance::Records(Source::Key { hash: 9, rank: 4 }, None));
        let progress = b"\x01\x01\x08\x03\x01\x01\x06\x07\x04\x01a\x01z\x05\x00";
        let version_2 = Bytes::from([&[2][..], &VERSION_1[1..], &progress[..]].concat());
        assert_eq!(cursor.encode(Level::CONSENSUS), VERSION_1);
        assert_eq!(cursor.encode(Level::LIFECYCLE), version_2);
        assert!((0..version_2.len()).all(|end| Cursor::decode(version_2.slice(..end)).is_err()));
        assert_eq!(Cursor::decode(version_2), Ok(cursor));
    }

    #[test]
    fn a_snapshot_resumes_between_two_keys_with_the_same_hash() {
        let mut cursor = Cursor::decode(Bytes::from_static(VERSION_1)).expect("a cursor");
        let mut keys = [Source::of_key(9, b"a"), Source::of_key(9, b"b"), Source::of_key(10, b"c")];
        keys.sort();
        cursor.advance(&Advance::Records(keys[0], None));
        assert_eq!(keys.map(|key| cursor.has_records_of(key)), [true, false, false]);
    }
}
