//! A node's numbers as people need them: alarms that begin and end, and the last day of each figure.
//!
//! In:    a [`Reading`] of the node each second; the time.
//! Out:   alarms with their texts, the notifications that are due, rows of figures, availability.
//! Never: a clock, a file, a socket; how a number is measured (lc-node).
//! Proof: the tests beside each rule.
//! Start: [`Watch::step`] in watch.rs, then rules.rs.

mod alarm;
mod availability;
mod figures;
mod outbox;
mod rates;
mod reading;
mod rules;
mod success;
mod watch;

pub use alarm::{Alarm, Kind, News, Severity, State};
pub use availability::{Availability, Outcomes, WINDOW_MS_MAX, Window};
pub use figures::{FIGURES, FILE_BYTES, Figure, Figures, ROW_BYTES};
pub use outbox::{Deliveries, Failure, Outbox};
pub use reading::{
    BrokenDisk, Budget, Certificate, Peer, PeerState, PoppedTwice, Reading, Shortfall, SqlDatabase, TemporaryPrimary,
    Thresholds, UncountedNode,
};
pub use rules::archive::Archive;
pub use rules::routing::RoutingProblems;
pub use rules::shards::Shards;
pub use watch::Watch;
