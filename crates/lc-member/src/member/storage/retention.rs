//! Journal retention: entries may be dropped once the store and every other node have them durably.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use lc_core::{NodeId, ReplicaId, VersionVector};
use lc_crdt::Entry;
use lc_journal::{Journal, Position, Span, TruncateDone, TruncateJob};
use lc_policy::Tables;
use lc_repl::{PeerView, Replicator, Time};

use super::records::Records;
use crate::member::Member;
use crate::member::archiving::ArchiveMoment;
use crate::member::changes::FeedRetention;
use crate::member::failover::rollback::version_with_failovers;
use crate::member::slices::batches::Received;
use crate::settings::{DiskBounds, Settings};

/// A member's state of journal retention.
#[derive(Debug, Default)]
pub(crate) struct Retention {
    /// The store has everything before this position durably.
    flushed: Position,
    /// The store has everything before this position once the current flush has succeeded.
    pub(super) flushing: Position,
    looked_at: Option<Time>,
    /// The end of the part that can be dropped, as of the last check.
    before: Position,
    /// Whether that part is being dropped.
    truncating: bool,
    kept: Option<Kept>,
    /// When the first entry of each segment was executed, Unix ms.
    begun_ms: BTreeMap<Position, u64>,
    /// The node's archive has everything before this position; `None` without continuous backup.
    pub(crate) archived: Option<Position>,
    /// See [`ArchiveMoment::before_transfers`].
    pub(in crate::member) before_transfers: Option<ArchiveMoment>,
    pub(in crate::member) feeds: FeedRetention,
    /// A purge needs the journal before this position dropped, and does not wait for these nodes.
    pub(in crate::member) released: (Position, Vec<NodeId>),
}

/// Why the oldest part of the journal is still there.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kept {
    /// Nothing is to be dropped, so that regions may join.
    Newcomers,
    /// The record store does not have this part yet.
    Unflushed,
    /// The node's archive does not have this part yet.
    Unarchived,
    /// A consumer of a change feed may resume in this part.
    ChangeFeeds,
    /// A node has not reported that it has every entry of this part.
    Peer {
        /// The node.
        node: NodeId,
        /// The replica whose entries it lacks.
        origin: ReplicaId,
        /// The last of these entries that it has reported since this node started.
        has: u64,
        /// The entry that it must reach before anything can be dropped.
        needs: u64,
    },
}

/// The journal as operators see it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JournalView {
    /// Bytes of records that are kept.
    pub bytes: u64,
    /// Bytes dropped since the data directory was made.
    pub dropped_bytes: u64,
    /// Bytes that the record store does not have yet; a restart reads them.
    pub unflushed_bytes: u64,
    /// When the oldest entry was executed, Unix ms; briefly unknown after a start.
    pub oldest_ms: Option<u64>,
    /// Why the oldest segment is kept; `None` while there is no complete segment to drop.
    pub kept: Option<Kept>,
}

impl Retention {
    /// A journal of which the store has everything before `flushed`.
    pub(crate) fn new(flushed: Position) -> Retention {
        Retention { flushed, ..Retention::default() }
    }

    pub(crate) fn flush_succeeded(&mut self) {
        self.flushed = self.flushing;
    }

    /// Forgets what can be dropped, because placements have changed or are about to.
    pub(crate) fn look_again(&mut self) {
        (self.before, self.looked_at) = (Position::default(), None);
    }

    /// Whether the store lacks something from before `position`, so that the journal cannot be truncated there.
    pub(crate) fn lacks(&self, position: Position) -> bool {
        self.flushed < position
    }

    /// Whether the journal has outgrown the store, although few rows changed: a restart would read all of that again,
    /// and none of it can be dropped.
    pub(crate) fn wants_flush(&self, appended: Position, bounds: &DiskBounds) -> bool {
        appended.0.saturating_sub(self.flushed.0) > bounds.journal_retain_bytes.clamp(1 << 20, UNFLUSHED_BYTES_MAX)
    }

