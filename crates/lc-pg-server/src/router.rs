//! Connects a session to its copy at its home's primary.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use lc_pg::{Disconnected, Router, Wakeup};
use lc_policy::{REGIONS_FOR_FAILOVER, sql_partition_table};
use lc_sql::Process;
use lc_sql_storage::NodeStorage;
use lc_sql_txn::Partition;
use lc_sql_types::{Result, error};

use crate::channel::{Channel, Subject};
use crate::listeners::Watch;
use crate::peers::{self, Request};
use crate::sessions::Identity;
use crate::storage::Reported;
use crate::{SqlServer, driver};

pub(crate) struct PrimaryRouter {
    pub server: Arc<SqlServer>,
    pub identity: Arc<Identity>,
    pub process: Arc<Process>,
    /// Set once the session has listened.
    pub watch: Option<Arc<Watch>>,
}

impl Router for PrimaryRouter {
    fn open(&mut self, home: Partition) -> Result<Option<Box<dyn lc_pg::Channel>>> {
        let PrimaryRouter { server, identity, process, .. } = self;
        check_regions(server, &identity.database, home)?;
        check_copies(server, &identity.database, home)?;
        let request =
            Request::Session { version: server.node.catalogue().version(), identity: identity.clone(), home: home.0 };
        let primary = server.node.primary_of(&identity.database, home.0).filter(|primary| *primary != server.node_id());
        let Some(channel) = primary.and_then(|primary| peers::send(server, primary, &request)) else { return Ok(None) };
        Ok(Some(Box::new(SessionChannel::new(server, channel, identity, home, Some(process)))))
    }

    fn next_notification(&mut self) -> Wakeup {
        self.watch.get_or_insert_with(|| Watch::of(&self.server, &self.identity)).next()
    }
}

/// Waiting is of no use while a node is down that must store each commit.
fn check_copies(server: &SqlServer, database: &str, home: Partition) -> Result<()> {
    let Some(why) = server.node.0.why_no_copy(&sql_partition_table(database, home.0)) else { return Ok(()) };
    Err(error!(CANNOT_CONNECT_NOW, "the statement was not executed: {why}"))
}

/// A database that was restored into too few regions gets no primary, however long its client waits.
pub(crate) fn check_regions(server: &SqlServer, database: &str, home: Partition) -> Result<()> {
    let (catalogue, table) = (server.node.catalogue(), sql_partition_table(database, home.0));
    let is_consensus =
        |table: &String| catalogue.history(table).and_then(|it| it.policy()).is_some_and(|it| it.consensus);
    if catalogue.regions().len() >= REGIONS_FOR_FAILOVER || !is_consensus(&table) {
        return Ok(());
    }
    let all = catalogue.partitions_of_database(database).map(|number| sql_partition_table(database, number));
    let alter = |table: String| {
        let ack = if table == sql_partition_table(database, Partition::GLOBAL.0) { " --ack majority" } else { "" };
        format!("`lightcone table alter {table} --home {} --failover manual{ack}`", server.region())
    };
    let hint = format!("Add regions, or run {}.", Vec::from_iter(all.filter(is_consensus).map(alter)).join(" and "));
    Err(error!(
        CANNOT_CONNECT_NOW,
        "database \"{database}\" has no primary until the cluster has {REGIONS_FOR_FAILOVER} regions"
    )
    .with_hint(hint))
}

/// Either end of a forwarded session.
pub(crate) struct SessionChannel {
    server: Arc<SqlServer>,
    channel: Channel,
    home: Partition,
    storage: NodeStorage,
    reported: Arc<Reported>,
}

impl SessionChannel {
    pub fn new(
        server: &Arc<SqlServer>,
        channel: Channel,
        identity: &Identity,
        home: Partition,
        process: Option<&Arc<Process>>,
    ) -> SessionChannel {
        let (database, (_, reported)) = (&identity.database, server.sessions.shared(identity));
        channel.attach(
            Subject { database: database.clone(), partition: home, may_be_restricted: true },
            process.map(Arc::downgrade).unwrap_or_default(),
        );
        SessionChannel {
            server: server.clone(),
            channel,
            home,
            storage: driver::storage(server, database, None),
            reported,
        }
    }
}

impl lc_pg::Channel for SessionChannel {
    fn send(&mut self, message: Bytes, follows_commit: bool) -> Result<(), Disconnected> {
        if self.channel.endpoint().is_opener {
            self.server.forwarded_requests.fetch_add(1, Relaxed);
        } else if self.server.is_stopping() {
            // The session continues at the next primary, so its client must not be told that this copy was ended.
            return Err(Disconnected);
        }
        let commit = if follows_commit { self.storage.last_commit(self.home).map_err(|_| Disconnected)? } else { None };
        self.channel.send(&message, commit)
    }

    fn receive(&mut self, timeout: Duration) -> Result<Option<Bytes>, Disconnected> {
        let Some((message, commit)) = self.channel.receive(timeout)? else { return Ok(None) };
        commit.into_iter().for_each(|commit| self.reported.add(self.home, commit));
        Ok(Some(message))
    }

    fn region(&self) -> &str {
        &self.channel.endpoint().region
    }

    fn cancel(&mut self) {
        self.channel.cancel();
    }
}
