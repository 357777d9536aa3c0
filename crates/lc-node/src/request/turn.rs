//! Makes a task yield that runs many commands or frames in a row, because its thread polls no socket meanwhile.

use std::time::Duration;

use crate::Node;

/// A connection waits for a sync after each turn, so a shorter one would slow pipelines down.
pub(crate) const TURN_MAX: Duration = Duration::from_millis(5);

/// Since when a task has had work without yielding.
#[derive(Default)]
pub(crate) struct Turn(Option<Duration>);

impl Turn {
    /// Call after each piece of work. Yields if there is more, and the turn has lasted long enough.
    pub(crate) async fn yield_if_over(&mut self, node: &Node, has_more: bool) {
        if !has_more {
            self.0 = None;
            return;
        }
        let now = node.now();
        if now.saturating_sub(*self.0.get_or_insert(now)) >= TURN_MAX {
            tokio::task::yield_now().await;
            self.0 = None;
        }
    }
}
