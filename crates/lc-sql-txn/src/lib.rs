//! SQL transactions over ordered maps of bytes: snapshots, buffered writes, savepoints, locks and counters.
//!
//! In:    reads, writes and lock requests of one session, through [`Transaction`].
//! Out:   reads of committed versions, and one atomic write for each commit, through [`Storage`]; requests to
//!        other primaries, through [`Peers`].
//! Never: the meaning of a key or value; a clock or a blocked thread, except through [`Waiter`] and [`Storage`].
//! Proof: tests/sql_txn, and the SQL scenario of `lc-sim`.
//! Start: [`Transaction`] in transaction.rs, then storage.rs. docs/internals/sql-storage.md has the reasons.

mod buffer;
mod database;
mod deadlock;
mod fault;
mod history;
mod lock_mode;
mod locks;
mod memory;
mod overlay;
mod partition;
mod peers;
mod range;
mod read_set;
mod spill;
mod state;
mod storage;
mod store;
mod stored_maps;
mod transaction;

pub use database::Database;
pub use fault::{Fault, PrimaryFault};
pub use lock_mode::LockMode;
pub use locks::{LockInfo, LockName, LockWait, WaitInfo, Waiter};
pub use memory::{MemoryFiles, MemoryStorage};
pub use overlay::{OverlayBlock, is_overlay_committed};
pub use partition::{Partition, Partitions, Place};
pub use peers::{PeerLink, Peers};
pub use range::{Direction, KeyRange, Page, after_prefix};
pub use spill::{Spill, TemporaryFile, TemporaryFiles};
pub use state::{CommitId, SequenceState};
pub use storage::{
    At, Change, Format, Freshness, KEY_BYTES_MAX, Pinned, Storage, StorageId, Term, Version, Wanted, Write,
};
pub use stored_maps::{StoredMaps, Visit};
pub use transaction::{
    Isolation, ReadLock, Savepoint, Scan, SchemaCommit, SchemaVersion, Sequence, Served, Snapshot, Transaction,
};
