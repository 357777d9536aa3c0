//! A table's placement or primary changes only once every node is ready for the change.
//!
//! Journals may drop entries that an absent node lacks, if another region can give the node records instead. Which
//! regions can do so follows from the tables' placements. So before a placement changes, every node promises to keep
//! the entries that some node may lack under the old or the new placement, and reports that it lacks no entries that
//! journals have dropped. Then no node can be left behind, and no region removes the last copy of a record. For a
//! change of the primary, see `homes.rs`.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Dot, Level, NodeId, ReplicaId};
use lc_policy::{DEFAULT_TABLE, Home, Placement, Policy, Preparing, Table, Writers};
use serde::{Deserialize, Serialize};

use super::{Catalogue, Done};
use crate::placements::Placed;
use crate::{Change, Command, Outcome, Refused, names};

/// The placement for which nodes are getting ready.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Preparation {
    /// The catalogue's version at which the preparation began.
    version: u64,
    /// The table to be moved.
    table: String,
    /// The table's new placement.
    placement: Placement,
    /// The table's new target.
    target: Option<Placement>,
    /// The table's next `writers` dial; `None` if its primaries stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    writers: Option<Writers>,
    /// Whether the table has hash tags after the change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    hash_tags: bool,
    /// The table whose transactions across shards must end before the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) drains: Option<String>,
    /// True until every node has reported that they have ended. They need the primaries, so writes stop only then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_draining: bool,
    /// Nodes that are ready.
    ready: BTreeSet<u16>,
    /// If the primaries change, the last entry of each ready node by its replica, and the last entry of each remote
    /// node that any of them has.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    decided: BTreeMap<u16, u64>,
    /// When the preparation was requested, Unix ms.
    at_ms: u64,
}

impl Preparation {
    fn is_for(&self, placed: &Placed) -> bool {
        (&self.placement, &self.target, self.hash_tags)
            == (&placed.policy.placement, &placed.target, placed.policy.hash_tags)
    }

    pub(super) fn shown(&self, catalogue: &Catalogue) -> Preparing {
        let writers = self.writers.clone().unwrap_or_default();
        let policy =
            Policy { writers, placement: self.placement.clone(), hash_tags: self.hash_tags, ..Policy::default() };
        let (name, target) = (self.table.clone(), self.target.clone());
        let now = catalogue.history(&name).and_then(crate::TableHistory::placed);
        // Keys that come into the table are placed like `default` until then.
        let now =
            now.filter(|now| now.policy.hash_tags == self.hash_tags).unwrap_or_else(|| catalogue.enclosing(&name).1);
        Preparing {
            version: self.version,
            placement_changes: (&now.policy.placement, &now.target) != (&self.placement, &self.target),
            primary_changes: self.writers.is_some() && !self.is_draining,
            table: Table { name, version: 0, policy, placement_version: 0, target },
        }
    }
}

impl Catalogue {
    /// Nodes that have not reported that they are ready for this preparation; `None`: the preparation has ended.
    pub fn awaited(&self, version: u64) -> Option<Vec<NodeId>> {
        let preparation = self.preparation.as_ref().filter(|preparation| preparation.version == version)?;
        let awaited = self.active_nodes().map(|node| node.id).filter(|node| !preparation.ready.contains(&node.0));
        Some(awaited.collect())
    }

    /// Whether some node has reported this entry of a remote node, or a later one, for the running preparation.
    pub fn is_reported(&self, dot: Dot) -> bool {
        self.preparation.as_ref().and_then(|it| it.decided.get(&dot.replica.0)).is_some_and(|seq| *seq >= dot.seq)
    }

    /// The version of the preparation, if its requester has neglected it for too long at this time, Unix ms.
    pub fn forsaken(&self, now_ms: u64) -> Option<u64> {
        let preparation = self.preparation.as_ref()?;
        preparation.is_forsaken(now_ms).then_some(preparation.version)
    }

    /// The placement and target that a table would get by this change. `None`: the change does not affect placements, or is refused.
    pub(super) fn placed_by(&self, change: &Change) -> Option<(String, Placed)> {
        match change {
            Change::CreateTable { name, policy, .. } => Some((name.clone(), self.created(name, policy))),
            Change::AlterTable { name, alteration, .. } => {
                let (_, old) = self.declared_table(name).ok()?;
                Some((name.clone(), self.altered(&old, alteration)))
            }
            Change::DropTable { name, .. } if self.allows_locks_across() => {
                Some((name.clone(), self.declared_table(name).ok()?.1))
            }
            _ => None,
        }
    }

    fn allows_locks_across(&self) -> bool {
        self.sharding().is_some() && self.level() >= Level::LIFECYCLE
    }

    /// The table whose locks and decision records this change would lose, because keys leave it or lose their home.
    pub(super) fn drained_by(&self, change: &Change) -> Option<String> {
        self.losing_homes(change).or_else(|| self.losing_keys(change))
    }

