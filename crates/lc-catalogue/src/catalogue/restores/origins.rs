//! The backups from which a cluster's nodes were restored, which may be from different moments.
//!
//! A primary that lacks a restored write would execute the next write on an outdated record. So a table with a home
//! waits until all regions that stored it have joined, and all nodes that store it have the same restored writes. Any of
//! them can then become the primary. A node that brings further writes after that is refused.
//!
//! The backup of a primary that was cut off can have writes that a failover discarded. Merging it with a backup from
//! after that failover would spend the same money twice, so the later of the two reports is refused too.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Level, NodeId, ReplicaId, VersionVector};
use lc_policy::{Policy, Writers};
use serde::{Deserialize, Serialize};

use super::{Age, Restore};
use crate::{Catalogue, DiscardedEntries, Edition, Node, Origin, Provenance, Refused, RestoredWrites, names};

type Vector = BTreeMap<u16, u64>;

/// The catalogue's state about the backups.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::catalogue) struct Origins {
    /// The restored writes of each node that has reported them.
    vectors: BTreeMap<u16, Vector>,
    /// The regions of the old cluster that were neither removed nor replaced.
    pub awaited: BTreeSet<String>,
    /// The regions that replace those of the old cluster.
    replaced: BTreeMap<String, String>,
    /// The edition of the newest backup, and the node that has reported it first.
    pub edition: Edition,
    newest: u16,
    /// The clusters from which this one descends, the nearest first.
    clusters: Vec<String>,
    /// Whether the old cluster had other shards.
    pub is_shard: bool,
    /// The region and the uncommitted writes of each backup that has any.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    uncommitted: BTreeSet<(String, Vector)>,
    /// The entries that some backup knows to be discarded.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    discarded: BTreeSet<DiscardedEntries>,
    /// The placement version and the writes of each region's backup that does not list its failovers.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    unlisted: BTreeSet<(String, u64, Vector)>,
    /// Whether the backups are from different moments.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    are_different: bool,
    /// Each table's latest version that comes from a backup.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub table_versions: BTreeMap<String, u64>,
    /// For each node whose backup was accepted, the editions of its records and of its restrictions.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    editions: BTreeMap<u16, (Edition, Edition)>,
    /// The erasures that all accepted backups obey.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    obeyed: BTreeSet<u64>,
    /// The node, the number of erasures and the writes of each backup that obeys any. They outlive the node's data.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    erasing: BTreeSet<(u16, usize, Vector)>,
}

impl Origins {
    /// Notes the erasures of an accepted backup, before its editions.
    fn add_erasures(&mut self, Origin { erasures, writes, .. }: &Origin) {
        self.obeyed = if self.editions.is_empty() { erasures.clone() } else { &self.obeyed & erasures };
        if !erasures.is_empty() {
            self.erasing.insert((writes.node, erasures.len(), writes.vector.clone()));
        }
    }

    /// The node and the writes of each backup with an erasure that another backup does not obey.
    fn with_newer_erasures(&self) -> impl Iterator<Item = (u16, &Vector)> {
        let newer = self.erasing.iter().filter(|(_, count, _)| *count > self.obeyed.len());
        newer.map(|(node, _, vector)| (*node, vector))
    }

    /// Refuses a backup if it, or an earlier one, has a write that the other one's failover has discarded.
    fn check_same_failovers(&self, origin: &Origin) -> Result<(), Refused> {
        let (is, right) = if self.has_discarded_writes(origin) {
            ("it has writes that a failover discarded", format!("another backup is from after that: {START_EMPTY}"))
        } else if let Some(region) = self.region_with_discarded_writes(origin) {
            let right = format!(
                "that of {region} has writes which the failover discarded: restore the cluster again, begin with this \
                 backup, and let {region} join without a restore, or with an earlier backup"
            );
            ("it is from after a failover", right)
        } else {
            return Ok(());
        };
        Err(Refused::bounds("the backup", is, format!("{right}; {SEE_CONFLICTS}")))
    }

    /// If backups do not list their failovers, every write counts as discarded that a later placement version lacks.
    fn has_discarded_writes(&self, origin: &Origin) -> bool {
        let lacks_some = |(_, later, vector): &(String, u64, Vector)| {
            origin.placement_version.is_some_and(|own| own < *later) && !covers(vector, &origin.writes.vector)
        };
        origin.uncommitted.iter().any(|(replica, seq)| is_in(&self.discarded, *replica, *seq))
            || self.unlisted.iter().any(lacks_some)
    }

