//! When a member needs its next tick. The node and the simulator both ask [`Pace::plan`] after each tick.
//!
//! A member rests only if nothing is known to need it sooner. Its caller must still tick it at once when work arrives.

use lc_policy::Homes;
use lc_repl::{Time, next_multiple};

use super::Member;
use super::backup::FlushWish;
use crate::Readiness;

/// How often a member needs ticks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Pace {
    /// Work is under way, or has just ended.
    Busy,
    /// There is no work, but a deadline may be near: a peer is silent, a key expires, or this node has a fault.
    Watchful,
    /// Only heartbeats and the steps of slow background passes are due.
    Resting,
    /// The member has no peers, and no background pass is running.
    Asleep,
}

impl Pace {
    /// After work, its consequences (acknowledgements, waits that end) get the ticks of a busy member for this long.
    pub const BUSY_FOR: Time = Time::from_secs(1);

    /// The pace after a tick at `now`. `is_busy`: there was work within [`Pace::BUSY_FOR`]. The heartbeats are told,
    /// so that they do not take a resting member for a blocked one.
    pub fn plan(member: &Member, now: Time, is_busy: bool) -> Pace {
        let pace = if is_busy { Pace::Busy } else { without_work(member, now) };
        member.failover.leases.set_pace(pace);
        pace
    }

    /// The longest time between two ticks.
    pub const fn interval(self) -> Time {
        Time::from_millis(match self {
            Pace::Busy => 10,
            Pace::Watchful => 50,
            Pace::Resting => 100,
            Pace::Asleep => 500,
        })
    }

    /// When the tick after one at `ticked_at` is due.
    pub fn next_tick(self, ticked_at: Time) -> Time {
        match self {
            Pace::Busy => ticked_at + self.interval(),
            _ => next_multiple(ticked_at, self.interval()),
        }
    }
}

fn without_work(member: &Member, now: Time) -> Pace {
    if !is_healthy(member) || !are_peers_in_step(member, now) || is_changing(member.tables.homes()) {
        return Pace::Watchful;
    }
    let has_steps = member.records.scrub_pass.is_some() || member.records.cache_index.is_some();
    let is_alone = member.settings.peers.is_empty() && member.tables.shard().is_none();
    let slowest = if is_alone && !has_steps { Pace::Asleep } else { Pace::Resting };
    // Twice the interval leaves time for a late tick.
    let may_wait = |pace: &Pace| {
        let clock_ms = member.clocks.after_tick((pace.interval() * 2).as_millis() as u64);
        clock_ms.is_some_and(|clock_ms| member.passes.expiry.rests_until(&member.records, clock_ms))
    };
    [slowest, Pace::Resting].into_iter().find(may_wait).unwrap_or(Pace::Watchful)
}

/// Whether this node takes writes, and waits for nothing from its disk or its bucket.
fn is_healthy(member: &Member) -> bool {
    member.readiness() == Readiness::Ready
        && !member.upkeep.space.is_near_reserve(member.settings.disk.reserve_bytes)
        && member.upkeep.flushes.wish != FlushWish::Asked
        && !member.records.is_remote
}

/// Whether every peer sends its heartbeats, and has no entry that this node lacks.
fn are_peers_in_step(member: &Member, now: Time) -> bool {
    let is_live = |peer: &crate::Peer| {
        member.was_heard_within(now, peer.node, SILENCE_MAX)
            && (member.lease().is_none() || member.failover.leases.lock().unpromised_for(now, peer.node) < SILENCE_MAX)
    };
    member.tables.remotes().is_empty()
        && member.lease() != Some(false)
        && member.settings.peers.iter().all(is_live)
        && !member.replicator.lacks_any(|_| true)
}

/// Whether a table is about to get another primary.
fn is_changing(homes: &Homes) -> bool {
    !homes.handovers.is_empty()
        || homes.temporary.iter().any(|primary| primary.returns)
        || homes.rounds.values().any(|round| round.is_asked || !round.fenced.is_empty())
}

/// A resting member notices this silence within 100 ms, and so before it expects a failover, at 400 ms.
const SILENCE_MAX: Time = Time::from_millis(250);
