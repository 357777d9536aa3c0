//! A member's use of its wall clock: how far a timestamp follows it, whether it may execute writes, and what the
//! time probably is when it may not.

use std::time::Duration as Time;

use bytes::Bytes;
use lc_core::{Hlc, HlcClock, Level, NodeId};

use super::Member;
use super::clock_watch::{Apart, ClockWatch, PeerClock};
use super::remote::clock_guard::ClockGuard;
use super::storage::records::Records;
use super::write_path::WritePath;
use crate::Settings;

/// The clocks, and how they were judged at the last tick.
#[derive(Debug)]
pub(super) struct Clocks {
    watch: ClockWatch,
    max_offset_ms: u64,
    ticked: Option<Ticked>,
    apart: Option<Apart>,
    /// How far the right time is ahead of this node's clock, ms, as long as that clock is not apart.
    ahead_ms: i64,
    /// Set on a node without links.
    guard: Option<ClockGuard>,
    /// The time in [`TIME_ROW`], Unix ms.
    stored_ms: Option<u64>,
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
    pub(super) fn open(max_offset_ms: u64, records: &Records) -> Result<Clocks, crate::Error> {
        let stored = records.table.get(TIME_ROW)?;
        let stored_ms = stored.and_then(|bytes| <[u8; 8]>::try_from(&bytes[..]).ok()).map(u64::from_le_bytes);
        let watch = ClockWatch::new(max_offset_ms);
        Ok(Clocks { watch, max_offset_ms, ticked: None, apart: None, ahead_ms: 0, guard: None, stored_ms })
    }

    /// Has no effect after the first call. `last` is the highest timestamp, which may be newer than the stored time.
    fn start_guard(&mut self, now: Time, wall_ms: u64, last: Hlc) {
        self.guard.get_or_insert_with(|| match self.stored_ms {
            Some(ms) => ClockGuard::resuming(now, last.ms().clamp(ms, ms.saturating_add(STORE_EVERY_MS))),
            None => ClockGuard::trusting(now, wall_ms),
        });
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

    /// The time that [`Clocks::right`] shows `passed_ms` after the last tick; `None` if it needs another tick to get there.
    pub(super) fn after_tick(&self, passed_ms: u64) -> Option<u64> {
        let ticked = self.ticked.filter(|_| passed_ms <= self.max_offset_ms.min(FOLLOWED_MS))?;
        Some(ticked.right_ms.saturating_add(passed_ms))
    }

    /// The time that a stamp of another node may exceed by at most `max_offset_ms`. While this node's clock is near the others', the later one of its time
    /// and the corrected time counts: stamps are refused for clocks that are wrong, and not because nobody knows which clock is.
    pub(super) fn latest(&self, wall_ms: u64) -> u64 {
        let right_ms = self.right(wall_ms);
        if self.apart.is_some() || self.guard.is_some() { right_ms } else { right_ms.max(wall_ms) }
    }

    /// The moment up to which keys have expired for every write that is executed here from now on; 0 as long as no peer's clock was heard, as this node's
    /// clock may be put back when one is.
    pub(super) fn ended_ms(&self) -> u64 {
        self.ticked.filter(|ticked| ticked.compared).map_or(0, |ticked| ticked.right_ms)
    }

    /// Peers' clocks, without readings that are too old to say anything.
    pub(super) fn peers(&self) -> Vec<PeerClock> {
        self.ticked.map(|ticked| self.watch.peers(ticked.at, ticked.wall_ms).collect()).unwrap_or_default()
    }

    fn judge(&mut self, now: Time, wall_ms: u64, peers: usize) -> Option<Apart> {
        self.apart = self.watch.judge(now, wall_ms, peers);
        self.ahead_ms = match &mut self.guard {
            Some(guard) => guard.read(now, wall_ms, self.max_offset_ms).wrapping_sub(wall_ms).cast_signed(),
            None => self.watch.ahead(now, wall_ms, peers, self.ahead_ms),
        };
        let by_ms = self.apart.map_or(self.ahead_ms, |apart| apart.by_ms);
        let right_ms = wall_ms.saturating_add_signed(by_ms);
        // A small step back is waited out, so that ended keys stay ended; a clock that was far ahead is set right at once.
        let before_ms = self.ticked.map_or(0, |ticked| ticked.right_ms);
        let back = right_ms < before_ms && before_ms - right_ms <= WAITED_FOR_MS;
        let compared = self.watch.has_heard() || self.guard.is_some();
        self.ticked = Some(Ticked { at: now, wall_ms, right_ms: if back { before_ms } else { right_ms }, compared });
        self.apart
    }
}

impl WritePath {
    /// How far the next stamp would be ahead of this node's clock, ms, if that is more than peers accept. It can be because this clock showed a later time
    /// when a write was executed, or because a peer's clock did with which this one agreed then.
    fn next_stamp_ahead(&self, settings: &Settings, wall_ms: u64) -> Option<u64> {
        let ahead_ms = self.clock.last().ms().saturating_sub(wall_ms);
        // Peers whose clocks are right may be ahead of this one by as much as the bound, and so may their stamps.
        (ahead_ms > settings.max_offset_ms.saturating_mul(2)).then_some(ahead_ms)
    }
}

impl Member {
    /// Determines whether writes may be timestamped by this node's clock. Returns the time to go by until the next tick.
    pub(super) fn judge_clock(&mut self, now: Time, wall_ms: u64) -> u64 {
        // A node without links has no clock to compare with.
        let (me, peers) = (
            self.settings.node,
            if self.settings.is_offline(&self.tables) { &[][..] } else { &self.settings.peers[..] },
        );
        let others = |node| peers.iter().any(|peer| peer.node == node && node != me);
        self.clocks.watch.keep(others);
        let count = peers.iter().filter(|peer| peer.node != me).count();
        if self.settings.is_offline(&self.tables) {
            self.clocks.start_guard(now, wall_ms, self.write_path.clock.last());
        }
        let is_remote = self.settings.as_remote(&self.tables).is_some();
        let remedy = if is_remote { AHEAD_OF_REMOTE } else { AHEAD };
        let why = match self.clocks.judge(now, wall_ms, count) {
            Some(apart) => Some(format!("{apart}; {APART}")),
            None if count > 0 || is_remote => {
                self.write_path.next_stamp_ahead(&self.settings, self.clocks.latest(wall_ms)).map(|ms| {
                    format!(
                        "the timestamps of this node's writes would be {ms} ms ahead of its clock, and its peers would \
                    reject them; {remedy}"
                    )
                })
            }
            None => None,
        };
        if self.health.clock(why) {
            self.counters.clock_apart += 1;
        }
        let right_ms = self.clocks.right(wall_ms);
        self.store_time(right_ms);
        right_ms
    }

