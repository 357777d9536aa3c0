//! The HTTP API: records, tables and regions as JSON; the node's state for people, load balancers and Prometheus.
//!
//! In:    HTTP/1.1 requests over TCP or TLS; the node behind the HTTP API through [`Inside`] and [`Database`].
//! Out:   typed records, policies, health, status as JSON, metrics as text; a description of itself; problems with stable codes.
//! Never: the effect of a command (lc-db), the meaning of a policy (lc-policy), certificates (lc-net), another client protocol.
//! Proof: unit tests beside each file; tests/api/ over real TCP, with each answer checked against the description.
//! Start: `API` in routes.rs, the list of routes; then `handle` in route.rs.

pub mod access;
mod admission;
mod api_page;
pub mod asked;
mod body_memory;
mod condition;
mod console;
mod control;
mod database;
pub mod errors;
pub mod exchange;
mod inside;
pub mod json_bytes;
mod keep_alive;
mod listener;
mod openapi;
pub mod parameter;
mod percent;
mod prometheus;
mod rate_limit;
mod record_key;
mod reply_shape;
pub mod rights;
pub mod route;
mod router;
pub mod routes;
pub mod shard_scope;
mod shards;
mod siblings;
mod stall_limit;
mod watching;
pub mod work;

pub use api_page::api_page;
pub use control::{Control, control_router};
pub use database::{BoxFuture, Call, Database, Done, Receipt};
pub use errors::{Error, Problem};
pub use inside::{Emulation, Inside, KeysRequest, LinkEmulation, SqlRequest};
pub use listener::{InMemoryEndpoint, Listener, Settings, serve_router};
pub use router::guard;
pub use routes::API;
pub use watching::WatchRequest;
