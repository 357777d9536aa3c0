//! A replica's durable, ordered list of entries: appended in memory, made durable many at a time, read by senders and at start.
//!
//! In:    entries as (replica, sequence, bytes); a [`lc_env::Disk`] with a directory of its own.
//! Out:   positions, the durable position, records from any position on.
//! Never: what an entry means; a clock, a thread, a lock; retrying a failed sync (a write to a full disk may be retried).
//! Proof: tests/it/crashes.rs (no acknowledged record is lost, none is half read), tests/it/garbage.rs (no bytes on disk make it panic),
//!        tests/it/full_disk.rs (a full disk loses nothing), tests/it/golden.rs (bytes of earlier releases are read).
//! Start: [`Journal`] in journal.rs; the bytes are in docs/formats/journal.md.
//!
//! Plain segment files, not a log engine: they run in the simulator byte for byte, tell a torn tail from corruption, and are read in the order in which
//! things became durable. docs/internals/storage.md has the comparison with raft-engine.

mod afresh;
mod encryption;
mod error;
mod format;
mod held;
mod index;
mod journal;
mod position;
mod read;
mod recovery;
mod segment;
mod sync_job;
mod tail;
mod truncation;

pub use afresh::begin_after;
pub use encryption::{PLAINTEXT, SEGMENT_START_BYTES, key_of_segment};
pub use error::Error;
pub use format::RECORD_HEADER_BYTES;
pub use held::{Damage, Held};
pub use journal::{Journal, Options};
pub use position::Position;
pub use read::{ReadJob, Record};
pub use recovery::Recovery;
pub use sync_job::{SyncDone, SyncJob};
pub use truncation::{Span, TruncateDone, TruncateJob};
