//! How an admin request gets to the shards that it concerns.

mod drills;
mod erasures;
mod merge;

use std::sync::Arc;

use lc_env::{Random, RealRandom};
use lc_http::Problem;
use lc_http::access::Access;
use lc_http::asked::Asked;
use lc_http::errors::Kind;
use lc_http::http::{HeaderValue, StatusCode};
use lc_http::response::{IntoResponse, Response};
use lc_http::route::{Route, Verb};
use lc_http::routes::changes::covers_all_shards;
use lc_http::shard_scope::{Merge, SHARD, Scope, collected};
use lc_node::{AdminRequest, AdminResponse, Node, SqlNode};
use serde_json::Value;
use tokio::task::JoinSet;

pub(crate) use self::erasures::add_source;

/// Answers a request in the shards that its route's scope names.
pub(crate) async fn among_shards(
    route: &'static Route,
    asked: &mut Asked,
    node: Arc<Node>,
) -> Result<Response, Problem> {
    let (own, named) = (node.shard().map_or(0, |shard| shard.number), named_shard(asked)?);
    if !node.has_other_shards() {
        let unknown = || Problem::not_found("there is no such shard; this cluster has only shard 0");
        return if named == Some(0) { (route.answer)(asked).await } else { Err(unknown()) };
    }
    let table = route.path.starts_with("/v1/tables/{table}").then(|| asked.place_text("table")).transpose()?;
    let of_database = table.and_then(|table| SqlNode(node.clone()).shard_of_table(&table));
    let (shard, any_region) = match (route.scope, of_database.or(named)) {
        // A SQL database is defined only in its own shard.
        (Scope::Definition | Scope::First | Scope::Every(_), Some(shard)) if of_database.is_some() => {
            (if asked.relayed.is_some() { own } else { shard }, true)
        }
        (Scope::Refused(why), _) => return Err(Problem::new(Kind::NOT_OFFERED, why)),
        (Scope::Definition, _) if own == 0 => return change_definition(route, asked, &node).await,
        (Scope::Definition, _) if asked.relayed.is_some() && !asked.flag("dry_run")? => {
            return Err(Problem::unavailable("the node that was asked has left shard 0; retry"));
        }
        _ if asked.relayed.is_some() => (own, false),
        (Scope::Definition | Scope::First, _) => (0, true),
        (Scope::Direct, _) if of_database.is_some() && covers_all_shards(asked)? => (own, false),
        (Scope::Direct, Some(shard)) if shard != own => return Err(misdirected(node, shard, of_database.is_some())),
        (Scope::Keys | Scope::Cluster, _) | (Scope::Node | Scope::Direct, None) => (own, false),
        (Scope::Every(merge), _) if named.is_none() || merge::is_indivisible(merge) => {
            return to_every_shard(route, asked, &node, merge).await;
        }
        (Scope::Node | Scope::Direct | Scope::Every(_) | Scope::Named, Some(shard)) => (shard, false),
        (Scope::Every(_) | Scope::Named, None) => {
            return Err(Problem::invalid(format!(
                "each shard has its own answer to this request; name one of the shards {:?} with --shard N, the header \
                 Lightcone-Shard, or the console's shard menu",
                node.shard_numbers()
            )));
        }
    };
    if shard == own {
        return (route.answer)(asked).await;
    }
    let request = request_of(route, asked).await?;
    let response = node.relay_admin(shard, &request, any_region).await?;
    respond(asked, response)
}

/// Refuses a request that cannot be relayed. A node does not know the HTTP addresses of other shards.
fn misdirected(node: Arc<Node>, shard: u16, is_database: bool) -> Problem {
    let links = SqlNode(node).link_addresses(shard).join(", ");
    let mut text = format!("send this request directly to a node of shard {shard}");
    if !links.is_empty() {
        text.push_str(&format!(", at its HTTP port (the nodes' link addresses are {links})"));
    }
    if is_database {
        text.push_str("; or start a feed with --all-shards or all_shards, which follows the database");
    }
    Problem::invalid(text)
}

/// Changes a definition in shard 0, and waits until the other shards have copied it.
async fn change_definition(route: &'static Route, asked: &mut Asked, node: &Arc<Node>) -> Result<Response, Problem> {
    node.check_can_publish()?;
    let mut homes = Vec::new();
    if route.path.starts_with("/v1/tables") && route.verb != Verb::Delete {
        let request = request_of(route, asked).await?;
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        let previews = preview_elsewhere(node, request, &body).await?;
        let refused = previews.iter().find(|(_, preview)| !merge::is_success(preview));
        if asked.flag("dry_run")? {
            let mut previews = previews;
            let own = (route.answer)(asked).await?;
            previews.insert(0, (0, collected(own).await));
            return respond(asked, merge::apply(Merge::Previews, node, previews));
        }
        if let Some((shard, refusal)) = refused {
            return respond(asked, merge::in_shard(*shard, refusal, "; nothing was changed"));
        }
        merge::check_collapse(&previews, &body)?;
        if route.verb == Verb::Patch && (body["writers"].is_string() || body["preset"].is_string()) {
            homes = serde_json::from_value(body["with"].clone()).unwrap_or_default();
            homes.push(asked.place_text("table")?);
        }
    }
    let response = (route.answer)(asked).await?;
    node.push_definitions(&homes, route.is_long()).await?;
    Ok(response)
}

