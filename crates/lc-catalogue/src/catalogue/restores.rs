//! A cluster that was restored from a backup: its tables, and the replica ids that the old cluster has used.
//!
//! A restored cluster grows one node at a time, but its nodes must know every placement from their first start.
//! Otherwise they would treat restricted keys as keys of `default`, and send them everywhere. So restored tables are
//! declared even if they name regions that have not joined yet. Such a table *waits*: it has no primary until the
//! cluster can keep its dials, and until its nodes have merged their backups (`origins`).

mod drops;
mod erasures;
mod origins;
mod placements;
mod setup;

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{NodeId, Numbering};
use lc_policy::{DEFAULT_TABLE, Failover, Home, Placement, Policy, Shard, Table, Tables, Topology, Writers};
use serde::{Deserialize, Serialize};

pub(super) use self::erasures::ShardErasures;
use self::origins::Origins;
use self::placements::Age;
use super::{Catalogue, Done};
use crate::growth::{GrowthChange, Plan, Step};
use crate::placements::Placed;
use crate::{
    Access, Command, Edition, NodeClaim, Origin, Outcome, Refused, RestorePlan, RestoredWrites, Setup, ShardChange,
    TableHistory, dials, limits, names,
};

/// A restored node's report about its backup. Reports add up, so every restored node sends its own, in any order and
/// in as many parts as it needs.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Restore {
    /// For each node id that wrote records of the backup, the first incarnation that wrote none.
    pub incarnations: Vec<(u16, u16)>,
    /// Tables of the backup. One that the catalogue knows is replaced only by a later backup.
    pub tables: Vec<RestoredTable>,
    /// A region of the old cluster, and the region that replaces it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<(String, String)>,
    /// Users, roles and the audit log's settings. They are ignored once the cluster has changed its own, so that a
    /// late node cannot bring a deleted user back.
    #[serde(default, skip_serializing_if = "Access::is_empty")]
    pub access: Access,
    /// Services, DNS records and reports. Like the users, they are ignored once the cluster has changed its own.
    #[serde(default, skip_serializing_if = "Setup::is_empty")]
    pub setup: Setup,
    /// The backup; absent in the reports of release 7458f05.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// The shard that a new cluster becomes, if its archive records one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<Shard>,
    /// With `shard`, on the first node of a whole cluster: how spares restore the rest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<Box<RestorePlan>>,
    /// The restored writes that a node has by now. Any node reports them, and then nothing else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub merged: Option<RestoredWrites>,
}

impl Restore {
    /// The numbering that the backup's records need.
    pub fn numbering(&self) -> Numbering {
        numbering_of(self.incarnations.iter().copied())
    }
}

/// The numbering that records need, given each node's first incarnation that wrote none of them.
fn numbering_of(unused: impl Iterator<Item = (u16, u16)>) -> Numbering {
    let needed = unused.map(|(node, first)| Numbering::needed_for(NodeId(node), first.saturating_sub(1)));
    needed.max().unwrap_or_default()
}

/// A table of a backup.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoredTable {
    /// The table's name.
    pub name: String,
    /// The table's dials.
    pub policy: Policy,
    /// If keys name their home: for each region that had left the old cluster, the region that took over its keys.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub heirs: BTreeMap<String, String>,
}

impl RestoredTable {
    /// The tables as they apply to keys, without versions.
    pub fn tables(tables: &[RestoredTable]) -> Tables {
        let table = |RestoredTable { name, policy, .. }: &RestoredTable| Table {
            name: name.clone(),
            version: 0,
            policy: policy.clone(),
            placement_version: 0,
            target: None,
        };
        Tables::new(0, tables.iter().map(table).collect())
    }

    /// The same table with `new` wherever it names the region `old`.
    #[must_use]
    pub fn renamed(mut self, old: &str, new: &str) -> RestoredTable {
        self.heirs.values_mut().filter(|heir| *heir == old).for_each(|heir| new.clone_into(heir));
        RestoredTable { policy: renamed(&self.policy, old, new), ..self }
    }
}

