//! Turns the plans of a database's partitions into tables and their dials.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{DatabaseChange, TableHistory};
use lc_core::Level;
use lc_env::Clock;
use lc_policy::{
    Ack, Failover, Home, Placement, Policy, PolicyChange, REGIONS_FOR_FAILOVER, Topology, Writers, sql_partition_table,
};
use lc_sql::{Cluster, PartitionPlan, PlanPart, RegionInfo, Survival};
use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::{Result, bail};

use crate::peers::{self, Request};
use crate::sessions::Identity;
use crate::{SqlServer, databases};

/// The pause between two looks at a partition whose rows are being copied.
const COPY_POLL: Duration = Duration::from_millis(50);

/// The partitions of a session's database.
pub(crate) struct PartitionTables {
    pub server: Arc<SqlServer>,
    pub identity: Arc<Identity>,
}

impl Cluster for PartitionTables {
    fn regions(&self) -> Vec<RegionInfo> {
        let regions = self.server.node.catalogue().topology().regions;
        regions
            .into_iter()
            .map(|region| RegionInfo { name: region.name, zones: region.zones, jurisdictions: region.jurisdictions })
            .collect()
    }

    fn version(&self) -> u64 {
        self.server.node.catalogue().version()
    }

    fn has_level_16(&self) -> bool {
        self.server.node.catalogue().level() >= Level::SAFE_DEFAULTS
    }

    fn restrictions(&self) -> BTreeMap<Partition, Vec<String>> {
        let (catalogue, database) = (self.server.node.catalogue(), &self.identity.database);
        let restricted = |number| match &catalogue.history(&sql_partition_table(database, number))?.policy()?.placement
        {
            Placement::Regions(regions) => Some((Partition(number), regions.clone())),
            Placement::Everywhere => None,
        };
        catalogue.partitions_of_database(database).filter_map(restricted).collect()
    }

    fn losses(&self) -> Vec<(Partition, u32)> {
        let (restrictions, own) = (self.restrictions(), self.server.region());
        let mut losses = crate::index_repair::losses(&self.server.node.catalogue(), &self.identity.database);
        losses.retain(|loss| restrictions.get(&loss.0).is_some_and(|regions| regions.iter().any(|it| it == own)));
        losses
    }

    fn lacks_primary(&self, partition: Partition) -> bool {
        self.server.node.lacks_home(&self.identity.database, partition.0)
    }

    fn is_unavailable(&self, partition: Partition) -> bool {
        let primary = self.server.node.primary_of(&self.identity.database, partition.0);
        primary.map_or_else(|| self.lacks_primary(partition), |node| !self.server.node.hears(node))
    }

    fn has_separate_primary(&self, partition: Partition, other: Partition) -> bool {
        let primary = |it: Partition| self.server.node.primary_of(&self.identity.database, it.0);
        // A primary that is changing is known in a moment.
        primary(partition).is_none_or(|node| Some(node) != primary(other)) && !self.is_unavailable(partition)
    }

    fn add_partition(&self, unused: Partitions, plan: &PartitionPlan) -> Result<Option<Partition>> {
        let (catalogue, Identity { user, database, oid, .. }) = (self.server.node.catalogue(), &*self.identity);
        let policy_of = |partition: Partition| catalogue.history(&sql_partition_table(database, partition.0))?.policy();
        // An unused partition may still have dropped maps, so it never gets a wider placement.
        let fits = |policy: &Policy| [Placement::Everywhere, placement(plan)].contains(&policy.placement);
        let found = unused.iter().find(|partition| policy_of(*partition).is_none_or(fits));
        if let Some(partition) = found.filter(|partition| policy_of(*partition).is_none()) {
            let mut policy = moved_to(&plan.home).apply(&self.server.node.new_policy());
            policy = durability(partition, plan, &policy, &catalogue.topology()).apply(&policy);
            let change = DatabaseChange::AddPartition { number: partition.0, policy: Box::new(policy) };
            databases::propose(&self.server, user, database, *oid, change)?;
        }
        Ok(found)
    }

    fn begin_move(&self, into: Partitions, created_ms: Option<u64>) -> Result<()> {
        let Identity { user, database, oid, .. } = &*self.identity;
        let numbers = into.iter().map(|it| it.0).collect();
        let change = match created_ms {
            Some(created_ms) => DatabaseChange::DatedMoveBegins(numbers, created_ms),
            None => DatabaseChange::MoveBegins(numbers),
        };
        databases::propose(&self.server, user, database, *oid, change)
    }

    fn open_moves(&self) -> Option<u64> {
        let relocations = self.server.node.catalogue().database(&self.identity.database)?.relocations;
        (!relocations.open.is_empty()).then_some(relocations.begun)
    }

    fn end_moves(&self, count: u64) -> Result<()> {
        let Identity { user, database, oid, .. } = &*self.identity;
        databases::propose(&self.server, user, database, *oid, DatabaseChange::MovesEnded(count))
    }

    fn purge_later(&self) -> Result<()> {
        let Identity { user, database, oid, .. } = &*self.identity;
        if !self.has_level_16() || self.server.node.catalogue().has_later_purge(database, self.server.clock.wall_ms()) {
            return Ok(());
        }
        databases::propose(&self.server, user, database, *oid, DatabaseChange::PurgeLater)
    }

