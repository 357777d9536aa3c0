//! An orderly stop, in the steps of `lightcone server`: hand the tables over, close the clients' connections, wait until
//! the peers have every entry, exit.

use std::time::Duration;

use super::{Event, FailoverScenario};
use crate::cluster::{ClusterEvent, ms};

/// A stop in progress.
#[derive(Clone, Copy)]
pub(crate) struct Stop {
    node: usize,
    life: u64,
    /// The current step ends at this time at the latest.
    until: Duration,
    /// How long the node stays down.
    lasts: Duration,
}

impl FailoverScenario {
    pub(super) fn begin_stop(&mut self, node: usize, lasts: Duration) {
        let machine = &mut self.places[node].machine;
        let Some(member) = &mut machine.member else { return };
        member.begin_stop();
        let stop = Stop { node, life: machine.life, until: self.sim.now + HAND_OVER_WITHIN, lasts };
        self.sim.note(format_args!("{node} begins to stop"));
        self.sim.after(self.sim.rng.between(ms(1), ms(500)), Event::Stop(stop));
    }

    pub(super) fn continue_stop(&mut self, mut stop: Stop) {
        let place = &mut self.places[stop.node];
        let (now, is_overdue) = (place.time(self.sim.now), self.sim.now >= stop.until);
        let Some(member) = place.machine.member.as_mut().filter(|_| place.machine.life == stop.life) else { return };
        if place.is_closed && (is_overdue || member.is_drained(now)) {
            return self.exit(stop);
        }
        if !place.is_closed && (is_overdue || !member.has_tables_to_hand_over(now)) {
            member.refuse_clients(Some("it is stopping".to_owned()));
            (place.is_closed, stop.until) = (true, self.sim.now + DRAIN_WITHIN);
            self.hang_up_all(stop.node);
        }
        self.sim.after(self.sim.rng.between(ms(1), ms(300)), Event::Stop(stop));
    }

    /// The node closes its links, so its peers notice at once.
    fn exit(&mut self, Stop { node, lasts, .. }: Stop) {
        self.crash(node, lasts);
        for other in (0..self.places.len()).filter(|&other| other != node) {
            let connection = self.sim.network.connection(node, other);
            self.sim.plan(
                self.sim.network.weather(node, other).one_way,
                ClusterEvent::Down { a: node, b: other, connection },
            );
        }
    }
}

const HAND_OVER_WITHIN: Duration = Duration::from_secs(5);
const DRAIN_WITHIN: Duration = Duration::from_secs(2);
