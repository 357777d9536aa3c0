//! Raises the durability and the failover of tables when the cluster has grown: those of SQL databases, and those of key
//! tables with `durability=auto`.
//!
//! The rule reads only the catalogue, and ignores the nodes that have never had the data. It leaves alone the dials that an operator has set. A removal or a split lowers
//! those that are in its way (`raised_dials.rs` in `lc-node` for SQL, `following.rs` in `lc-catalogue` for keys).

use std::time::Duration;

use lc_catalogue::{Alteration, Catalogue, Change, DatabaseState, Node, NodeState, TableHistory};
use lc_core::{Level, NodeId};
use lc_policy::{
    Ack, Durability, Failback, Failover, Home, Policy, PolicyChange, SQL_GLOBAL_PARTITION, Strength, Tables, Topology,
    Writers, sql_partition_table, sql_table,
};

use crate::{Due, Duty, Member, Pause, Situation, absent_nodes};

/// Begins the note of a change of a database's dials that no operator has asked for with `table alter`.
pub const NOTE_OF_SQL: &str = "SQL, by ";
/// The note with which the duty changes a database. Stored histories have it, so it must not change.
const RAISED_SQL: &str = "SQL, by (operator)";
const RAISED_KEYS: &str = "the cluster allows stronger dials";

/// A SQL partition that survives less than the cluster allows.
#[derive(Clone, Debug)]
pub struct Weakness {
    /// Its table.
    pub table: String,
    /// What it could survive, such as "a region".
    pub could_survive: &'static str,
    /// The options of `lightcone table alter` that would achieve this.
    pub options: &'static str,
}

/// A change that would make a table stronger.
struct Improvement<'a> {
    table: &'a TableHistory,
    /// The dials with which the table would survive more than now.
    stronger: Option<Policy>,
    /// Empty if an operator has set the dials.
    change: PolicyChange,
}

/// The duty to improve the key tables whose primary this node is, and the databases whose main primary it is.
#[derive(Default)]
pub struct Durabilities {
    due: Vec<Change>,
    /// Those of the catalogue and the tables from which `due` follows.
    versions: Option<(u64, u64)>,
}

/// Whether a version of a database's table with this note has followed the cluster, without any statement or command.
pub fn is_automatic(note: &str) -> bool {
    note == RAISED_SQL
}

/// Whether the catalogue has written the version with this note by itself, for the removal of a node or a region.
pub fn follows_removal(note: &str) -> bool {
    note.contains(" left the cluster")
}

/// The dials that follow the size of the cluster: consensus, the ack, and whether the failover is manual.
pub fn durability_dials(policy: &Policy) -> (bool, Ack, bool) {
    (policy.consensus, policy.ack, policy.failover == Failover::Manual)
}

/// Whether the last change of some dials, since the database was created, was an operator's.
pub fn is_set_by_operator<T: PartialEq>(table: &TableHistory, created_ms: u64, dials: fn(&Policy) -> T) -> bool {
    let changes = table
        .changes_of(dials)
        .filter(|(_, new)| !follows_removal(&new.note))
        .filter(|(old, new)| new.at_ms >= created_ms && old.policy.is_some() && new.policy.is_some());
    changes.last().is_some_and(|(_, new)| !new.note.starts_with(NOTE_OF_SQL))
}

/// When a statement or command last set the durability.
fn chosen_ms(table: &TableHistory) -> u64 {
    let changes = table.changes_of(durability_dials).filter(|(_, new)| !is_automatic(&new.note));
    changes.last().map(|(_, new)| new).or(table.versions().next()).map_or(0, |version| version.at_ms)
}

/// The dials that a new SQL partition in the same place would get. `None` if there is nothing to gain.
fn stronger_partition(number: u8, has_regions: bool, old: &Policy, topology: &Topology) -> Option<Policy> {
    let (Writers::Home(Home::Region(_)), is_global) = (&old.writers, number == SQL_GLOBAL_PARTITION) else {
        return None;
    };
    // With regions, surviving only a zone can be the database's goal.
    if has_regions && old.strength() == Strength::Zone && old.ack != Ack::InSync && !is_global {
        return None;
    }
    let mut new = old.strongest(topology);
    if is_global && new.consensus {
        new.ack = Ack::Leases;
    }
    Some(new).filter(|new| new.improves_on(old))
}

fn of_database<'a>(catalogue: &'a Catalogue, name: &str, created_ms: u64) -> Vec<Improvement<'a>> {
    let (topology, numbers) = (catalogue.topology(), Vec::from_iter(catalogue.partitions_of_database(name)));
    let changed_ms = |node: &Node| if let NodeState::Left(at_ms) = node.state { at_ms } else { node.joined_ms };
    let last_change_ms = catalogue.nodes().map(changed_ms).fold(catalogue.filled_ms(), u64::max);
    let improvement = |number: u8| {
        let table = catalogue.history(&sql_partition_table(name, number)).filter(|it| it.target().is_none())?;
        let old = table.policy()?;
        let better = stronger_partition(number, numbers.len() > 1, old, &topology);
        let stronger = better.clone().filter(|new| new.strength() > old.strength());
        // Dials that were chosen for today's nodes may look too weak in the middle of DDL, or just before a removal.
        let is_outdated = chosen_ms(table) <= last_change_ms;
        let better = better.filter(|_| is_outdated && !is_set_by_operator(table, created_ms, durability_dials));
        let mut change = better.and_then(|new| PolicyChange::between(old, &new)).unwrap_or_default();
        if old.failback == Failback::Manual && !is_set_by_operator(table, created_ms, |it| it.failback) {
            change.failback = Some(Failback::Auto);
        }
        Some(Improvement { table, stronger, change })
    };
    numbers.iter().copied().filter_map(improvement).collect()
}

