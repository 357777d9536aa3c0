//! After the last fault: every table has a home that decides, and then all regions come to rest, in bounded time.

use std::time::Duration;

use lc_core::VersionVector;

use super::control::{FAR, NEAR};
use super::{Event, FailoverScenario, ms};

impl FailoverScenario {
    /// In every region clients write to both tables until they are answered; returns whether all are in time.
    pub(super) fn recover(&mut self) -> bool {
        let all: Vec<usize> = (0..self.places.len()).collect();
        self.write_until_answered(&all, "recovery")
    }

    /// A client of each of these nodes retries a write to each table there; returns whether all are answered in time.
    pub(super) fn write_until_answered(&mut self, nodes: &[usize], checker: &'static str) -> bool {
        let begun = self.now;
        let first = self.writes.len();
        for &region in nodes {
            for table in [NEAR, FAR] {
                let write = self.new_write(table, Some(region));
                self.after(self.rng.between(ms(1), ms(100)), Event::Repeat { region, write });
            }
        }
        while self.now < begun + RECOVER_MAX {
            self.advance_to(self.now + LOOK_EVERY);
            if self.writes[first..].iter().all(|write| write.acknowledged.is_some()) {
                return true;
            }
        }
        let waits = |write: &&super::Write| write.acknowledged.is_none();
        let waiting: Vec<&str> = self.writes[first..].iter().filter(waits).map(|write| write.key.as_str()).collect();
        let what = format!(
            "after {} s clients still wait for writes of {waiting:?}: {}",
            RECOVER_MAX.as_secs(),
            self.standings()
        );
        self.violation(checker, what);
        false
    }

    /// Whether the world comes to rest in time.
    pub(super) fn settle(&mut self) -> bool {
        let (begun, mut quiet, mut last) = (self.now, 0, None);
        while self.now < begun + SETTLE_MAX {
            self.advance_to(self.now + LOOK_EVERY);
            let vector = self.settled();
            quiet = if vector.is_some() && vector == last { quiet + 1 } else { 0 };
            last = vector;
            if quiet >= QUIET_LOOKS {
                return true;
            }
        }
        let what = format!("not settled {} s after homes decided again: {}", SETTLE_MAX.as_secs(), self.standings());
        self.violation("progress", what);
        false
    }

    /// The vector that all regions have, if nothing is under way.
    fn settled(&self) -> Option<VersionVector> {
        let last = self.control.versions.len() - 1;
        let answered = self.calls.iter().all(Vec::is_empty);
        if !answered || !self.control.is_settled() || self.places.iter().any(|place| place.known != last) {
            return None;
        }
        let mut vectors = self.places.iter().map(|place| {
            let member = place.machine.member.as_ref()?;
            let snapshot = member.snapshot();
            (snapshot.applied == snapshot.durable && !member.is_filling()).then_some(snapshot.applied)
        });
        let first = vectors.next()??;
        vectors.all(|vector| vector.as_ref() == Some(&first)).then_some(first)
    }

    fn standings(&self) -> String {
        let standing = |(index, place): (usize, &super::Place)| match &place.machine.member {
            Some(member) => {
                let (snapshot, calls, known) = (member.snapshot(), self.calls[index].len(), place.known);
                let getting = member.filling().map(|view| format!(", getting {view:?}")).unwrap_or_default();
                format!(
                    "{index} knows {known}, lease {:?}, applied {}, {calls} requests wait{getting}",
                    member.lease(),
                    snapshot.applied
                )
            }
            None => format!("{index} is down"),
        };
        let places = self.places.iter().enumerate().map(standing).collect::<Vec<_>>().join("; ");
        format!("{places}; {}", self.control.shown())
    }
}

/// How long clients may wait for homes after the last fault: a lost home's promises run out, seals and a take-over are recorded and heard of late.
pub(super) const RECOVER_MAX: Duration = Duration::from_secs(25);
const SETTLE_MAX: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(500);
const QUIET_LOOKS: u32 = 3;
