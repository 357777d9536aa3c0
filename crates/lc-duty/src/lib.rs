//! A node's duties: the changes of the catalogue that it proposes by itself, each until the catalogue shows it.
//!
//! In:    the time, the catalogue and the member.
//! Out:   the changes that are due, and when to look again.
//! Never: a clock, a task, a log, consensus. `lc-node/src/duties.rs` runs the duties, and the simulator has its own runner.
//! Proof: the simulator's failover scenarios; tests/homes and tests/shards.
//! Start: [`Duty`], then readiness.rs.

mod arrivals;
mod durability;
mod excuses;
mod failover;
mod handovers;
mod readiness;
mod slot_moves;
mod split;

use std::time::Duration;

pub use arrivals::Arrivals;
pub use durability::{
    Durabilities, NOTE_OF_SQL, Weakness, durability_dials, follows_removal, is_automatic, is_set_by_operator,
    weaknesses,
};
pub use excuses::{Excuses, absent_nodes};
pub use failover::Failovers;
pub use handovers::Handovers;
use lc_catalogue::{Catalogue, Change};
use lc_core::NodeId;
pub use lc_member::Member;
use lc_policy::Tables;
pub use readiness::Readiness;
pub use slot_moves::SlotMoves;
pub use split::SplitReports;

/// One kind of proposals. A duty derives them from the present state, so a lost proposal simply comes again.
pub trait Duty: Send {
    /// Work that needs no member. It runs before each [`Duty::next`], without the member's lock.
    fn prepare(&mut self, _: &Situation<'_>) {}

    /// What to propose now.
    fn next(&mut self, situation: &Situation<'_>, member: &mut Member) -> Due;

    /// Learns what has become of a proposal.
    fn on_outcome(&mut self, _now: Duration, _: &Change, _: Outcome) {}

    /// The least pause after a proposal has failed.
    fn retry_after(&self) -> Duration {
        Duration::ZERO
    }

    /// How many of its proposals may be in flight. With 1, they arrive in their order.
    fn at_once(&self) -> usize {
        1
    }
}

/// What a node knows besides its member.
pub struct Situation<'a> {
    /// The node's monotonic time.
    pub now: Duration,
    /// Unix ms, corrected by the peers' clocks.
    pub wall_ms: u64,
    /// This node.
    pub node: NodeId,
    /// Its region.
    pub region: &'a str,
    /// The newest catalogue that it knows.
    pub catalogue: &'a Catalogue,
    /// The tables that its member follows, which may be older.
    pub tables: &'a Tables,
}

/// The result of one look at the state.
#[derive(Debug)]
pub struct Due {
    /// The changes to propose.
    pub changes: Vec<Change>,
    /// The wait before the next look. There is none after a proposal that has changed the catalogue.
    pub pause: Pause,
}

impl Due {
    /// These changes, and then a pause.
    pub fn new(changes: impl IntoIterator<Item = Change>, pause: Pause) -> Due {
        Due { changes: changes.into_iter().collect(), pause }
    }
}

/// When a duty looks again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// After this time.
    Fixed(Duration),
    /// After this time, or later while the member rests.
    WhileBusy(Duration),
    /// When the catalogue changes.
    UntilChange,
}

/// What has become of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has made a new version of the catalogue.
    Changed,
    /// It was accepted, but has had no effect.
    Unchanged,
    /// It was refused, or its result is unknown.
    Failed,
}
