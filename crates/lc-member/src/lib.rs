//! One member of the geode as a state machine: commands, frames and disk completions in; replies, frames and disk
//! jobs out.
//!
//! In:    commands of clients, frames of peers, links up and down, finished disk jobs, ticks; the time with each.
//! Out:   replies and what must be durable before they leave, frames to send, disk jobs to run.
//! Never: a socket, a clock, a thread, an await. Disk only through `lc_env::Disk` and `lc_store::Store`.
//! Proof: `lc-sim` runs this very code in a simulated world; `lc-node` runs it in the real one.
//! Start: [`Member`] in member.rs: `write`, then `frame`, then `finish_sync`.
//!
//! A synchronous machine, so that the simulator needs no async runtime and a crash can fall between any two steps. Why things are done as they are:
//! docs/internals/state-transfer.md, placement.md, consistency.md, storage.md.

pub mod backup;
mod error;
mod identity;
pub mod ledger;
mod log;
mod member;
mod outgoing;
mod outline;
mod placement;
mod request;
mod settings;
mod shares;
mod unsynced;
mod watches;
pub mod wire;

pub use error::Error;
pub use identity::Identity;
pub use lc_repl::LinkBacklog;
pub use member::archiving::{ArchiveMoment, entry_for_archive, is_row_for_archive, slot_of_row};
pub use member::bundles;
pub use member::changes;
pub use member::clock_watch::{Apart, ClockWatch};
pub use member::cloning::adopt_clone;
pub use member::commit::{CommitState, Dependency};
pub use member::eviction::CacheSize;
pub use member::failover::heartbeats::Heartbeats;
pub use member::failover::later_values::{ReplayHistory, ReplayedWrite, would_fail};
pub use member::failover::leases::LeaseHeartbeat;
pub use member::failover::readiness::Readiness;
pub use member::forwarding::TransactionCounters;
pub use member::pace::Pace;
pub use member::reads::long_reads::LongRead;
pub use member::reads::staleness::staleness_of_transactions;
pub use member::restoring::erasures::Erased;
pub use member::restoring::references::{Reached, Survey};
pub use member::shard_messages;
pub use member::slices::SliceSettings;
pub use member::slices::batches::EntryBatch;
pub use member::slices::jobs::LongJob;
pub use member::slices::long_write::{Attempts, LongWrite};
pub use member::slices::writes::{Write, Written};
pub use member::slot_moves;
pub use member::storage::dirty_limits::DirtyLimits;
pub use member::storage::salvage::{open_encrypted_records, open_records};
pub use member::{
    AheadStamp, AheadStamps, BackupMoment, Collapse, Conflicts, Counters, Delivered, Differences, DiskRepairView,
    DiskSpace, Divergence, Elsewhere, FailoverStep, Health, JournalView, Kept, Member, PeerClock, PoppedTwice,
    Redaction, Repair, RepairRefused, RepairState, Restoring, Settled, Snapshot, SqlRemains, StateTransferView, Ticket,
    Traced, Traffic, Unreplicated, UnreplicatedRequest, UnreplicatedSearch, UnreplicatedTable, frozen_rows, retire,
};
pub use outgoing::{Label, Outgoing, Withheld};
pub use outline::{Outline, Outlines};
pub use request::{MayWait, Request, Runtime, Step, Wait};
pub use settings::{BULK_REMOVAL_ROWS_MIN, DiskBounds, Peer, Settings};
pub use wire::{Frame, FrameError, MAX_FRAME_BYTES};
