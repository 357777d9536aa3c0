//! Replication: every replica ends up with every entry, once, in causal order, after any cut.
//!
//! In:    links that come and go, messages, entries that became durable here, ticks.
//! Out:   messages to send, entries to apply, alarms.
//! Never: sockets, clocks, disk; the effect of an entry (that is `lc-crdt`).
//! Proof: tests/it/ runs scripts/, and `lc-sim` for chaos.
//! Start: [`Replicator::step`] in replicator.rs, then inbox.rs (receiving) and stream.rs (sending).
//!
//! The receiver drives: it reports its version vector, and each origin streams its own later entries. When these do not
//! arrive, the receiver asks another replica that has them. Nothing waits for a failure detector. Where a region has several
//! nodes, one of them gets the entries and passes them on: replicator/routes.rs.

mod freshness;
mod inbox;
mod message;
mod peer;
pub mod ranges;
mod replicator;
mod schedule;
mod stream;
mod watermarks;

pub use freshness::{HeartbeatTimes, Known};
pub use inbox::Arrival;
pub use message::{JournalState, Message, Shared};
pub use peer::PeerView;
pub use replicator::{
    Alarm, Digests, Input, Lacks, LinkBacklog, Log, Output, Replicator, Report, Settings, Standing, Told,
};
pub use schedule::{is_due, next_multiple};
pub use watermarks::{Settled, Watermark};

/// Time since the node started; only differences matter.
pub type Time = std::time::Duration;