    fn advance(&self, partition: Partition, plan: &PartitionPlan, part: PlanPart) -> Result<bool> {
        let (catalogue, Identity { user, database, oid, .. }) = (self.server.node.catalogue(), &*self.identity);
        let table = catalogue.history(&sql_partition_table(database, partition.0));
        let table = table.filter(|_| databases::is_open(&self.server, database, *oid));
        let Some((table, policy)) = table.zip(table.and_then(TableHistory::policy)) else {
            bail!(INVALID_CATALOG_NAME, "replication group {} of database \"{database}\" does not exist", partition.0);
        };
        let change = match part {
            PlanPart::Home => moved_to(&plan.home),
            PlanPart::Survival => durability(partition, plan, policy, &catalogue.topology()),
            PlanPart::Placement => towards_placement(partition, plan, policy, &catalogue.topology()),
        };
        let requested = Policy { placement: table.target().unwrap_or(&policy.placement).clone(), ..policy.clone() };
        if change.apply(&requested) != requested {
            // The lock on the regions is worth nothing once the main primary has changed.
            if self.server.node.primary(database) != Some(self.server.node_id()) {
                bail!(
                    SERIALIZATION_FAILURE,
                    "the primary of database \"{database}\" has changed; repeat the statement"
                );
            }
            let is_outdated =
                || self.server.node.catalogue().history(table.name()).is_some_and(|it| it.version() > table.version());
            // After a concurrent change, the next step is planned again.
            alter(&self.server, user, table, change)
                .or_else(|error| if is_outdated() { Ok(()) } else { Err(error) })?;
        } else if part == PlanPart::Placement && table.target().is_some() {
            lc_env::pause(COPY_POLL);
        } else {
            return Ok(true);
        }
        Ok(false)
    }
}

/// Returns once the change is in force on every reachable node.
pub(crate) fn alter(server: &Arc<SqlServer>, user: &str, table: &TableHistory, change: PolicyChange) -> Result<()> {
    let proposal = server.node.alter_partition(user, table.name(), table.version(), change);
    let version = server.runtime.block_on(proposal).map_err(databases::sql_error)?;
    peers::ask_all::<bool>(server, &Request::AwaitCatalogue { version });
    Ok(())
}

fn placement(plan: &PartitionPlan) -> Placement {
    plan.regions.clone().map_or(Placement::Everywhere, Placement::Regions)
}

fn moved_to(home: &str) -> PolicyChange {
    PolicyChange { writers: Some(Writers::Home(Home::Region(home.to_owned()))), ..PolicyChange::default() }
}

/// A commit waits for a second node if there is one, because other partitions rely on it after a failover.
fn durability(partition: Partition, plan: &PartitionPlan, old: &Policy, topology: &Topology) -> PolicyChange {
    let has_zones = topology.region(&plan.home).is_some_and(|home| home.zone_count() > 1);
    let (consensus, ack) = match (plan.survives, plan.regions.as_ref().map_or(topology.regions.len(), Vec::len)) {
        _ if partition == Partition::GLOBAL && topology.regions.len() >= REGIONS_FOR_FAILOVER => (true, Ack::Leases),
        (Some(Survival::Region), _) => (true, Ack::Majority),
        (Some(Survival::Zone), _) => (false, Ack::Zones(2)),
        (None, _) if !topology.lacks_in_sync => {
            let new = Policy { placement: placement(plan), ..old.clone() }.strongest(topology);
            let writers = old.consensus.then_some(Writers::Home(Home::Unsaid));
            return PolicyChange {
                writers,
                ack: Some(new.ack),
                failover: Some(new.failover),
                ..PolicyChange::default()
            };
        }
        (None, 2..) => (false, Ack::Majority),
        (None, _) if has_zones => (false, Ack::Zones(2)),
        (None, _) => (false, Ack::Local),
    };
    let successors = old.failover.successors().iter().filter(|region| placement(plan).holds(region));
    let failover = plan.survives.map_or(Failover::Manual, |_| Failover::Auto(successors.cloned().collect()));
    let writers = (consensus != old.consensus).then_some(Writers::Home(Home::Unsaid));
    let consensus = consensus && writers.is_some();
    PolicyChange { writers, consensus, ack: Some(ack), failover: Some(failover), ..PolicyChange::default() }
}

/// First the new regions get the rows, then the primary enters the placement, and then the other regions leave.
fn towards_placement(partition: Partition, plan: &PartitionPlan, old: &Policy, topology: &Topology) -> PolicyChange {
    let (wanted, all) = (placement(plan), topology.regions.iter().map(|region| &region.name));
    if all.clone().any(|region| wanted.holds(region) && !old.placement.holds(region)) {
        let both = all.filter(|region| wanted.holds(region) || old.placement.holds(region)).cloned().collect();
        return widened_to(if wanted == Placement::Everywhere { wanted } else { Placement::Regions(both) });
    }
    if matches!(&old.writers, Writers::Home(Home::Region(home)) if !wanted.holds(home)) {
        return moved_to(&plan.home);
    }
    let mut change = PolicyChange { placement: Some(wanted), ..durability(partition, plan, old, topology) };
    change.residency.within = Some(plan.jurisdiction.clone());
    change
}

pub(crate) fn widened_to(placement: Placement) -> PolicyChange {
    let mut change = PolicyChange { placement: Some(placement), ..PolicyChange::default() };
    change.residency.within = Some(None);
    change
}
