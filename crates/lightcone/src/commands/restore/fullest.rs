//! Chooses among the nodes of one shard and region. The longest log may be that of a node that was cut off.

use lc_backup::Vector;

use crate::Error;
use crate::archive::listing::Restorable;
use crate::archive::objects::SegmentHeader;
use crate::archive::store::Store;

/// How much a log has. Times are Unix ms.
struct Extent {
    /// The entries that the node had at the restored time, and its catalogue version then.
    at_time: Vector,
    version: u64,
    /// All its entries, which include those that arrived late.
    at_end: Vector,
    /// It has the writes of all nodes from before this time; 0 if that is unknown.
    complete_ms: u64,
    until_ms: u64,
}

impl Extent {
    /// `None` if a segment is unreadable, which matters only to a restore of this timeline.
    async fn read(store: &Store, found: &Restorable, ms: u64) -> Result<Option<Extent>, Error> {
        let first = found.snapshots.iter().rfind(|it| it.from_ms <= ms).map_or(0, |it| it.first_segment);
        let segments = found.timeline.segments(store, first).await?;
        let at_time = segments.into_iter().find(|it| it.until_ms >= ms).unwrap_or(found.last);
        let keys = [at_time, found.last].map(|segment| found.timeline.segment_key(segment));
        match tokio::try_join!(store.read::<SegmentHeader>(&keys[0]), store.read::<SegmentHeader>(&keys[1])) {
            Ok(((then, _), (last, _))) => Ok(Some(Extent {
                at_time: then.end.vector,
                version: then.known_version.max(then.catalogue_version),
                at_end: last.end.vector,
                complete_ms: last.complete_ms.max(then.complete_ms).unwrap_or(0),
                until_ms: found.last.until_ms,
            })),
            Err(Error::Usage(_) | Error::Key(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The number of the other log's entries that a restore of this one to `ms` would lose.
    fn lacks(&self, other: &Extent, ms: u64) -> u64 {
        if self.complete_ms >= ms.min(other.until_ms) {
            return 0;
        }
        other.at_time.iter().map(|(id, seq)| seq.saturating_sub(self.at_end.get(id).copied().unwrap_or(0))).sum()
    }

    /// Whether a restore to `ms` should use the other log. The unreplicated writes of a node that stopped long ago
    /// must not displace everything that happened since.
    fn is_behind(&self, other: &Extent, ms: u64) -> bool {
        let (lost_here, lost_there) = (self.lacks(other, ms), other.lacks(self, ms));
        let is_recent = ms.saturating_sub(other.until_ms) <= other.until_ms.saturating_sub(self.complete_ms);
        lost_here > lost_there && other.version >= self.version && (lost_there == 0 || is_recent)
    }
}

/// `longest`, unless another timeline of its shard loses fewer writes. That one may end before the time. Warns of the
/// writes that only other timelines have. `timelines` are those of one region.
pub async fn fullest<'a>(
    store: &Store,
    longest: &'a Restorable,
    mut timelines: Vec<&'a Restorable>,
    before_ms: Option<u64>,
) -> Result<&'a Restorable, Error> {
    let ms = before_ms.unwrap_or(longest.last.until_ms);
    let shard = |it: &Restorable| (it.timeline.shard_folder(), it.shard_at(before_ms));
    timelines
        .retain(|it| it.timeline.node != longest.timeline.node && shard(it) == shard(longest) && it.start_ms() <= ms);
    if timelines.is_empty() {
        return Ok(longest);
    }
    let Some(extent) = Extent::read(store, longest, ms).await? else { return Ok(longest) };
    timelines.retain(|it| extent.complete_ms < ms.min(it.last.until_ms));
    let mut logs = vec![(longest, extent)];
    for found in timelines {
        logs.extend(Extent::read(store, found, ms).await?.map(|extent| (found, extent)));
    }
    let (chosen, extent) = logs.iter().fold(&logs[0], |best, it| if best.1.is_behind(&it.1, ms) { it } else { best });
    for (other, its) in logs.iter().filter(|it| extent.lacks(&it.1, ms) > 0) {
        eprintln!(
            "warning: {} lacks up to {} writes of {}; to keep both, restore a further node of this region with \
             --source-timeline and that name",
            chosen.timeline.key(""),
            extent.lacks(its, ms),
            other.timeline.key("")
        );
    }
    Ok(*chosen)
}

#[cfg(test)]
mod tests {
    use super::{Extent, Vector};

    fn log(seqs: [u64; 2], until_ms: u64) -> Extent {
        let vector = Vector::from([(1, seqs[0]), (2, seqs[1])]);
        Extent { at_time: vector.clone(), version: 1, at_end: vector, complete_ms: 10, until_ms }
    }

    #[test]
    fn a_node_that_was_cut_off_is_behind_and_one_that_outlived_a_peer_is_not() {
        let longest = log([5, 7], 100);
        assert!(longest.is_behind(&log([50, 5], 90), 100));
        assert!(longest.is_behind(&log([50, 7], 11), 100));
        assert!(!longest.is_behind(&log([50, 5], 11), 100));
        assert!(!longest.is_behind(&Extent { version: 0, ..log([50, 5], 90) }, 100));
        assert!(!longest.is_behind(&log([50, 7], 90), 10));
    }
}