    fn region_with_discarded_writes(&self, origin: &Origin) -> Option<&String> {
        let is_discarded = |(_, writes): &&(String, Vector)| {
            writes.iter().any(|(replica, seq)| is_in(&origin.discarded, *replica, *seq))
        };
        let has_more = |(_, earlier, vector): &&(String, u64, Vector)| {
            origin.placement_version.is_some_and(|own| own > *earlier) && !covers(&origin.writes.vector, vector)
        };
        let listed = self.uncommitted.iter().find(is_discarded).map(|(region, _)| region);
        listed.or_else(|| self.unlisted.iter().find(has_more).map(|(region, ..)| region))
    }
}

impl Catalogue {
    /// What a backup records about this cluster; `None` below the level of that format.
    pub fn provenance(&self) -> Option<Provenance> {
        let own = self.cluster().filter(|_| self.level() >= Level::LIFECYCLE)?.id.short();
        let ancestors = self.origins().into_iter().flat_map(|origins| origins.clusters.iter().cloned());
        let unused = self.restored.iter().flat_map(|restored| &restored.incarnations);
        let used = unused.map(|(node, first)| (*node, first.saturating_sub(1)));
        let mut incarnations = BTreeMap::<u16, u16>::new();
        for (node, incarnation) in used.chain(self.nodes().map(|node| (node.id.0, node.incarnation))) {
            let highest = incarnations.entry(node).or_default();
            *highest = incarnation.max(*highest);
        }
        incarnations.retain(|_, incarnation| *incarnation > 0);
        Some(Provenance {
            clusters: std::iter::once(own).chain(ancestors).take(CLUSTERS_MAX).collect(),
            edition: self.edition(),
            regions: self.regions.keys().cloned().collect(),
            nodes: self.active_nodes().count(),
            incarnations,
            discarded: self.discarded_entries(),
        })
    }

    /// One range for each failover, whichever tables it concerned.
    fn discarded_entries(&self) -> BTreeSet<DiscardedEntries> {
        let mut ranges = BTreeMap::<(u64, u16), u64>::new();
        for range in self.discards().into_values().flatten() {
            let upto = ranges.entry((range.after, range.replica.0)).or_default();
            *upto = range.upto.max(*upto);
        }
        let latest = ranges.into_iter().rev().take(FAILOVERS_MAX);
        latest.map(|((after, replica), upto)| DiscardedEntries(replica, after, upto)).collect()
    }

    /// Whether a table or a node waits for the nodes' reports of their restored writes.
    pub fn is_merging_backups(&self) -> bool {
        self.origins().is_some() && self.restored.as_ref().is_some_and(|restored| !restored.waiting.is_empty())
            || !self.unmerged_writes().is_empty()
    }

    /// The nodes that have neither reported a backup nor started without one.
    pub fn unreported_nodes(&self) -> impl Iterator<Item = &Node> {
        self.active_nodes().filter(|node| !self.has_records(node))
    }

    /// If two backups differ, one that a table still waits for may be from after an erasure.
    pub(in crate::catalogue) fn hides_waiting_tables(&self) -> bool {
        self.origins().is_some_and(|origins| origins.are_different) && !self.waiting_tables().is_empty()
    }

    /// Each node's restored writes, until all nodes have reported them. A node without them lacks request ids and
    /// erasures, so it refuses clients for the given reason. Newer erasures stay required after their node is gone.
    pub(in crate::catalogue) fn unmerged_writes(&self) -> Vec<(VersionVector, String)> {
        let Some(origins) = self.origins().filter(|origins| origins.are_different) else { return Vec::new() };
        let reported = |node: &Node| origins.vectors.get(&node.id.0);
        let is_merged = |vector| self.active_nodes().all(|node| reported(node).is_some_and(|own| covers(own, vector)));
        let unmerged = |node: &Node| {
            let vector = reported(node).filter(|vector| !is_merged(*vector))?;
            let (id, region, remedy) = (node.id.0, &node.region, self.remedy_for_loss(origins, node.id));
            let why = format!(
                "this node has not merged the backup of node {id} in {region} yet; retry shortly, or see `lightcone \
                 alarms` (if that node is lost, {remedy})"
            );
            Some((version_vector(vector), why))
        };
        let lost = origins.with_newer_erasures().filter(|(_, vector)| self.nodes_with(origins, vector).is_empty());
        let lost = lost.map(|(id, vector)| {
            let why = format!(
                "this node may have erased values: the backup of node {id} has newer erasures, and that node was \
                 removed or reinitialized before the merge; {RESTORE_AGAIN}"
            );
            (version_vector(vector), why)
        });
        lost.chain(self.active_nodes().filter_map(unmerged)).collect()
    }