    /// On a node without links, stores the time with which the next start compares the clock.
    fn store_time(&mut self, time_ms: u64) {
        let is_due = self.clocks.stored_ms.is_none_or(|stored_ms| stored_ms.abs_diff(time_ms) >= STORE_EVERY_MS);
        if self.clocks.guard.is_some() && is_due && self.tables.level() >= Level::LIFECYCLE {
            self.clocks.stored_ms = Some(time_ms);
            self.records.table.put(Bytes::from_static(TIME_ROW), Some(Bytes::copy_from_slice(&time_ms.to_le_bytes())));
            self.ask_flush();
        }
    }

    /// On a node without links, checks the clock without waiting for a tick: at the start, and with the time at which a
    /// bundle was written.
    pub fn check_own_clock(&mut self, now: Time, wall_ms: u64, bundle_created_ms: Option<u64>) {
        if let Some((guard, created_ms)) = self.clocks.guard.as_mut().zip(bundle_created_ms) {
            guard.note_bundle(now, wall_ms, created_ms);
        }
        if self.settings.is_offline(&self.tables) {
            self.judge_clock(now, wall_ms);
        }
    }

    /// The wall clock minus the time that this node uses instead, ms, if it has no links and distrusts its clock.
    pub fn ignored_clock_offset_ms(&self) -> Option<i64> {
        self.clocks.guard.map(|_| self.clocks.ahead_ms.saturating_neg()).filter(|ms| *ms != 0)
    }

    /// Takes a remote node's wall clock as correct, and dates new writes by it even if earlier ones have later
    /// timestamps. A write replaces the values that it has seen, whatever their timestamps. Durable after a flush.
    pub fn accept_clock(&mut self, now: Time, wall_ms: u64) {
        self.clocks.guard = self.settings.is_offline(&self.tables).then(|| ClockGuard::trusting(now, wall_ms));
        self.clocks.stored_ms = None;
        let right_ms = self.judge_clock(now, wall_ms);
        if self.hlc().ms() > right_ms.saturating_add(self.settings.max_offset_ms) {
            self.write_path.clock = HlcClock::resume(Hlc::from_ms(right_ms));
            self.judge_clock(now, wall_ms);
        }
    }
}

/// Clocks are corrected by less than this all the time.
const WAITED_FOR_MS: u64 = 1000;
/// Ticks come at least twice a second; a second without one is a node that stood still.
const FOLLOWED_MS: u64 = 1000;
const APART: &str =
    "correct the machine's clock, and writes resume automatically; reads and replication continue meanwhile";
const AHEAD: &str = "writes resume automatically once the clock has caught up; if the clock is behind, correct it";
const AHEAD_OF_REMOTE: &str = "if the clock is behind, correct it; if it is right, run `lightcone bundle accept-clock`";
const TIME_ROW: &[u8] = b"m\0time";
/// Each time costs a flush.
const STORE_EVERY_MS: u64 = 3_600_000;