    /// Checks every few seconds which part of the journal can be dropped.
    pub(crate) fn step(&mut self, now: Time, wall_ms: u64, inputs: &RetentionInputs<'_>) {
        let RetentionInputs { settings, tables, records, replicator, journal, is_disk_low } = *inputs;
        if self.looked_at.is_some_and(|at| now.saturating_sub(at) < LOOK_EVERY && now >= at) {
            return;
        }
        self.looked_at = Some(now);
        if !settings.disk.journal_truncate {
            self.kept = Some(Kept::Newcomers);
            return;
        }
        let spans: Vec<Span> = journal.spans().collect();
        self.note_ages(journal, &spans, wall_ms);
        let for_feeds = self.feeds.has_recent_consumer(records, wall_ms, settings.disk.changes_retain_ms);
        let heard: BTreeMap<NodeId, VersionVector> = replicator.peers().map(|(node, peer)| (node, peer.have)).collect();
        let here = replicator.durable();
        let peers = settings.peers.iter().map(|peer| PeerFacts {
            node: peer.node,
            have: heard.get(&peer.node),
            refill: inputs.refill(&peer.region, here, &heard),
            absence_max_ms: 0,
        });
        // Remote nodes do not supply each other. Every other node can send a remote one a full bundle.
        let remotes = tables.remotes().iter().filter(|_| !inputs.is_remote());
        let remotes: Vec<_> = remotes.map(|(node, it)| (*node, it.absence_max_ms, replicator.peer(*node))).collect();
        let peers = peers.chain(remotes.iter().map(|(node, absence_max_ms, view)| PeerFacts {
            node: *node,
            have: view.as_ref().map(|view| &view.have),
            refill: vec![here],
            absence_max_ms: *absence_max_ms,
        }));
        let facts = Facts {
            flushed: self.flushed,
            archived: self.archived,
            for_feeds,
            released: (self.released.0, &self.released.1),
            appended: journal.appended(),
            peers: peers.collect(),
            begun_ms: &self.begun_ms,
            wall_ms,
            bounds: bounds_with(settings.disk, is_disk_low),
        };
        (self.before, self.kept) = facts.cutoff(&spans);
    }

    /// Records when the first entry of each segment was executed. Reads each segment once.
    fn note_ages(&mut self, journal: &Journal, spans: &[Span], wall_ms: u64) {
        let starts = std::iter::once(journal.first()).chain(spans.iter().map(|span| span.end));
        let unknown = starts.filter(|start| !self.begun_ms.contains_key(start));
        for start in unknown.take(AGES_AT_ONCE).collect::<Vec<_>>() {
            let mut executed_ms = None;
            // An unreadable segment has no age. The error is reported when a peer requests it.
            let _ = journal.read(start, 1, |record| {
                executed_ms = Entry::decode_hlc(record.payload).ok().map(|hlc| hlc.ms());
                ControlFlow::Break(())
            });
            if let Some(executed_ms) = executed_ms {
                self.begun_ms.insert(start, executed_ms.min(wall_ms));
            }
        }
    }
}

/// The parts of a member that retention reads.
pub(crate) struct RetentionInputs<'a> {
    pub settings: &'a Settings,
    pub tables: &'a Tables,
    pub records: &'a Records,
    pub replicator: &'a Replicator<Received>,
    pub journal: &'a Journal,
    pub is_disk_low: bool,
}

impl RetentionInputs<'_> {
    fn is_remote(&self) -> bool {
        self.tables.remotes().contains_key(&self.settings.node)
    }

    /// The durable vectors of all nodes that can serve a state transfer to this region, both now and after pending
    /// placement changes.
    fn refill<'a>(
        &self,
        region: &str,
        here: &'a VersionVector,
        heard: &'a BTreeMap<NodeId, VersionVector>,
    ) -> Vec<&'a VersionVector> {
        let able = |from: &str| from != region && self.tables.stays_refillable(from, region);
        let peers = self.settings.peers.iter().filter(|peer| able(&peer.region));
        let others = peers.filter_map(|peer| heard.get(&peer.node));
        // A remote node supplies no records, so it keeps its writes until another region has them.
        (able(&self.settings.region) && !self.is_remote()).then_some(here).into_iter().chain(others).collect()
    }
}

