//! Raises the durability and the failover of SQL partitions when the cluster has grown.
//!
//! The rule reads only the catalogue. It leaves alone the dials that an operator has set. A removal or a split lowers
//! those that are in its way (`raised_dials.rs` in `lc-node`).

use std::time::Duration;

use lc_catalogue::{Alteration, Catalogue, Change, DatabaseState, Node, NodeState, TableHistory};
use lc_core::Level;
use lc_duty::{Due, Duty, Member, Pause, Situation};
use lc_node::{NOTE_OF_SQL, OPERATOR, durability_dials, is_automatic, is_set_by_operator};
use lc_policy::{
    Ack, Failback, Home, Policy, PolicyChange, Primary, REGIONS_FOR_FAILOVER, SqlKey, Topology, Writers,
    sql_partition_table, sql_table,
};
use lc_sql::{PartitionPlan, Survival};
use lc_sql_txn::Partition;

use crate::{SqlServer, partitions};

/// What a partition's commits survive, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Strength {
    OneNode,
    /// A second node has each commit, but only an operator can make it the primary.
    TwoNodes,
    Zone,
    Region,
}

/// A partition that survives less than the cluster allows.
#[derive(Clone, Debug)]
pub struct Weakness {
    /// Its table.
    pub table: String,
    /// What it could survive, such as "a region".
    pub could_survive: &'static str,
    /// The options of `lightcone table alter` that would achieve this.
    pub options: &'static str,
}

/// A change that would make a partition stronger.
struct Improvement<'a> {
    table: &'a TableHistory,
    strength: Option<Strength>,
    /// Empty if an operator has set the dials.
    change: PolicyChange,
}

/// The duty to improve the databases whose main primary this node is.
#[derive(Default)]
pub(crate) struct Durability {
    due: Vec<Change>,
    /// Those of the catalogue and the tables from which `due` follows.
    versions: Option<(u64, u64)>,
}

fn strength(policy: &Policy) -> Strength {
    match (policy.consensus, &policy.ack) {
        (true, _) => Strength::Region,
        (_, Ack::Local) => Strength::OneNode,
        _ if policy.failover.is_auto() => Strength::Zone,
        _ => Strength::TwoNodes,
    }
}

/// When a statement or command last set the durability.
fn chosen_ms(table: &TableHistory) -> u64 {
    let changes = table.changes_of(durability_dials).filter(|(_, new)| !is_automatic(&new.note));
    changes.last().map(|(_, new)| new).or(table.versions().next()).map_or(0, |version| version.at_ms)
}

/// The dials that a new partition in the same place would get. `None` if there is nothing to gain.
fn stronger(partition: Partition, has_regions: bool, old: &Policy, topology: &Topology) -> Option<PolicyChange> {
    let Writers::Home(Home::Region(home)) = &old.writers else { return None };
    let regions: Vec<String> = old.regions(topology).iter().map(|region| region.name.clone()).collect();
    let has_zones = topology.region(home).is_some_and(|home| home.zone_count() >= REGIONS_FOR_FAILOVER);
    let survives = match regions.len() {
        // With regions, surviving only a zone can be the database's goal.
        _ if has_regions && strength(old) == Strength::Zone && partition != Partition::GLOBAL => return None,
        REGIONS_FOR_FAILOVER.. => Some(Survival::Region),
        1 if has_zones => Some(Survival::Zone),
        // A second node could not take over, and the primary would stop without it.
        _ if !has_regions => return None,
        _ => None,
    };
    let plan = PartitionPlan { home: home.clone(), regions: Some(regions), survives, jurisdiction: None };
    let change = partitions::durability(partition, &plan, old, topology);
    (strength(&change.apply(old)) > strength(old)).then_some(change)
}

