//! The shards that each admin route concerns. `docs/operate/shards.md` has the same list for operators.

use super::merge::Merge;
use crate::route::{Route, Verb};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Scope {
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

impl Scope {
    pub(super) fn of(route: &Route) -> Scope {
        let (path, is_get) = (route.path, route.verb == Verb::Get);
        let is_below = |prefixes: &[&str]| prefixes.iter().any(|prefix| path.starts_with(prefix));
        match path {
            "/v1/commands" | "/v1/plan" | "/v1/world" | "/v1/world/orders" | "/v1/shards" => Scope::Cluster,
            "/health" | "/v1/join" | "/emulation" => Scope::Direct,
            crate::routes::changes::PATH => Scope::Direct,
            "/v1/invitations" if !is_get => Scope::Direct,
            "/v1/record-moves" => Scope::Refused(RECORD_MOVES),
            "/v1/drill" if route.verb == Verb::Post => Scope::Refused(DRILLS),
            _ if is_below(&["/v1/reports/"]) && !is_get => Scope::Refused(REPORTS),
            "/v1/sessions" => Scope::Every(Merge::Tokens),
            "/v1/sessions/wait" => Scope::Every(Merge::Waits),
            "/v1/alarms" => Scope::Every(Merge::Alarms),
            "/v1/alarms/{alarm}/silence" | "/v1/regions/{region}" => Scope::Every(Merge::WhereFound),
            "/v1/availability" => Scope::Every(Merge::Availability),
            "/v1/proxies" | "/v1/latest-backups" if is_get => Scope::Every(Merge::Lists),
            crate::routes::dns::CHALLENGE_PATH if is_get => Scope::Every(Merge::Challenges),
            "/v1/table-sizes" => Scope::Every(Merge::Sizes),
            _ if is_below(&["/v1/erasures"]) => Scope::Every(Merge::Erasures),
            "/v1/regions/{region}/drain" if is_get => Scope::Every(Merge::Drains),
            "/v1/routes/latencies" if route.verb != Verb::Post => Scope::Every(Merge::Changes),
            "/v1/regions/{region}/jurisdictions" | "/v1/tables/{table}/take-over" => Scope::Every(Merge::Changes),
            "/v1/canaries" | "/v1/tables/{table}/history" => Scope::First,
            "/v1/regions/{region}/drain" | "/v1/regions/{region}/weight" | "/v1/regions/{region}/canary" => {
                Scope::Definition
            }
            "/v1/audit" if !is_get => Scope::Definition,
            _ if !is_get && is_below(DEFINITIONS) => Scope::Definition,
            "/v1/regions/{region}/loss" => Scope::Named,
            _ if is_below(OF_ONE_SHARD) => Scope::Named,
            _ => Scope::Node,
        }
    }
}

const DEFINITIONS: &[&str] = &["/v1/tables", "/v1/users", "/v1/roles", "/v1/services", "/v1/dns", "/v1/session-keys"];
const OF_ONE_SHARD: &[&str] =
    &["/v1/conflicts", "/v1/stranded", "/v1/stamps", "/v1/rpo", "/v1/backups", "/v1/repairs", "/v1/audit"];

const RECORD_MOVES: &str = "record moves are not supported with several shards, because the record's new key may belong \
    to another shard; copy the record in the application, and erase the old key";
const DRILLS: &str = "drills are not supported with several shards, because a drill would isolate the region in one shard \
    only; stop the region's nodes instead";
const REPORTS: &str = "aggregate reports are not supported with several shards, because each shard would round and \
    suppress its part of a group by itself";
