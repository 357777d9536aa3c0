//! What one node asks of another. A request is the first message of its own channel.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Dot, Level, ReplicaId};
use lc_db::RecordAccess;
use lc_sql::{RegionChange, Role, Viewer};
use lc_sql_txn::Partition;
use lc_sql_types::RuleSet;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::at_primary::{self, Work};
use crate::channel::Channel;
use crate::router::SessionChannel;
use crate::sessions::{self, Client, Identity};
use crate::threads::{self, Origin};
use crate::{SqlServer, driver, participants};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(3);

/// Sent as JSON. Each but the first two is answered with one JSON value. A `version` is one of the catalogue.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// The channel's further messages are those of a forwarded session.
    Session {
        version: u64,
        identity: Arc<Identity>,
        home: u8,
    },
    /// They are the requests of a transaction's coordinator.
    Participant {
        version: u64,
        identity: Arc<Identity>,
        partition: u8,
    },
    /// The totals of `pg_stat_statements`.
    Statements,
    /// The versions of the rules on which indexes depend. Sent only at level 15.
    RuleVersions,
    /// The node's sessions and locks. Sent only at level 15, like the next.
    Overview(Viewer),
    Signal {
        viewer: Viewer,
        pid: u32,
        terminates: bool,
    },
    /// `ALTER DATABASE` by a session of another database.
    ChangeRegions {
        version: u64,
        identity: Arc<Identity>,
        change: RegionChange,
    },
    /// The last step of `RESTORE DATABASE`. Sent only at level 15.
    Restore {
        version: u64,
        identity: Arc<Identity>,
        source: String,
        time_ms: Option<u64>,
    },
    Cancel {
        pid: u32,
        secret: u32,
    },
    /// Whether the database has no session.
    IsUnused {
        database: String,
    },
    AwaitCatalogue {
        version: u64,
    },
    /// The last applied entry of each replica.
    Applied {
        version: u64,
    },
    /// Waits until the database's snapshots include these entries, by replica.
    AwaitEntries {
        database: String,
        partition: u8,
        entries: Vec<(u16, u64)>,
    },
}

/// `None` if the peer is unreachable.
pub(crate) fn send(server: &Arc<SqlServer>, peer: u16, request: &Request) -> Option<Channel> {
    Channel::open(server, peer, &serde_json::to_vec(request).ok()?)
}

/// The answers of these nodes, which may include this one; `None` for a node that has not answered in time.
pub(crate) fn ask<T: DeserializeOwned>(server: &Arc<SqlServer>, nodes: &[u16], request: &Request) -> Vec<Option<T>> {
    let (own, deadline) = (server.node_id(), server.now() + TIMEOUT);
    let channels: Vec<_> = nodes.iter().filter(|node| **node != own).map(|peer| send(server, *peer, request)).collect();
    let own = nodes.contains(&own).then(|| serde_json::from_value(answer(server, request)).ok());
    let receive = |channel: Option<Channel>| {
        serde_json::from_slice(&channel?.receive(deadline.saturating_sub(server.now())).ok()??.0).ok()
    };
    channels.into_iter().map(receive).chain(own).collect()
}

pub(crate) fn ask_all<T: DeserializeOwned>(server: &Arc<SqlServer>, request: &Request) -> Vec<Option<T>> {
    ask(server, &server.node.catalogue().active_nodes().map(|node| node.id.0).collect::<Vec<_>>(), request)
}

/// The answers to a request that older releases do not know. During an upgrade, only this node is asked.
pub(crate) fn ask_upgraded<T: DeserializeOwned>(server: &Arc<SqlServer>, request: &Request) -> Vec<T> {
    let is_upgraded = server.node.catalogue().level() >= Level::APPLICATIONS && server.node.0.config().remote.is_none();
    let answers = if is_upgraded { ask_all(server, request) } else { ask(server, &[server.node_id()], request) };
    answers.into_iter().flatten().collect()
}

