//! A thread for each database with localities of which this node has a primary. It recovers the locks of failed
//! coordinators, and deletes garbage. Other databases leave that to their clients' sessions, except during a purge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use lc_catalogue::DatabaseState;
use lc_env::Clock;
use lc_policy::sql_partition;
use parking_lot::Mutex;

use crate::SqlServer;
use crate::sessions::{self, Client, Identity};
use crate::threads::{self, Origin};

const INTERVAL: Duration = Duration::from_millis(500);

/// By database. A thread has a weak reference, and ends once its entry is removed.
#[derive(Default)]
pub(crate) struct Maintenance(Mutex<BTreeMap<String, Arc<()>>>);

/// Starts and ends the threads.
pub(crate) fn review(server: &Arc<SqlServer>) {
    let (catalogue, tables) = (server.node.catalogue(), server.node.tables());
    let partitions = tables.iter().filter_map(|table| sql_partition(&table.name)).filter(|it| it.1 > 0);
    let running = catalogue.erasures().iter().filter(|it| it.is_fenced() && !it.is_postponed(server.clock.wall_ms()));
    let purged = running.flat_map(|erasure| &erasure.tables);
    let partitions = partitions.chain(purged.filter_map(|table| sql_partition(table)));
    let is_primary = |name, partition| server.node.primary_of(name, partition) == Some(server.node_id());
    let due: BTreeSet<_> =
        partitions.filter(|it| is_primary(it.0, it.1) || is_primary(it.0, 0)).map(|it| it.0).collect();
    let mut running = server.maintenance.0.lock();
    running.retain(|name, entry| due.contains(name.as_str()) && Arc::weak_count(entry) > 0);
    for name in due {
        if !running.contains_key(name)
            && let Some(database) = catalogue.database(name).filter(|it| it.state == DatabaseState::Open)
        {
            let (entry, name) = (Arc::downgrade(running.entry(name.to_owned()).or_default()), name.to_owned());
            threads::spawn(server, Origin::Node, move |server| maintain(server, name, database.oid, entry));
        }
    }
}

fn maintain(server: &Arc<SqlServer>, database: String, oid: u32, entry: Weak<()>) {
    let identity = Identity::of_node(server, database.clone(), oid);
    if let Ok(session) =
        sessions::open(server, &Arc::new(identity), Client::Node(Box::new(move || entry.strong_count() == 0)))
    {
        session.maintain(INTERVAL, || crate::index_repair::has_recovered_rows(server, &database, oid));
    }
}
