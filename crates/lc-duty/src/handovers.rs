//! A primary's handovers, and a node's reports on whether it can be a primary.

use std::time::Duration;

use lc_catalogue::Change;
use lc_member::Member;
use lc_policy::PrimaryStep;

use crate::{Due, Duty, Outcome, Pause, Situation};

/// Proposes the member's [`PrimaryStep`]s.
#[derive(Default)]
pub struct Handovers {
    /// A report that has no effect would otherwise be proposed again at once.
    reports_from: Duration,
}

impl Duty for Handovers {
    fn next(&mut self, &Situation { now, tables, .. }: &Situation<'_>, member: &mut Member) -> Due {
        let is_due = |step: &PrimaryStep| !matches!(step, PrimaryStep::Report(_)) || now >= self.reports_from;
        let pause = match (tables.homes().handovers.is_empty(), tables.needs_leases()) {
            (false, _) => Pause::WhileBusy(PAUSE_IN_HANDOVER),
            (true, _) if !tables.homes().uncounted.is_empty() => Pause::Fixed(PAUSE),
            (true, true) => Pause::WhileBusy(PAUSE),
            (true, false) => Pause::UntilChange,
        };
        Due::new(member.primary_steps(now).into_iter().filter(is_due).map(Change::Primary), pause)
    }

    fn on_outcome(&mut self, now: Duration, change: &Change, outcome: Outcome) {
        if matches!(change, Change::Primary(PrimaryStep::Report(_))) && outcome != Outcome::Changed {
            self.reports_from = now + REPORT_AGAIN_AFTER;
        }
    }
}

const PAUSE: Duration = Duration::from_millis(100);
/// Writes wait during a handover.
const PAUSE_IN_HANDOVER: Duration = Duration::from_millis(10);
const REPORT_AGAIN_AFTER: Duration = Duration::from_millis(500);
