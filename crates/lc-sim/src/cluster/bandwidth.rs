//! Links with limited bandwidth. Frames queue for them, and the members learn of the backlog as they do from `lc-net`.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use lc_member::{LinkBacklog, wire};

use crate::settings::node;

/// The directions, as (from, to), whose bandwidth is limited.
#[derive(Default)]
pub(crate) struct NarrowLinks {
    lines: BTreeMap<(usize, usize), Line>,
    /// A seeded bug: no frame overtakes the queue.
    pub is_strictly_ordered: bool,
}

struct Line {
    bytes_per_second: u32,
    /// The frames that are not completely sent, oldest first.
    queue: VecDeque<Queued>,
}

struct Queued {
    at: Duration,
    begins: Duration,
    ends: Duration,
}

impl NarrowLinks {
    pub(crate) fn limit(&mut self, from: usize, to: usize, bytes_per_second: u32) {
        self.lines.insert((from, to), Line { bytes_per_second, queue: VecDeque::new() });
    }

    /// Queues a frame, and returns the time until its last byte is sent.
    pub(crate) fn send(&mut self, from: usize, to: usize, frame: &[u8], now: Duration) -> Duration {
        let Some(line) = self.lines.get_mut(&(from, to)) else { return Duration::ZERO };
        let takes = Duration::from_secs(frame.len() as u64) / line.bytes_per_second;
        if wire::is_report(frame) && !self.is_strictly_ordered {
            return takes;
        }
        while line.queue.pop_front_if(|queued| queued.ends <= now).is_some() {}
        let begins = line.queue.back().map_or(now, |last| last.ends);
        line.queue.push_back(Queued { at: now, begins, ends: begins + takes });
        begins + takes - now
    }

    /// A connection has ended, so the next one begins without a queue.
    pub(crate) fn clear(&mut self, a: usize, b: usize) {
        for direction in [(a, b), (b, a)] {
            self.lines.entry(direction).and_modify(|line| line.queue.clear());
        }
    }

    /// The state of a node's limited links.
    pub(crate) fn backlogs(&self, index: usize, now: Duration) -> impl Iterator<Item = LinkBacklog> {
        let current = move |direction| self.lines.get(&direction)?.queue.iter().find(|queued| now < queued.ends);
        self.lines.keys().filter(move |(from, _)| *from == index).map(move |&(_, to)| LinkBacklog {
            peer: node(to),
            sending_for: current((index, to)).map_or(Duration::ZERO, |queued| now - queued.at),
            receiving_for: current((to, index)).map_or(Duration::ZERO, |queued| now.saturating_sub(queued.begins)),
        })
    }
}
