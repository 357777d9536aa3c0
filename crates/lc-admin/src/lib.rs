//! The routes for operators, the list of all routes, and the description of the HTTP API.
//!
//! The release build does not optimise this crate, nor the async functions of `lc-node` that only this crate awaits.
//! A route that applications call belongs in `lc-http`, and a loop over keys in an ordinary function of `lc-node`.
//!
//! In:    requests that `lc-http` has authenticated; the node's admin functions.
//! Out:   [`API`], which a listener serves; responses of several shards merged into one; OpenAPI, and its page in the docs.
//! Never: sockets and credentials (lc-http), the effect of an operator's action (lc-node).
//! Proof: unit tests beside each file; tests/api/ over real TCP, with each answer checked against the description.
//! Start: `API` in routes.rs; then routes/actions.rs.

mod api_page;
mod openapi;
mod prometheus;
mod routes;
mod shards;

pub use api_page::api_page;
pub use routes::API;