/// Asks the other shards for a dry run of a table's change: their nodes and records may not allow it.
async fn preview_elsewhere(
    node: &Arc<Node>,
    mut request: AdminRequest,
    body: &Value,
) -> Result<Vec<(u16, AdminResponse)>, Problem> {
    let mut body = body.clone();
    // Each shard counts a table's versions by itself.
    if let Some(fields) = body.as_object_mut() {
        fields.remove("expect_version");
    }
    request.uri = format!("{}?dry_run", request.uri.split('?').next().unwrap_or_default());
    request.body = body.to_string().into();
    let others = all_shards(node).await?.into_iter().filter(|shard| *shard != 0).collect();
    Ok(relay_to(node, others, request, true).await)
}

async fn to_every_shard(
    route: &'static Route,
    asked: &mut Asked,
    node: &Arc<Node>,
    merge: Merge,
) -> Result<Response, Problem> {
    let mut request = request_of(route, asked).await?;
    request.erasure_id = Some(RealRandom.u64());
    let erases = route.verb == Verb::Post && route.path == "/v1/erasures";
    if erases && let Some(obstacle) = lc_node::erasure_obstacle(node).await {
        return Err(Problem::unavailable(format!("{obstacle}; nothing was erased")));
    }
    // Sessions and sizes are about this region, and the keys of an erasure must not leave it.
    let any_region = !erases && !route.path.starts_with("/v1/sessions") && route.path != "/v1/table-sizes";
    // Alarms matter most while a shard is missing.
    let shards = if merge == Merge::Alarms { node.shard_numbers() } else { all_shards(node).await? };
    if shards.is_empty() {
        // A node that founds or restores a shard knows none at first, not even its own.
        return (route.answer)(asked).await;
    }
    // Only its whole list shows whether a shard should have an erasure.
    let erasure = route.path.starts_with("/v1/erasures/{").then(|| asked.place_text("erasure")).transpose()?;
    if erasure.is_some() {
        (request.route, request.uri) = ("/v1/erasures".to_owned(), "/v1/erasures".to_owned());
    }
    let responses = match merge {
        Merge::Drills => drills::relay(node, shards, route.verb, request).await,
        _ if erases => erasures::begin(node, shards, request).await,
        _ => relay_to(node, shards, request, any_region).await,
    };
    let merged = merge::apply(merge, node, responses);
    match erasure {
        Some(id) => respond(asked, erasures::pick(merged, &id)?),
        None => respond(asked, merged),
    }
}

/// The numbers of all shards. Refuses if some shard is not even known.
async fn all_shards(node: &Node) -> Result<Vec<u16>, Problem> {
    match lc_node::lasting_map_flaw(node).await {
        Some(flaw) => Err(Problem::unavailable(format!("{flaw}; nothing was changed"))),
        None => Ok(node.shard_numbers()),
    }
}

/// Sends a request to several shards at once.
async fn relay_to(
    node: &Arc<Node>,
    shards: Vec<u16>,
    request: AdminRequest,
    any_region: bool,
) -> Vec<(u16, AdminResponse)> {
    let mut relays = JoinSet::new();
    for shard in shards {
        let (node, request) = (node.clone(), request.clone());
        relays.spawn(async move {
            match node.relay_admin(shard, &request, any_region).await {
                Ok(response) => (shard, response),
                Err(refusal) => (shard, collected(Problem::from(refusal).into_response()).await),
            }
        });
    }
    let mut responses = relays.join_all().await;
    responses.sort_by_key(|(shard, _)| *shard);
    responses
}

fn named_shard(asked: &Asked) -> Result<Option<u16>, Problem> {
    let number = |value: &HeaderValue| value.to_str().ok()?.trim().parse().ok();
    let invalid = || Problem::invalid("header Lightcone-Shard: must be the number of a shard");
    asked.headers.get(SHARD).map(|value| number(value).ok_or_else(invalid)).transpose()
}

async fn request_of(route: &Route, asked: &mut Asked) -> Result<AdminRequest, Problem> {
    Ok(AdminRequest {
        method: route.verb.name().to_owned(),
        route: route.path.to_owned(),
        uri: asked.uri.path_and_query().map_or(&*asked.path, |it| it.as_str()).to_owned(),
        user: asked.exchange.user.clone(),
        is_read_only: asked.access == Access::Read,
        erasure_id: None,
        body: asked.copy_of_body().await?,
    })
}

fn respond(asked: &Asked, response: AdminResponse) -> Result<Response, Problem> {
    let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let kind = HeaderValue::from_str(&response.content_type).unwrap_or(HeaderValue::from_static("application/json"));
    asked.answer_bytes(status, kind, response.body)
}
