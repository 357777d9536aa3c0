//! The HTTP listener, and the routes that applications call: records, sessions, change feeds, health and routing.
//!
//! In:    HTTP/1.1 requests over TCP or TLS; a list of routes; the node through [`Inside`] and [`Database`].
//! Out:   typed records as JSON; the console's files; problems with stable codes.
//! Never: an operator's request (lc-admin), the effect of a command (lc-db), certificates (lc-net), another client protocol.
//! Proof: unit tests beside each file; lc-admin's tests/api/ over real TCP, with each answer checked against the description.
//! Start: `Route`, then `handle`, in route.rs.

pub mod access;
mod admission;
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
pub mod parameter;
mod percent;
mod rate_limit;
mod record_key;
mod reply_shape;
pub mod rights;
pub mod route;
mod router;
pub mod routes;
pub mod shard_scope;
mod siblings;
mod stall_limit;
mod watching;
pub mod work;

pub use axum::{http, response};
pub use control::{Control, control_router};
pub use database::{BoxFuture, Call, Database, Done, Receipt};
pub use errors::{Error, Problem};
pub use inside::{Emulation, Inside, KeysRequest, LinkEmulation, SqlPart, SqlRequest};
pub use listener::{InMemoryEndpoint, Listener, Settings, serve_router};
pub use router::guard;
pub use watching::WatchRequest;
