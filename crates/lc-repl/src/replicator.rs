//! Determines which messages go to which peer, and which entries may be applied.

mod backpressure;
mod relay;
mod remote;
mod routes;
mod silence;
mod slow_links;
mod sources;
mod standing;
mod step;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Dot, Hlc, NodeId, ReplicaId, VersionVector};

use crate::Time;
use crate::freshness::{Freshness, HeartbeatTimes, Known};
use crate::inbox::{Arrival, Inbox};
use crate::message::{JournalState, Message, Shared};
use crate::peer::{Peer, PeerView, Reception};
use crate::schedule::is_due;
use crate::stream::Stream;
use crate::watermarks::{Settled, Watermark, Watermarks};

use backpressure::Dropped;
use relay::Gap;
pub use remote::Report;
use routes::Routes;
pub use slow_links::LinkBacklog;
pub use sources::{Lacks, Told};
pub use standing::Standing;
use standing::Standings;
pub use step::{Alarm, Digests, Input, Log, Output, Settings};

/// The replication state of one replica.
#[derive(Debug)]
pub struct Replicator<P> {
    me: ReplicaId,
    settings: Settings,
    applied: VersionVector,
    durable: VersionVector,
    inbox: Inbox<P>,
    /// Whether the last delivery from the inbox stopped at its limit.
    has_ready: bool,
    peers: BTreeMap<NodeId, Peer>,
    routes: Routes,
    gaps: BTreeMap<ReplicaId, Gap>,
    dropped: BTreeMap<ReplicaId, Dropped>,
    /// When the oldest entry became durable that peers have not been told of.
    untold_since: Option<Time>,
    /// The digests at the last tick, and the version vector at which they were taken.
    digest_now: Option<(VersionVector, Digests)>,
    freshness: Freshness,
    standings: Standings,
    watermarks: Watermarks,
    /// This replica's own watermark.
    watermark: Watermark,
    /// Own entries up to this sequence are sent as urgent.
    hurried: u64,
    /// A peer wants to be told at once when entries become durable.
    tell_at_once: bool,
    hlc_now: Hlc,
    /// The placement version that this replica follows: parts of entries that it withholds from this region are missing
    /// here.
    placement: u64,
    /// Peers that report an older placement version get no entries.
    placement_required: u64,
    journal: JournalState,
    /// The time of the first tick.
    began: Option<Time>,
    /// On a remote node, the round trip to its peers; zero on other nodes.
    round_trip: Time,
}

impl<P> Replicator<P> {
    /// A replica with the entries in `applied`, all of them durable.
    pub fn new(me: ReplicaId, applied: VersionVector, settings: Settings) -> Replicator<P> {
        Replicator {
            me,
            settings,
            durable: applied.clone(),
            applied,
            inbox: Inbox::new(settings.inbox_bytes),
            has_ready: false,
            peers: BTreeMap::new(),
            routes: Routes::default(),
            gaps: BTreeMap::new(),
            dropped: BTreeMap::new(),
            untold_since: None,
            digest_now: None,
            freshness: Freshness::default(),
            standings: Standings::default(),
            watermarks: Watermarks::default(),
            watermark: Watermark::unknown(me),
            hurried: 0,
            tell_at_once: false,
            hlc_now: Hlc::default(),
            placement: 0,
            placement_required: 0,
            journal: JournalState::default(),
            began: None,
            round_trip: Time::ZERO,
        }
    }

    /// The version vector of the entries applied here.
    pub fn applied(&self) -> &VersionVector {
        &self.applied
    }

    /// The version vector of the entries durable here.
    pub fn durable(&self) -> &VersionVector {
        &self.durable
    }

    /// Bytes of entries that wait for their dependencies.
    pub fn inbox_bytes(&self) -> usize {
        self.inbox.bytes()
    }

    /// How long ago this replica last had every write that `node` had acknowledged by then; `None`: unknown. Never too
    /// low, whatever the clocks say; up to a round trip too high.
    pub fn staleness(&self, now: Time, node: NodeId) -> Option<Time> {
        if node == self.me.node() {
            return Some(Time::ZERO);
        }
        self.freshness.complete_until(self.freshness.latest(node)?).map(|at| now.saturating_sub(at))
    }

