//! The slots that a timeline has. Below format level 14 an archive does not record them, so a sample of keys must tell.

use std::collections::BTreeSet;
use std::fmt;

use lc_backup::Definitions;
use lc_node::archive::slot_of_row;
use lc_node::backup::{Item, items};
use lc_node::{Shard, SlotSet};

use crate::Error;
use crate::archive::listing::Restorable;
use crate::archive::objects::{SegmentHeader, SnapshotHeader};
use crate::archive::store::Store;

/// What is known about the slots of a timeline.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Slots {
    /// The archive names the shard.
    Recorded(Shard),
    /// The archive names no shard.
    Sampled {
        /// Whether the node's shard is a half of a split.
        is_split: bool,
        /// The slots of some keys.
        sample: BTreeSet<u16>,
    },
}

/// Whether a timeline has exactly the slots of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fit {
    /// The archive records them, or has many keys all over them.
    Yes,
    /// Too few keys are known.
    Maybe,
    /// It has other slots.
    No,
}

impl Slots {
    /// The slots that the archive records for a time, or else for the end.
    pub fn listed(found: &Restorable, ms: Option<u64>) -> Slots {
        let unknown = Slots::Sampled { is_split: false, sample: BTreeSet::new() };
        found.shard_at(ms).map_or(unknown, Slots::Recorded)
    }

    /// Reads the timeline's objects if its folder names no slots. A corrupt object tells nothing, and fails a restore
    /// only if that needs it.
    pub async fn read(store: &Store, found: &Restorable, ms: Option<u64>) -> Result<Slots, Error> {
        if let Some(folder) = found.timeline.shard {
            let none = Shard { number: folder.number, slots: SlotSet::default() };
            return Ok(Slots::Recorded(found.shard_at(ms).unwrap_or(none)));
        }
        match inspect(store, found).await {
            Err(Error::Usage(_) | Error::Key(_)) => Ok(Slots::listed(found, ms)),
            outcome => outcome,
        }
    }

    /// Compares these slots with those of a node.
    pub fn fit(&self, wanted: &Shard) -> Fit {
        match self {
            Slots::Recorded(shard) if shard == wanted => Fit::Yes,
            Slots::Recorded(_) => Fit::No,
            Slots::Sampled { is_split: true, .. } if wanted.slots.is_all() => Fit::No,
            Slots::Sampled { sample, .. } if sample.iter().any(|slot| !wanted.slots.contains(*slot)) => Fit::No,
            Slots::Sampled { sample, .. } if is_too_narrow(sample, &wanted.slots) => Fit::No,
            Slots::Sampled { sample, .. } if sample.len() >= SAMPLE_MIN => Fit::Yes,
            Slots::Sampled { .. } => Fit::Maybe,
        }
    }

    /// Whether the timeline is known to have some of these slots.
    pub fn overlaps(&self, slots: &SlotSet) -> bool {
        match self {
            Slots::Recorded(shard) => shard.slots.overlaps(slots),
            Slots::Sampled { sample, .. } => slots.is_all() || sample.iter().any(|slot| slots.contains(*slot)),
        }
    }

    /// Whether the timeline is one half of a split, and does not record which.
    pub fn is_unnamed_half(&self) -> bool {
        matches!(self, Slots::Sampled { is_split: true, .. })
    }
}

impl fmt::Display for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Slots::Recorded(shard) if *shard == Shard::whole() => write!(f, "all slots"),
            Slots::Recorded(shard) => write!(f, "number = {}, slots = \"{}\"", shard.number, shard.slots),
            Slots::Sampled { sample, .. } => match sample.first().zip(sample.last()) {
                Some((first, last)) => write!(f, "an unnamed shard with keys in slots {first} to {last}"),
                None => write!(f, "an unnamed shard"),
            },
        }
    }
}

async fn inspect(store: &Store, Restorable { timeline, snapshots, last, .. }: &Restorable) -> Result<Slots, Error> {
    let (header, _) = store.read::<SegmentHeader>(&timeline.segment_key(*last)).await?;
    let (definitions, _) = store.read::<Definitions>(&timeline.tables_key(header.catalogue_version)).await?;
    if definitions.provenance.is_some() {
        return Ok(Slots::Recorded(Shard::whole()));
    }
    let mut sample = BTreeSet::new();
    if let Some(&snapshot) = snapshots.last() {
        let (manifest, _) = store.read::<SnapshotHeader>(&timeline.snapshot_key(snapshot)).await?;
        for part in 0..manifest.parts.min(PARTS_MAX) {
            let ((), rows) = store.read::<()>(&timeline.part_key(snapshot, part)).await?;
            sample.extend(items(&rows, 0).filter_map(|item| match item {
                Ok(Item::Row(key, _)) => slot_of_row(&key),
                _ => None,
            }));
            if sample.len() >= SAMPLE_MIN {
                break;
            }
        }
    }
    Ok(Slots::Sampled { is_split: header.continuity.split.is_some(), sample })
}

/// Whether so many random slots of the range would almost never be so close together.
fn is_too_narrow(sample: &BTreeSet<u16>, slots: &SlotSet) -> bool {
    let Some((first, last)) = sample.first().zip(sample.last()) else { return false };
    let (share, count) = (f64::from(last - first + 1) / f64::from(slots.count()), sample.len() as f64);
    count * share.powf(count - 1.0) < 1e-9
}

/// This many distinct slots tell a range from its half.
const SAMPLE_MIN: usize = 64;
/// Each part has about 4 MiB.
const PARTS_MAX: u64 = 4;

#[cfg(test)]
mod tests {
    use lc_node::Shard;

    use super::{Fit, Slots};

    #[test]
    fn a_sample_tells_a_shard_from_its_neighbour_its_parent_and_its_half() {
        let shard = |number, slots: &str| Shard { number, slots: slots.parse().expect("a range") };
        let shards = [shard(0, "0-8191"), shard(1, "8192-16383"), Shard::whole(), shard(0, "0-4095")];
        let fits = |is_split, sample: Vec<u16>| {
            let slots = Slots::Sampled { is_split, sample: sample.into_iter().collect() };
            shards.each_ref().map(|shard| slots.fit(shard))
        };
        assert_eq!(fits(false, (0..8192).step_by(100).collect()), [Fit::Yes, Fit::No, Fit::No, Fit::No]);
        assert_eq!(fits(false, vec![7, 5000]), [Fit::Maybe, Fit::No, Fit::Maybe, Fit::No]);
        assert_eq!(fits(true, Vec::new()), [Fit::Maybe, Fit::Maybe, Fit::No, Fit::Maybe]);
    }
}