    /// The active nodes that have reported these writes.
    fn nodes_with(&self, origins: &Origins, writes: &Vector) -> Vec<NodeId> {
        let has_writes = |id: &NodeId| origins.vectors.get(&id.0).is_some_and(|own| covers(own, writes));
        self.active_nodes().map(|node| node.id).filter(has_writes).collect()
    }

    /// The operator's next step if this node is lost before the others have merged its backup.
    fn remedy_for_loss(&self, origins: &Origins, id: NodeId) -> String {
        if origins.with_newer_erasures().any(|(_, vector)| self.nodes_with(origins, vector) == [id]) {
            return RESTORE_AGAIN.to_owned();
        }
        format!("restore all nodes again, or give up its writes with `lightcone region remove-node {}`", id.0)
    }

    /// Whether a node that has applied these entries has merged all backups; `None` if they are from the same moment.
    pub fn has_merged_backups(&self, applied: &VersionVector) -> Option<bool> {
        let origins = self.origins().filter(|origins| origins.are_different)?;
        Some(origins.vectors.values().flatten().all(|(replica, seq)| applied.get(ReplicaId(*replica)) >= *seq))
    }

    /// The report of a node that has applied these entries; `None` if the catalogue has it already.
    pub fn merge_report(&self, node: NodeId, applied: &VersionVector) -> Option<Restore> {
        let origins = self.origins()?;
        // Entries of the new cluster are left out, or the reports would never end.
        let required = origins.with_newer_erasures().map(|(_, vector)| vector);
        let restored = union(origins.vectors.values().chain(required)).into_iter();
        let held = restored.map(|(replica, seq)| (replica, seq.min(applied.get(ReplicaId(replica)))));
        let vector: Vector = held.filter(|(_, seq)| *seq > 0).collect();
        let is_new = origins.vectors.get(&node.0) != Some(&vector);
        is_new.then(|| Restore { merged: Some(RestoredWrites { node: node.0, vector }), ..Restore::default() })
    }

    pub(in crate::catalogue) fn origins(&self) -> Option<&Origins> {
        self.restored.as_ref()?.origins.as_ref()
    }

    pub(super) fn origins_mut(&mut self) -> Option<&mut Origins> {
        self.restored.as_mut()?.origins.as_mut()
    }

    /// No table waits for the backup of a region that is removed.
    pub(in crate::catalogue) fn stop_awaiting(&mut self, region: &str) {
        if let Some(origins) = self.origins_mut() {
            origins.awaited.remove(region);
        }
    }

    /// Each region of the old cluster that has another name now, with that name.
    pub(super) fn replacements(&self) -> impl Iterator<Item = (&str, &str)> {
        let replaced = self.origins().into_iter().flat_map(|origins| &origins.replaced);
        replaced.map(|(old, new)| (old.as_str(), new.as_str()))
    }

    /// Returns whether the catalogue has changed.
    pub(super) fn note_merged(&mut self, RestoredWrites { node, vector }: &RestoredWrites) -> bool {
        let is_known = self.node(NodeId(*node)).is_some();
        let origins = self.origins_mut().filter(|_| is_known);
        origins.is_some_and(|origins| origins.vectors.insert(*node, vector.clone()).as_ref() != Some(vector))
    }