/// The catalogue's state about a restore.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Restored {
    incarnations: BTreeMap<u16, u16>,
    /// Restored tables whose dials the present regions cannot keep, or whose backups are not merged yet.
    waiting: BTreeSet<String>,
    /// Whether users or audit settings were changed other than by a restore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_own_access: bool,
    /// Whether services, DNS records, reports or a database's settings were changed other than by a restore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_own_setup: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origins: Option<Origins>,
}

impl Restored {
    /// Whether a node of the old cluster with this id wrote restored records.
    pub(super) fn has_writes_of(&self, node: NodeId) -> bool {
        self.incarnations.contains_key(&node.0)
    }

    pub(super) fn numbering(&self) -> Numbering {
        numbering_of(self.incarnations.iter().map(|(node, first)| (*node, *first)))
    }
}

impl Catalogue {
    /// The restored tables whose records only a backup can bring to the first node of `region`, because no other
    /// region of the cluster stores them.
    pub fn tables_to_restore_in(&self, region: &str) -> Vec<String> {
        if self.restored.is_none() || self.active_nodes().any(|node| node.region == region && node.has_started()) {
            return Vec::new();
        }
        let is_only_here = |policy: &Policy| {
            let mut holders = self.regions.keys().filter(|other| policy.placement.holds(other));
            policy.placement.holds(region) && holders.all(|holder| holder == region)
        };
        let tables = self.declared().filter(|table| table.policy().is_some_and(is_only_here));
        tables.map(|table| table.name().to_owned()).collect()
    }

    pub(super) fn add_restore(&mut self, command: &Command, restore: &Restore) -> Result<Done, Refused> {
        if let Some(merged) = &restore.merged {
            return Ok(Done { changed: self.note_merged(merged), outcome: Outcome::Noted });
        }
        let numbering = self.numbering().max(restore.numbering());
        if numbering > self.numbering_max() {
            let right = "a backup of a node that was reinitialized more than 511 times needs node ids up to 63";
            return Err(Refused::bounds("node id", "above 63", right));
        }
        let mut after = self.clone();
        // A restored data directory has this level, and a node links only with releases that can read its records.
        after.level = after.level.max(command.change.level().0);
        let first = || Restored {
            has_own_access: self.access.is_configured(),
            has_own_setup: !self.setup().is_empty(),
            ..Restored::default()
        };
        let restored = after.restored.get_or_insert_with(first);
        for &(node, incarnation) in &restore.incarnations {
            Refused::check_node_id(NodeId(node))?;
            let first = restored.incarnations.entry(node).or_default();
            *first = incarnation.min(numbering.incarnation_max(NodeId(node))).max(*first);
        }
        let is_newest = after.add_origin(restore)?;
        after.restore_shard(restore, command.at_ms)?;
        after.restore_access(restore, self.restored_edition());
        after.restore_databases(&restore.setup);
        after.restore_setup(command, is_newest.then_some(&restore.setup), self.restored_edition());
        // Each table gets at most one version per command, so the tables that are declared here come renamed.
        let rename =
            |table| after.replacements().fold(table, |table: RestoredTable, (old, new)| table.renamed(old, new));
        let tables: Vec<RestoredTable> = restore.tables.iter().cloned().map(rename).collect();
        let age = after.age_of(restore, is_newest);
        let (origin, backup) = (restore.origin.as_ref().map(|origin| (origin, age)), RestoredTable::tables(&tables));
        for table in &tables {
            if !origin.is_some_and(|origin| after.was_dropped_since(table, origin, &backup)) {
                after.declare_restored(command, table, age)?;
            }
        }
        origin.map_or(Ok(()), |origin| after.drop_missing(command, origin, &backup))?;
        if let Some((old, new)) = &restore.replaces {
            after.replace_region(command, old, new)?;
            after.inherit_keys(old, new);
        }
        origin.map_or(Ok(()), |origin| self.check_placements(&after, origin, &backup))?;
        after.end_waits();
        let changed = after != *self;
        *self = after;
        Ok(Done { changed, outcome: Outcome::Noted })
    }

