//! Fetch on demand: a node outside a table's placement has a region of the table execute a client's request. The reply
//! goes to the client and is stored nowhere.
//!
//! ```text
//! 60  number varint  purpose byte  lc_db::RemoteFetch
//! 61  number varint  version vector  reply
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader};
use lc_core::{NodeId, VersionVector};
use lc_db::{Crossing, Error, RemoteFetch, Reply, Session, held_here, primary_of};
use lc_member::{Delivered, Label, MAX_FRAME_BYTES, Settled};
use lc_policy::{Primary, Tables, Topology};

use crate::admin::record_moves::is_adoption;
use crate::peers::{HEAD_BYTES_MAX, PeerRequest, Requester, Tag};
use crate::request::waiting::Awaited;
use crate::{ClientInfo, Node, task};

/// The requests that this node executes for others.
#[derive(Default)]
pub(crate) struct Fetches {
    /// The memory of the requests that this node is executing.
    running_bytes: AtomicUsize,
    /// The requests that this node has executed for other regions.
    pub served: AtomicU64,
}

/// Why a request crosses a border.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A client's request, which the tables' residency dials must allow.
    Client = 0,
    /// An operator moves a record into the receiver's partition. The reply carries no data.
    Move = 1,
}

impl Node {
    /// Starts a client's request. Dropping the result ends the wait, not the request.
    pub(crate) fn start_fetch(self: &Arc<Node>, fetch: RemoteFetch) -> Awaited {
        let (node, (sender, awaited)) = (self.clone(), Awaited::detached());
        task::spawn(async move {
            let settled = match node.fetch(&fetch, Purpose::Client).await {
                Ok((reply, delivered)) => Settled::Answered(reply, delivered),
                Err(error) => Settled::Failed(error),
            };
            // The client may have disconnected.
            let _ = sender.send(settled);
        });
        awaited
    }

    /// Has another region execute a request. A read tries each reachable node of its tables; a write is sent only once.
    /// If the future is dropped, a write may still be executed.
    pub(crate) async fn fetch(&self, fetch: &RemoteFetch, purpose: Purpose) -> Result<(Reply, Delivered), Error> {
        let (tables, keys, started) = (self.tables(), fetch.keys(), self.now());
        let Some(table) = keys.iter().map(|key| tables.of_key(key)).find(|it| !it.is_held_in(&self.config.region))
        else {
            return Err(Error::Unavailable(
                "the placement has changed; the command was not executed, retry".to_owned(),
            ));
        };
        let mut body = vec![purpose as u8];
        fetch.encode(&mut body);
        let (bytes, policy) = (HEAD_BYTES_MAX + body.len(), &table.policy);
        if bytes > BYTES_MAX {
            return Err(Error::TooLarge { what: "transaction", bytes, max: BYTES_MAX });
        }
        let wait_ms = 2 * policy.wait_ms + if fetch.writes() { policy.ack_timeout_ms + fetch.wait_ms() } else { 0 };
        for (node, rtt) in self.holders(&tables, &keys)? {
            let timeout = Duration::from_millis(wait_ms) + rtt * 3 + MARGIN;
            let request = PeerRequest { to: node, tag: Tag::Fetch, body: &body, label: Label::of_keys(&keys), timeout };
            let Some(pending) = request.send(self) else { continue };
            if let Some(answer) = pending.wait().await
                && let Ok((reply, seen)) = decode_answer(answer.clone())
            {
                let is_write = fetch.writes() && !matches!(reply, Reply::Error(_));
                let ack = fetch.overrides.ack.unwrap_or(policy.ack);
                let delivered = Delivered {
                    copies: ack.needed(policy.region_count(&Topology::default())),
                    regions: vec![NodeId(node)],
                    wan_bytes: (bytes + answer.len()) as u64,
                    waited: self.now().saturating_sub(started),
                    seen,
                    fallback: Some(format!("this region does not store table {}", table.name)),
                    write_ack: is_write.then_some(ack),
                    ..Delivered::default()
                };
                return Ok((reply, delivered));
            }
            if fetch.writes() {
                let region = self.region_of(node);
                return Err(Error::Unknown(format!(
                    "{region} did not respond in time; the write may have been applied"
                )));
            }
        }
        Err(Error::Unavailable(format!(
            "table {} is stored in {}, and none of these regions responds; the command was not executed",
            table.name, policy.placement
        )))
    }

    /// The linked nodes that store all the keys, with their round trips: the primary first, then the nearest.
    fn holders(&self, tables: &Tables, keys: &[&[u8]]) -> Result<Vec<(u16, Duration)>, Error> {
        let known = self.known();
        let holders = known.peers.iter().filter(|peer| held_here(tables, &peer.region, keys).is_ok());
        let holders: Vec<u16> = holders.map(|peer| peer.node_id).collect();
        if holders.is_empty() {
            held_here(tables, &self.config.region, keys)?;
        }
        let links = self.links.stats();
        let linked = links.iter().filter(|link| link.up && holders.contains(&link.node_id));
        let mut linked: Vec<(u16, Duration)> = linked.map(|link| (link.node_id, link.rtt.unwrap_or(MARGIN))).collect();
        let primary = if let Ok(Primary::Node(node, _)) = primary_of(tables, keys) { Some(node.0) } else { None };
        linked.sort_by_key(|&(node, rtt)| (Some(node) != primary, rtt));
        Ok(linked)
    }

