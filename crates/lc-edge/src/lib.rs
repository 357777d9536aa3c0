//! The edge: a cache that speaks the Redis protocol, for places without a replica.
//!
//! In:    Redis clients; replies and invalidations from one node of a region.
//! Out:   cached replies with their age; all other commands, forwarded to that node.
//! Never: replication or membership, because an edge is an ordinary client; a record whose placement excludes the edge;
//!        a cached reply for a user whom the node would refuse.
//! Proof: unit tests beside each file; tests/routing/test_edge*.py with real processes.
//! Start: client.rs for one connection, cache.rs for the cache, feed.rs for fills and invalidations.

mod cache;
mod client;
mod edge;
mod feed;
mod frame;
mod node_client;
mod settings;
mod tables;
mod upstream;
mod users;
mod write_behind;

pub use edge::Listener;
pub use frame::loggable;
pub use node_client::NodeClient;
pub use settings::{Error, Settings, WriteBehindSettings};
pub use upstream::Address;
