//! The definition of a route: its request, its answers, and the way from a request to its handler.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};
use lc_node::Node;
use lc_node::admin::long_requests;

use crate::access::{CHANGE_NOTHING, Caller};
use crate::asked::{Asked, Behind};
use crate::errors::Kind;
use crate::parameter::Parameter;
use crate::rights::Needs;
use crate::shard_scope::Scope;
use crate::{BoxFuture, Problem};

/// What a listener serves.
pub struct Api {
    /// All routes, in the order of the description.
    pub lists: &'static [&'static [Route]],
    /// Answers a request that may concern other shards.
    pub among_shards: AmongShards,
}

/// Answers a request in the shards that its route's [`Scope`] names.
pub type AmongShards = for<'a> fn(&'static Route, &'a mut Asked, Arc<Node>) -> BoxFuture<'a, Result<Response, Problem>>;

impl Api {
    /// Every route, in the order of the description.
    pub fn routes(&self) -> impl Iterator<Item = &'static Route> + use<> {
        self.lists.iter().copied().flatten()
    }
}

/// One operation of the HTTP API. Router, description and page are generated from these definitions, so they cannot diverge.
pub struct Route {
    /// The HTTP method.
    pub verb: Verb,
    /// The path, with named segments such as `{table}`.
    pub path: &'static str,
    /// The section of the description.
    pub group: Group,
    /// The right that a user needs.
    pub right: Needs,
    /// The shards that the route concerns.
    pub scope: Scope,
    /// The operation's effect, as a sentence.
    pub summary: &'static str,
    /// The parameters of the query. Any other one is refused.
    pub query: &'static [Parameter],
    /// The request headers that the route reads.
    pub headers: &'static [Parameter],
    /// The request's body.
    pub takes: Takes,
    /// The successful answers.
    pub gives: &'static [Gives],
    /// Kinds of problems, in addition to those of every route in the group.
    pub problems: &'static [Kind],
    /// The handler.
    pub answer: Answer,
}

/// The credential that a caller must present.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Guard {
    /// No credential: a load balancer has no token, and a node's health is no secret.
    Nothing,
    /// The body contains an invitation's token, which is sufficient.
    Invitation,
    /// The node's token, if one is configured.
    Token,
}

/// The handler of a route.
pub type Answer = for<'a> fn(&'a mut Asked) -> BoxFuture<'a, Result<Response, Problem>>;

/// An HTTP method.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "named as in HTTP")]
pub enum Verb {
    Get,
    Put,
    Post,
    Patch,
    Delete,
}

/// The route's section in the description, which also determines whether the route needs a database.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "each has a title")]
pub enum Group {
    Operations,
    Records,
    Fields,
    Members,
    Scores,
    Json,
    Quotas,
    Sessions,
    Sql,
    Tables,
    Conflicts,
    Regions,
    Users,
    Routing,
    Backups,
    Erasures,
    Reports,
    Repairs,
    Watching,
}

