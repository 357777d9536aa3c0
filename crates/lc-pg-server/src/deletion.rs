//! Deletes dropped databases. Each partition's primary deletes its rows and then its table; the main table goes last.
//! After a failover the successor continues.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Catalogue, DatabaseChange, DatabaseState};
use lc_node::OPERATOR;
use lc_policy::{LastEntries, Placement, sql_partition_table};
use lc_sql_txn::Partition;
use parking_lot::{Condvar, Mutex};

use crate::peers::{self, Request};
use crate::threads::{self, Origin};
use crate::{SqlServer, databases, driver, partitions};

const SESSIONS_TIMEOUT: Duration = Duration::from_secs(2);
const CLOCK_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Deletion {
    /// The deleting thread holds a second reference.
    running: Arc<()>,
    /// The database whose rows are being deleted.
    current: Mutex<Option<String>>,
    ended: Condvar,
    /// The partitions whose rows this node has deleted. They are left alone until their tables can be dropped.
    emptied: Mutex<BTreeSet<Target>>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Target {
    name: String,
    oid: u32,
    number: u8,
}

impl Deletion {
    /// A deletion can be repeated just when its database is created again. New sessions wait for its end.
    pub fn wait_for(&self, database: &str) {
        self.ended.wait_while(&mut self.current.lock(), |current| current.as_deref() == Some(database));
    }

    fn set_current(&self, database: Option<&str>) {
        *self.current.lock() = database.map(str::to_owned);
        self.ended.notify_all();
    }
}

/// Starts a thread if a deletion can make progress.
pub(crate) fn resume(server: &Arc<SqlServer>) {
    let catalogue = server.node.catalogue();
    let (mut due, mut emptied) = (Vec::new(), server.deletion.emptied.lock());
    for (name, database) in catalogue.databases().filter(|(_, it)| it.state != DatabaseState::Open) {
        let is_own = |number: &u8| server.node.primary_of(name, *number) == Some(server.node_id());
        let own = catalogue.partitions_of_database(name).filter(is_own);
        due.extend(own.map(|number| Target { name: name.to_owned(), oid: database.oid, number }));
    }
    emptied.retain(|target| due.contains(target));
    due.retain(|target| !emptied.contains(target) || can_finish(server, &catalogue, target));
    drop(emptied);
    if !due.is_empty() && Arc::strong_count(&server.deletion.running) == 1 {
        let running = server.deletion.running.clone();
        threads::spawn(server, Origin::Peer, move |server| {
            due.iter().for_each(|target| _ = advance(server, target));
            drop(running);
        });
    }
}

fn can_finish(server: &SqlServer, catalogue: &Catalogue, Target { name, number, .. }: &Target) -> bool {
    let reaches_all = catalogue.active_nodes().all(|node| server.node.reaches(node.id.0));
    if *number > 0 {
        return reaches_all
            && catalogue.history(&sql_partition_table(name, *number)).is_some_and(|it| it.target().is_none());
    }
    let is_unreported = catalogue.database(name).is_some_and(|it| it.state == DatabaseState::Dropped);
    catalogue.partitions_of_database(name).count() == 1 && (reaches_all || is_unreported)
}

/// `None` if it must be tried again.
fn advance(server: &Arc<SqlServer>, target: &Target) -> Option<()> {
    let (name, oid, number) = (target.name.as_str(), target.oid, target.number);
    // A restore to a time before the drop must have none of the deletion, whichever node's clock is ahead.
    let dropped_ms = server.node.catalogue().database(name)?.dropped_ms;
    server.wait_until(CLOCK_TIMEOUT, || Some(server.node.0.right_ms()) > dropped_ms);
    server
        .wait_until(SESSIONS_TIMEOUT, || server.sessions.count(|it| it.identity.database == name) == 0)
        .then_some(())?;
    let mut storage = driver::storage(server, name, None);
    server.deletion.set_current(Some(name));
    let state = server.node.catalogue().database(name).filter(|it| it.oid == oid).map(|it| it.state);
    let is_emptied = state == Some(DatabaseState::Emptied);
    let is_deleted = is_emptied
        || state == Some(DatabaseState::Dropped)
            && threads::uncontained(|| storage.delete_all(Partition(number))).is_ok();
    server.deletion.set_current(None);
    is_deleted.then_some(())?;
    server.deletion.emptied.lock().insert(target.clone());
    can_finish(server, &server.node.catalogue(), target).then_some(())?;
    let entries = await_deletion(server, name, number);
    if number > 0 {
        return drop_partition(server, target, entries?);
    }
    let everywhere = entries.is_some();
    (everywhere || !is_emptied).then_some(())?;
    databases::propose(server, OPERATOR, name, oid, DatabaseChange::Deleted { everywhere }).ok()
}

/// The keys of a dropped table fall to the main one, so every region must store them first. They have no rows by now.
fn drop_partition(server: &Arc<SqlServer>, Target { name, oid, number }: &Target, entries: LastEntries) -> Option<()> {
    let catalogue = server.node.catalogue();
    catalogue.database(name).filter(|database| database.oid == *oid)?;
    let (table, topology) = (catalogue.history(&sql_partition_table(name, *number))?, catalogue.topology());
    // Stranded writes have rows too. The next attempt waits until every node has applied their deletion.
    if threads::uncontained(|| server.runtime.block_on(server.node.drop_all_stranded(table.name()))).ok()? {
        return None;
    }
    // Journals still have the rows, and only the placement keeps those from a node that joins later.
    if table.policy()?.placement != Placement::Everywhere {
        databases::propose(server, OPERATOR, name, *oid, DatabaseChange::Seal(entries)).ok()?;
    }
    if table.policy()?.not_held_in(&topology).is_empty() {
        return databases::propose(server, OPERATOR, name, *oid, DatabaseChange::PartitionDeleted(*number)).ok();
    }
    let all = Placement::Regions(topology.regions.into_iter().map(|region| region.name).collect());
    partitions::alter(server, OPERATOR, table, partitions::widened_to(all)).ok()
}

/// Waits until every node has the deletion, and also the discarded writes of former primaries. Those would count again if
/// they arrived after the table is dropped. Returns the entries that all nodes then have.
fn await_deletion(server: &Arc<SqlServer>, database: &str, partition: u8) -> Option<LastEntries> {
    let applied = peers::ask_all(server, &Request::Applied { version: server.node.catalogue().version() });
    let mut entries = applied.into_iter().collect::<Option<Vec<Vec<(u16, u64)>>>>()?.concat();
    entries.sort_unstable_by(|one, other| other.cmp(one));
    entries.dedup_by_key(|(replica, _)| *replica);
    let last: LastEntries = entries.iter().copied().collect();
    let answers = peers::ask_all(server, &Request::AwaitEntries { database: database.to_owned(), partition, entries });
    answers.iter().all(|answer| *answer == Some(true)).then_some(last)
}