    fn restore_shard(&mut self, restore: &Restore, at_ms: u64) -> Result<(), Refused> {
        let Some(shard) = restore.shard.clone().filter(|_| self.sharding.is_none()) else { return Ok(()) };
        self.change_sharding(&ShardChange::Enable(shard))?;
        let Some(plan) = restore.plan.clone() else { return Ok(()) };
        let plan = Plan { kind: "restore".to_owned(), steps: vec![Step::Restore(*plan)], warnings: Vec::new() };
        self.change_growth(&GrowthChange::Begin { id: self.growth.next_id(), plan }, at_ms).map(drop)
    }

    /// Takes the users of the newest backup, so that an older one brings no deleted or disabled user back. `known` is
    /// the newest edition before this report.
    fn restore_access(&mut self, restore: &Restore, known: Edition) {
        let edition = restore.origin.as_ref().map_or(known, |origin| origin.edition);
        let has_copy = restore.origin.is_some() && self.copied().is_some();
        if has_copy || edition < known || self.restored.as_ref().is_some_and(|restored| restored.has_own_access) {
            return;
        }
        let (is_newer, Access { directory, audit, node_passwords }) =
            (self.restored_edition() > known, &restore.access);
        let access = self.restored_parts().access;
        if is_newer {
            *access = Access { node_passwords: std::mem::take(&mut access.node_passwords), ..Access::default() };
        }
        if access.node_passwords.is_empty() {
            // Under ids that no node has, they count like those of removed nodes: until a node has a password.
            access.node_passwords = (0..=u16::MAX).rev().zip(node_passwords.values().copied()).collect();
        }
        access.directory.add_missing(directory);
        access.audit = access.audit.take().or_else(|| audit.clone());
    }

    /// The incarnation with which a node starts. It is above 0 in a restored cluster, so that a node with an empty data
    /// directory fetches the records before it serves clients, as a reinitialized node does. It rises only once the
    /// directory is known, because the control plane ignores a reinitialized node until then.
    pub(super) fn incarnation_of(&self, claim: &NodeClaim) -> u16 {
        let first = |restored: &Restored| restored.incarnations.get(&claim.node.0).copied().unwrap_or(0).max(1);
        self.restored.as_ref().filter(|_| claim.instance.is_some()).map_or(0, first).max(claim.incarnation)
    }

    /// A node that starts late can be fenced before it registers, and so as its replica in the old cluster. A failover
    /// would take that replica's last entry for one of the new replica, and wait for it for ever.
    pub(super) fn end_fences_of_old_replica(&mut self, node: NodeId) {
        if let Some(round) = self.rounds().get(&node).filter(|_| self.restored.is_some()) {
            self.reopen(node, round.number);
        }
    }

    pub(super) fn waiting_tables(&self) -> BTreeSet<String> {
        self.restored.as_ref().map(|restored| restored.waiting.clone()).unwrap_or_default()
    }

    pub(super) fn is_waiting(&self, table: &str) -> bool {
        self.restored.as_ref().is_some_and(|restored| restored.waiting.contains(table))
    }

    /// Whether a restored table waits for this region to join.
    pub(super) fn awaits_region(&self, region: &str) -> bool {
        let mut waiting = self.declared().filter(|table| self.is_waiting(table.name()));
        let is_named = waiting.any(|table| table.policy().is_some_and(|policy| names_region(policy, region)));
        !self.regions.contains_key(region) && (is_named || self.origins().is_some_and(|it| it.awaited.contains(region)))
    }

