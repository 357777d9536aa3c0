//! Ticks a member at the pace that it asks for, as a node does.

use std::time::Duration;

use lc_journal::Position;
use lc_member::{Member, Outgoing, Pace};

/// When a member's next tick is due, and when it last had work.
#[derive(Default)]
pub(crate) struct Ticker {
    /// `None`: at the next poll.
    due: Option<Duration>,
    busy_until: Duration,
    is_stirred: bool,
    /// The end of the journal at the last poll.
    appended: Position,
}

impl Ticker {
    /// Reports work that the member does not show, such as a change of the catalogue.
    pub(crate) fn stir(&mut self) {
        self.is_stirred = true;
    }

    /// Ticks the member if it has work, or its tick is due. Call as often as a busy member needs ticks.
    pub(crate) fn poll(&mut self, member: &mut Member, now: Duration, wall_ms: u64, out: &mut Vec<Outgoing>) {
        self.note_work(member, now);
        if self.due.is_some_and(|due| now < due) {
            return;
        }
        member.tick(now, wall_ms, out);
        self.note_work(member, now);
        let pace = Pace::plan(member, now, now < self.busy_until);
        self.due = (pace != Pace::Busy).then(|| pace.next_tick(now));
    }

    fn note_work(&mut self, member: &Member, now: Duration) {
        let has_written = std::mem::replace(&mut self.appended, member.appended()) != member.appended();
        if std::mem::take(&mut self.is_stirred) || has_written || member.wants_sync() || member.has_work() {
            (self.due, self.busy_until) = (None, now + Pace::BUSY_FOR);
        }
    }
}
