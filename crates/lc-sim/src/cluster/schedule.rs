//! The events of a world, by time; events of the same moment, in the order in which they were planned.

use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) struct Schedule<Event> {
    waiting: BTreeMap<(Duration, u64), Event>,
    planned: u64,
}

impl<Event> Schedule<Event> {
    pub fn new() -> Schedule<Event> {
        Schedule { waiting: BTreeMap::new(), planned: 0 }
    }

    pub fn plan(&mut self, at: Duration, event: Event) {
        self.planned += 1;
        self.waiting.insert((at, self.planned), event);
    }

    pub fn next_at(&self) -> Option<Duration> {
        self.waiting.first_key_value().map(|((at, _), _)| *at)
    }

    /// The next event and its time, if it is not after `end`.
    pub fn next(&mut self, end: Duration) -> Option<(Duration, Event)> {
        let next = self.waiting.first_entry().filter(|next| next.key().0 <= end)?;
        let at = next.key().0;
        Some((at, next.remove()))
    }
}
