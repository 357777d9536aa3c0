//! Connects a session to its copy at the database's primary.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use lc_pg::{Disconnected, Router};
use lc_policy::{REGIONS_FOR_FAILOVER, sql_table};
use lc_sql::Process;
use lc_sql_storage::NodeStorage;
use lc_sql_types::{Result, error};

use crate::channel::Channel;
use crate::peers::{self, Request};
use crate::sessions::Identity;
use crate::storage::Reported;
use crate::{SqlServer, driver};

pub(crate) struct PrimaryRouter {
    pub server: Arc<SqlServer>,
    pub identity: Arc<Identity>,
    pub process: Arc<Process>,
}

impl Router for PrimaryRouter {
    fn open(&mut self) -> Result<Option<Box<dyn lc_pg::Channel>>> {
        let PrimaryRouter { server, identity, process } = self;
        check_regions(server, &identity.database)?;
        let request = Request::Session { version: server.node.catalogue().version(), identity: identity.clone() };
        let primary = server.node.primary(&identity.database).filter(|primary| *primary != server.node_id());
        let Some(channel) = primary.and_then(|primary| peers::send(server, primary, &request)) else { return Ok(None) };
        Ok(Some(Box::new(SessionChannel::new(server, channel, identity, Some(process)))))
    }
}

/// A database that was restored into too few regions gets no primary, however long its client waits.
fn check_regions(server: &SqlServer, database: &str) -> Result<()> {
    let (catalogue, table) = (server.node.catalogue(), sql_table(database));
    let is_consensus = catalogue.history(&table).and_then(|it| it.policy()).is_some_and(|policy| policy.consensus);
    if !is_consensus || catalogue.regions().len() >= REGIONS_FOR_FAILOVER {
        return Ok(());
    }
    let hint = format!("Add regions, or run `lightcone table alter {table} --writers home --failover manual`.");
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
    storage: NodeStorage,
    reported: Arc<Reported>,
}

impl SessionChannel {
    pub fn new(
        server: &Arc<SqlServer>,
        channel: Channel,
        identity: &Identity,
        process: Option<&Arc<Process>>,
    ) -> SessionChannel {
        let (database, (_, reported)) = (&identity.database, server.sessions.shared(identity));
        channel.attach(database, process.map(Arc::downgrade).unwrap_or_default());
        SessionChannel { server: server.clone(), channel, storage: driver::storage(server, database, None), reported }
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
        let commit = if follows_commit { self.storage.last_commit().map_err(|_| Disconnected)? } else { None };
        self.channel.send(&message, commit)
    }

    fn receive(&mut self, timeout: Duration) -> Result<Option<Bytes>, Disconnected> {
        let Some((message, commit)) = self.channel.receive(timeout)? else { return Ok(None) };
        commit.into_iter().for_each(|commit| self.reported.add(commit));
        Ok(Some(message))
    }

    fn cancel(&mut self) {
        self.channel.cancel();
    }
}
