//! The bodies of the admin API, as serde types that the server and the CLI share. A misspelled field does not compile.
//!
//! In:    JSON of a node or a client, of this or another release.
//! Out:   typed requests and responses, and their JSON.
//! Never: routes, sockets, the node's internal types; no other Lightcone crate is imported.
//! Proof: tests/golden.rs, with responses that real nodes sent.
//! Start: alarms.rs is the example for a new route.
//!
//! Every new admin route has its bodies here, in one module per topic. An existing route is converted when it changes.
//!
//! - The server builds a response type and sends it with [`to_json`]. It never uses `json!` for a body.
//! - A response type ignores unknown fields, and an enumerated value is a `String`: a newer node may send more.
//! - A field that a released node does not send is an `Option` or has `#[serde(default)]`.
//! - A request type has `#[serde(deny_unknown_fields)]`, so that a node refuses an option that it would not honour.
//! - `--json` prints the node's response unchanged. Where the CLI has to combine responses, such as pages, the items
//!   keep their unknown fields in a flattened map, as [`stranded::StrandedWrite`] does.
//! - Each body has a golden file. docs/internals/admin-api.md lists all steps for a new route.

pub mod alarms;
pub mod audit;
pub mod availability;
pub mod backups;
pub mod bundles;
pub mod cost;
pub mod dns;
pub mod erasures;
pub mod growth;
pub mod keys;
pub mod merge_functions;
pub mod proxies;
pub mod reports;
pub mod residency;
pub mod routing;
pub mod schemas;
pub mod sessions;
pub mod shards;
pub mod splits;
pub mod sql;
pub mod stranded;
pub mod table_sizes;
pub mod transactions;
pub mod users;
pub mod webhooks;

use serde::Serialize;
use serde_json::Value;

/// A body as JSON, with its fields in alphabetical order as in every response of the API.
pub fn to_json(body: &impl Serialize) -> Value {
    serde_json::to_value(body).expect("the maps in API bodies have text keys")
}
