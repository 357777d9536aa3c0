//! Operators' requests about shards, and the relay of other admin requests to a shard.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use lc_api::shards as api;
use lc_catalogue::{Change, ShardChange};
use lc_core::{Level, VersionVector};
use lc_db::{Ownership, Token};
use lc_policy::Shard;
use serde::{Deserialize, Serialize};

use super::map::{Description, ShardMap};
use super::requests::{Request, while_alive};
use crate::Node;
use crate::admin::{Refusal, RefusalKind, long_requests};

/// A request of the HTTP API whose caller the sending node has authenticated.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AdminRequest {
    /// The method.
    pub method: String,
    /// The route's path, with its named segments.
    pub route: String,
    /// The path and the query as they were sent.
    pub uri: String,
    /// The signed-in user; `None` for a caller with a token.
    pub user: Option<String>,
    /// Whether the caller may only read.
    pub is_read_only: bool,
    /// The id that a new erasure has in every shard.
    pub erasure_id: Option<u64>,
    /// The JSON body.
    #[serde(skip)]
    pub body: Bytes,
}

impl AdminRequest {
    fn is_change(&self) -> bool {
        let mut parameters = self.uri.split_once('?').map_or("", |(_, query)| query).split('&');
        self.method != "GET" && !parameters.any(|it| matches!(it, "dry_run" | "dry_run=" | "dry_run=true"))
    }
}

/// The response to an [`AdminRequest`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AdminResponse {
    /// The HTTP status.
    pub status: u16,
    /// The media type of the body.
    pub content_type: String,
    /// The body.
    #[serde(skip)]
    pub body: Bytes,
}

/// Executes the admin requests that other shards relay.
pub type AdminHandler = Box<dyn Fn(AdminRequest) -> Pin<Box<dyn Future<Output = AdminResponse> + Send>> + Send + Sync>;

/// A condition of the shards that needs an operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardProblem {
    /// The shard, or what else is affected.
    pub subject: String,
    /// The condition, in words.
    pub text: String,
    /// Whether some keys cannot be served.
    pub is_outage: bool,
}

impl Node {
    /// Makes the cluster shard 0, with all slots. If the future is dropped, that may still happen.
    pub async fn enable_shards(&self) -> Result<api::Shards, Refusal> {
        if self.shard().is_none() {
            self.reaches_level(Level::CONSENSUS).await;
            check_no_reports(self)?;
            self.propose(Change::Shard(ShardChange::Enable(Shard::whole()))).await?;
        }
        Ok(self.list_shards())
    }

    /// All shards as this node sees them.
    pub fn list_shards(&self) -> api::Shards {
        self.count_shard_keys();
        let (own, problems) = (self.describe_shard(false), self.shard_problems());
        let map = self.shards.map.read();
        api::Shards {
            own: self.shard().map(|shard| shard.number),
            region: self.config.region.clone(),
            shards: map.shards.keys().map(|number| listed(&map, *number, own.as_ref())).collect(),
            problems: problems.into_iter().map(|problem| problem.text).collect(),
        }
    }

    /// The numbers of all known shards.
    pub fn shard_numbers(&self) -> Vec<u16> {
        self.shards.map.read().shards.keys().copied().collect()
    }

    /// Why the known shards do not cover every slot exactly once.
    pub fn shard_map_flaw(&self) -> Option<String> {
        self.shards.map.read().flaw()
    }

    /// Why this node cannot serve the keys of all shards.
    pub(crate) fn missing_shard(&self) -> Option<String> {
        self.shard_problems().into_iter().find(|problem| problem.is_outage).map(|problem| problem.text)
    }

    /// Everything about the shards that needs an operator.
    pub fn shard_problems(&self) -> Vec<ShardProblem> {
        let (mut problems, region) = (Vec::new(), &self.config.region);
        if !self.has_other_shards() {
            return problems;
        }
        let mut add = |subject: &str, is_outage, text: Option<String>| {
            problems.extend(text.map(|text| ShardProblem { subject: subject.to_owned(), text, is_outage }));
        };
        let map = self.shards.map.read();
        let failure = |address: &str| map.contacts.get(address)?.failure.clone();
        let why = |failure: Option<String>| failure.map(|why| format!(" ({why})")).unwrap_or_default();
        let of_seeds = why(self.config.shard.seeds.iter().find_map(|seed| failure(&seed.to_string())));
        add("slots", true, map.lasting_flaw(self.now()).map(|flaw| flaw + &of_seeds));
        let is_starting = self.shards.ownership() == Ownership::Starting;
        add(
            "start",
            true,
            is_starting.then(|| "this shard serves no key until it has the newest definitions".to_owned()),
        );
        add("balance", false, super::growth::trouble(self));
        add("listener", true, self.shards.listener_trouble.lock().clone());
        add("definitions", false, self.shards.copier.trouble());
        add("replaced", true, map.is_replaced.then(|| super::generations::REPLACED.to_owned()));
        for &number in map.shards.keys().filter(|number| Some(**number) != map.own) {
            let why = why(map.neighbours(number).find_map(|node| failure(&node.address)));
            let lost = (!map.is_here(number)).then(|| format!("shard {number} has no reachable node in {region}{why}"));
            add(&format!("{number}"), true, lost);
            let behind = map.nodes(number).find_map(|node| map.live(number, node)?.copy_trouble.clone());
            add(&format!("{number}/definitions"), false, behind.map(|why| format!("shard {number} {why}")));
        }
        problems
    }

    /// Registers the HTTP API.
    pub fn set_admin_handler(&self, handler: AdminHandler) {
        let _ = self.shards.admin_handler.set(handler);
    }

