//! The bodies of the HTTP API, as serde types that the server and the CLI share. A misspelled field does not compile.
//!
//! In:    JSON of a node or a client, of this or another release.
//! Out:   typed requests and responses, their JSON, their JSON Schemas, and the console's TypeScript types.
//! Never: routes, sockets, the node's internal types; no other Lightcone crate is imported.
//! Proof: tests/golden.rs, with responses that real nodes sent.
//! Start: alarms.rs is the example for a new route.
//!
//! Every route has its bodies here, in one module per topic. Their doc comments are the descriptions in OpenAPI.
//! `UPDATE=1 cargo xtask test lc-api` regenerates `schemas.json` and the console's `bodies.ts`.
//!
//! - The server builds a response type and sends it with [`to_json`]. It never uses `json!` for a body.
//! - A response type ignores unknown fields, and an enumerated value is a `String`: a newer node may send more.
//! - A field that a released node does not send is an `Option` or has `#[serde(default)]`.
//! - A field that is sometimes absent and sometimes null is an `Option<Option<T>>`, as [`records::Record::next`] is.
//! - A request type has `#[serde(deny_unknown_fields)]`, so that a node refuses an option that it would not honour.
//! - `--json` prints the node's response unchanged. Where the CLI has to combine responses, such as pages, the items
//!   keep their unknown fields in a flattened map, as [`stranded::StrandedWrite`] does.
//! - Each body has a golden file. docs/internals/admin-api.md lists all steps for a new route.

pub mod alarms;
pub mod audit;
pub mod availability;
pub mod backup_reads;
pub mod backups;
pub mod bundles;
pub mod commands;
pub mod conflicts;
pub mod cost;
#[cfg(test)]
mod descriptions;
pub mod dev_cluster;
pub mod dns;
pub mod drills;
pub mod elements;
pub mod erasures;
pub mod failover;
pub mod growth;
pub mod health;
pub mod invitations;
pub mod keys;
pub mod long_requests;
pub mod merge_functions;
pub mod overview;
pub mod plans;
pub mod policy;
pub mod proxies;
pub mod quotas;
pub mod records;
pub mod regions;
pub mod repairs;
pub mod reports;
pub mod residency;
pub mod routing;
pub mod schemas;
pub mod sessions;
pub mod shards;
pub mod splits;
pub mod sql;
pub mod stamps;
pub mod stranded;
pub mod stranded_operations;
pub mod table_sizes;
pub mod tables;
pub mod transactions;
pub mod users;
pub mod values;
pub mod webhooks;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// A body as JSON, with its fields in alphabetical order as in every response of the API.
pub fn to_json(body: &impl Serialize) -> Value {
    serde_json::to_value(body).expect("the maps in API bodies have text keys")
}

/// Conversions for the bodies that `lc-node` itself writes or reads. They are not generic, so that their serde code is
/// compiled here, without optimisation.
macro_rules! conversions {
    (to: $($written:ty),+; from: $($read:ty),+;) => {
        $(impl From<$written> for Value {
            fn from(body: $written) -> Value {
                to_json(&body)
            }
        })+
        $(impl TryFrom<&Value> for $read {
            type Error = serde_json::Error;

            fn try_from(json: &Value) -> Result<$read, serde_json::Error> {
                Deserialize::deserialize(json)
            }
        })+
    };
}

conversions! {
    to: backup_reads::Backup, backup_reads::BackupEnd, backup_reads::BackupOver, commands::CommandDone,
        commands::CommandOutcome, invitations::Invitation, overview::Overview,
        stranded_operations::Operation, stranded_operations::ReplayResult, values::ByteString;
    from: commands::CommandOutcome, invitations::Join, invitations::NewInvitation, invitations::SigningRequest,
        policy::Explanation, policy::Policy, stranded_operations::ReplayResult;
}

/// Reads a field that is present, so that null becomes `Some(None)`.
fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}