    /// Executes a peer's request if the residency dials allow it, and returns the answer's frame.
    async fn serve_fetch(
        self: &Arc<Node>,
        peer: u16,
        fetch: &RemoteFetch,
        purpose: Purpose,
    ) -> (Reply, VersionVector, Label) {
        let region = self.region_of(peer);
        let check = |tables: &Tables| {
            held_here(tables, &self.config.region, &fetch.keys())?;
            match purpose {
                Purpose::Client => fetch.check(tables, &region).map(drop),
                Purpose::Move if is_adoption(fetch) => Ok(()),
                Purpose::Move => Err(Error::caller("the nodes run releases that move records differently")),
            }
        };
        let refused = |error: Error| (Reply::Error(error), VersionVector::new(), Label::Metadata);
        if let Err(error) = check(&self.tables()) {
            return refused(Error::Raised(error.line()));
        }
        if purpose == Purpose::Client
            && fetch.check(&self.tables(), &region) != Ok(Crossing::Global)
            && let Err(error) = self.audit_fetch(&region, &fetch.keys()).await
        {
            return refused(error);
        }
        let (reply, seen) = self.execute_fetch(fetch).await;
        self.fetches.served.fetch_add(1, Ordering::Relaxed);
        // The dials may have changed while the request waited.
        let withheld =
            |error: Error| Error::Unknown(format!("the command was executed, but its reply is withheld: {error}"));
        match check(&self.tables()).and_then(|()| reply.encoded_bytes(BYTES_MAX)) {
            Ok(_) if purpose == Purpose::Move => (reply, seen, Label::Metadata),
            Ok(_) => (reply, seen, Label::in_transit(&fetch.keys())),
            Err(error) if fetch.writes() => refused(withheld(error)),
            Err(error) => refused(Error::Raised(error.line())),
        }
    }

    /// Executes a request here, and returns once its reply may be sent. If the future is dropped, a write may still
    /// have been applied.
    pub(crate) async fn execute_fetch(self: &Arc<Node>, fetch: &RemoteFetch) -> (Reply, VersionVector) {
        let mut connection = self.connect(ClientInfo { address: "forwarded".to_owned(), ..ClientInfo::default() });
        let mut session = Session::for_fetch(connection.id(), fetch);
        let word = |word: &'static str| Bytes::from_static(word.as_bytes());
        let with_id: Vec<Bytes> = fetch.id.iter().flat_map(|id| [word("WITH"), word("ID"), id.clone()]).collect();
        let mut commands = Vec::from_iter(fetch.is_transaction.then(|| vec![word("MULTI")]));
        commands.extend(fetch.commands.iter().map(|words| [with_id.as_slice(), words].concat()));
        commands.extend(fetch.is_transaction.then(|| vec![word("EXEC")]));
        let mut reply = Reply::Nil;
        for words in &commands {
            let unreleased = connection.run_command(&mut session, words).await;
            if let Err(error) = connection.sync().await {
                return (Reply::Error(error), VersionVector::new());
            }
            reply = connection.release(unreleased).await.into();
        }
        let seen = session.caller.seen();
        (reply, connection.durable_vector(&seen).await.unwrap_or(seen))
    }
}

pub(crate) fn on_request(node: &Arc<Node>, (requester, body): (Requester, Bytes)) -> Result<(), Malformed> {
    let mut reader = Reader::new(body.clone());
    let purpose = if reader.byte("purpose")? == Purpose::Move as u8 { Purpose::Move } else { Purpose::Client };
    let (fetch, node, bytes) = (RemoteFetch::decode(&mut reader)?, node.clone(), body.len() + REQUEST_OVERHEAD_BYTES);
    let is_full = node.fetches.running_bytes.fetch_add(bytes, Ordering::Relaxed) > RUNNING_BYTES_MAX;
    task::spawn(async move {
        let (reply, seen, label) = match is_full {
            true => (Reply::Error(Error::Unavailable(FULL.to_owned())), VersionVector::new(), Label::Metadata),
            false => node.serve_fetch(requester.peer, &fetch, purpose).await,
        };
        node.fetches.running_bytes.fetch_sub(bytes, Ordering::Relaxed);
        let mut answer = Vec::new();
        seen.encode(&mut answer);
        reply.encode(&mut answer);
        requester.reply(&node, &answer, label);
    });
    Ok(())
}

fn decode_answer(answer: Bytes) -> Result<(Reply, VersionVector), Malformed> {
    let mut reader = Reader::new(answer);
    let seen = VersionVector::decode(&mut reader)?;
    Ok((Reply::decode(&mut reader)?, seen))
}

/// The limit for a request and for a reply.
const BYTES_MAX: usize = MAX_FRAME_BYTES / 2;
/// Added to every timeout, for the other node's disk.
const MARGIN: Duration = Duration::from_millis(500);
/// The memory of a request's task, connection and session. With the next limit, 4,096 small requests run at once.
const REQUEST_OVERHEAD_BYTES: usize = 16 << 10;
const RUNNING_BYTES_MAX: usize = 64 << 20;
const FULL: &str = "the table's region is executing too many forwarded requests; the command was not executed, retry";
