//! Failback: a primary is partitioned, another node takes over, and the first one gets the table back soon after its
//! return. Independent random faults rarely line up like this, so the steps follow each other by their effects.
//!
//! Meanwhile one link to the primary stays up and delays its frames, so that requests from before the failover arrive
//! after the failback.

use std::time::Duration;

use super::control::{FAR, NEAR, primary_in};
use super::{Event, FailoverScenario};
use crate::cluster::{ClusterEvent, InFlight, ms};

pub(super) struct Failback {
    table: &'static str,
    /// The first primary.
    node: usize,
    /// The node whose link to the first primary is slow.
    slow: usize,
    /// The frames that wait on that link; `None`: the link is not slow in this failback.
    delayed: Option<Vec<InFlight>>,
    step: Step,
    give_up_at: Duration,
}

#[derive(Clone, Copy)]
enum Step {
    Partition,
    AwaitFailover,
    /// The partition ends, usually after the other nodes have retried their requests at the new primary.
    Return,
    /// An operator tries to move the table back until that succeeds.
    MoveBack,
    FailOverAgain,
    AwaitFailback,
    /// The slow link delivers its frames.
    End,
}

impl FailoverScenario {
    pub(super) fn begin_failback(&mut self, table: &'static str) {
        let Some(node) = self.primary_of(table) else { return };
        let slow = self.in_another_region(node);
        self.sim.note(format_args!("failback of {table} to {node} begins"));
        let delayed = self.sim.rng.chance(70.0).then(Vec::new);
        self.failback =
            Some(Failback { table, node, slow, delayed, step: Step::Partition, give_up_at: self.sim.now + TIMEOUT });
        self.send_pipeline(slow, table);
        self.sim.after(self.sim.rng.between(ms(1), ms(600)), Event::Failback);
    }

    /// The queue of a link that delays its frames until the failback is over.
    pub(super) fn delayed_frames(&mut self, from: usize, to: usize) -> Option<&mut Vec<InFlight>> {
        self.failback.as_mut().filter(|failback| (failback.slow, failback.node) == (from, to))?.delayed.as_mut()
    }

    pub(super) fn continue_failback(&mut self) {
        let Some(mut failback) = self.failback.take() else { return };
        let Failback { table, node, slow, step, give_up_at, .. } = failback;
        let others: Vec<usize> = (0..self.places.len()).filter(|&other| other != node && other != slow).collect();
        let successor = self.primary_of(table).filter(|primary| *primary != node);
        let is_over = !self.sim.is_busy() || self.sim.now >= give_up_at;
        let mut pause = self.sim.rng.between(ms(20), ms(200));
        match step {
            Step::Partition if !is_over => {
                others.iter().for_each(|&other| self.sim.partition(node, other, TIMEOUT));
                self.sim.cut(node, slow, TIMEOUT);
                failback.step = Step::AwaitFailover;
            }
            Step::AwaitFailover if successor.is_some() || is_over => {
                failback.step = Step::Return;
                pause = self.sim.rng.between(ms(20), ms(1500));
            }
            Step::Return => {
                for other in others.into_iter().chain([slow]) {
                    self.sim.network.set_cut(node, other, false);
                    self.sim.network.set_cut(other, node, false);
                }
                failback.step = if self.sim.rng.chance(60.0) { Step::MoveBack } else { Step::FailOverAgain };
            }
            Step::AwaitFailover => {}
            Step::End => {
                // The frames arrive in order, a little apart.
                let frames = failback.delayed.into_iter().flatten().zip(0..);
                return frames.for_each(|(frame, place)| {
                    self.sim.plan(Duration::from_micros(100) * place, ClusterEvent::Frame(frame))
                });
            }
            _ if is_over || self.primary_of(table) == Some(node) => {
                failback.step = Step::End;
                pause = self.sim.rng.between(ms(20), ms(2000));
            }
            Step::MoveBack if successor.is_some() => self.begin_move(table, node),
            Step::FailOverAgain => {
                successor.into_iter().for_each(|next| self.crash(next, self.sim.rng.between(ms(3000), ms(7000))));
                failback.step = Step::AwaitFailback;
            }
            Step::Partition | Step::MoveBack | Step::AwaitFailback => {}
        }
        self.failback = Some(failback);
        self.sim.after(pause, Event::Failback);
    }

    /// Counts the tables that the newest catalogue version gives back to a primary that lost them in a failover.
    pub(super) fn count_failbacks(&mut self) {
        let [.., before, after] = self.control.versions.as_slice() else { return };
        for table in [NEAR, FAR] {
            let (old, new) = (primary_in(before, table), primary_in(after, table));
            if let Some(old) = old.filter(|_| old != new && self.control.has_promoted()) {
                self.replaced.insert((table, old));
            }
            self.report.failbacks += u64::from(new.is_some_and(|new| self.replaced.remove(&(table, new))));
        }
    }
}

const TIMEOUT: Duration = Duration::from_secs(12);
