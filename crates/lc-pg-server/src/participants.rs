//! Links from a transaction to the primaries of its other partitions, and the sessions that serve them.

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use lc_sql::Process;
use lc_sql_txn::{Fault, Partition, PeerLink, Peers, PrimaryFault};

use crate::SqlServer;
use crate::channel::{Channel, Subject};
use crate::peers::{self, Request};
use crate::sessions::{self, Client, Identity};
use crate::threads::{self, Origin};

const IDLE_CHECK: Duration = Duration::from_millis(500);
/// A participant without locks then gives its thread back. A new link costs no round trip.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// The unanswered requests on a link within one node. It carries only tasks, and the releases after them.
const LOCAL_REQUESTS_MAX: usize = 4;

pub(crate) struct Primaries {
    pub server: Arc<SqlServer>,
    pub identity: Arc<Identity>,
    pub process: Weak<Process>,
}

impl Peers for Primaries {
    fn connect(&mut self, partition: Partition) -> Result<Box<dyn PeerLink>, Fault> {
        let (server, identity) = (&self.server, self.identity.clone());
        crate::router::check_regions(server, &identity.database, partition)
            .map_err(|error| Fault { primary: None, error })?;
        let primary = server.node.primary_of(&identity.database, partition.0).ok_or_else(unreachable)?;
        if primary == server.node_id() {
            let [own, other] = LocalLink::pair();
            let alive = Arc::downgrade(&own.alive);
            let is_closed = move || alive.strong_count() == 0;
            let run = move |server: &_| serve(server, other, &identity, partition, &|| false, is_closed);
            return if threads::spawn(server, Origin::Node, run) { Ok(Box::new(own)) } else { Err(unreachable()) };
        }
        let subject = subject(&identity, partition);
        let request =
            Request::Participant { version: server.node.catalogue().version(), identity, partition: partition.0 };
        let channel = peers::send(server, primary, &request).ok_or_else(unreachable)?;
        channel.attach(subject, self.process.clone());
        Ok(Box::new(channel))
    }
}

/// Serves the link of a coordinator on another node.
pub(crate) fn serve_channel(server: &Arc<SqlServer>, channel: Channel, identity: &Arc<Identity>, partition: Partition) {
    let (endpoint, inbox) = (channel.endpoint().clone(), channel.endpoint().clone());
    channel.attach(subject(identity, partition), Weak::new());
    serve(server, channel, identity, partition, &|| inbox.has_message(), move || endpoint.is_closed());
}

fn serve(
    server: &Arc<SqlServer>,
    mut link: impl PeerLink,
    identity: &Arc<Identity>,
    partition: Partition,
    has_request: &dyn Fn() -> bool,
    is_closed: impl Fn() -> bool + Send + Sync + 'static,
) {
    let Ok(session) = sessions::open(server, identity, Client::Node(Box::new(is_closed))) else { return };
    let process = session.process().clone();
    session.participate(partition, has_request, |reply, has_locks| {
        // A request that the node's stop has interrupted must go to the next primary.
        reply.filter(|_| !process.is_terminated()).map_or(Ok(()), |reply| link.send(reply)).ok()?;
        let deadline = server.now() + IDLE_MAX;
        while !process.is_terminated() && (has_locks || server.now() < deadline) {
            if let Some(request) = link.receive(IDLE_CHECK).ok()? {
                return Some(request);
            }
        }
        None
    });
}

/// The first two partitions are stored everywhere, so no restricted lock name goes to them.
fn subject(identity: &Identity, partition: Partition) -> Subject {
    Subject { database: identity.database.clone(), partition, may_be_restricted: partition > Partition::GLOBAL }
}

fn unreachable() -> Fault {
    Fault::of_primary(PrimaryFault::NotPrimary, "the primary of some of its rows is unreachable")
}

impl PeerLink for Channel {
    fn send(&mut self, message: Bytes) -> Result<(), Fault> {
        Channel::send(self, &message, None).map_err(|_| unreachable())
    }

    fn receive(&mut self, timeout: Duration) -> Result<Option<Bytes>, Fault> {
        Ok(Channel::receive(self, timeout).map_err(|_| unreachable())?.map(|(message, _)| message))
    }
}

/// One end of a link between two threads of this node.
struct LocalLink {
    sender: SyncSender<Bytes>,
    receiver: Receiver<Bytes>,
    alive: Arc<()>,
}

impl LocalLink {
    fn pair() -> [LocalLink; 2] {
        let (there, back) = (sync_channel(LOCAL_REQUESTS_MAX), sync_channel(LOCAL_REQUESTS_MAX));
        [(there.0, back.1), (back.0, there.1)].map(|(sender, receiver)| LocalLink {
            sender,
            receiver,
            alive: Arc::default(),
        })
    }
}

impl PeerLink for LocalLink {
    fn send(&mut self, message: Bytes) -> Result<(), Fault> {
        self.sender.try_send(message).map_err(|_| unreachable())
    }

    fn receive(&mut self, timeout: Duration) -> Result<Option<Bytes>, Fault> {
        match self.receiver.recv_timeout(timeout) {
            Err(RecvTimeoutError::Disconnected) => Err(unreachable()),
            outcome => Ok(outcome.ok()),
        }
    }
}
