//! The shards that a route concerns, and requests that other shards relay. Every route passes `answer`.

use std::sync::Arc;

use axum::body::Body;
use axum::http::{Request, header};
use axum::response::{IntoResponse, Response};
use lc_node::{AdminRequest, AdminResponse};

use crate::access::{Access, SignedIn};
use crate::asked::{Asked, Behind};
use crate::route::{Route, handle};
use crate::{BoxFuture, Problem, routes};

/// The shards that a route concerns. `docs/reference/shards.md` lists them for operators.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scope {
    /// The route runs commands, and each goes to the shard of its keys.
    Keys,
    /// The node that is asked, or a node of the shard that the request names.
    Node,
    /// The node that is asked. The request cannot be relayed.
    Direct,
    /// Any node answers for the whole cluster.
    Cluster,
    /// A change that shard 0 makes and the others copy.
    Definition,
    /// Only shard 0 knows the answer.
    First,
    /// All shards, unless the request names one.
    Every(Merge),
    /// The request must name a shard, because the answer of one shard would pass for that of the cluster.
    Named,
    /// The feature cannot span shards, for this reason.
    Refused(&'static str),
}

/// How the bodies are merged. Fields that a rule does not name come from the first shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Merge {
    /// Every shard must make the change.
    Changes,
    /// Like `Changes`, but a shard may lack the object, so that the request can be repeated.
    WhereFound,
    /// The counts of dry runs are added up.
    Previews,
    /// The session tokens are joined into one.
    Tokens,
    /// A token is covered if it is in every shard.
    Waits,
    /// A shard that does not respond is left out: this node has an alarm about it.
    Alarms,
    /// Each table's commands are added up.
    Availability,
    /// The lists of all shards are joined, and each item names its shard.
    Lists,
    /// Each table's sizes are added up.
    Sizes,
    /// An erasure is finished once it is in every shard.
    Erasures,
    /// A drain is complete once it is in every shard.
    Drains,
    /// The shards' drills are shown as one.
    Drills,
    /// A challenge is served once every shard serves it.
    Challenges,
}

/// Marks a request that a node of another shard has relayed, so that it is not relayed again.
#[derive(Clone, Copy)]
pub struct Relayed {
    /// The id that every shard gives the erasure, if the request begins one.
    pub erasure_id: Option<u64>,
}

/// Answers a request here, or in the shards that it concerns.
pub(crate) fn answer<'a>(route: &'static Route, asked: &'a mut Asked) -> BoxFuture<'a, Result<Response, Problem>> {
    if matches!(route.scope, Scope::Keys) {
        return (route.answer)(asked);
    }
    match asked.behind.database.as_ref().and_then(|database| database.node()) {
        Some(node) if node.has_other_shards() || asked.headers.contains_key(SHARD) => {
            (asked.behind.api.among_shards)(route, asked, node)
        }
        _ => (route.answer)(asked),
    }
}

/// A response with its whole body, as shards exchange it.
pub async fn collected(response: Response) -> AdminResponse {
    let (head, body) = response.into_parts();
    let kind = head.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let content_type = kind.unwrap_or("application/json").to_owned();
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap_or_default();
    AdminResponse { status: head.status.as_u16(), content_type, body }
}

/// Lets the node execute the requests that other shards relay. The rights of a user are checked here again.
pub(crate) fn accept_relayed(behind: &Arc<Behind>) {
    let Some(node) = behind.database.as_ref().and_then(|database| database.node()) else { return };
    lc_node::changes::render_with(&node, routes::changes::of_shard);
    let (api, behind) = (behind.api, Arc::downgrade(behind));
    node.set_admin_handler(Box::new(move |request| {
        let behind = behind.upgrade();
        Box::pin(async move {
            let route = api.routes().find(|route| route.path == request.route && route.verb.name() == request.method);
            let response = match (route, behind, relayed(request)) {
                // These include invitations, with which any node could obtain a certificate.
                (Some(route), ..) if matches!(route.scope, Scope::Direct) => {
                    Problem::invalid("this request cannot be relayed; send it to a node of its shard").into_response()
                }
                (Some(route), Some(behind), Some(request)) => handle(route, behind, request).await,
                _ => {
                    Problem::unavailable("this shard is stopping, or runs a release without that route").into_response()
                }
            };
            collected(response).await
        })
    }));
}

fn relayed(request: AdminRequest) -> Option<Request<Body>> {
    let access = if request.is_read_only { Access::Read } else { Access::Full };
    let mut builder = Request::builder().method(request.method.as_str()).uri(request.uri);
    builder = builder.header(header::CONTENT_TYPE, "application/json").extension(access);
    if let Some(user) = request.user {
        builder = builder.extension(SignedIn(user));
    }
    builder.extension(Relayed { erasure_id: request.erasure_id }).body(request.body.into()).ok()
}

/// Names the shard that an admin request is for.
pub const SHARD: &str = "lightcone-shard";
