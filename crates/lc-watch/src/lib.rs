//! A node's numbers as people need them: alarms that begin and end, and the last day of each figure.
//!
//! In:    a [`Reading`] of the node each second; the time.
//! Out:   alarms with their texts, news about them, rows of figures as bytes.
//! Never: a clock, a file, a socket; how a number is measured (lc-node).
//! Proof: the tests beside each rule.
//! Start: [`Watch::step`] in watch.rs, then rules.rs.

mod alarm;
mod figures;
mod reading;
mod rules;
mod success;
mod watch;

pub use alarm::{Alarm, Kind, News, Severity, State};
pub use figures::{FIGURES, FILE_BYTES, Figure, Figures, ROW_BYTES};
pub use reading::{BrokenDisk, Budget, Certificate, Peer, PoppedTwice, Reading, Shortfall, TemporaryPrimary};
pub use watch::Watch;
