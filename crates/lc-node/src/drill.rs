//! Drills: a region acts as if it were lost, and one of the others measures what then happens.
//!
//! ```text
//! the region: answers clients -> quiet: answers none, the others get all that it has -> away: neither sends nor takes anything -> back
//! the others:                                                                             another home takes over, as after a real loss
//! ```

mod away;
mod course;
mod failures;
mod plan;
mod probe;

use lc_api::drills::Drill;
use parking_lot::Mutex;

pub(crate) use away::{Away, on_frame};

/// This node's part in drills.
#[derive(Default)]
pub(crate) struct Drills {
    /// Whether this node itself acts as lost.
    pub away: Away,
    /// The last drill that this node has led.
    pub led: Mutex<Option<Drill>>,
}
