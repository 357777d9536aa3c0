//! The periods in which no frame of a node reached any other node.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use lc_core::NodeId;

#[derive(Default)]
pub(crate) struct Silences(BTreeMap<NodeId, Sender>);

struct Sender {
    region: usize,
    /// Its long silences, and then the one since its last frame.
    silences: Vec<Range<Duration>>,
}

impl Silences {
    pub(crate) fn note_frame(&mut self, from: NodeId, region: usize, now: Duration) {
        let silences = &mut self.0.entry(from).or_insert(Sender { region, silences: Vec::new() }).silences;
        let ended = silences.pop().map(|last| last.start..now);
        silences.extend(ended.filter(|ended| ended.start + IGNORED_AFTER <= now));
        silences.push(now..Duration::MAX);
    }

    /// Whether a read may ignore a write: its node has been silent since then and for long, and another node of that
    /// region has not.
    pub(crate) fn hides(&self, node: NodeId, written_at: Duration, read: &Range<Duration>) -> bool {
        let Some(writer) = self.0.get(&node) else { return false };
        let hides = |silence: &Range<Duration>| {
            silence.contains(&written_at) && silence.contains(&read.start) && silence.start + IGNORED_AFTER <= read.end
        };
        let spans_read =
            |silence: &Range<Duration>| silence.start + IGNORED_AFTER <= read.start && silence.contains(&read.end);
        let mut neighbours = self.0.iter().filter(|(id, other)| **id != node && other.region == writer.region);
        writer.silences.iter().any(hides) && neighbours.any(|(_, other)| !other.silences.iter().any(spans_read))
    }
}

/// Nodes count three seconds from a moment that can be a round trip before the last frame arrived.
const IGNORED_AFTER: Duration = Duration::from_millis(2500);

#[cfg(test)]
mod tests {
    use super::{Duration, NodeId, Silences};

    #[test]
    fn only_a_long_silence_around_the_write_and_the_read_hides_a_write() {
        let (mut silences, s) = (Silences::default(), Duration::from_secs);
        [1, 2, 9].into_iter().for_each(|at| silences.note_frame(NodeId(1), 0, s(at)));
        (0..15).for_each(|at| silences.note_frame(NodeId(2), 0, s(at)));
        (0..30).for_each(|at| silences.note_frame(NodeId(3), 1, s(at)));
        let hides = |node, written, read| silences.hides(NodeId(node), s(written), &(s(read)..s(read)));
        assert!(hides(1, 3, 6) && hides(1, 10, 13));
        assert_eq!([hides(1, 1, 6), hides(1, 3, 4), hides(1, 3, 13), hides(2, 3, 6)], [false; 4]);
        assert!(!hides(1, 10, 20), "the whole region is silent");
    }
}