    /// Sends an admin request to a shard's node in this region, or in any region if it contains no records and its
    /// response neither. If the future is dropped, the request may still be executed.
    pub async fn relay_admin(
        &self,
        shard: u16,
        request: &AdminRequest,
        any_region: bool,
    ) -> Result<AdminResponse, Refusal> {
        let numbers = self.shard_numbers();
        if !numbers.contains(&shard) {
            return Err(Refusal::not_found(format!("there is no shard {shard}; the shards are {numbers:?}")));
        }
        let addresses = self.shards.map.read().addresses(shard, any_region);
        let mut refusal = Refusal::new(RefusalKind::Unreachable, format!("it has no node in {}", self.config.region));
        let head = Request::Admin(request.clone());
        let limit =
            if long_requests::is_long(&request.method, &request.route) { long_requests::LIMIT } else { RELAY_MAX };
        for address in addresses {
            let response = self.exchange_with_shard::<AdminResponse>(&address, &head, &request.body, limit);
            match while_alive(self, &address, response).await {
                Ok((response, body)) => return Ok(AdminResponse { body, ..response }),
                Err(failed) => refusal = failed,
            }
            if refusal.kind != RefusalKind::Unreachable {
                break;
            }
        }
        let kind = if refusal.kind == RefusalKind::Unknown { RefusalKind::Unknown } else { RefusalKind::Unavailable };
        let outcome =
            if request.is_change() && kind == RefusalKind::Unknown { "; it may have made the change" } else { "" };
        Err(Refusal::new(kind, format!("shard {shard} is unreachable: {refusal}{outcome}")))
    }

    /// One session token for everything that these tokens cover.
    pub fn join_tokens(&self, tokens: &[String]) -> Result<String, lc_db::Error> {
        let mut parts: BTreeMap<u16, VersionVector> = BTreeMap::new();
        for token in tokens {
            self.open_parts(token.as_bytes())?
                .iter()
                .for_each(|(shard, it)| parts.entry(*shard).or_default().merge(it));
        }
        self.seal_parts(&parts)
    }

    /// A signed token with a version vector for each shard.
    pub(crate) fn seal_parts(&self, parts: &BTreeMap<u16, VersionVector>) -> Result<String, lc_db::Error> {
        let known = self.known();
        Ok(Token::seal_shards(parts, known.session_keys.first().ok_or_else(crate::node::no_session_key)?))
    }

    /// The version vectors in a token, by shard.
    pub(crate) fn open_parts(&self, token: &[u8]) -> Result<BTreeMap<u16, VersionVector>, lc_db::Error> {
        let known = self.known();
        if known.session_keys.is_empty() {
            return Err(crate::node::no_session_key());
        }
        Token::open_shards(token, &known.session_keys)
    }

    /// This node's shard number; 0 without shards.
    pub(crate) fn shard_number(&self) -> u16 {
        match self.shards.ownership() {
            Ownership::Shard(shard) => shard.number,
            Ownership::Unsharded | Ownership::Starting => {
                self.config.shard.founds.as_ref().map_or(0, |shard| shard.number)
            }
        }
    }
}

/// Executes a request that another shard's node has relayed. `None` while the HTTP API is starting. If the future is
/// dropped, the request may still be executed.
pub async fn execute_relayed(node: &Node, request: AdminRequest) -> Option<AdminResponse> {
    Some(node.shards.admin_handler.get()?(request).await)
}

/// The lowest format level of this shard and of those that respond.
pub(crate) fn lowest_level(node: &Node) -> Level {
    let (own, map) = (node.tables().level(), node.shards.map.read());
    let level_of = |&number: &u16| map.nodes(number).filter_map(|it| Some(Level(map.live(number, it)?.level))).max();
    map.shards.keys().filter_map(level_of).fold(own, Level::min)
}

pub(super) fn check_no_reports(node: &Node) -> Result<(), Refusal> {
    let refusal = |name| Refusal::conflict(format!("aggregate reports cannot span shards; drop report {name:?} first"));
    node.aggregate_reports().reports.into_iter().next().map_or(Ok(()), |report| Err(refusal(report.name)))
}

fn listed(map: &ShardMap, number: u16, own: Option<&Description>) -> api::Shard {
    let describe = |node: &lc_catalogue::ShardNode| match Some(number) == map.own {
        true => own.filter(|own| own.node == node.id),
        false => map.live(number, node),
    };
    let nodes = map.nodes(number).map(|node| {
        let is_polled = Some(number) != map.own && map.contacts.contains_key(&node.address);
        api::ShardNode {
            node: node.id,
            region: node.region.clone(),
            address: node.address.clone(),
            up: describe(node).map(|_| true).or(is_polled.then_some(false)),
        }
    });
    let described = map.nodes(number).find_map(describe);
    api::Shard {
        shard: number,
        slots: map.shards[&number].slots.to_string(),
        keys: described.map(|it| it.keys),
        release: described.map(|it| it.release.clone()),
        level: described.map(|it| it.level),
        nodes: nodes.collect(),
    }
}

/// A little less than the limit of the HTTP API.
pub(super) const RELAY_MAX: Duration = Duration::from_secs(55);

#[cfg(test)]
mod tests {
    use super::AdminRequest;

    #[test]
    fn only_the_parameter_makes_a_dry_run() {
        let is_change =
            |uri: &str| AdminRequest { method: "PATCH".into(), uri: uri.into(), ..Default::default() }.is_change();
        assert!(["/v1/tables/dry_runs", "/v1/tables/t?dry_run=false"].into_iter().all(is_change));
        assert!(!["/v1/tables/t?dry_run", "/v1/tables/t?a=1&dry_run=true"].into_iter().any(is_change));
    }
}