    /// The tables that wait, each with the condition that it waits for.
    pub(super) fn waits(&self) -> BTreeMap<String, String> {
        let waiting = self.waiting_tables();
        if waiting.is_empty() {
            return BTreeMap::new();
        }
        let topology = self.placeless();
        waiting.into_iter().filter_map(|name| self.wait_of(&name, &topology).map(|wait| (name, wait))).collect()
    }

    /// Automatic failover is no reason to wait: it starts to work when enough nodes have joined.
    fn wait_of(&self, table: &str, topology: &Topology) -> Option<String> {
        let placed = self.history(table)?.placed()?;
        self.unmerged(&placed.policy).or_else(|| {
            let refused = placed.within(topology).check(table, topology).err();
            refused.map(|_| "the regions that its dials need have joined".to_owned())
        })
    }

    /// Ends the wait of every table whose condition is met.
    pub(super) fn end_waits(&mut self) {
        if !self.waiting_tables().is_empty() {
            let waiting = self.waits().into_keys().collect();
            self.restored.get_or_insert_default().waiting = waiting;
        }
    }

    /// Whether a table has its dials from a backup, and neither from the operator nor from shard 0.
    fn has_restored_dials(&self, table: &str) -> bool {
        self.copied().is_none() && self.history(table).is_some_and(|table| self.is_from_backup(table))
    }

    fn is_from_backup(&self, table: &TableHistory) -> bool {
        self.origins().is_some_and(|origins| origins.table_versions.get(table.name()) == Some(&table.version()))
    }

    fn with_replacements(&self, policy: &Policy) -> Policy {
        self.replacements().fold(policy.clone(), |policy, (old, new)| renamed(&policy, old, new))
    }

    /// Whether a backup's dials replace those that another one has declared.
    fn is_replaced(&self, known: &TableHistory, policy: &Policy, age: Age) -> Result<bool, Refused> {
        let name = known.name();
        let Some(old) = known.policy().filter(|_| self.is_from_backup(known) || self.is_waiting(name)) else {
            return Ok(false);
        };
        let old = self.with_replacements(old);
        let new = self.confined(name, policy);
        let is_restricted = age.is_newest && new.restricts_more_than(&old);
        // A primary that is executing writes changes only through a preparation.
        let keeps_primary = !self.is_waiting(name) && old.writers != Writers::Any && old.writers != policy.writers;
        if is_restricted && keeps_primary {
            let why = format!(
                "this node's backup is newer, and has placement={} and writers={}; give the table these dials first",
                policy.placement, policy.writers
            );
            return Err(Refused::Policy { table: name.to_owned(), why, not_yet: false });
        }
        // A backup may also lack a restriction because that was made after it.
        let is_later = age.moment.is_gt() && (age.knows_restrictions || !old.restricts_more_than(&new));
        Ok(is_restricted || is_later && new != old && !keeps_primary && self.has_restored_dials(name))
    }

    fn declare_restored(&mut self, command: &Command, table: &RestoredTable, age: Age) -> Result<(), Refused> {
        let RestoredTable { name, policy, heirs } = table;
        // A table that one backup has dropped may have been created again.
        match self.history(name).filter(|known| known.policy().is_some() || !self.has_restored_dials(name)) {
            Some(known) if self.is_replaced(known, policy, age)? => {
                // The table keeps its floor and its temporary primaries, unless its writers change.
                if known.policy().is_some_and(|old| old.writers == policy.writers) {
                    return self.record_restored(command, name, policy);
                }
            }
            Some(known) if name != DEFAULT_TABLE || known.version() > 1 || known.policy() == Some(policy) => {
                return Ok(());
            }
            Some(_) => {}
            None if self.declared().count() >= limits::TABLES_MAX => {
                let right = format!("at most {} tables can be declared", limits::TABLES_MAX);
                return Err(Refused::Full { what: format!("table {:?}", names::shown(name)), right });
            }
            None if self.is_of_other_shard(name) => return Ok(()),
            None => names::check_any_table(name)?,
        }
        self.record_restored(command, name, policy)?;
        // The floor is empty, because the table waits until every node that stores it has the restored writes.
        self.set_floor(name, Vec::new());
        for (gone, heir) in heirs {
            [gone, heir].into_iter().try_for_each(|region| names::check_place("region", region))?;
            self.primaries.inherit(name, gone, heir);
        }
        Ok(())
    }

