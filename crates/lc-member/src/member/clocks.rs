//! A member's use of its wall clock: how far a stamp follows it, whether it may decide writes, and what the
//! time probably is when it may not.

use std::time::Duration as Time;

use lc_core::NodeId;

use super::Member;
use super::clock_watch::{Apart, ClockWatch, PeerClock};

/// The clocks, and how they were judged at the last tick.
#[derive(Debug)]
pub(super) struct Clocks {
    watch: ClockWatch,
    max_offset_ms: u64,
    ticked: Option<Ticked>,
    apart: Option<Apart>,
    /// How far the right time is ahead of this node's clock, ms, as long as that clock is not apart.
    ahead_ms: i64,
}

/// This node's clocks at the last tick.
#[derive(Clone, Copy, Debug)]
struct Ticked {
    at: Time,
    wall_ms: u64,
    /// The right time at that tick, as far as it was known.
    right_ms: u64,
    /// Whether any peer's clock had been heard by then.
    compared: bool,
}

impl Clocks {
    pub(super) fn new(max_offset_ms: u64) -> Clocks {
        Clocks { watch: ClockWatch::new(max_offset_ms), max_offset_ms, ticked: None, apart: None, ahead_ms: 0 }
    }

    /// Takes a reading of a peer's clock, from a message that took at most `way_max` to come.
    pub(super) fn heard(&mut self, now: Time, peer: NodeId, wall_ms: u64, way_max: Time) {
        self.watch.heard(now, peer, wall_ms, way_max);
    }

    /// The time by which keys end and writes are stamped: this node's clock, corrected by those of its peers. Until the next tick it does not go back behind
    /// the time of the last one, and goes no further than a little past it. The next tick judges what the clock does in between. Until then a jump must not
    /// get into a stamp, where it would stay, nor into the end of a key.
    pub(super) fn right(&self, wall_ms: u64) -> u64 {
        let Some(ticked) = self.ticked else { return wall_ms };
        let passed_ms = wall_ms.saturating_sub(ticked.wall_ms).min(self.max_offset_ms.min(FOLLOWED_MS));
        ticked.right_ms.saturating_add(passed_ms)
    }

    /// The time that a stamp of another node may exceed by at most `max_offset_ms`. While this node's clock is near the others', the later one of its time
    /// and the corrected time counts: stamps are refused for clocks that are wrong, and not because nobody knows which clock is.
    pub(super) fn latest(&self, wall_ms: u64) -> u64 {
        let right_ms = self.right(wall_ms);
        if self.apart.is_some() { right_ms } else { right_ms.max(wall_ms) }
    }

    /// The moment up to which keys have ended for everything that is decided here from now on; 0 as long as no peer's clock was heard, as this node's
    /// clock may be put back when one is.
    pub(super) fn ended_ms(&self) -> u64 {
        self.ticked.filter(|ticked| ticked.compared).map_or(0, |ticked| ticked.right_ms)
    }

    /// Peers' clocks, without readings that are too old to say anything.
    pub(super) fn peers(&self) -> Vec<PeerClock> {
        self.ticked.map(|ticked| self.watch.peers(ticked.at, ticked.wall_ms).collect()).unwrap_or_default()
    }

    /// A node without links never hears a clock that would correct its own.
    fn judge(&mut self, now: Time, wall_ms: u64, peers: usize, is_offline: bool) -> Option<Apart> {
        self.apart = self.watch.judge(now, wall_ms, peers);
        self.ahead_ms = self.watch.ahead(now, wall_ms, peers, self.ahead_ms);
        let by_ms = self.apart.map_or(self.ahead_ms, |apart| apart.by_ms);
        let right_ms = wall_ms.saturating_add_signed(by_ms);
        // A small step back is waited out, so that ended keys stay ended; a clock that was far ahead is set right at once.
        let before_ms = self.ticked.map_or(0, |ticked| ticked.right_ms);
        let back = right_ms < before_ms && before_ms - right_ms <= WAITED_FOR_MS;
        let compared = self.watch.has_heard() || is_offline;
        self.ticked = Some(Ticked { at: now, wall_ms, right_ms: if back { before_ms } else { right_ms }, compared });
        self.apart
    }
}

impl Member {
    /// Decides whether writes may be stamped by this node's clock. Returns the time to go by until the next tick.
    pub(super) fn judge_clock(&mut self, now: Time, wall_ms: u64) -> u64 {
        // A node without links has no clock to compare with.
        let (me, peers) = (self.settings.node, if self.is_offline() { &[][..] } else { &self.settings.peers[..] });
        let others = |node| peers.iter().any(|peer| peer.node == node && node != me);
        self.clocks.watch.keep(others);
        let count = peers.iter().filter(|peer| peer.node != me).count();
        let why = match self.clocks.judge(now, wall_ms, count, self.is_offline()) {
            Some(apart) => Some(format!("{apart}; {APART}")),
            None if count > 0 => self.next_stamp_ahead(self.clocks.latest(wall_ms)).map(|ms| {
                format!(
                    "the timestamps of this node's writes would be {ms} ms ahead of its clock, and its peers would \
                    reject them; {AHEAD}"
                )
            }),
            None => None,
        };
        if self.health.clock(why) {
            self.counters.clock_apart += 1;
        }
        self.clocks.right(wall_ms)
    }

    /// How far the next stamp would be ahead of this node's clock, ms, if that is more than peers accept. It can be because this clock showed a later time
    /// when a write was decided, or because a peer's clock did with which this one agreed then.
    fn next_stamp_ahead(&self, wall_ms: u64) -> Option<u64> {
        let ahead_ms = self.write_path.clock.last().ms().saturating_sub(wall_ms);
        // Peers whose clocks are right may be ahead of this one by as much as the bound, and so may their stamps.
        (ahead_ms > self.settings.max_offset_ms.saturating_mul(2)).then_some(ahead_ms)
    }
}

/// Clocks are corrected by less than this all the time.
const WAITED_FOR_MS: u64 = 1000;
/// Ticks come a hundred times a second; a second without one is a node that stood still.
const FOLLOWED_MS: u64 = 1000;
const APART: &str =
    "correct the machine's clock, and writes resume automatically; reads and replication continue meanwhile";
const AHEAD: &str = "writes resume automatically once the clock has caught up; if the clock is behind, correct it";