impl Member {
    /// The journal as operators see it.
    pub fn journal_view(&self) -> JournalView {
        let (first, appended) = (self.write_path.journal.first(), self.write_path.journal.appended());
        JournalView {
            bytes: appended.0 - first.0,
            dropped_bytes: first.0,
            unflushed_bytes: appended.0.saturating_sub(self.passes.retention.flushed.0),
            oldest_ms: self.passes.retention.begun_ms.get(&first).copied(),
            kept: self.passes.retention.kept,
        }
    }

    /// Whether the journal has segments that are no longer needed. They cannot be read once their truncation has begun.
    pub fn wants_truncate(&self) -> bool {
        self.passes.retention.before > self.write_path.journal.first()
    }

    /// Journal segments that are no longer needed, to be dropped without holding the member; usually `None`.
    pub fn begin_truncate(&mut self) -> Option<TruncateJob> {
        if !self.wants_truncate() {
            return None;
        }
        let journal = &mut self.write_path.journal;
        let limit = Position(journal.spans().next()?.end.0 + TRUNCATED_BYTES_MAX);
        let job = journal.begin_truncate(self.passes.retention.before.min(limit));
        self.passes.retention.truncating = job.is_some();
        job
    }

    /// Handles the outcome of a truncation. After an error the journal is unchanged, and the truncation is retried.
    pub fn finish_truncate(&mut self, done: TruncateDone) -> Result<(), crate::Error> {
        self.passes.retention.truncating = false;
        self.report_placement();
        let first = self.write_path.journal.finish_truncate(done)?;
        self.counters.truncations += 1;
        self.passes.retention.begun_ms.retain(|position, _| *position >= first);
        self.report_journal(Time::ZERO);
        Ok(())
    }

    /// The version of the placement change that is being prepared, once this region is ready for it: the region lacks no entry that any journal has dropped,
    /// and from now on every journal keeps the entries that the region may lack under the old or the new placement.
    pub fn is_ready_for(&self) -> Option<u64> {
        let preparing = self.tables.preparing().filter(|_| crate::member::forwarding::allows_table_change(self))?;
        let version = preparing.version;
        if !preparing.placement_changes {
            return Some(version);
        }
        let durable = self.replicator.durable();
        let heard: BTreeMap<NodeId, PeerView> = self.replicator.peers().collect();
        let keeps = |view: &PeerView| {
            view.begins_after.as_ref().is_some_and(|(begins, by)| *by >= version && durable.covers_all(begins))
        };
        let all = self.settings.peers.iter().all(|peer| heard.get(&peer.node).is_some_and(keeps));
        let well = self.state_transfer.is_even()
            && !self.state_transfer.ranges.unfinished()
            && !self.state_transfer.ranges.is_catching_up()
            && self.records.missing.is_empty()
            && !self.passes.retention.truncating;
        (all && well).then_some(version)
    }

    /// Reports to peers which catalogue version this node uses. A change in preparation does not count while a
    /// truncation chosen before it is running. Nothing is reported until the entries from before a change of tables or
    /// nodes are durable.
    pub(crate) fn report_placement(&mut self) {
        self.replicator.require_placement(version_with_failovers(&self.tables));
        if !self.state_transfer.departed.knows_what_it_has(&self.write_path.journal) {
            return;
        }
        let preparing = self.tables.preparing().filter(|_| !self.passes.retention.truncating);
        let version = preparing.map_or(0, |preparing| preparing.version).max(self.tables.placement_version());
        self.replicator.set_placement(version);
    }
}

