//! Staleness: for each origin, the moment up to which everything that it had acknowledged is applied here.
//!
//! No clock of another machine is trusted. A peer reports which of our heartbeats it heard last, and how long ago. So
//! its message was made at least that long after our heartbeat left, by our own clock, and the peer's statements about
//! itself held then. The price: data seems older than it is by up to one way of the link.

use std::collections::{BTreeMap, VecDeque};

use lc_core::{NodeId, ReplicaId, VersionVector};

use crate::{Standing, Time};

/// The time stamps in a heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct HeartbeatTimes {
    /// The sender's monotonic time in ns, at most a moment before the message was made. Only the sender can interpret
    /// it.
    pub sent_ns: u64,
    /// The `sent_ns` of the receiver's message that the sender heard last, and the time since then in ns.
    pub echo: Option<(u64, u64)>,
    /// The sender's wall clock, Unix ms; 0: not given.
    pub wall_ms: u64,
    /// When the sender was last certain to be a primary; `None`: not given.
    pub standing: Option<Standing>,
}

/// Freshness of an origin, as one replica reports it to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Known {
    /// The replica that committed the writes.
    pub origin: ReplicaId,
    /// The highest sequence number that the origin had acknowledged...
    pub seq: u64,
    /// ...as it was this long ago, ms.
    pub age_ms: u64,
}

/// Freshness claims about every origin, by our own clock.
#[derive(Debug, Default)]
pub(crate) struct Freshness {
    origins: BTreeMap<ReplicaId, Claims>,
    /// When reads last went on without these silent nodes.
    absent: BTreeMap<NodeId, Time>,
}

#[derive(Debug, Default)]
struct Claims {
    /// Everything acknowledged before this moment is applied here.
    complete_until: Option<Time>,
    /// (sequence, moment): once that sequence is applied, everything up to that moment is here. Both grow.
    ahead: VecDeque<(u64, Time)>,
    newest: Option<(u64, Time)>,
    /// Reads go on without entries up to this sequence, although the origin is heard.
    spared: u64,
}

impl Freshness {
    /// Records a claim that was just heard. If it ends the node's absence, reads go on without the entries that it names.
    pub(crate) fn told(&mut self, now: Time, origin: ReplicaId, seq: u64, at: Time, applied: &VersionVector) {
        // Claims from before the absence are passed on all the time.
        if now.saturating_sub(at) < SILENT_FOR && self.was_absent(now, origin.node()) {
            self.absent.remove(&origin.node());
            self.origins.entry(origin).or_default().spared = seq;
        }
        self.claim(origin, seq, at, applied);
    }

    /// Notes that reads go on without a silent node.
    pub(crate) fn note_absent(&mut self, now: Time, node: NodeId) {
        self.absent.insert(node, now);
    }

    /// Whether reads went on without the node a moment ago.
    pub(crate) fn was_absent(&self, now: Time, node: NodeId) -> bool {
        self.absent.get(&node).is_some_and(|&at| now.saturating_sub(at) < ABSENT_UNTIL)
    }

    /// Records a claim: at our time `at`, the highest sequence that `origin` had acknowledged was `seq`.
    pub(crate) fn claim(&mut self, origin: ReplicaId, seq: u64, at: Time, applied: &VersionVector) {
        let claims = self.origins.entry(origin).or_default();
        if claims.newest.is_none_or(|(_, newest)| newest < at) {
            claims.newest = Some((seq, at));
        }
        if seq <= applied.get(origin) {
            claims.complete_until = claims.complete_until.max(Some(at));
            return;
        }
        let full = claims.ahead.len() >= AHEAD_MAX;
        match claims.ahead.back_mut() {
            // The same sequence at a later moment is a stronger claim; an older claim adds nothing.
            Some(last) if last.0 == seq => last.1 = last.1.max(at),
            Some(last) if last.1 >= at || last.0 > seq => {}
            // The queue is full: replace the last claim by this coarser one, so that the first claims still come true
            // one by one.
            Some(last) if full => *last = (seq, at),
            _ => claims.ahead.push_back((seq, at)),
        }
    }

    /// Settles the claims that `applied` fulfils.
    pub(crate) fn advance(&mut self, applied: &VersionVector) {
        for (origin, claims) in &mut self.origins {
            let applied_seq = applied.get(*origin);
            while let Some(&(seq, at)) = claims.ahead.front()
                && seq <= applied_seq
            {
                claims.complete_until = claims.complete_until.max(Some(at));
                claims.ahead.pop_front();
            }
        }
    }

