//! Ends the deadlocks that no single partition can see. Each node ends only its own waits.

use std::time::Duration;

use super::Transaction;
use crate::deadlock::{Wait, WaitGraph};
use crate::peers::{Encoding, Request};
use crate::{Format, Partitions};

impl Transaction {
    /// It sends nothing unless a session on this node has waited for a while.
    pub(super) fn end_deadlocks(&self) {
        let now_ms = self.storage.borrow().wall_ms();
        let is_long = |wait: &Wait| Duration::from_millis(wait.id.began_ms.abs_diff(now_ms)) >= SEARCH_AFTER;
        if !self.database.all_active().any(|primary| primary.locks.lock().waits().iter().any(is_long))
            || !self.format().is_ok_and(|format| format >= Format::Level15)
        {
            return;
        }
        let first = self.gather_waits();
        if first.is_empty() {
            return;
        }
        let graph = first.confirmed_by(self.gather_waits());
        for primary in self.database.all_active() {
            let own = self.database.waits_in(&primary);
            let is_own = |wait: &&Wait| own.iter().any(|it| (it.id, it.waiter) == (wait.id, wait.waiter));
            graph.victims().filter(is_own).for_each(|wait| primary.locks.lock().abort_wait(wait.id));
            graph.stuck_in_queue().filter(is_own).for_each(|wait| primary.locks.lock().pass_queue(wait.id));
        }
    }

    /// Leaves out the primaries that do not answer. Their locks end with their links, or with their term.
    fn gather_waits(&self) -> WaitGraph {
        let (mut waits, mut asked) = (Vec::new(), Partitions::NONE);
        for partition in self.partitions().unwrap_or_default().iter() {
            match self.primary_here(partition) {
                Some(primary) => waits.extend(self.database.waits_in(&primary)),
                // The first failure is usually a link that was closed while it was idle. The next search has a new one.
                None if self.send(partition, &Request::Waits).is_ok() => asked |= partition,
                None => {}
            }
        }
        let answers = asked.iter().filter_map(|partition| Vec::<Wait>::decode(self.receive(partition).ok()?.1).ok());
        WaitGraph::new(waits.into_iter().chain(answers.flatten()))
    }
}

/// Most waits across regions end sooner.
const SEARCH_AFTER: Duration = Duration::from_millis(500);
