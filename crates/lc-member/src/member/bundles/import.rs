//! Applies the parts of a bundle. Entries take the same path as those from a link. Every step can be repeated.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::{Dot, NodeId, ReplicaId, VersionVector};
use lc_crdt::Entry;
use lc_repl::Time;

use super::export::failed;
use super::{BlockedWrite, BundleError, Manifest, RecordRange, entries_of};
use crate::Outgoing;
use crate::member::Member;

impl Member {
    /// Checks that a bundle can follow the entries that are applied here.
    pub fn check_bundle(&self, manifest: &Manifest) -> Result<(), BundleError> {
        self.health.writable().map_err(failed)?;
        if self.upkeep.space.is_used_up() {
            return Err(BundleError::Busy(DISK_FULL.to_owned()));
        }
        if manifest.is_full && self.settings.as_remote(&self.tables).is_none() {
            return Err(failed("only a remote node imports a full bundle"));
        }
        if self.has_applied(&manifest.after) { Ok(()) } else { Err(BundleError::Gap) }
    }

    /// The sender's last entry of each removed node whose next entry is neither here nor in the sender's journal.
    pub fn lost_writes(&self, manifest: &Manifest, journal_start: &[(u16, u64)]) -> VersionVector {
        let is_lost = |&(origin, seq): &(ReplicaId, u64)| {
            self.settings.left.contains(&origin.node()) && self.replicator.applied().get(origin) < seq
        };
        let last = |origin| manifest.reports.first().map_or(0, |report| report.durable.get(origin));
        let lost = journal_start.iter().map(|&(origin, seq)| (ReplicaId(origin), seq)).filter(is_lost);
        lost.map(|(origin, seq)| (origin, seq.max(last(origin)))).collect()
    }

    /// Counts the [`Member::lost_writes`] as applied, so that the sender's writes can follow. Repeat until it succeeds.
    /// Adds the nodes whose writes it skips to `skipped`.
    pub fn skip_lost_writes(
        &mut self,
        manifest: &Manifest,
        journal_start: &[(u16, u64)],
        skipped: &mut BTreeSet<NodeId>,
    ) -> Result<(), BundleError> {
        let lost = self.lost_writes(manifest, journal_start);
        if self.has_applied(&lost) {
            return Ok(());
        }
        self.health.writable().map_err(failed)?;
        if !self.is_transferring() && self.has_exact_rows() && !self.has_backlog() {
            if !self.skip_departed(&lost) {
                return Err(BundleError::Lacks(REMOVED.to_owned()));
            }
            skipped.extend(lost.iter().map(|(origin, _)| origin.node()));
        }
        Err(BundleError::Busy(STORING.to_owned()))
    }

    /// Whether a bundle's parts have nothing that this node lacks.
    pub fn has_bundle(&self, manifest: &Manifest) -> bool {
        self.has_applied(&manifest.upto)
            && (!manifest.is_full || self.has_exact_rows() && self.outdated_tables().is_empty())
    }

    /// How many of these entries are not applied.
    pub fn count_lacking(&self, dots: &[Dot]) -> usize {
        dots.iter().filter(|dot| !self.replicator.applied().covers(**dot)).count()
    }

    /// The blocked write among a sender's entries, once all entries before it are applied.
    pub fn blocked_among(&self, sender: NodeId, dots: &[Dot]) -> Option<BlockedWrite> {
        let first = dots.iter().find(|dot| !self.replicator.applied().covers(**dot))?;
        self.blocked_write(sender).filter(|blocked| blocked.dot == *first)
    }

