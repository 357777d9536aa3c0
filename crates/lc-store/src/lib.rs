//! Rows by key: a durable store below, and above it a write-back view in memory that is flushed in atomic batches.
//!
//! In:    row keys and bytes; when to flush, and on which thread.
//! Out:   point reads, ordered scans both ways, snapshots, one durable atomic commit per flush.
//! Never: what a row means; the journal; when to flush.
//! Proof: tests/it/laws.rs: every store, and the view over every store, behaves like an ordered map, across flushes and restarts.
//! Start: [`RowTable`] in row_table.rs, [`Store`] in store.rs.
//!
//! The journal is the only log. Rows are written back in batches, because the store's own write-ahead log would write everything twice:
//! docs/internals/storage.md.

mod encrypted_store;
mod error;
mod fetch;
mod fjall_store;
mod frozen;
mod memory_store;
mod remote_store;
mod row_table;
mod store;
mod survey;

pub use encrypted_store::EncryptedStore;
pub use error::Error;
pub use fetch::{RowFetch, prefetching, without_waiting, without_waiting_if};
pub use fjall_store::{FjallOptions, FjallStore};
pub use frozen::Frozen;
pub use memory_store::MemoryStore;
pub use remote_store::{DelayedBackend, Load, RemoteBackend, RemoteStats, RemoteStore, Start};
pub use row_table::{
    FlushDone, FlushJob, Flushed, KeyRange, PREFETCH_ROWS, RangeId, RangeSums, RowTable, Snapshot, TableOptions,
    Trailer, Work,
};
pub use store::{Aside, ChangeIter, ROW_KEY_BYTES_MAX, Row, RowChange, RowIter, Sink, Store};
pub use survey::{Gap, survey};
