//! A client's place in the line of those that wait for an element.

use std::sync::Arc;
use std::time::Duration;

use lc_member::Ticket;

use crate::Node;
use crate::waiting::Awaited;

/// The place of one client. Dropped, it gives way to the next one.
pub(crate) struct Line {
    node: Arc<Node>,
    ticket: Ticket,
    /// Set while it is not the client's turn.
    awaited: Option<Awaited>,
    /// When the client's time is over.
    until: Option<Duration>,
}

impl Line {
    /// Enters the line for these keys, or goes on in it. False: the client's command is to run again at once.
    pub(crate) fn stand(
        place: &mut Option<Line>,
        node: &Arc<Node>,
        keys: &[&[u8]],
        (left_ms, takes): (Option<u64>, bool),
    ) -> bool {
        if let Some(line) = place {
            // Dropped before the lock is taken, because giving up a wait takes the lock too.
            line.awaited = None;
        }
        let now = node.now();
        let mut member = node.member.write();
        let (ticket, runs_again) = member.join_wait_queue(now, place.as_ref().map(|line| line.ticket), keys, takes);
        let line = place.get_or_insert_with(|| Line { node: node.clone(), ticket, awaited: None, until: None });
        line.until = left_ms.map(|left_ms| now + Duration::from_millis(left_ms));
        if !runs_again {
            line.awaited = Some(node.waiting.enter(node, ticket));
        }
        node.deliver_settled(&mut member);
        !runs_again
    }

    pub(crate) fn ticket(&self) -> Ticket {
        self.ticket
    }

    /// Whether the client waits for its turn.
    pub(crate) fn is_waiting(&self) -> bool {
        self.awaited.is_some()
    }

    /// Returns when it is the client's turn, or its time is over.
    pub(crate) async fn turn(&mut self) {
        let Some(awaited) = self.awaited.take() else { return };
        match self.until {
            None => drop(awaited.settled().await),
            Some(until) => {
                let left = until.saturating_sub(self.node.now());
                let _ = tokio::time::timeout(left, awaited.settled()).await;
            }
        }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        // Giving up a wait takes the lock as well.
        self.awaited = None;
        let mut member = self.node.member.write();
        member.leave_wait_queue(self.ticket);
        self.node.deliver_settled(&mut member);
    }
}
