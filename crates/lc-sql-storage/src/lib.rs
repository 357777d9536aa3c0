//! The storage of SQL transactions on a node, as one more caller of the request path.
//!
//! In:    the reads and writes of [`lc_sql_txn::Storage`].
//! Out:   operations of an [`lc_db::Caller`], which a [`Driver`] runs.
//! Never: a lock, a thread or a clock of its own; a check of rights or leases; the meaning of a key or value.
//! Proof: the SQL scenario of `lc-sim`, and tests/sql.
//! Start: [`NodeStorage`] in storage.rs. docs/internals/sql-storage.md has the reasons.

mod driver;
mod faults;
mod storage;

pub use driver::{Driver, Release, Work};
pub use storage::NodeStorage;