    fn record_restored(&mut self, command: &Command, name: &str, policy: &Policy) -> Result<(), Refused> {
        dials::check_encoding(policy)?;
        self.record_from_backup(
            command,
            name,
            Some(Placed { policy: self.fitted_for_restore(&self.confined(name, policy)), target: None }),
            NOTE,
        )?;
        self.restored.get_or_insert_default().waiting.insert(name.to_owned());
        Ok(())
    }

    fn record_from_backup(
        &mut self,
        command: &Command,
        name: &str,
        placed: Option<Placed>,
        note: &str,
    ) -> Result<(), Refused> {
        self.record(command, name, placed, note)?;
        if let Some((version, origins)) = self.history(name).map(TableHistory::version).zip(self.origins_mut()) {
            origins.table_versions.insert(name.to_owned(), version);
        }
        Ok(())
    }

    /// Gives `new` the place of `old` in the tables that wait for `old`.
    fn replace_region(&mut self, command: &Command, old: &str, new: &str) -> Result<(), Refused> {
        [old, new].into_iter().try_for_each(|region| names::check_place("region", region))?;
        if self.regions.contains_key(old) {
            return Ok(());
        }
        for name in self.waiting_tables() {
            let (_, placed) = self.declared_table(&name)?;
            if names_region(&placed.policy, old) {
                let placed = Placed { policy: self.confined(&name, &renamed(&placed.policy, old, new)), ..placed };
                self.record_from_backup(
                    command,
                    &name,
                    Some(placed),
                    &format!("{new} was restored in place of {old}"),
                )?;
            }
        }
        Ok(())
    }

    /// Makes `new` the home of the keys that name `old`, unless they have a home.
    fn inherit_keys(&mut self, old: &str, new: &str) {
        let heirs = self.homes().heirs;
        let is_orphaned = |table: &&TableHistory| {
            table.policy().is_some_and(|policy| matches!(policy.writers, Writers::Home(Home::Segment(_))))
                && !self.regions.contains_key(old)
                && heirs.get(table.name()).is_none_or(|heirs| !heirs.contains_key(old))
        };
        let tables: Vec<String> = self.declared().filter(is_orphaned).map(|table| table.name().to_owned()).collect();
        tables.iter().for_each(|table| self.primaries.inherit(table, old, new));
    }
}

fn names_region(policy: &Policy, region: &str) -> bool {
    let placed = if let Placement::Regions(names) = &policy.placement { names.as_slice() } else { &[] };
    let homes = if let Writers::Home(home) = &policy.writers { home.named() } else { &[] };
    placed.iter().chain(homes).chain(policy.failover.successors()).any(|name| name == region)
}

fn renamed(policy: &Policy, old: &str, new: &str) -> Policy {
    let rename = |names: &[String]| -> Vec<String> {
        let mut seen = BTreeSet::new();
        let names = names.iter().map(|name| if name == old { new } else { name });
        names.filter(|name| seen.insert(*name)).map(str::to_owned).collect()
    };
    let mut policy = policy.clone();
    if let Placement::Regions(names) = &mut policy.placement {
        *names = rename(names);
        names.sort_unstable();
    }
    if let Writers::Home(home) = &mut policy.writers {
        *home = home.inherited(old, new);
    }
    if let Failover::Auto(successors) = &mut policy.failover {
        *successors = rename(successors);
    }
    policy
}

/// The note in the history of a table.
const NOTE: &str = "restored from a backup";

#[cfg(test)]
mod tests;