    /// Adds the backup of a report. Returns whether it is the newest one so far.
    pub(super) fn add_origin(&mut self, restore: &Restore) -> Result<bool, Refused> {
        let Some(origin) = self.foreign_origin(restore) else { return Ok(false) };
        let Origin { writes: RestoredWrites { node, vector }, awaited, edition, clusters, is_shard, .. } = origin;
        Refused::check_node_id(NodeId(*node))?;
        awaited.iter().try_for_each(|region| names::check_place("region", region))?;
        self.origins().map_or(Ok(()), |origins| origins.check_same_failovers(origin))?;
        self.check_not_too_late(origin)?;
        self.check_erasures(origin)?;
        let replaces = restore.replaces.clone().filter(|(old, _)| !self.regions.contains_key(old));
        let first = || Origins {
            awaited: awaited.clone(),
            newest: *node,
            clusters: clusters.iter().take(CLUSTERS_MAX).cloned().collect(),
            is_shard: *is_shard,
            ..Origins::default()
        };
        let origins = self.restored.get_or_insert_default().origins.get_or_insert_with(first);
        // The backup can be rejected until the last of its tables is reported.
        if !restore.tables.is_empty() && origin.next_table().is_none() {
            if origins.is_shard {
                self.shard_erasures.get_or_insert_default().add_backup(origin);
            }
            origins.are_different |= !origins.vectors.is_empty() && union(origins.vectors.values()) != *vector;
            origins.vectors.insert(*node, vector.clone());
            origins.add_erasures(origin);
            origins.editions.insert(*node, (origin.records_edition.unwrap_or(*edition), *edition));
            origins.discarded.extend(&origin.discarded);
            if !origin.uncommitted.is_empty() {
                origins.uncommitted.insert((origin.region.clone(), origin.uncommitted.clone()));
            }
            origins.unlisted.extend(origin.placement_version.map(|at| (origin.region.clone(), at, vector.clone())));
        }
        if *edition > origins.edition {
            (origins.edition, origins.newest) = (*edition, *node);
        }
        if let Some((old, new)) = replaces {
            origins.awaited.remove(&old);
            origins.replaced.insert(old, new);
        }
        Ok(origins.newest == *node && origins.edition == *edition)
    }

    /// Compares an added backup with those of the other nodes: by their writes, or else by their editions.
    pub(super) fn age_of(&self, restore: &Restore, is_newest: bool) -> Age {
        let own = self.foreign_origin(restore).map(|origin| origin.writes.node);
        let accepted = self.origins().into_iter().flat_map(|origins| &origins.editions);
        let mut accepted = accepted.filter(|(node, _)| Some(**node) != own).map(|(_, editions)| *editions);
        let moment = self.origins().zip(self.foreign_origin(restore)).and_then(|(origins, origin)| {
            let RestoredWrites { node, vector } = &origin.writes;
            let mut others = origins.vectors.iter().filter(|(other, _)| *other != node).peekable();
            others.peek()?;
            let others = union(others.map(|(_, vector)| vector));
            let latest = accepted.clone().map(|(records, _)| records).max().unwrap_or_default();
            let by_edition = origin.records_edition.unwrap_or(origin.edition).cmp(&latest);
            Some(covers(vector, &others).cmp(&covers(&others, vector)).then(by_edition))
        });
        // Backups of release 7458f05 have no edition.
        let edition = self.foreign_origin(restore).map(|origin| origin.edition).filter(|it| *it != Edition::default());
        let knows_restrictions = edition == Some(self.restored_edition());
        let others_know_restrictions =
            accepted.any(|(_, known)| known == self.restored_edition() && known != Edition::default());
        Age { is_newest, knows_restrictions, others_know_restrictions, moment: moment.unwrap_or(Ordering::Equal) }
    }

    /// Whether a node has records: a restored one reports its backup before it registers.
    pub(super) fn has_records(&self, node: &Node) -> bool {
        node.has_started() || self.origins().is_some_and(|origins| origins.vectors.contains_key(&node.id.0))
    }

