//! A Rust client for Lightcone that uses the nearest healthy region, and fails over without losing its session.
//!
//! In:    the Redis URLs of several nodes; commands of the `redis` crate.
//! Out:   replies from the best node; an error if the outcome of a write is unknown.
//! Never: a dependency on Lightcone's server crates; a retry that could apply a write twice.
//! Proof: unit tests beside each file; tests/routing/test_rust_client.py with real processes.
//! Start: client.rs, then selection.rs and session.rs.
//!
//! ```no_run
//! use lightcone_client::redis::{AsyncCommands, RedisResult};
//! use lightcone_client::{Client, Options};
//!
//! async fn visit() -> RedisResult<i64> {
//!     let nodes = ["redis://127.0.0.1:7001", "redis://127.0.0.1:7002", "redis://127.0.0.1:7003"];
//!     let mut client = Client::connect(nodes, Options::default()).await?;
//!     client.incr("visits", 1).await
//! }
//! ```

mod client;
mod monitor;
mod request;
mod selection;
mod session;

pub use client::{Client, Options, Status};
pub use redis;
pub use selection::{Health, NodeStatus};

#[allow(clippy::disallowed_methods, reason = "this crate depends on no server crate, and so not on lc-env")]
fn now() -> tokio::time::Instant {
    tokio::time::Instant::now()
}