fn improvements<'a>(catalogue: &'a Catalogue, name: &str, created_ms: u64) -> Vec<Improvement<'a>> {
    let (topology, numbers) = (catalogue.topology(), Vec::from_iter(catalogue.partitions_of_database(name)));
    let changed_ms = |node: &Node| if let NodeState::Left(at_ms) = node.state { at_ms } else { node.joined_ms };
    let last_change_ms = catalogue.nodes().map(changed_ms).max().unwrap_or(0);
    let improvement = |partition: Partition| {
        let table = catalogue.history(&sql_partition_table(name, partition.0)).filter(|it| it.target().is_none())?;
        let old = table.policy()?;
        let better = stronger(partition, numbers.len() > 1, old, &topology);
        let reached = better.as_ref().map(|change| strength(&change.apply(old)));
        // Dials that were chosen for today's nodes may look too weak in the middle of DDL, or just before a removal.
        let is_outdated = chosen_ms(table) <= last_change_ms;
        let mut change = better
            .filter(|_| is_outdated && !is_set_by_operator(table, created_ms, durability_dials))
            .unwrap_or_default();
        if old.failback == Failback::Manual && !is_set_by_operator(table, created_ms, |it| it.failback) {
            change.failback = Some(Failback::Auto);
        }
        Some(Improvement { table, strength: reached, change })
    };
    numbers.iter().copied().map(Partition).filter_map(improvement).collect()
}

/// Each open database, with the improvements of its partitions.
fn of_databases(catalogue: &Catalogue) -> impl Iterator<Item = (&str, Vec<Improvement<'_>>)> {
    let is_upgraded = catalogue.level() >= Level::APPLICATIONS;
    let open = catalogue.databases().filter(move |(_, it)| is_upgraded && it.state == DatabaseState::Open);
    open.map(|(name, database)| (name, improvements(catalogue, name, database.created_ms)))
}

/// For each database that has one. An operator may have weakened a partition other than the main one because it is unused.
pub(crate) fn weaknesses(server: &SqlServer) -> Vec<(String, Weakness)> {
    let weakness = |(at, it): (usize, &Improvement)| {
        let (could_survive, options) = match it.strength.filter(|_| at == 0 || it.change.ack.is_some())? {
            Strength::Region => ("a region", "--writers consensus"),
            Strength::Zone => ("a zone", "--ack 'zones(2)' --failover auto"),
            Strength::TwoNodes | Strength::OneNode => ("a disk", "--ack 'zones(2)'"),
        };
        Some(Weakness { table: it.table.name().to_owned(), could_survive, options })
    };
    let catalogue = server.node.catalogue();
    let found =
        of_databases(&catalogue).map(|(name, all)| Some((name.to_owned(), all.iter().enumerate().find_map(weakness)?)));
    found.flatten().collect()
}

impl Duty for Durability {
    fn prepare(&mut self, &Situation { node, catalogue, tables, .. }: &Situation<'_>) {
        let versions = (catalogue.version(), tables.version);
        if self.versions.replace(versions) == Some(versions) {
            return;
        }
        let is_own = |database: &str| {
            let key = SqlKey::Database.in_table(&sql_table(database));
            matches!(tables.primary(&key), Ok(Primary::Node(primary, _)) if primary == node)
        };
        let all = of_databases(catalogue).filter(|(name, _)| is_own(name)).flat_map(|(_, all)| all);
        let alteration = |Improvement { table, change, .. }| Change::AlterTable {
            name: table.name().to_owned(),
            alteration: Alteration::Change(change),
            expect_version: Some(table.version()),
            collapse: false,
            note: format!("{NOTE_OF_SQL}{OPERATOR}"),
        };
        self.due = all.filter(|it| !it.change.is_empty()).map(alteration).collect();
    }

    fn next(&mut self, _: &Situation<'_>, _: &mut Member) -> Due {
        Due::new(self.due.clone(), Pause::UntilChange)
    }

    /// A change needs every node, so it fails for as long as one is down.
    fn retry_after(&self) -> Duration {
        Duration::from_secs(2)
    }
}
