//! A node's SQL server: `lc-pg` joined to `lc-node`, with a thread for each session.
//!
//! Every node runs it, also without a listener, because any node can become the primary of a database.
//!
//! In:    connections of clients, channels of other nodes, and a running node.
//! Out:   sessions with their storage, user and route to the primary; changes of the catalogue's databases.
//! Never: parses a statement (lc-sql) or a client's message (lc-pg), or reads configuration.
//! Proof: tests/sql/test_regions.py, test_access.py and test_databases.py.
//! Start: [`SqlServer`], then `sign_in.rs`. docs/internals/sql-server.md has the reasons.

mod access;
mod at_primary;
mod channel;
mod databases;
mod deletion;
mod driver;
mod feed;
mod hashes;
mod index_repair;
mod listener;
mod listeners;
mod maintenance;
mod monitor;
mod participants;
mod partitions;
mod peers;
mod problems;
mod query;
mod restore;
mod router;
mod server;
mod session_list;
mod sessions;
mod shards;
mod sign_in;
mod socket;
mod storage;
mod temporary_files;
mod threads;

pub use listener::Listener;
pub use problems::DatabaseHealth;
pub use query::Listing;
pub use restore::{Archive, Archived, leave_out_erased_rows};
pub use server::{Counts, Settings, SqlServer};
pub use threads::is_panic_contained;
