//! Requests between shards about the cluster. A frame has a JSON head, followed by a body for some requests.

mod stranded;
mod users;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_catalogue::OtherShard;
use lc_core::wire::{Reader, put_bytes};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::admin::AdminRequest;
use super::definitions::{Definitions, NOT_THE_LEADER};
use super::growth::orders::{self, Order};
use super::growth::signer::{self, Subject};
use super::link::{FRAME_BYTES_MAX, Link, REQUEST};
use crate::Node;
use crate::admin::stranded::after_failover::replay::Replay;
use crate::admin::{Refusal, RefusalKind, long_requests};
use crate::peers::peer_queries::wait_for_version;

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// A poll, with the sender's shard. The response is a `Description`.
    Describe {
        from: Option<(u16, OtherShard)>,
        wants_others: bool,
        #[serde(default)]
        generation: u64,
    },
    /// Asks a node of shard 0 for its [`Definitions`].
    Definitions,
    /// Asks the leader of another shard for its copy of them. Needs level 14.
    KeptDefinitions,
    /// Asks a shard's leader to copy these, and the homes of the named tables in any case. The response is the version
    /// of its catalogue.
    Copy { definitions: Box<Definitions>, homes: Vec<String> },
    /// Waits until a version of the receiver's catalogue is in force.
    Await { version: u64 },
    /// A request of the HTTP API. The response is an `AdminResponse`.
    Admin(AdminRequest),
    /// A part of an operation that adds, rebalances or removes shards. Needs level 14.
    Growth(Order),
    /// Asks a node with the CA key for the certificate of a machine that this shard records. Needs level 14.
    Sign { shard: u16, subject: Subject },
    /// Asks shard 0 for the change of a SQL statement. Needs level 14.
    ChangeUsers { by: String, change: lc_acl::UserChange, is_admin: bool },
    /// Replays the stranded write in the body, whose keys have moved to the receiver's shard. Needs level 14.
    Replay(Replay),
}

impl Node {
    /// Sends a request to the node at `address`. The refusal's kind is `Unreachable` if it was not sent, and `Unknown`
    /// if no response came. If the future is dropped, the request may still be executed.
    pub(super) async fn request_shard<T: DeserializeOwned>(
        &self,
        address: &str,
        request: &Request,
        timeout: Duration,
    ) -> Result<T, Refusal> {
        self.exchange_with_shard(address, request, &[], timeout).await.map(|(head, _)| head)
    }

    /// Like [`Node::request_shard`], with a body in both directions.
    pub(super) async fn exchange_with_shard<T: DeserializeOwned>(
        &self,
        address: &str,
        request: &Request,
        body: &[u8],
        timeout: Duration,
    ) -> Result<(T, Bytes), Refusal> {
        let failed = |kind, error: io::Error| Refusal::new(kind, format!("{address}: {error}"));
        let mut link = self.shard_link(address).await.map_err(|error| failed(RefusalKind::Unreachable, error))?;
        put(&mut link, request, body);
        let exchange = async {
            link.flush().await?;
            parse::<Result<T, String>>(link.read(FRAME_BYTES_MAX).await?.1)
        };
        let response = tokio::time::timeout(timeout, exchange).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let (head, body) = response.map_err(|error| failed(RefusalKind::Unknown, error))?;
        let head = head.map_err(|text| match text.as_str() {
            NOT_THE_LEADER => Refusal::new(RefusalKind::Unreachable, text),
            _ => Refusal::unavailable(text),
        })?;
        self.shards.pool.put(address, link);
        Ok((head, body))
    }
}

/// Waits for a response from the node at this address, unless that node stops answering probes.
pub(super) async fn while_alive<T>(
    node: &Node,
    address: &str,
    response: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    let probe = || async {
        // Every catalogue has reached this version, so the node responds at once.
        let response = node.request_shard(address, &Request::Await { version: 0 }, long_requests::PROBE_LIMIT).await;
        // The node may have executed the request, so no other node must get it.
        response.map_err(|refusal| Refusal::new(RefusalKind::Unknown, refusal.text))
    };
    long_requests::wait(response, probe).await
}