/// The body that a route expects. The names refer to schemas in `lc_api::schemas`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Takes {
    /// No body.
    Nothing,
    /// JSON.
    Json(&'static str),
    /// The body may be missing.
    MaybeJson(&'static str),
    /// JSON, or the bytes of the value itself.
    JsonOrBytes(&'static str),
    /// Raw bytes.
    Bytes,
}

/// A successful answer.
pub struct Gives {
    /// The HTTP status.
    pub status: u16,
    /// What the status means for this route, as a sentence.
    pub meaning: &'static str,
    /// The answer's body.
    pub body: Body,
}

/// The body of an answer. The names refer to schemas in `lc_api::schemas`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Body {
    /// No body.
    Nothing,
    /// JSON.
    Json(&'static str),
    /// JSON, or the bytes of the value itself.
    JsonOrBytes(&'static str),
    /// Raw bytes.
    Bytes,
    /// Plain text.
    Text,
    /// Server-sent events.
    Events,
}

impl Verb {
    /// The name in a request line.
    pub fn name(self) -> &'static str {
        match self {
            Verb::Get => "GET",
            Verb::Put => "PUT",
            Verb::Post => "POST",
            Verb::Patch => "PATCH",
            Verb::Delete => "DELETE",
        }
    }

    fn filter(self) -> MethodFilter {
        match self {
            Verb::Get => MethodFilter::GET,
            Verb::Put => MethodFilter::PUT,
            Verb::Post => MethodFilter::POST,
            Verb::Patch => MethodFilter::PATCH,
            Verb::Delete => MethodFilter::DELETE,
        }
    }
}

impl Group {
    /// Every group, in the order of the description.
    pub const ALL: [Group; 19] = [
        Group::Records,
        Group::Fields,
        Group::Members,
        Group::Scores,
        Group::Json,
        Group::Quotas,
        Group::Sessions,
        Group::Sql,
        Group::Tables,
        Group::Conflicts,
        Group::Regions,
        Group::Users,
        Group::Routing,
        Group::Backups,
        Group::Erasures,
        Group::Reports,
        Group::Repairs,
        Group::Watching,
        Group::Operations,
    ];

    /// The heading in the description.
    pub fn title(self) -> &'static str {
        match self {
            Group::Operations => "Operations",
            Group::Records => "Records",
            Group::Fields => "Fields of a hash",
            Group::Members => "Members of a set",
            Group::Scores => "Scores of a sorted set",
            Group::Json => "JSON documents",
            Group::Quotas => "Bounded counters and rate limits",
            Group::Sessions => "Sessions",
            Group::Sql => "SQL",
            Group::Tables => "Tables",
            Group::Conflicts => "Conflicts",
            Group::Regions => "Regions",
            Group::Users => "Users and the audit log",
            Group::Routing => "Routing",
            Group::Backups => "Backups",
            Group::Erasures => "Erasure",
            Group::Reports => "Aggregate reports",
            Group::Repairs => "Repairs",
            Group::Watching => "Watching",
        }
    }

    /// Whether the group's routes run commands on records, so that they return a session token and a receipt.
    pub fn of_records(self) -> bool {
        matches!(self, Group::Records | Group::Fields | Group::Members | Group::Scores | Group::Json | Group::Quotas)
    }
}

impl Route {
    /// The credential that the route's caller must present.
    pub fn guard(&self) -> Guard {
        match self.path {
            "/health" => Guard::Nothing,
            "/v1/join" => Guard::Invitation,
            _ => Guard::Token,
        }
    }

    /// Whether the route needs a database behind the HTTP API.
    pub(crate) fn needs_database(&self) -> bool {
        self.group != Group::Operations
    }

    /// All kinds of problems that the route may return, in the order of the list of kinds.
    pub fn every_problem(&self) -> impl Iterator<Item = &'static Kind> {
        let guarded: &[Kind] = match self.guard() {
            Guard::Nothing => &[],
            Guard::Invitation => &[Kind::FOREIGN_HOST, Kind::FOREIGN_ORIGIN, Kind::TOO_MANY_TRIES],
            Guard::Token if self.verb == Verb::Get || CHANGE_NOTHING.contains(&self.path) => {
                &[Kind::UNAUTHORIZED, Kind::FORBIDDEN, Kind::FOREIGN_HOST, Kind::FOREIGN_ORIGIN]
            }
            Guard::Token => {
                &[Kind::UNAUTHORIZED, Kind::FORBIDDEN, Kind::READ_ONLY, Kind::FOREIGN_HOST, Kind::FOREIGN_ORIGIN]
            }
        };
        let any: &[Kind] = &[Kind::INVALID, Kind::TIMEOUT];
        let database: &[Kind] = &[Kind::UNAVAILABLE, Kind::INTERNAL, Kind::STOPPED, Kind::RETRY, Kind::BUSY];
        let records: &[Kind] = &[
            Kind::NO_SUCH_TABLE,
            Kind::TOO_LARGE,
            Kind::BAD_TOKEN,
            Kind::NOT_OFFERED,
            Kind::NOT_YET,
            Kind::NO_QUORUM,
            Kind::STALE,
            Kind::BEHIND,
            Kind::NO_HOME,
            Kind::NO_ACK,
            Kind::UNKNOWN,
        ];
        let body: &[Kind] = &[Kind::NOT_JSON, Kind::TOO_LARGE, Kind::BUSY];
        let none: &[Kind] = &[];
        let lists = [
            guarded,
            any,
            if self.needs_database() { database } else { none },
            if self.group.of_records() { records } else { none },
            if self.takes == Takes::Nothing { none } else { body },
            self.problems,
        ];
        Kind::ALL.iter().filter(move |kind| lists.iter().any(|list| list.contains(kind)))
    }

    /// Whether the route changes something other than records, which operators want to find in the log.
    fn is_operators_change(&self) -> bool {
        let is_of_clients =
            self.group.of_records() || matches!(self.group, Group::Sessions | Group::Sql | Group::Backups);
        let is_report = self.verb == Verb::Post && self.path.starts_with("/v1/routes/");
        self.verb != Verb::Get && !is_of_clients && !is_report
    }

    /// Whether the request's duration grows with the number of keys.
    pub fn is_long(&self) -> bool {
        self.group == Group::Tables && long_requests::is_long(self.verb.name(), self.path)
    }

    fn timeout(&self) -> Duration {
        match self.needs_database() {
            true if self.is_long() => long_requests::LIMIT,
            true => DATABASE_MAX,
            false => MEMORY_MAX,
        }
    }
}

/// Builds the router for these routes.
pub(crate) fn router(routes: impl Iterator<Item = &'static Route>, behind: &Arc<Behind>) -> Router {
    let mut router = Router::new();
    for route in routes {
        let behind = behind.clone();
        let handler = move |request: Request| handle(route, behind, request);
        router = router.route(route.path, on(route.verb.filter(), handler));
    }
    // Builds each handler's service now, instead of for each request.
    router.with_state(())
}

pub(crate) async fn handle(route: &'static Route, behind: Arc<Behind>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let mut asked = match Asked::new((route.path, route.query), behind, parts, body) {
        Ok(asked) => asked,
        Err(problem) => return problem.into_response(),
    };
    if let Err(problem) = crate::rights::check(route, &mut asked) {
        return problem.into_response();
    }
    let outcome = match tokio::time::timeout(route.timeout(), crate::shard_scope::answer(route, &mut asked)).await {
        Ok(Ok(response)) if crate::rights::hides_keys(route, &asked) => crate::rights::without_keys(response).await,
        Ok(outcome) => outcome,
        Err(_) => Err(Problem::slow()),
    };
    if outcome.is_ok() && route.is_operators_change() {
        let caller = asked.caller.map(|Caller(address)| address.to_string()).unwrap_or_default();
        tracing::info!(method = route.verb.name(), path = asked.path, caller, "changed over HTTP");
    }
    if outcome.is_ok() {
        crate::rights::record(route, &asked, route.is_operators_change());
    }
    let mut response = outcome.into_response();
    asked.exchange.sign(response.headers_mut());
    response
}

/// Time limit for routes that are answered from memory; exceeding it means that something hangs.
const MEMORY_MAX: Duration = Duration::from_secs(10);
/// Time limit for routes with a database. The node's own limits for waiting are all shorter, so exceeding it means that something hangs.
const DATABASE_MAX: Duration = Duration::from_secs(60);