    /// The changed table, if some of its keys leave it or have no home afterwards.
    fn losing_homes(&self, change: &Change) -> Option<String> {
        let (name, next) = self.placed_by(change).filter(|_| self.allows_locks_across())?;
        let now = self.history(&name)?.policy().filter(|now| now.writers != Writers::Any)?;
        let placement = next.target.as_ref().unwrap_or(&next.policy.placement);
        let stays = |region: &String| placement.holds(region) || !now.placement.holds(region);
        let keeps_homes = match &next.policy.writers {
            Writers::Any => false,
            Writers::Home(Home::Segment(_)) => next.policy.writers == now.writers && self.regions.keys().all(stays),
            Writers::Home(_) => true,
        };
        let loses_keys = matches!(change, Change::DropTable { .. }) || now.hash_tags && !next.policy.hash_tags;
        (loses_keys || !keeps_homes).then_some(name)
    }

    /// The table with a home from which the changed table takes keys.
    fn losing_keys(&self, change: &Change) -> Option<String> {
        let (name, _) = self.placed_by(change).filter(|_| self.allows_locks_across())?;
        let (table, now) = match self.history(&name).and_then(crate::TableHistory::policy) {
            None => self.enclosing(&name),
            Some(_) => self.tagged_by(change).map(|_| (DEFAULT_TABLE, self.default_placed()))?,
        };
        (now.policy.writers != Writers::Any).then(|| table.to_owned())
    }

    /// Refuses changes that never need a preparation.
    fn check_moves(&self, change: &Change) -> Result<(), Refused> {
        match change {
            Change::CreateTable { .. } | Change::AlterTable { .. } => Ok(()),
            Change::DropTable { .. } if self.allows_locks_across() => Ok(()),
            _ => Err(Refused::Malformed { why: "a preparation for a change that moves no table".to_owned() }),
        }
    }

    /// Whether nodes must prepare for this change: some region would lose a source of records that it has now, or the
    /// table's primary changes. A change that would be refused needs no preparation.
    pub fn is_to_prepare(&self, command: &Command) -> bool {
        let mut after = self.clone();
        let regions: Vec<&str> = self.regions.keys().map(String::as_str).collect();
        let moves = self.check_moves(&command.change).is_ok() && after.carry_out(command).is_ok();
        moves
            && (self.new_writers(&command.change).is_some()
                || self.restricts_tagged_keys(&command.change)
                || !self.tables().keeps_refills(&after.tables(), &regions))
    }

    /// Whether this change gives a table another primary, and so must be prepared.
    pub(super) fn changes_primary(&self, change: &Change) -> bool {
        self.cluster.is_some() && self.new_writers(change).is_some()
    }

    /// Begins a preparation. Only one can run at a time, until it is carried out, called off or abandoned.
    pub(super) fn prepare(&mut self, command: &Command, change: &Change) -> Result<Done, Refused> {
        self.check_moves(change)?;
        let (table, placed) = self.placed_by(change).unwrap_or_else(|| (String::new(), self.default_placed()));
        let writers = self.new_writers(change);
        if let Some(other) = &self.preparation {
            let same = (other.at_ms, &other.table, &other.writers) == (command.at_ms, &table, &writers);
            if same && other.is_for(&placed) {
                // A repeated request after a lost answer.
                return Ok(Done::unchanged(Outcome::Prepared { version: other.version }));
            }
            if !other.is_forsaken(command.at_ms) {
                return Err(Refused::Preparing { table: other.table.clone() });
            }
        }
        // Refuse at once a change that would be refused later.
        let asked = Command { change: change.clone(), ..command.clone() };
        self.clone().carry_out(&asked)?;
        if self.losing_homes(change).is_some() && self.losing_keys(change).is_some() {
            return Err(super::sharding::refused("change hash_tags and the table's homes one after the other"));
        }
        let version = self.version + 1;
        let (placement, target, hash_tags) = (placed.policy.placement, placed.target, placed.policy.hash_tags);
        let (ready, decided, at_ms) = (BTreeSet::new(), BTreeMap::new(), command.at_ms);
        let drains = self.drained_by(change);
        self.preparation = Some(Preparation {
            version,
            table,
            placement,
            target,
            writers,
            hash_tags,
            is_draining: drains.is_some(),
            drains,
            ready,
            decided,
            at_ms,
        });
        Ok(Done::changed(Outcome::Prepared { version }))
    }