/// On a nearly full disk, the journal keeps at most the size of the reserve for nodes that can use state transfer instead.
fn bounds_with(bounds: DiskBounds, is_low: bool) -> DiskBounds {
    let journal_retain_bytes = match is_low {
        true => bounds.journal_retain_bytes.min(bounds.reserve_bytes),
        false => bounds.journal_retain_bytes,
    };
    DiskBounds { journal_retain_bytes, ..bounds }
}

/// The inputs of the retention rule.
struct Facts<'a> {
    flushed: Position,
    archived: Option<Position>,
    /// Whether recent entries are kept for change feeds.
    for_feeds: bool,
    /// For feeds and for these nodes, the entries before this position count as beyond the retention limit.
    released: (Position, &'a [NodeId]),
    appended: Position,
    /// Every other node of the cluster.
    peers: Vec<PeerFacts<'a>>,
    begun_ms: &'a BTreeMap<Position, u64>,
    wall_ms: u64,
    bounds: DiskBounds,
}

struct PeerFacts<'a> {
    node: NodeId,
    /// The vector that the node has reported since this node started.
    have: Option<&'a VersionVector>,
    /// The durable vectors of the nodes that could serve it a state transfer instead.
    refill: Vec<&'a VersionVector>,
    /// Entries are kept for the node at least this long, within the limit in bytes.
    absence_max_ms: u64,
}

impl Facts<'_> {
    /// The position before which everything may be dropped, and why no more may be.
    fn cutoff(&self, spans: &[Span]) -> (Position, Option<Kept>) {
        let mut before = Position(0);
        for span in spans {
            if span.end > self.flushed {
                return (before, Some(Kept::Unflushed));
            }
            if let Some(kept) = self.lacking(span) {
                return (before, Some(kept));
            }
            if self.archived.is_some_and(|archived| span.end > archived) && !self.is_past_retention(span) {
                return (before, Some(Kept::Unarchived));
            }
            let is_recent = self.age_ms(span) < self.bounds.changes_retain_ms && !self.is_past_retention(span);
            if is_recent && self.for_feeds && !self.is_purged(span) {
                return (before, Some(Kept::ChangeFeeds));
            }
            before = span.end;
        }
        (before, None)
    }

    /// The node that lacks most of the entries up to the end of a segment. Beyond the retention limit, a node counts
    /// only if no other node could serve it a state transfer.
    fn lacking(&self, span: &Span) -> Option<Kept> {
        let is_in =
            |have: &&VersionVector| span.upto.iter().all(|(&replica, &needs)| have.get(ReplicaId(replica)) >= needs);
        let refillable = |peer: &PeerFacts<'_>| peer.refill.iter().any(is_in);
        let is_released = |peer: &PeerFacts<'_>| self.is_purged(span) && self.released.1.contains(&peer.node);
        let is_past = |peer: &PeerFacts<'_>| is_released(peer) || self.is_past(span, peer.absence_max_ms);
        let counted = self.peers.iter().filter(|peer| !(is_past(peer) && refillable(peer)));
        let lacks = counted.flat_map(|&PeerFacts { node, have, .. }| {
            span.upto.iter().filter_map(move |(&replica, &needs)| {
                let origin = ReplicaId(replica);
                let has = have.map_or(0, |have| have.get(origin));
                (has < needs).then(|| (needs - has, Kept::Peer { node, origin, has, needs }))
            })
        });
        lacks.max_by_key(|(count, _)| *count).map(|(_, kept)| kept)
    }

    fn is_past_retention(&self, span: &Span) -> bool {
        self.is_past(span, 0)
    }

    /// The segment may end later than the purge's position, if a sync was running when the purge began.
    fn is_purged(&self, span: &Span) -> bool {
        span.first < self.released.0
    }

    fn is_past(&self, span: &Span, absence_max_ms: u64) -> bool {
        let bytes = self.appended.0 - span.first.0;
        bytes > self.bounds.journal_retain_bytes
            || self.age_ms(span) > self.bounds.journal_retain_ms.max(absence_max_ms)
    }

    fn age_ms(&self, span: &Span) -> u64 {
        // The next segment's first entry came after this segment's last one.
        self.begun_ms.get(&span.end).map_or(0, |begun| self.wall_ms.saturating_sub(*begun))
    }
}