/// Starts a thread for a channel that a peer has opened with `request`.
pub(crate) fn accept(server: &Arc<SqlServer>, channel: Channel, request: &Bytes) {
    let request = match serde_json::from_slice(request) {
        Ok(request) => request,
        Err(error) => return tracing::warn!(%error, "ignored a malformed SQL request from a peer"),
    };
    let origin = if matches!(request, Request::Participant { .. }) { Origin::Node } else { Origin::Peer };
    threads::spawn(server, origin, move |server| serve(server, channel, request));
}

fn serve(server: &Arc<SqlServer>, mut channel: Channel, request: Request) {
    match request {
        Request::Session { version, .. }
        | Request::Participant { version, .. }
        | Request::ChangeRegions { version, .. }
        | Request::Restore { version, .. }
            if !awaits_catalogue(server, version) => {}
        Request::Session { identity, home, .. } => {
            let (home, region) = (Partition(home), server.region().to_owned());
            let mut session = sessions::open(server, &identity, Client::Forwarded(channel.endpoint().clone()));
            if let Ok(session) = &mut session {
                session.set_role(Role::Forwarded { home, region });
            }
            let process = session.as_ref().ok().map(|session| session.process());
            lc_pg::serve_forwarded(&mut SessionChannel::new(server, channel, &identity, home, process), session);
        }
        Request::Participant { identity, partition, .. } => {
            participants::serve_channel(server, channel, &identity, Partition(partition));
        }
        Request::ChangeRegions { identity, change, .. } => {
            at_primary::serve(server, channel, &identity, &Work::Regions(change))
        }
        Request::Restore { identity, source, time_ms, .. } => {
            at_primary::serve(server, channel, &identity, &Work::Restore { source, time_ms })
        }
        request => _ = channel.send(answer(server, &request).to_string().as_bytes(), None),
    }
}

fn answer(server: &Arc<SqlServer>, request: &Request) -> Value {
    Value::Bool(match request {
        Request::Applied { version } => {
            let applied = awaits_catalogue(server, *version).then(|| driver::connect(server).applied());
            return json!(applied.map(|it| it.iter().map(|(replica, seq)| (replica.0, seq)).collect::<Vec<_>>()));
        }
        Request::Session { .. }
        | Request::Participant { .. }
        | Request::ChangeRegions { .. }
        | Request::Restore { .. } => false,
        Request::Statements => return json!(server.statistics.totals()),
        Request::RuleVersions => return json!(RuleSet::versions()),
        Request::Overview(viewer) => return json!(server.engine.overview(viewer)),
        Request::Signal { viewer, pid, terminates } => return json!(server.engine.signal(viewer, *pid, *terminates)),
        Request::Cancel { pid, secret } => {
            server.engine.cancel(*pid, *secret);
            true
        }
        Request::IsUnused { database } => {
            server.sessions.count(|it| it.identity.database == *database && it.origin() != Origin::Node) == 0
        }
        Request::AwaitCatalogue { version } => awaits_catalogue(server, *version),
        Request::AwaitEntries { database, partition, entries } => {
            // A node outside the placement only has to apply the entries.
            let (tables, table) = (server.node.tables(), lc_policy::sql_partition_table(database, *partition));
            let is_stored = tables.named(&table).is_some_and(|table| table.is_held_in(server.region()));
            let partition = if is_stored { Partition(*partition) } else { Partition::MAIN };
            let mut storage = driver::storage(server, database, None);
            entries.iter().all(|&(replica, seq)| storage.wait_for(partition, Dot::new(ReplicaId(replica), seq)).is_ok())
        }
    })
}

fn awaits_catalogue(server: &SqlServer, version: u64) -> bool {
    let mut in_force = server.node.version();
    server.runtime.block_on(tokio::time::timeout(TIMEOUT, in_force.wait_for(|known| *known >= version))).is_ok()
}