    /// The moment up to which everything of the origin is applied here; `None`: unknown.
    pub(crate) fn complete_until(&self, origin: ReplicaId) -> Option<Time> {
        self.origins.get(&origin)?.complete_until
    }

    /// The moment up to which everything of the origin is applied here that reads do not go on without; `None`: unknown.
    pub(crate) fn counts_until(&self, origin: ReplicaId) -> Option<Time> {
        let claims = self.origins.get(&origin)?;
        let spared = claims.ahead.iter().take_while(|(seq, _)| *seq <= claims.spared).last();
        claims.complete_until.max(spared.map(|(_, at)| *at))
    }

    /// The moment of the newest claim about the origin, whoever made it; `None`: there is none.
    pub(crate) fn heard_until(&self, origin: ReplicaId) -> Option<Time> {
        self.origins.get(&origin)?.newest.map(|(_, at)| at)
    }

    /// The replica as which a node commits writes, by the claims. After the node has lost its data, it continues as a
    /// new one, and the old one commits nothing more.
    pub(crate) fn latest(&self, node: NodeId) -> Option<ReplicaId> {
        self.origins.keys().copied().filter(|replica| replica.node() == node).max()
    }

    /// The newest claim about each origin, to be passed on in heartbeats.
    pub(crate) fn known(&self, now: Time) -> Vec<Known> {
        let known = |(&origin, claims): (&ReplicaId, &Claims)| {
            let (seq, at) = claims.newest?;
            // Round up: a claim that is passed on must not seem younger than it is.
            Some(Known { origin, seq, age_ms: now.saturating_sub(at).as_millis() as u64 + 1 })
        };
        self.origins.iter().filter_map(known).collect()
    }
}

/// Our heartbeats that one peer may still echo, and the peer's last heartbeat, which we echo.
#[derive(Debug, Default)]
pub(crate) struct Echoes {
    sent: VecDeque<u64>,
    heard: Option<(u64, Time)>,
}

impl Echoes {
    /// The heartbeat of a message that leaves now, while our wall clock shows `wall_ms`; 0: not given.
    pub(crate) fn next(&mut self, now: Time, wall_ms: u64) -> HeartbeatTimes {
        let now_ns = now.as_nanos() as u64;
        // Messages in quick succession share a time stamp, so that the queue covers the same period however many are
        // sent. An echo of the first such message is as good, because the time for which the peer held it counts from
        // then.
        let shared = self.sent.back().copied().filter(|last| now_ns.saturating_sub(*last) < SHARED_WITHIN_NS);
        let sent_ns = shared.unwrap_or_else(|| {
            if self.sent.len() >= SENT_MAX {
                self.sent.pop_front();
            }
            self.sent.push_back(now_ns);
            now_ns
        });
        let echo = self.heard.map(|(theirs, at)| (theirs, now.saturating_sub(at).as_nanos() as u64));
        HeartbeatTimes { sent_ns, echo, wall_ms, standing: None }
    }

    /// Takes a peer's heartbeat. Returns a moment of our own clock at or before which the peer made the message.
    pub(crate) fn heard(&mut self, now: Time, heartbeat: &HeartbeatTimes) -> Option<Time> {
        // A late or doubled message must not make the next echo older than it is. But a restarted peer begins with a
        // lower time. So a time stamp that no higher one follows for a while belongs to an earlier run of the peer. An
        // echo is true in either case.
        let overtaken =
            |(theirs, at): (u64, Time)| theirs < heartbeat.sent_ns || now.saturating_sub(at) > EARLIER_LIFE_AFTER;
        if self.heard.is_none_or(overtaken) {
            self.heard = Some((heartbeat.sent_ns, now));
        }
        let (ours, held_ns) = heartbeat.echo?;
        // An echo of an earlier run of this node says nothing about this run's clock.
        if self.sent.binary_search(&ours).is_err() {
            return None;
        }
        let made_at = Time::from_nanos(ours.saturating_add(held_ns));
        (made_at <= now).then(|| made_at.saturating_sub(CLOCK_RATE_SLACK))
    }
}

