//! A primary deletes the rows of dropped databases, and then their tables. After a failover its successor continues.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{DatabaseChange, DatabaseState};
use lc_node::OPERATOR;
use parking_lot::{Condvar, Mutex};

use crate::peers::{self, Request};
use crate::threads::{self, Origin};
use crate::{SqlServer, databases, driver};

const SESSIONS_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Deletion {
    /// The deleting thread holds a second reference.
    running: Arc<()>,
    /// The database whose rows are being deleted.
    current: Mutex<Option<String>>,
    ended: Condvar,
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
    let can_advance = |state| match state {
        DatabaseState::Open => false,
        DatabaseState::Dropped => true,
        DatabaseState::Emptied => catalogue.active_nodes().all(|node| server.node.reaches(node.id.0)),
    };
    let due = catalogue
        .databases()
        .filter(|(name, it)| can_advance(it.state) && server.node.primary(name) == Some(server.node_id()));
    let due: Vec<_> = due.map(|(name, database)| (name.to_owned(), database.oid)).collect();
    if !due.is_empty() && Arc::strong_count(&server.deletion.running) == 1 {
        let running = server.deletion.running.clone();
        threads::spawn(server, Origin::Peer, move |server| {
            due.iter().for_each(|(name, oid)| _ = advance(server, name, *oid));
            drop(running);
        });
    }
}

/// `None` if it must be tried again.
fn advance(server: &Arc<SqlServer>, name: &str, oid: u32) -> Option<()> {
    server
        .wait_until(SESSIONS_TIMEOUT, || server.sessions.count(|it| it.identity.database == name) == 0)
        .then_some(())?;
    let mut storage = driver::storage(server, name, None);
    server.deletion.set_current(Some(name));
    let state = server.node.catalogue().database(name).filter(|it| it.oid == oid).map(|it| it.state);
    let is_emptied = state == Some(DatabaseState::Emptied);
    let is_deleted =
        is_emptied || state == Some(DatabaseState::Dropped) && threads::uncontained(|| storage.delete_all()).is_ok();
    server.deletion.set_current(None);
    is_deleted.then_some(())?;
    let everywhere = have_all_deleted(server, name);
    (everywhere || !is_emptied).then_some(())?;
    databases::propose(server, OPERATOR, name, oid, DatabaseChange::Deleted { everywhere }).ok()
}

/// Whether every node has the deletion, and also the discarded writes of former primaries. Those would count again if they
/// arrived after the table is dropped.
fn have_all_deleted(server: &Arc<SqlServer>, database: &str) -> bool {
    let applied = peers::ask_all(server, &Request::Applied { version: server.node.catalogue().version() });
    let Some(applied) = applied.into_iter().collect::<Option<Vec<Vec<(u16, u64)>>>>() else { return false };
    let mut entries = applied.concat();
    entries.sort_unstable_by(|one, other| other.cmp(one));
    entries.dedup_by_key(|(replica, _)| *replica);
    let answers = peers::ask_all(server, &Request::AwaitEntries { database: database.to_owned(), entries });
    answers.iter().all(|answer| *answer == Some(true))
}
