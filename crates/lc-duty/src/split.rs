//! A node's reports during one attempt to split its shard.

use std::time::Duration;

use lc_catalogue::{Change, SplitChange};
use lc_member::Member;

use crate::{Due, Duty, Outcome, Pause, Situation};

/// Reports where the node has stopped, and then its digest. Calls the attempt off if it takes too long.
pub struct SplitReports {
    version: u64,
    deadline: Duration,
    accepted: Option<Change>,
}

impl SplitReports {
    /// Waiting writes outlast an attempt.
    pub const ATTEMPT_MAX: Duration = Duration::from_secs(4);

    /// For the split that began with this version of the catalogue.
    pub fn new(version: u64, now: Duration) -> SplitReports {
        SplitReports { version, deadline: now + Self::ATTEMPT_MAX, accepted: None }
    }

    /// A duty that calls the attempt off at once.
    pub fn giving_up(version: u64) -> SplitReports {
        SplitReports { version, deadline: Duration::ZERO, accepted: None }
    }

    fn report(&self, situation: &Situation<'_>, member: &Member) -> Option<SplitChange> {
        let (version, node) = (self.version, situation.node.0);
        if situation.now >= self.deadline {
            return Some(SplitChange::CallOff { version });
        }
        if situation.catalogue.split().filter(|split| split.version == version)?.stopped.contains(&node) {
            return Some(SplitChange::Confirmed { version, node, digest: member.digest_at_cut(version)? as u64 });
        }
        let has = member.stopped_for_split(version)?.iter().map(|(replica, seq)| (replica.0, seq)).collect();
        Some(SplitChange::Stopped { version, node, has })
    }
}

impl Duty for SplitReports {
    fn next(&mut self, situation: &Situation<'_>, member: &mut Member) -> Due {
        let change = self.report(situation, member).map(Change::Split);
        Due::new(change.filter(|change| Some(change) != self.accepted.as_ref()), Pause::Fixed(PAUSE))
    }

    fn on_outcome(&mut self, _: Duration, change: &Change, outcome: Outcome) {
        if outcome != Outcome::Failed {
            self.accepted = Some(change.clone());
        }
    }

    fn retry_after(&self) -> Duration {
        Duration::from_millis(500)
    }
}

const PAUSE: Duration = Duration::from_millis(5);