/// Responds to a request. A node that no shard lists may only poll.
pub(super) async fn respond(node: &Arc<Node>, link: &mut Link, frame: Bytes, is_member: bool) -> io::Result<()> {
    let (request, body) = match parse::<Request>(frame) {
        Ok(parsed) => parsed,
        Err(error) => return refuse(link, format!("unknown request ({error}); upgrade every shard")).await,
    };
    let mut response_body = Bytes::new();
    let head: Result<Value, String> = match request {
        Request::Describe { from, wants_others, generation } => {
            let from = from.filter(|(number, _)| !super::generations::is_outdated(node, *number, generation));
            if let Some((number, shard)) = from.filter(|(number, _)| *number < lc_policy::Shard::COUNT_MAX) {
                node.shards.map.write().introduced(number, shard);
            }
            node.describe_shard(wants_others).map(|it| json!(it)).ok_or_else(|| "its shard is starting".to_owned())
        }
        Request::Growth(order) if is_member || is_peer(node, &link.peer) => {
            orders::obey(node, order).await.map_err(|refusal| refusal.text)
        }
        Request::Sign { shard, subject } if is_member || is_peer(node, &link.peer) => {
            signer::sign_for(node, &link.peer, shard, subject).await.map(Value::from).map_err(|refusal| refusal.text)
        }
        Request::Growth(_) | Request::Sign { .. } => Err(stranger(link)),
        _ if !is_member => Err(stranger(link)),
        Request::Definitions => node.definitions().map(|it| json!(it)).map_err(|refusal| refusal.text),
        Request::KeptDefinitions => node.kept_definitions().map(|it| json!(it)).map_err(|refusal| refusal.text),
        Request::Copy { definitions, homes } => {
            let copied = node.copy_definitions(&definitions, &homes).await;
            if let Ok(version) = copied {
                wait_for_version(node, version).await;
            }
            copied.map(|it| json!(it)).map_err(|refusal| refusal.text)
        }
        Request::Await { version } => {
            node.control_plane.wait_for(version).await;
            Ok(Value::Null)
        }
        Request::ChangeUsers { by, change, is_admin } => {
            let outcome = crate::SqlNode(node.clone()).change_users(&by, change, is_admin).await;
            outcome.map(|()| Value::Null).map_err(|refusal| refusal.text)
        }
        Request::Replay(replay) => match lc_crdt::Entry::decode(body) {
            Ok(entry) => replay.run(node, entry).await.map(|it| json!(it)).map_err(|refusal| refusal.text),
            Err(error) => Err(error.to_string()),
        },
        Request::Admin(request) => match super::admin::execute_relayed(node, AdminRequest { body, ..request }).await {
            Some(mut response) => {
                response_body = std::mem::take(&mut response.body);
                Ok(json!(response))
            }
            None => Err("its HTTP API is starting".to_owned()),
        },
    };
    put(link, &head, &response_body);
    link.flush().await
}

/// The map is empty until shards are enabled, so this asks the catalogue.
fn is_peer(node: &Node, name: &lc_net::NodeName) -> bool {
    let catalogue = node.control_plane.catalogue();
    catalogue.sharding().is_none()
        && catalogue.active_nodes().any(|it| it.id.0 == name.node_id() && it.region == name.region())
}

fn stranger(link: &Link) -> String {
    format!("no shard that this node knows has {}", link.peer)
}

pub(super) async fn refuse(link: &mut Link, why: String) -> io::Result<()> {
    put(link, &Err::<(), _>(why), &[]);
    link.flush().await
}

pub(super) fn put(link: &mut Link, head: &impl Serialize, body: &[u8]) {
    link.put(REQUEST, |out| {
        put_bytes(out, &serde_json::to_vec(head).unwrap_or_default());
        out.extend_from_slice(body);
    });
}

pub(super) fn parse<T: DeserializeOwned>(frame: Bytes) -> io::Result<(T, Bytes)> {
    let mut reader = Reader::new(frame);
    let head = reader.bytes(FRAME_BYTES_MAX, "head of a request").map_err(io::Error::other)?;
    Ok((serde_json::from_slice(&head)?, reader.rest()))
}
