//! What one node asks of another. A request is the first message of its own channel.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Dot, ReplicaId};
use lc_db::RecordAccess;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::channel::Channel;
use crate::router::SessionChannel;
use crate::sessions::{self, Client, Identity};
use crate::{SqlServer, driver};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(3);

/// Sent as JSON. Each but `Session` is answered with one JSON value. A `version` is one of the catalogue.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// The channel's further messages are those of a forwarded session.
    Session {
        version: u64,
        identity: Arc<Identity>,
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
        entries: Vec<(u16, u64)>,
    },
}

/// `None` if the peer is unreachable.
pub(crate) fn send(server: &Arc<SqlServer>, peer: u16, request: &Request) -> Option<Channel> {
    let database =
        if let Request::Session { identity, .. } = request { Some(identity.database.as_str()) } else { None };
    Channel::open(server, peer, database, &serde_json::to_vec(request).ok()?)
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

/// Serves a channel that a peer has opened with `request`.
pub(crate) fn serve(server: &Arc<SqlServer>, mut channel: Channel, request: &Bytes) {
    match serde_json::from_slice(request) {
        Ok(Request::Session { version, identity }) if awaits_catalogue(server, version) => {
            let session = sessions::open(server, &identity, Client::Forwarded(channel.endpoint().clone()));
            let process = session.as_ref().ok().map(|session| session.process());
            lc_pg::serve_forwarded(&mut SessionChannel::new(server, channel, &identity, process), session);
        }
        Ok(Request::Session { .. }) => {}
        Ok(request) => _ = channel.send(answer(server, &request).to_string().as_bytes(), None),
        Err(error) => tracing::warn!(%error, "ignored a malformed SQL request from a peer"),
    }
}

fn answer(server: &Arc<SqlServer>, request: &Request) -> Value {
    Value::Bool(match request {
        Request::Applied { version } => {
            let applied = awaits_catalogue(server, *version).then(|| driver::connect(server).applied());
            return json!(applied.map(|it| it.iter().map(|(replica, seq)| (replica.0, seq)).collect::<Vec<_>>()));
        }
        Request::Session { .. } => false,
        Request::Cancel { pid, secret } => {
            server.engine.cancel(*pid, *secret);
            true
        }
        Request::IsUnused { database } => server.sessions.count(|it| it.identity.database == *database) == 0,
        Request::AwaitCatalogue { version } => awaits_catalogue(server, *version),
        Request::AwaitEntries { database, entries } => {
            let mut storage = driver::storage(server, database, None);
            entries.iter().all(|&(replica, seq)| storage.wait_for(Dot::new(ReplicaId(replica), seq)).is_ok())
        }
    })
}

fn awaits_catalogue(server: &SqlServer, version: u64) -> bool {
    let mut in_force = server.node.version();
    server.runtime.block_on(tokio::time::timeout(TIMEOUT, in_force.wait_for(|known| *known >= version))).is_ok()
}
