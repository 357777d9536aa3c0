//! The audit log: hash-chained records in files, their verification, and the report that sums them up.
//!
//! In:    events and counts of one node; the hashes that other nodes hold of its log.
//! Out:   JSON lines on an `lc_env::Disk`; a [`Summary`] for each node; one [`report()`] for all.
//! Never: a key or a value in a record; a clock, a socket; what is worth recording (lc-node).
//! Proof: tests.rs edits, cuts and rewrites logs; tests/residency/test_audit.py does so on running nodes.
//! Start: [`Log`] in log.rs; the format is in docs/formats/audit-log.md.

mod log;
mod reader;
mod record;
mod report;
mod summary;
#[cfg(test)]
mod tests;

pub use log::Log;
pub use reader::{has_checkpoint, search};
pub use record::{Checkpoint, Content, Event, LogId, fingerprint};
pub use report::report;
pub use summary::{Summary, summarize, summarize_copies};