    /// Why the first entry of a part that this node lacks was not applied.
    pub fn why_not_imported(&self, wall_ms: u64, frame: &Bytes) -> BundleError {
        let applied = self.replicator.applied();
        let mut entries = entries_of(frame).into_iter().filter_map(|bytes| Entry::decode_outline(bytes).ok());
        let Some(entry) = entries.find(|entry| !applied.covers(entry.dot)) else {
            return BundleError::Busy(STORING.to_owned());
        };
        let ahead_ms = entry.time().ms().saturating_sub(self.clocks.latest(wall_ms));
        if ahead_ms > self.settings.max_offset_ms {
            return BundleError::Ahead(ahead_ms);
        }
        let needed = entry.deps.iter().chain([(entry.dot.replica, entry.prev_seq)]);
        let lacking = needed.filter(|(origin, seq)| applied.get(*origin) < *seq);
        let name = |node: NodeId| if self.settings.left.contains(&node) { REMOVED } else { self.region_of(node) };
        let regions: BTreeSet<&str> = lacking.map(|(origin, _)| name(origin.node())).collect();
        BundleError::Busy(match self.health.may_execute() {
            _ if self.upkeep.space.is_used_up() => DISK_FULL.to_owned(),
            _ if !regions.is_empty() => return BundleError::Lacks(Vec::from_iter(regions).join(" and ")),
            Err(why) => why,
            Ok(())
                if self.tables.preparing().is_some()
                    || self.failover.is_fenced(&self.tables, entry.dot.replica.node()) =>
            {
                "the next write waits for a table change or a failover".to_owned()
            }
            Ok(()) => STORING.to_owned(),
        })
    }

    /// Merges the records of a range into this node's, so its unconfirmed writes stay. The ranges of a bundle must come
    /// in order. After the last one the applied vector rises, once a flush has made the records durable.
    pub fn import_records(
        &mut self,
        (now, wall_ms): (Time, u64),
        manifest: &Manifest,
        range: &RecordRange,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), BundleError> {
        self.health.writable().map_err(failed)?;
        if manifest.placement != self.tables.placement_version() {
            return Err(failed("a placement change or a failover has outdated this full bundle; export another one"));
        }
        let is_busy = self.state_transfer.takes_no_entries() || self.state_transfer.ranges.progress().is_some();
        if is_busy
            || self.has_backlog()
            || self.has_locked_keys()
            || self.upkeep.disk_repair.is_rebuilding()
            || self.must_peers_wait_for_flush()
        {
            return Err(BundleError::Busy(STORING.to_owned()));
        }
        let latest_ms = self.clocks.latest(wall_ms);
        if let Err(ahead) = self.write_path.clock.observe(range.hlc, latest_ms, self.settings.max_offset_ms) {
            return Err(BundleError::Ahead(ahead.ahead_ms));
        }
        self.note_time(now);
        // A key that is missing here would look deleted in a merge, so only newer records may replace it.
        if self.records.missing.touches(&range.span) && !range.vector.covers_all(&self.shown()) {
            return Err(failed(
                "records are missing here, and the bundle lacks some of this node's writes; stop writing here, import \
                 this node's bundle at the sender, and export another full bundle",
            ));
        }
        self.mark_lost_writes(&range.vector);
        self.install_range(&range.span, &range.vector, &range.rows, out);
        self.health.writable().map_err(failed)
    }

    /// Takes a bundle's reports. Returns whether the sender's records equal this node's; `None` if the nodes have not
    /// applied the same entries.
    pub fn finish_import(&mut self, sender: NodeId, manifest: &Manifest) -> Option<bool> {
        self.take_reports(&manifest.reports);
        let (at, digest) = manifest.digest.as_ref()?;
        let is_comparable = at == self.replicator.applied() && manifest.placement == self.tables.placement_version();
        self.digest_with(sender).filter(|_| is_comparable).map(|own| own == *digest)
    }

    /// The digest of the rows that both nodes may have.
    pub(super) fn digest_with(&self, node: NodeId) -> Option<u128> {
        let digests = self.digests();
        digests.apart.get(&node).copied().unwrap_or(digests.shared)
    }
}

const REMOVED: &str = "a removed node";
const DISK_FULL: &str = "this node's disk is full; free some space";
const STORING: &str = "this node is still storing earlier records or writes";