    /// Records that a node is ready. Has no effect if the preparation has ended, or if the node is known to be ready.
    /// A report of a remote node's entry comes before that, and does not make the node ready.
    pub(super) fn note_ready(&mut self, node: NodeId, version: u64, decided: Option<(u16, u64)>) -> Done {
        let is_active = self.node(node).is_some_and(crate::Node::is_active);
        let is_remote = |replica| self.node(ReplicaId(replica).node()).is_some_and(|origin| origin.remote.is_some());
        let of_remote = decided.filter(|(replica, _)| is_remote(*replica));
        let is_last = self.awaited(version).is_some_and(|awaited| awaited == [node]);
        let preparation = self.preparation.as_mut().filter(|preparation| is_active && preparation.version == version);
        let news = preparation.is_some_and(|preparation| {
            if preparation.is_draining {
                let is_new = preparation.ready.insert(node.0);
                if is_last {
                    preparation.is_draining = false;
                    preparation.ready.clear();
                }
                return is_new;
            }
            if let Some((replica, seq)) = of_remote {
                let is_later = seq > preparation.decided.get(&replica).copied().unwrap_or(0);
                preparation.decided.extend(is_later.then_some((replica, seq)));
                return is_later;
            }
            // A node is not ready for a change of primary until it has reported its last entry.
            let is_whole = preparation.writers.is_none() || decided.is_some();
            preparation.decided.extend(decided);
            is_whole && preparation.ready.insert(node.0)
        });
        Done { changed: news, outcome: Outcome::Prepared { version } }
    }

    pub(super) fn call_off(&mut self, version: u64) -> Done {
        let gone = self.preparation.take_if(|preparation| preparation.version == version);
        Done { changed: gone.is_some(), outcome: Outcome::Prepared { version } }
    }

    /// Carries out the prepared change, if nothing that it depends on has changed.
    pub(super) fn carry_out_prepared(
        &mut self,
        command: &Command,
        version: u64,
        change: &Change,
    ) -> Result<Done, Refused> {
        self.check_moves(change)?;
        let command = Command { change: change.clone(), ..command.clone() };
        let mut after = self.clone();
        let done = after.carry_out(&command)?;
        let gives_back = self.gives_back(change);
        if !done.changed && !gives_back {
            // A retry after a lost answer; or the table got this primary in another way, and would accept no writes
            // until the preparation is abandoned.
            let is_over =
                |preparation: &mut Preparation| preparation.version == version && preparation.writers.is_some();
            let changed = self.preparation.take_if(is_over).is_some();
            return Ok(Done { changed, ..done });
        }
        let (table, placed) = self.placed_by(change).unwrap_or_else(|| (String::new(), self.default_placed()));
        let writers = self.new_writers(change);
        let same = |preparation: &Preparation| {
            let is_drained = !preparation.is_draining && preparation.drains == self.drained_by(change);
            is_drained && preparation.table == table && preparation.writers == writers && preparation.is_for(&placed)
        };
        let ready = self.awaited(version).is_some_and(|awaited| awaited.is_empty());
        if !ready || !self.preparation.as_ref().is_some_and(same) {
            return Err(not_prepared(&table));
        }
        if let Some(preparation) = self.preparation.as_ref().filter(|preparation| preparation.writers.is_some()) {
            let entries: Vec<_> = preparation.decided.iter().map(|(&replica, &seq)| (replica, seq)).collect();
            if after.is_consensus(&table) && !self.is_consensus(&table) {
                after.primaries.before_consensus.insert(table.clone(), entries.clone());
            }
            after.set_floor(&table, entries);
            let before = self.history(&table).and_then(crate::TableHistory::policy);
            let had_home = |old: &Policy| old.writers != Writers::Any && old.hash_tags == placed.policy.hash_tags;
            if placed.policy.writers != Writers::Any && !before.is_some_and(had_home) {
                after.cut_off_remotes(&table, &preparation.decided);
            }
            // A change that does not name the home, such as one of hash_tags, must not make a temporary home permanent.
            if !gives_back && before.is_some_and(|before| before.writers == placed.policy.writers) {
                after.primaries.declared.clone_from(&self.primaries.declared);
                after.primaries.stopped.clone_from(&self.primaries.stopped);
                after.forget_returned();
            }
        }
        after.preparation = None;
        *self = after;
        Ok(Done { changed: true, ..done })
    }

    /// Ends the preparation of a table that was changed otherwise: the prepared change would have another result.
    pub(super) fn forget_preparation_of(&mut self, table: &str) {
        self.preparation.take_if(|preparation| preparation.table == table);
    }
}

impl Preparation {
    fn is_forsaken(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.at_ms) > FORSAKEN_AFTER_MS
    }

    /// Whether a catalogue of this version can have produced the preparation.
    pub(super) fn is_whole(&self, catalogue: &Catalogue) -> bool {
        let known = |placement: &Placement| crate::placements::is_known(placement, &catalogue.regions);
        self.version <= catalogue.version && known(&self.placement) && self.target.as_ref().is_none_or(known)
    }
}

/// The refusal of a change that gives a table another primary without a preparation.
pub(super) fn not_prepared_for(change: &Change) -> Refused {
    match change {
        Change::CreateTable { name, .. } | Change::AlterTable { name, .. } | Change::DropTable { name, .. } => {
            not_prepared(name)
        }
        _ => not_prepared(""),
    }
}

fn not_prepared(table: &str) -> Refused {
    Refused::NotPrepared { table: names::shown(table) }
}

/// A requester waits for some seconds, and its process may end meanwhile.
const FORSAKEN_AFTER_MS: u64 = 60_000;

#[cfg(test)]
mod tests;