    /// Promises that every later decision of this replica treats keys that end up to this moment, Unix ms, as ended. 0:
    /// no promise, because the clock is not reliable enough.
    pub fn set_ended(&mut self, ended_ms: u64) {
        self.watermark = Watermark { origin: self.me, seq: self.applied.get(self.me), ended_ms };
    }

    /// Suspends the promise of the last [`Replicator::set_ended`] until the next one, because a write that began earlier
    /// is not committed yet. Peers keep the promise that they had before.
    pub fn suspend_ended(&mut self) {
        // A watermark counts once its sequence number is applied, or is replaced by the next watermark.
        self.watermark.seq = u64::MAX;
    }

    /// The moment up to which keys have ended for every replica, so that no write can arrive any more that prolongs
    /// such a key. `nodes` must be all nodes beside this one. `None`: unknown.
    pub fn ended_everywhere(&self, nodes: impl Iterator<Item = NodeId>) -> Option<Settled> {
        let (mut settled, mut present) = (Settled { ended_ms: u64::MAX, known: self.applied.clone() }, Vec::new());
        for node in nodes {
            // After a node has lost its data, it continues as a new replica.
            let replica = self.watermarks.replicas().rev().find(|replica| replica.node() == node)?;
            settled = self.watermarks.settled(settled, replica);
            present.push(replica);
        }
        // Replicas that commit nothing more send no watermarks either. Their last entries may still arrive from other
        // replicas.
        let lacks = |(origin, seq): (ReplicaId, u64)| {
            origin != self.me && seq > self.applied.get(origin) && !present.contains(&origin)
        };
        let lacks_of_gone = self.peers.values().any(|peer| peer.have.iter().any(lacks));
        (settled.ended_ms > 0 && !lacks_of_gone).then_some(settled)
    }

    /// Whether any peer in reach has an entry of one of these nodes that is not applied here.
    pub fn lacks_of(&self, nodes: &[NodeId]) -> bool {
        self.lacks_any(|origin| nodes.contains(&origin.node()))
    }

    /// Whether any peer in reach has an entry of one of these replicas that is not applied here.
    pub fn lacks_any(&self, is_wanted: impl Fn(ReplicaId) -> bool) -> bool {
        let lacks = |(origin, seq): (ReplicaId, u64)| is_wanted(origin) && seq > self.applied.get(origin);
        self.counted().any(|(_, peer)| peer.up && peer.have.iter().any(lacks))
    }

    /// The round trip to a peer, as its link measured it.
    pub fn rtt(&self, node: NodeId) -> Option<Time> {
        self.peers.get(&node).map(|peer| peer.rtt)
    }

    /// Whether a peer wants to be told at once when entries become durable.
    pub fn is_hurried(&self) -> bool {
        self.tell_at_once
    }

    /// Continues as another replica, which has committed nothing yet. Peers are greeted again.
    pub fn begin_incarnation(&mut self, me: ReplicaId) {
        self.me = me;
        self.watermark = Watermark::unknown(me);
        self.hurried = 0;
        for peer in self.peers.values_mut() {
            peer.greeted = false;
            peer.told_at = Time::ZERO;
            peer.reception = Reception::default();
            peer.streams.clear();
        }
    }

    /// Sets the placement version that this replica follows, for its next messages.
    pub fn set_placement(&mut self, version: u64) {
        if std::mem::replace(&mut self.placement, version) != version {
            self.peers.values_mut().flat_map(|peer| peer.streams.values_mut()).for_each(Stream::reset_backoff);
            self.request_relayed_again();
            if self.placement_required > 0 {
                // Peers withhold their entries until the next heartbeat, so it is due now.
                self.peers.values_mut().for_each(|peer| peer.told_at = Time::ZERO);
            }
        }
    }

    /// Sends no entries to a peer until it reports this placement version or a later one.
    pub fn require_placement(&mut self, version: u64) {
        self.placement_required = version;
    }