    /// A node that starts from a backup of this very cluster brings nothing new.
    fn foreign_origin<'a>(&self, restore: &'a Restore) -> Option<&'a Origin> {
        let own = self.cluster().map(|cluster| cluster.id.short());
        restore.origin.as_ref().filter(|it| it.clusters.first() != own.as_ref())
    }

    /// Refuses a backup with writes that the cluster can no longer merge safely.
    fn check_not_too_late(&self, origin: &Origin) -> Result<(), Refused> {
        let (region, vector) = (&origin.region, &origin.writes.vector);
        let is_reused = |other: &&Node| {
            let has_used =
                |replica: ReplicaId| replica.node() == other.id && replica.incarnation() >= other.incarnation;
            other.has_started() && vector.keys().copied().map(ReplicaId).any(has_used)
        };
        if let Some(other) = self.active_nodes().find(is_reused).filter(|_| !origin.clusters.is_empty()) {
            let is = format!("has writes of node {} in its present incarnation", other.id.0);
            let right = "two writes must not have one id: restore the cluster again, and begin with the newest backup";
            return Err(Refused::bounds("the backup", is, right));
        }
        let Some(origins) = self.origins() else { return Ok(()) };
        let is_behind = |policy: &Policy| {
            let holders = self.nodes().filter(|node| policy.placement.holds(&node.region));
            let reported: Vec<&Vector> = holders.filter_map(|node| origins.vectors.get(&node.id.0)).collect();
            let has_home_here = policy.writers != Writers::Any && policy.placement.holds(region);
            has_home_here && !reported.is_empty() && !covers(&union(reported.into_iter()), vector)
        };
        let mut open = self.declared().filter(|table| !self.is_waiting(table.name()));
        open.find(|table| table.policy().is_some_and(is_behind)).map_or(Ok(()), |table| {
            let why = format!(
                "its primary already executes writes, and lacks some of this node's backup; {START_EMPTY}, or restore \
                 the cluster again: begin with this backup, or pass --wait-for {region} on a first node in another \
                 region; {SEE_CONFLICTS}"
            );
            Err(Refused::Policy { table: table.name().to_owned(), why, not_yet: false })
        })
    }

    /// The condition that a table with these dials waits for, until its nodes have the same restored writes.
    pub(super) fn unmerged(&self, policy: &Policy) -> Option<String> {
        let origins = self.origins().filter(|_| policy.writers != Writers::Any)?;
        let is_absent = |region: &&String| policy.placement.holds(region) && !self.regions.contains_key(*region);
        let absent: Vec<&str> = origins.awaited.iter().filter(is_absent).map(String::as_str).collect();
        if !absent.is_empty() {
            return Some(format!(
                "these regions have joined, or were removed with `lightcone region remove` (`lightcone restore \
                 --wait-for none` waits for no region): {}",
                absent.join(", ")
            ));
        }
        let holders = || self.active_nodes().filter(|node| policy.placement.holds(&node.region));
        let all = union(holders().filter_map(|node| origins.vectors.get(&node.id.0)));
        let lagging = holders().find(|node| origins.vectors.get(&node.id.0).is_none_or(|own| !covers(own, &all)))?;
        let (id, region) = (lagging.id.0, &lagging.region);
        let has_more = |node: &&Node| {
            let vectors = origins.vectors.get(&id).zip(origins.vectors.get(&node.id.0));
            vectors.is_some_and(|(own, other)| !covers(own, other))
        };
        if let Some(source) = holders().find(has_more) {
            let (from, from_region, remedy) = (source.id.0, &source.region, self.remedy_for_loss(origins, source.id));
            return Some(format!(
                "node {id} in {region} has merged the backup of node {from} in {from_region} (if both run, their \
                 alarms say what they need; if node {from} is lost, {remedy}; remove any other lost node)"
            ));
        }
        Some(format!(
            "node {id} in {region} has started and has the writes of all backups (if it runs, its alarms say what \
             it needs; if it is lost, run `lightcone region remove-node {id}`)"
        ))
    }
}

fn union<'a>(vectors: impl Iterator<Item = &'a Vector>) -> Vector {
    let mut all = Vector::new();
    for (replica, seq) in vectors.flatten() {
        let last = all.entry(*replica).or_default();
        *last = (*last).max(*seq);
    }
    all
}

fn version_vector(vector: &Vector) -> VersionVector {
    vector.iter().map(|(replica, seq)| (ReplicaId(*replica), *seq)).collect()
}

fn is_in(ranges: &BTreeSet<DiscardedEntries>, replica: u16, seq: u64) -> bool {
    ranges.iter().any(|entries| entries.include(replica, seq))
}

fn covers(vector: &Vector, other: &Vector) -> bool {
    other.iter().all(|(replica, seq)| vector.get(replica).unwrap_or(&0) >= seq)
}

const RESTORE_AGAIN: &str = "restore all nodes again, and either include that backup or pass its erasures.json to each \
    restore with --erasures";
const START_EMPTY: &str = "stop this node, move its data directory away, and start it empty or from an earlier backup";
pub(super) const SEE_CONFLICTS: &str = "leaving a backup out loses the writes that only it has, in every table: to salvage them, \
    restore it as a separate cluster, as \"A rejected backup\" describes in docs/operate/disaster-recovery.md";
/// The longest list of clusters that a backup records.
const CLUSTERS_MAX: usize = 32;
/// The most failovers that a backup records, so that its report fits into a command.
const FAILOVERS_MAX: usize = 512;