/// A node that restarts is usually heard again sooner.
pub(crate) const SILENT_FOR: Time = Time::from_secs(3);
/// Longer than it takes until a node that is back has been heard by all others, directly or by way of its neighbours.
const ABSENT_UNTIL: Time = Time::from_secs(1);
/// Most claims kept ahead of the applied sequence.
const AHEAD_MAX: usize = 64;
/// Most time stamps that a peer may still echo: they cover at least half a minute, at any message rate. 4 KiB for each
/// peer.
const SENT_MAX: usize = 512;
/// A tenth of the time after which a peer takes a time stamp that does not grow for one of an earlier run.
const SHARED_WITHIN_NS: u64 = 100_000_000;
/// No higher time stamp for this long, several heartbeats: the peer was restarted, or its clock was set back.
const EARLIER_LIFE_AFTER: Time = Time::from_millis(1000);
/// Two clocks that run apart by 200 parts in a million differ by this much over five seconds of holding a message.
const CLOCK_RATE_SLACK: Time = Time::from_millis(1);

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::{Echoes, Freshness, HeartbeatTimes};
    use crate::Time;
    use lc_core::{ReplicaId, VersionVector};

    const MS: fn(u64) -> Time = Time::from_millis;

    #[test]
    fn an_origin_is_as_old_as_the_last_claim_that_is_wholly_applied() {
        let (mut fresh, tokyo) = (Freshness::default(), ReplicaId(3));
        let mut applied = VersionVector::new();
        assert_eq!(fresh.complete_until(tokyo), None);
        fresh.claim(tokyo, 0, MS(100), &applied);
        fresh.claim(tokyo, 5, MS(200), &applied);
        fresh.claim(tokyo, 5, MS(300), &applied);
        fresh.claim(tokyo, 9, MS(400), &applied);
        assert_eq!(fresh.complete_until(tokyo), Some(MS(100)));
        applied.raise(tokyo, 7);
        fresh.advance(&applied);
        assert_eq!(fresh.complete_until(tokyo), Some(MS(300)));
        applied.raise(tokyo, 9);
        fresh.advance(&applied);
        assert_eq!(fresh.complete_until(tokyo), Some(MS(400)));
    }

    #[test]
    fn a_late_heartbeat_makes_nothing_younger() {
        let (mut paris, mut tokyo) = (Echoes::default(), Echoes::default());
        let sent = paris.next(MS(1000), 0);
        // Tokyo's clock has nothing to do with ours; it holds the echo for 40 ms.
        tokyo.heard(MS(77_000), &sent);
        let answer = tokyo.next(MS(77_040), 0);
        let made_at = paris.heard(MS(1300), &answer).expect("it echoes ours");
        assert_eq!(made_at, MS(1039));
        // The same message, doubled and much later, yields the same moment.
        assert_eq!(paris.heard(MS(9000), &answer), Some(MS(1039)));
        // An echo of a heartbeat from another run yields nothing.
        assert_eq!(
            paris.heard(MS(9000), &HeartbeatTimes { sent_ns: 1, echo: Some((123, 0)), ..HeartbeatTimes::default() }),
            None
        );
    }

    #[test]
    fn an_echo_is_known_however_many_messages_left_since() {
        let (mut paris, mut tokyo) = (Echoes::default(), Echoes::default());
        let (way, mut to_tokyo, mut to_paris) = (MS(75), VecDeque::new(), VecDeque::new());
        let mut ages = Vec::new();
        // Five syncs in a millisecond, for two seconds; each is told, and tokyo answers each.
        for fifth in 0..10_000 {
            let now = Time::from_micros(200 * fifth);
            to_tokyo.push_back((now + way, paris.next(now, 0)));
            while to_tokyo.front().is_some_and(|(at, _)| *at <= now) {
                let (_, heartbeat) = to_tokyo.pop_front().expect("looked at");
                tokyo.heard(now, &heartbeat);
                to_paris.push_back((now + way, tokyo.next(now, 0)));
            }
            while to_paris.front().is_some_and(|(at, _)| *at <= now) {
                let (_, heartbeat) = to_paris.pop_front().expect("looked at");
                ages.push(now - paris.heard(now, &heartbeat).expect("paris knows its own times"));
            }
        }
        assert!(ages.len() > 9000 && ages.iter().all(|age| (way * 2..=way * 2 + MS(2)).contains(age)));
    }

    #[test]
    fn a_peer_that_restarted_is_echoed_although_its_clock_began_at_zero() {
        let (mut earlier, mut paris, mut tokyo) = (Echoes::default(), Echoes::default(), Echoes::default());
        tokyo.heard(MS(500), &earlier.next(MS(70_000), 0));
        for beat in 0..6 {
            tokyo.heard(MS(700 + 250 * beat), &paris.next(MS(100 + 250 * beat), 0));
        }
        let answer = tokyo.next(MS(1_990), 0);
        assert_eq!(paris.heard(MS(1_500), &answer), Some(MS(1_389)));
    }
}