    /// Sets the journal state that peers are told. The start or end of a pause is sent soon.
    pub fn set_journal(&mut self, now: Time, journal: JournalState) {
        if self.journal.paused != journal.paused {
            // Make a heartbeat due at the next tick.
            self.peers.values_mut().for_each(|peer| peer.told_at = now.saturating_sub(self.settings.heartbeat));
        }
        self.journal = journal;
    }

    /// Whether a peer is connected and has reported its version vector.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.up && peer.greeted)
    }

    /// Whether waiting entries may be ready, which [`Input::Deliver`] applies.
    pub fn has_ready(&self) -> bool {
        self.has_ready
    }

    /// Drops waiting entries for which `keep` is false. Peers send them again.
    pub fn retain_waiting(&mut self, keep: impl Fn(&P) -> bool) {
        self.inbox.retain(keep);
    }

    /// Forgets a node that is no peer any more.
    pub fn forget(&mut self, node: NodeId) {
        self.peers.remove(&node);
    }

    /// The replica that a peer has reported, and the round trip to the peer while it is connected.
    pub fn link_to(&self, node: NodeId) -> (Option<ReplicaId>, Option<Time>) {
        self.peers.get(&node).map_or((None, None), |peer| (peer.replica, (peer.up && peer.greeted).then_some(peer.rtt)))
    }

    /// Whether a peer's last report says that its disk takes no writes.
    pub fn is_read_only(&self, node: NodeId) -> bool {
        self.peers.get(&node).and_then(|peer| peer.journal.as_ref()).is_some_and(|journal| journal.is_read_only)
    }

    /// The journal state that peers are told.
    pub fn journal(&self) -> &JournalState {
        &self.journal
    }

    /// The peers that are not remote, as far as they have been heard.
    pub fn peers(&self) -> impl Iterator<Item = (NodeId, PeerView)> + '_ {
        self.counted().map(|(&node, peer)| (node, peer.view()))
    }

    /// This replica committed an entry and applied it. Not a [`Replicator::step`]: it happens at every write, and nothing
    /// follows from it before the entry is durable.
    pub fn note_executed(&mut self, dot: Dot) {
        self.applied.raise(dot.replica, dot.seq);
    }

    /// Advances by one input. Never blocks; `now` is the only time it knows.
    pub fn step(&mut self, now: Time, input: Input<P>, log: &dyn Log, out: &mut Vec<Output<P>>) {
        match input {
            Input::Up { peer, rtt } => self.on_up(now, peer, rtt, out),
            Input::Down { peer } => self.on_down(peer),
            Input::Message { peer, message } => self.on_message(now, peer, message, log, out),
            Input::Entries { peer, arrivals, urgent } => {
                self.tell_at_once |= urgent;
                self.on_entries(now, peer, arrivals, out);
            }
            Input::Deliver => self.deliver(0, out),
            Input::Resume => self.request_dropped(out),
            Input::Hurry { seq } => self.hurried = self.hurried.max(seq),
            Input::Help { peer, has } => self.on_help(now, peer, &has, log, out),
            Input::Adopted { applied } => self.on_adopted(now, &applied, log, out),
            Input::Durable { durable } => self.on_durable(now, durable, log, out),
            Input::Tick { hlc, wall_ms, digests } => self.on_tick(now, (hlc, wall_ms), digests, log, out),
        }
    }

    fn on_up(&mut self, now: Time, node: NodeId, rtt: Time, out: &mut Vec<Output<P>>) {
        let peer = self.peers.entry(node).or_default();
        peer.up = true;
        peer.greeted = false;
        peer.rtt = rtt;
        peer.streams.clear();
        peer.told_at = now;
        let message = hello(self.me, &self.durable, self.placement, &self.journal);
        out.push(Output::Send { to: node, message });
    }

    fn on_down(&mut self, node: NodeId) {
        let peer = self.peers.entry(node).or_default();
        peer.up = false;
        peer.greeted = false;
        peer.streams.clear();
    }

    fn on_message(&mut self, now: Time, from: NodeId, message: Message, log: &dyn Log, out: &mut Vec<Output<P>>) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        peer.heard_at = Some(now);
        match message {
            Message::Hello { replica, durable, placement, journal } => {
                peer.placement = peer.placement.max(placement);
                peer.told_journal(journal, placement);
                self.greet(now, from, replica, &durable, out);
            }
            Message::Have { replica, durable, placement, journal, applied, hlc, heartbeat, known, watermarks } => {
                peer.placement = peer.placement.max(placement);
                let beat = journal.is_some();
                if journal.is_some() {
                    peer.told_journal(journal, placement);
                }
                peer.hlc = peer.hlc.max(hlc);
                if beat {
                    let silent = || Watermark::guessed(replica, &durable, heartbeat.wall_ms);
                    self.on_watermarks(replica, &durable, if watermarks.is_empty() { silent() } else { watermarks });
                }
                let Some(peer) = self.peers.get_mut(&from) else { return };
                if let Some(made_at) = peer.echoes.heard(now, &heartbeat) {
                    peer.beat_at = if beat { peer.beat_at.max(Some(made_at)) } else { peer.beat_at };
                    if heartbeat.wall_ms > 0 {
                        let way_max = now.saturating_sub(made_at);
                        out.push(Output::Clock { peer: from, wall_ms: heartbeat.wall_ms, way_max });
                    }
                    self.standings.heard(from, made_at, heartbeat.standing);
                    self.freshness.told(now, replica, durable.get(replica), made_at, &self.applied);
                    for Known { origin, seq, age_ms } in known.into_iter().filter(|known| known.origin != self.me) {
                        let at = made_at.saturating_sub(Time::from_millis(age_ms));
                        self.freshness.told(now, origin, seq, at, &self.applied);
                    }
                }
                let near = self.routes.is_neighbour(from);
                for (&origin, stream) in &mut peer.streams {
                    let more = stream.on_acked(now, durable.get(origin));
                    // A neighbour that is catching up need not ask for each part.
                    if near && more && stream.acked < self.durable.get(origin) {
                        stream.until = stream.until.map(|_| now + LEASE);
                    }
                }
                // The message serves as a hello, because the hello may have been lost.
                self.greet(now, from, replica, &durable, out);
                self.check_digest(from, applied, out);
            }
            Message::Want { origin, after } => {
                // The peer had applied more when it sent an earlier request, and lost those entries in a crash.
                let relayed = origin != self.me || self.routes.is_shared(from);
                let relayed = peer.streams.get_mut(&origin).filter(|_| relayed);
                if let Some(stream) = relayed.filter(|stream| after < stream.acked) {
                    stream.go_back(now, after);
                }
                self.relay(now, from, origin, after);
            }
            Message::Resend { origin, after } => {
                if let Some(stream) = peer.streams.get_mut(&origin) {
                    stream.resend(now, after);
                }
            }
            // Entries arrive decoded, as `Input::Entries`.
            Message::Entries { .. } => {}
        }
        self.pump(now, from, log, out);
    }

    fn on_watermarks(&mut self, from: ReplicaId, durable: &VersionVector, watermarks: Vec<Watermark>) {
        for mark in watermarks.into_iter().filter(|mark| mark.origin != self.me) {
            match mark.origin == from {
                true => self.watermarks.told(mark, durable, &self.applied),
                false => self.watermarks.forwarded(mark, &self.applied),
            }
        }
    }

    fn greet(
        &mut self,
        now: Time,
        from: NodeId,
        replica: ReplicaId,
        durable: &VersionVector,
        out: &mut Vec<Output<P>>,
    ) {
        let (theirs, ours) = (durable.get(self.me), self.applied.get(self.me));
        if theirs > ours {
            out.push(Output::Alarm(Alarm::StaleData { peer: from, theirs, ours }));
        }
        let Some(peer) = self.peers.get_mut(&from) else { return };
        peer.replica = Some(replica);
        peer.have.merge(durable);
        peer.reception.told(theirs);
        // Only the first greeting of a connection starts the stream; a late greeting of an earlier connection changes
        // nothing.
        if !std::mem::replace(&mut peer.greeted, true) {
            peer.reception = Reception::new(theirs, ours);
            peer.streams.insert(self.me, Stream::new(theirs, None, now));
            self.choose_receivers(now);
        }
    }

    /// Sends a peer an origin's entries until the lease ends, unless they have a standing stream.
    fn relay(&mut self, now: Time, to: NodeId, origin: ReplicaId, after: u64) {
        let lease = now + LEASE;
        let Some(peer) = self.peers.get_mut(&to).filter(|peer| peer.greeted) else { return };
        let stream = peer.streams.entry(origin).or_insert_with(|| Stream::new(after, Some(lease), now));
        if let Some(until) = &mut stream.until {
            *until = lease;
            stream.on_acked(now, after);
        }
    }

    /// Streams every entry that a peer lacks, of every origin, until the lease ends. `has` may hold for some keys only,
    /// if the peer got records of them. So the streams begin after the version vector that the peer has reported;
    /// otherwise the entries in between would never be sent.
    fn on_help(&mut self, now: Time, to: NodeId, has: &VersionVector, log: &dyn Log, out: &mut Vec<Output<P>>) {
        let Some(peer) = self.peers.get(&to) else { return };
        let lacks = |&(origin, seq): &(ReplicaId, u64)| origin.node() != to && has.get(origin) < seq;
        let lacking = self.durable.iter().filter(lacks).map(|(origin, _)| (origin, peer.have.get(origin)));
        for (origin, after) in lacking.collect::<Vec<_>>() {
            self.relay(now, to, origin, after);
        }
        self.pump(now, to, log, out);
    }

    /// Checks that equal version vectors come with equal digests. Reports only changes of the result.
    fn check_digest(&mut self, from: NodeId, theirs: Option<Shared>, out: &mut Vec<Output<P>>) {
        if let (Some(theirs), Some((ours_at, ours))) = (theirs, &self.digest_now)
            && theirs.at == *ours_at
            && theirs.placement == ours.placement
            && let Some(digest) = ours.with(from)
            && let Some(peer) = self.peers.get_mut(&from)
        {
            let agreed = peer.agrees.replace(digest == theirs.digest);
            match (agreed, digest == theirs.digest) {
                (Some(true) | None, false) => out.push(Output::Alarm(Alarm::Diverged { peer: from, at: theirs.at })),
                (Some(false), true) => out.push(Output::Agreed { peer: from }),
                _ => {}
            }
        }
    }

    fn on_entries(&mut self, now: Time, from: NodeId, arrivals: Vec<Arrival<P>>, out: &mut Vec<Output<P>>) {
        if let Some(peer) = self.peers.get_mut(&from) {
            (peer.heard_at, peer.entries_at) = (Some(now), Some(now));
        }
        if let Some(last) = arrivals.last() {
            self.forward(now, from, last.dot.replica);
        }
        let count = arrivals.len();
        out.reserve(count);
        for arrival in arrivals.into_iter().filter(|arrival| arrival.dot.replica != self.me) {
            if self.inbox.can_bypass(&arrival, &self.applied) {
                self.applied.raise(arrival.dot.replica, arrival.dot.seq);
                out.push(Output::Apply(arrival));
            } else if let Err(forked) = self.inbox.offer(arrival, &self.applied) {
                let crate::inbox::Forked { dot, prev_seq, applied_seq } = forked;
                out.push(Output::Alarm(Alarm::Forked { dot, prev_seq, applied_seq }));
            }
        }
        // The caller passes no entries while it must not apply any.
        if count > 0 || !self.has_ready {
            self.deliver(count, out);
        }
    }

    fn on_durable(&mut self, now: Time, durable: VersionVector, log: &dyn Log, out: &mut Vec<Output<P>>) {
        let others = durable.iter().any(|(replica, seq)| replica != self.me && seq > self.durable.get(replica));
        if others && self.untold_since.is_none() {
            self.untold_since = Some(now);
        }
        self.durable.merge(&durable);
        self.pump_all(now, log, out);
        if others && std::mem::take(&mut self.tell_at_once) {
            self.untold_since = None;
            self.tell_all(now, out);
        }
    }

    fn on_adopted(&mut self, now: Time, applied: &VersionVector, log: &dyn Log, out: &mut Vec<Output<P>>) {
        self.applied.merge(applied);
        self.durable.merge(applied);
        self.untold_since = self.untold_since.or(Some(now));
        self.deliver(0, out);
        self.pump_all(now, log, out);
    }

    /// Applies more entries than have just `arrived`, so that the inbox drains under any load.
    fn deliver(&mut self, arrived: usize, out: &mut Vec<Output<P>>) {
        let (mut ready, max) = (Vec::new(), arrived + self.settings.deliver_max);
        self.inbox.deliver(&mut self.applied, max, &mut ready);
        self.has_ready = ready.len() == max;
        self.freshness.advance(&self.applied);
        self.watermarks.advance(&self.applied);
        out.extend(ready.into_iter().map(Output::Apply));
    }

    /// Tells all peers the durable version vector, without waiting for the next tick.
    fn tell_all(&mut self, now: Time, out: &mut Vec<Output<P>>) {
        let tells = |to: &NodeId, peer: &Peer| peer.up && peer.greeted && self.routes.tells_at_once(now, *to, peer);
        for (&to, peer) in self.peers.iter_mut().filter(|(to, peer)| tells(to, peer)) {
            // The wall clock is known at ticks only.
            let (durable, heartbeat) = (self.durable.clone(), peer.echoes.next(now, 0));
            let message = Message::Have {
                replica: self.me,
                durable,
                placement: self.placement,
                journal: None,
                applied: None,
                hlc: self.hlc_now,
                heartbeat,
                known: Vec::new(),
                watermarks: Vec::new(),
            };
            out.push(Output::Send { to, message });
        }
    }

    fn on_tick(
        &mut self,
        now: Time,
        (hlc, wall_ms): (Hlc, u64),
        digests: Digests,
        log: &dyn Log,
        out: &mut Vec<Output<P>>,
    ) {
        self.began = self.began.or(Some(now));
        self.note_absent(now);
        self.tell(now, (hlc, wall_ms), &digests, out);
        self.digest_now = Some((self.applied.clone(), digests));
        self.hlc_now = hlc;
        self.ask(now, out);
        for peer in self.peers.values_mut() {
            let timeout = (peer.rtt * 4).max(TIMEOUT_MIN);
            peer.streams.retain(|_, stream| stream.until.is_none_or(|until| until > now));
            for (&origin, stream) in &mut peer.streams {
                if stream.check_stall(now, timeout) && origin == self.me {
                    peer.reception.stall(self.durable.get(origin));
                }
            }
        }
        self.choose_receivers(now);
        self.pump_all(now, log, out);
    }

    /// Tells peers the durable version vector: soon after it grew, and as a heartbeat.
    fn tell(&mut self, now: Time, (hlc, wall_ms): (Hlc, u64), digests: &Digests, out: &mut Vec<Output<P>>) {
        let grown =
            self.untold_since.is_some_and(|since| now.saturating_sub(since) >= self.settings.acknowledge_within);
        if grown {
            self.untold_since = None;
        }
        for (&to, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.up) {
            let beat = is_due(peer.told_at, now, self.settings.heartbeat);
            if !peer.greeted && beat {
                // The hello or its answer may have been lost, so repeat it.
                let message = hello(self.me, &self.durable, self.placement, &self.journal);
                out.push(Output::Send { to, message });
                peer.told_at = now;
                continue;
            }
            if beat || grown && self.routes.acknowledges(now, to, peer) {
                peer.acknowledged_at = now;
                let shared = |digest| Shared { at: self.applied.clone(), digest, placement: digests.placement };
                let applied = if beat { digests.with(to).map(shared) } else { None };
                let known = if beat { self.freshness.known(now) } else { Vec::new() };
                let standing = self.standings.claim(now).filter(|_| beat);
                let (durable, heartbeat) =
                    (self.durable.clone(), HeartbeatTimes { standing, ..peer.echoes.next(now, wall_ms) });
                let placement = self.placement;
                let journal = beat.then(|| self.journal.clone());
                let watermarks = if beat { self.watermarks.beside(self.watermark) } else { Vec::new() };
                let replica = self.me;
                let message =
                    Message::Have { replica, durable, placement, journal, applied, hlc, heartbeat, known, watermarks };
                out.push(Output::Send { to, message });
            }
            if beat {
                peer.told_at = now;
            }
        }
    }

    fn pump_all(&mut self, now: Time, log: &dyn Log, out: &mut Vec<Output<P>>) {
        let mut last: Option<Batch> = None;
        for (&to, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.placement >= self.placement_required) {
            pump_peer(&self.durable, &self.settings, (self.me, self.hurried), now, to, peer, log, &mut last, out);
        }
    }

    fn pump(&mut self, now: Time, to: NodeId, log: &dyn Log, out: &mut Vec<Output<P>>) {
        if let Some(peer) = self.peers.get_mut(&to).filter(|peer| peer.placement >= self.placement_required) {
            pump_peer(&self.durable, &self.settings, (self.me, self.hurried), now, to, peer, log, &mut None, out);
        }
    }
}