const LOOK_EVERY: Time = Time::from_secs(2);
/// Limits the reads in one check, because a starting node finds many segments at once.
const AGES_AT_ONCE: usize = 64;
/// A restart replays all of it, which takes a few seconds.
const UNFLUSHED_BYTES_MAX: u64 = 256 << 20;
/// One truncation drops a segment and at most this much more, because no flush begins while the files are freed.
const TRUNCATED_BYTES_MAX: u64 = 256 << 20;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use lc_core::{NodeId, ReplicaId, VersionVector};
    use lc_journal::{Position, Span};

    use super::{Facts, Kept, PeerFacts};
    use crate::settings::DiskBounds;

    /// Ten segments of 100 bytes; each ends with entry 10, 20, ... of replica 1 and half of that of replica 2.
    fn spans() -> Vec<Span> {
        let span = |number: u64| Span {
            first: Position(number * 100),
            end: Position(number * 100 + 100),
            upto: Arc::new(BTreeMap::from([(1, number * 10 + 10), (2, number * 5 + 5)])),
        };
        (0..10).map(span).collect()
    }

    fn vector(one: u64, two: u64) -> VersionVector {
        [(ReplicaId(1), one), (ReplicaId(2), two)].into_iter().collect()
    }

    fn facts<'a>(begun_ms: &'a BTreeMap<Position, u64>, peers: &[(u16, Option<&'a VersionVector>)]) -> Facts<'a> {
        Facts {
            flushed: Position(1000),
            archived: None,
            for_feeds: false,
            released: (Position(0), &[]),
            appended: Position(1050),
            peers: peers
                .iter()
                .map(|&(node, have)| PeerFacts { node: NodeId(node), have, refill: Vec::new(), absence_max_ms: 0 })
                .collect(),
            begun_ms,
            wall_ms: 1_000_000,
            bounds: DiskBounds { journal_retain_bytes: 400, journal_retain_ms: 5_000, ..DiskBounds::default() },
        }
    }

    #[test]
    fn the_slowest_peer_for_each_origin_limits_truncation() {
        let (none, quick, slow) = (BTreeMap::new(), vector(100, 34), vector(57, 50));
        let facts = facts(&none, &[(2, Some(&quick)), (3, Some(&slow))]);
        let kept = Kept::Peer { node: NodeId(3), origin: ReplicaId(1), has: 57, needs: 60 };
        assert_eq!(facts.cutoff(&spans()), (Position(500), Some(kept)));
    }

    #[test]
    fn a_node_that_never_reported_has_nothing() {
        let (none, all) = (BTreeMap::new(), vector(1000, 1000));
        let facts = facts(&none, &[(2, Some(&all)), (9, None)]);
        let kept = Kept::Peer { node: NodeId(9), origin: ReplicaId(1), has: 0, needs: 10 };
        assert_eq!(facts.cutoff(&spans()), (Position(0), Some(kept)));
    }

    #[test]
    fn unflushed_entries_are_kept_even_if_all_peers_have_them() {
        let (none, all) = (BTreeMap::new(), vector(1000, 1000));
        let facts = Facts { flushed: Position(399), ..facts(&none, &[(2, Some(&all))]) };
        assert_eq!(facts.cutoff(&spans()), (Position(300), Some(Kept::Unflushed)));
    }

    #[test]
    fn rewrites_of_one_row_cause_a_flush_once_they_exceed_the_retention() {
        let bounds = DiskBounds { journal_retain_bytes: 2 << 20, ..DiskBounds::default() };
        let wants = |appended, bounds| super::Retention::new(Position(0)).wants_flush(Position(appended), bounds);
        assert!(wants(3 << 20, &bounds) && !wants(2 << 20, &bounds) && !wants(3 << 20, &DiskBounds::default()));
    }

    #[test]
    fn an_archive_keeps_entries_only_within_the_retention() {
        let none = BTreeMap::new();
        let kept = |archived| Facts { archived: Some(Position(archived)), ..facts(&none, &[]) }.cutoff(&spans());
        assert_eq!(kept(850), (Position(800), Some(Kept::Unarchived)));
        assert_eq!(kept(0), (Position(700), Some(Kept::Unarchived)));
    }

    #[test]
    fn change_feeds_keep_recent_entries_within_the_retention_unless_an_erasure_purges_them() {
        let begun = (0..=10).map(|number| (Position(number * 100), 999_000 + number * 100)).collect();
        let kept = |from, changes_retain_ms| {
            let bounds = DiskBounds { changes_retain_ms, ..facts(&begun, &[]).bounds };
            Facts { for_feeds: true, released: (Position(from), &[]), bounds, ..facts(&begun, &[]) }.cutoff(&spans())
        };
        assert_eq!(kept(0, 5000), (Position(700), Some(Kept::ChangeFeeds)));
        assert_eq!(kept(0, 150), (Position(800), Some(Kept::ChangeFeeds)));
        assert_eq!(kept(850, 5000), (Position(900), Some(Kept::ChangeFeeds)), "a purge that began during a sync");
        assert_eq!(kept(1000, 5000), (Position(1000), None));
    }

    #[test]
    fn a_purge_drops_the_entries_of_an_excused_node_only_if_it_can_get_records_instead() {
        let (none, all) = (BTreeMap::new(), vector(1000, 1000));
        let dropped = |excused, refill| {
            let peers = vec![PeerFacts { node: NodeId(2), have: None, refill, absence_max_ms: 0 }];
            let (facts, excused) = (facts(&none, &[]), [NodeId(excused)]);
            let bounds = DiskBounds { journal_retain_bytes: 1 << 30, ..facts.bounds };
            Facts { peers, bounds, released: (Position(300), &excused), ..facts }.cutoff(&spans()).0.0
        };
        assert_eq!([dropped(2, vec![&all]), dropped(3, vec![&all]), dropped(2, Vec::new())], [300, 0, 0]);
    }

    #[test]
    fn a_node_alone_keeps_only_the_newest_segment() {
        let none = BTreeMap::new();
        assert_eq!(facts(&none, &[]).cutoff(&spans()), (Position(1000), None));
        assert_eq!(facts(&none, &[]).cutoff(&[]), (Position(0), None));
    }

    #[test]
    fn beyond_the_retention_in_bytes_or_time_a_missing_node_loses_its_claim_if_it_can_get_records_instead() {
        let (none, some, all) = (BTreeMap::new(), vector(10, 5), vector(1000, 1000));
        let refillable = || PeerFacts { node: NodeId(2), have: Some(&some), refill: vec![&all], absence_max_ms: 0 };
        let lax = |begun| Facts { peers: vec![refillable()], ..facts(begun, &[]) };
        assert_eq!(lax(&none).cutoff(&spans()).0, Position(700), "400 bytes and the segment around them stay");
        let begun = (0..10).map(|number| (Position(number * 100), 994_000 + number * 100)).collect();
        let bounds = DiskBounds { journal_retain_bytes: 1 << 30, ..lax(&begun).bounds };
        assert_eq!(
            Facts { bounds, ..lax(&begun) }.cutoff(&spans()).0,
            Position(900),
            "five seconds of 100 ms each stay"
        );
        assert_eq!(facts(&begun, &[(2, Some(&some))]).cutoff(&spans()).0, Position(100), "and otherwise it keeps it");
        let half = vector(40, 20);
        let behind = PeerFacts { node: NodeId(2), have: Some(&some), refill: vec![&half, &some], absence_max_ms: 0 };
        let kept = Facts { peers: vec![behind], ..facts(&none, &[]) }.cutoff(&spans()).0;
        assert_eq!(kept, Position(400), "nobody gives it records of what the others lack too");
    }
}