/// Each open database, with the improvements of its partitions.
fn of_databases(catalogue: &Catalogue) -> impl Iterator<Item = (&str, Vec<Improvement<'_>>)> {
    let is_upgraded = catalogue.level() >= Level::APPLICATIONS;
    let open = catalogue.databases().filter(move |(_, it)| is_upgraded && it.state == DatabaseState::Open);
    open.map(|(name, database)| (name, of_database(catalogue, name, database.created_ms)))
}

/// The improvements of the key tables with `durability=auto`.
fn of_key_tables(catalogue: &Catalogue) -> impl Iterator<Item = Improvement<'_>> {
    let topology = catalogue.topology();
    catalogue.declared().filter(|table| table.target().is_none()).filter_map(move |table| {
        let old = table.policy().filter(|policy| policy.durability == Durability::Auto)?;
        let new = Some(old.strongest(&topology)).filter(|new| new.improves_on(old))?;
        Some(Improvement { table, change: PolicyChange::between(old, &new)?, stronger: Some(new) })
    })
}

/// For each database that has one. An operator may have weakened a partition other than the main one because it is unused.
pub fn weaknesses(catalogue: &Catalogue) -> Vec<(String, Weakness)> {
    let weakness = |(at, it): (usize, &Improvement)| {
        let stronger = it.stronger.as_ref().filter(|_| at == 0 || it.change.ack.is_some())?;
        let (could_survive, options) = match stronger.strength() {
            Strength::Region => ("a region", "--writers consensus"),
            Strength::Zone if stronger.ack == Ack::InSync => ("a node", "--ack in-sync --failover auto"),
            Strength::Zone => ("a zone", "--ack 'zones(2)' --failover auto"),
            Strength::TwoNodes | Strength::OneNode => ("a disk", "--ack in-sync"),
        };
        Some(Weakness { table: it.table.name().to_owned(), could_survive, options })
    };
    let found =
        of_databases(catalogue).map(|(name, all)| Some((name.to_owned(), all.iter().enumerate().find_map(weakness)?)));
    found.flatten().collect()
}

/// The one node that proposes a table's improvements: its primary, or the first of them if it has several.
fn proposer(tables: &Tables, name: &str) -> Option<NodeId> {
    let (table, homes) = (tables.named(name)?, tables.homes());
    let primaries = homes.nodes.keys().filter_map(|region| homes.node_in(name, region));
    let mut primaries = primaries.filter(|(region, node)| homes.is_primary(name, &table.policy, region, *node));
    primaries.next().map(|(_, node)| node).filter(|_| !homes.waiting.contains_key(name))
}

impl Duty for Durabilities {
    fn prepare(&mut self, &Situation { node, catalogue, tables, .. }: &Situation<'_>) {
        let versions = (catalogue.version(), tables.version);
        if self.versions.replace(versions) == Some(versions) {
            return;
        }
        let is_own = |table: &str| proposer(tables, table) == Some(node);
        let databases = of_databases(catalogue).filter(|(name, _)| is_own(&sql_table(name))).flat_map(|(_, all)| all);
        let key_tables = of_key_tables(catalogue).filter(|it| is_own(it.table.name()));
        let all = key_tables.map(|it| (it, RAISED_KEYS)).chain(databases.map(|it| (it, RAISED_SQL)));
        let alteration = |(Improvement { table, change, .. }, note): (Improvement, &str)| Change::AlterTable {
            name: table.name().to_owned(),
            alteration: Alteration::Change(change),
            expect_version: Some(table.version()),
            collapse: false,
            note: note.to_owned(),
        };
        self.due = all.filter(|(it, _)| !it.change.is_empty()).map(alteration).collect();
    }

    fn next(&mut self, &Situation { now, node, catalogue, tables, .. }: &Situation<'_>, member: &mut Member) -> Due {
        if self.due.is_empty() {
            return Due::new([], Pause::UntilChange);
        }
        // Writes pause during a preparation, and would pause in vain while a node is away.
        let is_away = |id: &NodeId| catalogue.node(*id).is_some_and(|it| it.remote.is_none());
        let is_behind = tables.homes().uncounted.keys().any(|id| !tables.homes().is_joining(*id));
        let must_wait = is_behind || absent_nodes(now, node, catalogue, member).iter().any(is_away);
        let needs_all = |change: &&Change| matches!(change, Change::AlterTable { alteration: Alteration::Change(dials), .. } if dials.consensus);
        Due::new(self.due.iter().filter(|change| !must_wait || !needs_all(change)).cloned(), Pause::UntilChange)
    }

    /// A change needs every node, so it fails for as long as one is down.
    fn retry_after(&self) -> Duration {
        Duration::from_secs(2)
    }
}