fn hello(replica: ReplicaId, durable: &VersionVector, placement: u64, journal: &JournalState) -> Message {
    Message::Hello { replica, durable: durable.clone(), placement, journal: Some(journal.clone()) }
}

/// Entries read for one peer, kept for the next peer whose stream is at the same position.
struct Batch {
    audience: u32,
    origin: ReplicaId,
    after: u64,
    last: u64,
    bytes: usize,
    entries: Arc<[Bytes]>,
}

impl Batch {
    fn read(
        log: &dyn Log,
        to: NodeId,
        origin: ReplicaId,
        (after, limit): (u64, u64),
        max_bytes: usize,
    ) -> Option<Batch> {
        let mut read = log.read(to, origin, after, max_bytes);
        read.truncate(read.partition_point(|(seq, _)| *seq <= limit));
        let last = read.last()?.0;
        let bytes = read.iter().map(|(_, entry)| entry.len()).sum();
        Some(Batch {
            audience: log.audience(to),
            origin,
            after,
            last,
            bytes,
            entries: read.into_iter().map(|(_, entry)| entry).collect(),
        })
    }
}

/// Sends the entries that the peer lacks, stream by stream, as far as their windows allow.
#[allow(clippy::too_many_arguments, reason = "the disjoint parts of a replicator that one peer needs")]
fn pump_peer<P>(
    durable: &VersionVector,
    settings: &Settings,
    (me, hurried): (ReplicaId, u64),
    now: Time,
    to: NodeId,
    peer: &mut Peer,
    log: &dyn Log,
    last: &mut Option<Batch>,
    out: &mut Vec<Output<P>>,
) {
    if !peer.up || !peer.greeted || peer.journal.as_ref().is_some_and(|journal| journal.paused) {
        return;
    }
    let audience = log.audience(to);
    for (&origin, stream) in &mut peer.streams {
        let limit = peer.limits.get(&origin).copied().unwrap_or(u64::MAX);
        while stream.sent < durable.get(origin).min(limit) && stream.may_send(settings.window_bytes) {
            let fits = |batch: &Batch| {
                batch.origin == origin
                    && batch.after == stream.sent
                    && batch.audience == audience
                    && batch.last <= limit
            };
            if !last.as_ref().is_some_and(fits) {
                *last = Batch::read(log, to, origin, (stream.sent, limit), settings.batch_bytes);
            }
            let Some(batch) = last else { break };
            // Only batches that begin at or before the last hurried entry are urgent. Acknowledgements of later ones
            // can wait for a tick.
            let urgent = origin == me && stream.sent < hurried;
            stream.on_sent(now, batch.last, batch.bytes);
            out.push(Output::Send { to, message: Message::Entries { entries: batch.entries.clone(), urgent } });
        }
    }
}

/// How long a relayed stream runs unless the request is repeated.
const LEASE: Time = Time::from_millis(1500);
/// Shortest time before unacknowledged entries are sent again.
const TIMEOUT_MIN: Time = Time::from_millis(1000);
