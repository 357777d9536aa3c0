//! Commands that need more than this node has: they wait for missing writes, merge the records of several regions, or
//! let another region answer. Every wait has a timeout.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Level, NodeId, VersionVector};
use lc_crdt::{JoinedKeys, KeyRows, ReadError};
use lc_db::{Again, Beyond, ReadRequirement, Reply, is_among};
use lc_policy::{Ack, Tables};
use lc_repl::{Input, Replicator, Time};

use crate::Settings;
use crate::member::failover::heartbeats::Delays;
use crate::member::slices::batches::Received;
use crate::member::storage::records::Records;
use crate::member::{Member, Outgoing, UnreplicatedTable};
use crate::wire::{self, Answer, Ask};

/// Identifies a pending request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Ticket(pub u64);

/// How a request ended.
pub enum Settled {
    /// Everything that the command needs is here: run it.
    Here(Delivered),
    /// Run the command over these records.
    Merged(Box<JoinedKeys>, Delivered),
    /// Another region ran the command.
    Answered(Reply, Delivered),
    /// Enough regions have acknowledged the write.
    Held(Delivered),
    /// Too few regions acknowledged the write in time: the error, and the regions that did.
    NotHeld(lc_db::Error, Delivered),
    /// Another node has reported its unreplicated writes.
    Unreplicated(Vec<UnreplicatedTable>),
    /// The command's requirements could not be met in time.
    Failed(lc_db::Error),
}

/// How a request was settled, for its receipt and its session.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Delivered {
    /// For an acknowledged write, the number of regions that have it, or of zones with `ack=zones(n)`. For merged
    /// records, the number of regions that sent theirs.
    pub copies: usize,
    /// The other nodes that took part; for an acknowledged write, all nodes that have it.
    pub regions: Vec<NodeId>,
    /// Bytes of frames between regions.
    pub wan_bytes: u64,
    /// How long the request waited.
    pub waited: Time,
    /// The merged vectors of the other regions when they answered: the session was shown some of these writes.
    pub seen: VersionVector,
    /// Why this region did not answer from its own data.
    pub fallback: Option<String>,
    /// How old the answer may be, if it came from another region and that is known.
    pub staleness: Option<Time>,
    /// For a forwarded write, the `ack` setting with which it was acknowledged.
    pub write_ack: Option<Ack>,
    /// For a write that this node executes after a failover, its outcome at the previous primary.
    pub again: Option<Box<Again>>,
    /// The keys that a primary has looked up for it.
    pub lookups: lc_db::Lookups,
}

/// Requests that wait, and settled ones that were not fetched yet.
#[derive(Default)]
pub(crate) struct Requests {
    /// The number before the first request. It is random, so it also identifies this process.
    begin: u64,
    last: u64,
    pending: BTreeMap<Ticket, Pending>,
    /// Requests about another node's own state, and the node that each was sent to.
    pub(crate) questions: BTreeMap<Ticket, NodeId>,
    settled: Vec<(Ticket, Settled)>,
}

struct Pending {
    requirement: ReadRequirement,
    since: Time,
    /// When the wait for missing writes ends. The request as a whole ends at `give_up_at`.
    wait_until: Time,
    give_up_at: Time,
    asked: Vec<(NodeId, Time)>,
    refused: Vec<(NodeId, String)>,
    sides: BTreeMap<NodeId, Side>,
    delivered: Delivered,
}

struct Side {
    applied: VersionVector,
    /// One for each key. Empty if the keys are too large to merge, or a long write is being applied to them.
    rows: Vec<KeyRows>,
}

/// The next step for a pending request.
#[allow(clippy::large_enum_variant, reason = "a step lives for one turn of a loop and is never kept")]
enum Step {
    Wait,
    Settle(Settled),
    Ask(NodeId),
}

impl Requests {
    /// Numbers requests from a random start, so that a late answer to a request from before a restart matches no new request.
    pub(crate) fn beginning_at(random: u64) -> Requests {
        Requests { begin: random >> 1, last: random >> 1, ..Requests::default() }
    }

    pub(crate) fn ticket(&mut self) -> Ticket {
        self.last += 1;
        Ticket(self.last)
    }

    /// A random number that identifies this process.
    pub(crate) fn begin(&self) -> u64 {
        self.begin
    }

    /// Takes the outcome of one request.
    pub(crate) fn take(&mut self, ticket: Ticket) -> Option<Settled> {
        let place = self.settled.iter().position(|(settled, _)| *settled == ticket)?;
        Some(self.settled.swap_remove(place).1)
    }

    /// Takes the outcomes of the requests that the member itself has made.
    pub(crate) fn take_all(&mut self, is_own: impl Fn(Ticket) -> bool) -> Vec<(Ticket, Settled)> {
        self.settled.extract_if(.., |(ticket, _)| is_own(*ticket)).collect()
    }

    /// Whether [`Requests::take_all`] would return any.
    pub(crate) fn has_settled(&self, is_own: impl Fn(Ticket) -> bool) -> bool {
        self.settled.iter().any(|(ticket, _)| is_own(*ticket))
    }

    /// Extends the timeouts of the pending reads. A read that can ask another node does not wait longer for a blocked one.
    pub(crate) fn delay(&mut self, delays: &Delays) {
        for pending in self.pending.values_mut() {
            pending.wait_until += delays.own;
            pending.give_up_at += delays.with(pending.asked.iter().map(|(node, _)| *node));
            pending.asked.iter_mut().for_each(|(_, at)| *at += delays.own);
        }
    }

    pub(crate) fn settle(&mut self, ticket: Ticket, settled: Settled) {
        self.settled.push((ticket, settled));
    }

    fn send_ask(
        &mut self,
        tables: &Tables,
        replicator: &Replicator<Received>,
        now: Time,
        ticket: Ticket,
        to: NodeId,
        out: &mut Vec<Outgoing>,
    ) {
        let Some(pending) = self.pending.get_mut(&ticket) else { return };
        pending.asked.push((to, now));
        let ask = match &pending.requirement.work {
            Some(work) if pending.requirement.quorum.is_none() => {
                // `covers` lists only what is missing here. The other region must also have what this one has applied.
                let mut covers = pending.requirement.covers.clone();
                covers.merge(replicator.applied());
                let (work, fresh_ms) = (work.clone(), pending.requirement.fresh_ms);
                Ask::Read { work, covers, fresh_ms, placement: tables.placement_version() }
            }
            _ => Ask::Rows { keys: pending.requirement.keys.clone() },
        };
        let frame = wire::encode_ask(ticket.0, &ask);
        pending.delivered.wan_bytes += frame.len() as u64;
        out.push(Outgoing { to, frame, label: ask.label() });
    }
}

impl Pending {
    /// Whether a node has answered, or may still answer. A node that is silent for well over its round trip counts as
    /// failed, even while its link is up.
    fn may_answer_in_time(&self, replicator: &Replicator<Received>, now: Time, node: NodeId) -> bool {
        let Some((_, at)) = self.asked.iter().find(|(asked, _)| *asked == node) else { return true };
        let refused = self.refused.iter().any(|(other, _)| *other == node);
        let timeout = replicator.rtt(node).unwrap_or_default() * 3 / 2 + TIMEOUT_MIN;
        self.sides.contains_key(&node) || !refused && now.saturating_sub(*at) < timeout
    }

    /// The next node to query for its rows, while fewer than `wanted` regions are expected to answer. A region
    /// acknowledges a write once one of its nodes has it, so a region has answered only when all its nodes have. This
    /// region comes first if its own rows count, then the nearest ones. A region is skipped if one of its nodes is
    /// unreachable, refuses, or is silent.
    fn next_for_quorum(
        &self,
        settings: &Settings,
        tables: &Tables,
        replicator: &Replicator<Received>,
        now: Time,
        wanted: usize,
        own_counts: bool,
    ) -> Option<NodeId> {
        let nearest = replicator.nearest();
        let mut regions: Vec<&str> = if own_counts { vec![&settings.region] } else { Vec::new() };
        for &node in &nearest {
            let region = settings.region_of(tables, node);
            if region != settings.region && is_among(&self.requirement.among, region) && !regions.contains(&region) {
                regions.push(region);
            }
        }
        let answers = |node: NodeId| {
            nearest.contains(&node)
                && settings.may_be_asked(tables, node, &self.requirement)
                && self.may_answer_in_time(replicator, now, node)
        };
        let mut hopeful = 0;
        for region in regions {
            if hopeful >= wanted {
                return None;
            }
            let nodes = || settings.peers.iter().filter(|peer| peer.region == region).map(|peer| peer.node);
            if nodes().all(answers) {
                hopeful += 1;
                let next = nodes().find(|&node| !self.asked.iter().any(|(asked, _)| *asked == node));
                if next.is_some() {
                    return next;
                }
            }
        }
        None
    }

    /// The nearest node that can run the command and was not asked yet, unless one is expected to answer.
    fn next_to_ask(
        &self,
        settings: &Settings,
        tables: &Tables,
        replicator: &Replicator<Received>,
        now: Time,
    ) -> Option<NodeId> {
        if self.asked.iter().any(|(node, _)| self.may_answer_in_time(replicator, now, *node)) {
            return None;
        }
        let candidates = match self.requirement.covers.is_empty() {
            true => replicator.nearest(),
            false => replicator.nodes_with(&self.requirement.covers),
        };
        candidates.into_iter().find(|&node| {
            // A region that must not have the keys cannot answer.
            is_among(&self.requirement.among, settings.region_of(tables, node))
                && settings.may_be_asked(tables, node, &self.requirement)
                && !self.asked.iter().any(|(asked, _)| *asked == node)
        })
    }

    /// Merging large collections would block the member. Its own rows are as good, once it has applied everything that
    /// the sides have.
    fn wait_for_sides(&self, settings: &Settings, now: Time, own: Option<&VersionVector>, copies: usize) -> Step {
        if own.is_some_and(|own| self.sides.values().all(|side| own.covers_all(&side.applied))) {
            return Step::Settle(Settled::Here(Delivered { copies, ..self.delivered.clone() }));
        }
        if now < self.wait_until {
            return Step::Wait;
        }
        let (here, waited_ms) = (&settings.region, now.saturating_sub(self.since).as_millis());
        Step::Settle(Settled::Failed(lc_db::Error::Behind(format!(
            "the keys are too large to merge, and {here} has not caught up with the quorum after {waited_ms} ms"
        ))))
    }

    /// The number of regions whose nodes have all sent their records. `own_counts` is true if this node's own rows are complete.
    fn regions_answered(&self, settings: &Settings, tables: &Tables, own_counts: bool) -> usize {
        let here = own_counts.then_some(settings.region.as_str());
        let others = self.sides.keys().map(|&node| settings.region_of(tables, node));
        let regions: BTreeSet<&str> = others.filter(|region| *region != settings.region).chain(here).collect();
        let is_whole = |region: &&str| {
            let mut nodes = settings.peers.iter().filter(|peer| peer.region == **region);
            nodes.all(|peer| self.sides.contains_key(&peer.node))
        };
        regions.iter().filter(|region| is_whole(region)).count()
    }

    fn nobody_left(&self) -> bool {
        !self.asked.is_empty() && self.refused.len() == self.asked.len()
    }

    /// Whether the sides together have everything that the session saw. `covers` lists only what is missing here, so without this region's own rows the
    /// other regions must also have what this one has applied.
    fn sides_cover(&self, replicator: &Replicator<Received>, own: Option<&VersionVector>) -> bool {
        let mut together = own.cloned().unwrap_or_default();
        self.sides.values().for_each(|side| together.merge(&side.applied));
        together.covers_all(&self.requirement.covers) && (own.is_some() || together.covers_all(replicator.applied()))
    }

    /// Joins the rows of all regions that answered, and this node's rows if they all have the vector `own`. Each region
    /// sent a snapshot of all keys, so no effect shows without its cause.
    /// `None`: the keys are too large.
    fn join_sides(
        &self,
        settings: &Settings,
        tables: &Tables,
        records: &Records,
        own: Option<&VersionVector>,
    ) -> Result<Option<JoinedKeys>, lc_db::Error> {
        let keys = &self.requirement.keys;
        if self.sides.values().any(|side| side.rows.is_empty()) {
            return Ok(None);
        }
        let own_rows = if own.is_some() { records.quorum_rows(settings, tables, keys)? } else { Some(Vec::new()) };
        let (Some(own_rows), mut joined) = (own_rows, JoinedKeys::default()) else { return Ok(None) };
        for (at, key) in keys.iter().enumerate() {
            let here = own.zip(own_rows.get(at));
            let theirs = self.sides.values().map(|side| (&side.applied, &side.rows[at]));
            joined.add(key, &here.into_iter().chain(theirs).collect::<Vec<_>>())?;
        }
        Ok(Some(joined))
    }
}

impl Records {
    /// This node's rows of the keys of a quorum read. `None`: they are too large to send and to merge.
    pub(in crate::member) fn quorum_rows(
        &self,
        settings: &Settings,
        tables: &Tables,
        keys: &[Bytes],
    ) -> Result<Option<Vec<KeyRows>>, lc_db::Error> {
        // Merged rows have no locks, so a read would not wait for another shard's transaction.
        let locked = lc_db::View::new(self, 0, 0).under(tables).first_locked_across(keys, 0);
        if may_omit_rows(tables) && (self.has_many_elements(settings, keys) || locked != Ok(None)) {
            return Ok(None);
        }
        let (mut rows, mut bytes_left) = (Vec::new(), ROWS_BYTES_MAX);
        for key in keys {
            let of_key = match KeyRows::read(self, key, bytes_left) {
                Ok(of_key) => of_key,
                Err(ReadError::TooLarge { .. }) => return Ok(None),
                Err(ReadError::Rows(error)) => return Err(lc_db::Error::caller(error.to_string())),
            };
            // The joined rows are merged under the lock.
            let is_parsed = may_omit_rows(tables) && tables.merge_of(key).parses_values();
            let cost = of_key.bytes() * if is_parsed { PARSED_BYTE_COST } else { 1 };
            let Some(left) = bytes_left.checked_sub(cost) else { return Ok(None) };
            bytes_left = left;
            rows.push(of_key);
        }
        Ok(Some(rows))
    }
}

impl Member {
    /// Waits for a command's read requirement; `None` if it is met already. The ticket settles in time, see [`Member::take_settled`].
    pub fn require(&mut self, now: Time, requirement: ReadRequirement, out: &mut Vec<Outgoing>) -> Option<Ticket> {
        self.note_time(now);
        if let Some(ack) = requirement.acknowledged {
            let keys = requirement.keys.samples(&self.tables);
            let (dependency, lacking) =
                (self.dependency_on_tables(&keys), Some(*ack).filter(|ack| !self.has_copies(ack)));
            return self.hold_reply(now, (dependency, self.last_dot()), lacking);
        }
        if requirement.fresh_ms.is_some() {
            self.note_standing(now);
        }
        let here = requirement.quorum.is_none() && self.holds_here(now, &requirement);
        if here {
            return None;
        }
        let ticket = self.exchange.requests.ticket();
        let wait = Time::from_millis(requirement.wait_ms);
        let pending = Pending {
            requirement,
            since: now,
            wait_until: now + wait,
            give_up_at: now + wait * 2,
            asked: Vec::new(),
            refused: Vec::new(),
            sides: BTreeMap::new(),
            delivered: Delivered::default(),
        };
        self.exchange.requests.pending.insert(ticket, pending);
        self.advance(now, ticket, out);
        Some(ticket)
    }

    /// Forgets a request for which no client waits any more.
    pub fn forget_request(&mut self, ticket: Ticket) {
        self.exchange.requests.pending.remove(&ticket);
        self.exchange.requests.questions.remove(&ticket);
        self.exchange.forwarding.forget(ticket);
    }

    /// Requests that have settled since the last call.
    pub fn take_settled(&mut self) -> Vec<(Ticket, Settled)> {
        std::mem::take(&mut self.exchange.requests.settled)
    }

    /// Whether requests have settled since they were last taken.
    pub fn has_settled(&self) -> bool {
        !self.exchange.requests.settled.is_empty()
    }

    /// The number of pending requests.
    pub fn pending_requests(&self) -> usize {
        self.exchange.requests.pending.len() + self.exchange.forwarding.pending()
    }

    /// Advances every pending request after a message or a tick.
    pub(crate) fn advance_all(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        self.extend_timeouts();
        self.advance_commits(now, out);
        self.answer_deferred(now, out);
        self.collect_acknowledgements(out);
        self.advance_writes(now, out);
        let tickets: Vec<Ticket> = self.exchange.requests.pending.keys().copied().collect();
        tickets.into_iter().for_each(|ticket| self.advance(now, ticket, out));
    }

    fn advance(&mut self, now: Time, ticket: Ticket, out: &mut Vec<Outgoing>) {
        loop {
            let Some(pending) = self.exchange.requests.pending.get(&ticket) else { return };
            match self.next_step(now, pending) {
                Step::Wait => return,
                Step::Ask(node) => {
                    self.exchange.requests.send_ask(&self.tables, &self.replicator, now, ticket, node, out)
                }
                Step::Settle(mut settled) => {
                    let Some(pending) = self.exchange.requests.pending.remove(&ticket) else { return };
                    self.help_laggards(now, &pending, &settled, out);
                    settled.finish(now.saturating_sub(pending.since));
                    self.exchange.requests.settle(ticket, settled);
                    return;
                }
            }
        }
    }

    fn next_step(&self, now: Time, pending: &Pending) -> Step {
        if pending.requirement.quorum.is_some() {
            return self.next_of_quorum(now, pending);
        }
        if self.holds_here(now, &pending.requirement) {
            return Step::Settle(Settled::Here(pending.delivered.clone()));
        }
        let elsewhere = pending.requirement.work.is_some();
        // Waiting helps only for writes that the session saw, which are on their way here. Staleness grows meanwhile,
        // and a state transfer can take long.
        let arriving = self.beyond(&pending.requirement.keys) == Some(Beyond::Uneven);
        let patient = !arriving && self.is_fresh(now, &pending.requirement);
        if patient && now < pending.wait_until {
            return Step::Wait;
        }
        if now >= pending.give_up_at || !elsewhere {
            return Step::Settle(Settled::Failed(self.why_not(now, pending)));
        }
        match pending.next_to_ask(&self.settings, &self.tables, &self.replicator, now) {
            Some(node) => Step::Ask(node),
            // Every region that could answer has refused.
            None if pending.nobody_left() => Step::Settle(Settled::Failed(self.why_not(now, pending))),
            None => Step::Wait,
        }
    }

    fn next_of_quorum(&self, now: Time, pending: &Pending) -> Step {
        let regions = pending.requirement.quorum.expect("asked by next_step");
        // While the records of these keys are still arriving here, the other regions must supply all of them.
        let own = self.covered_of(&pending.requirement.keys);
        let answered = pending.regions_answered(&self.settings, &self.tables, own.is_some());
        let enough = answered >= regions;
        if enough && pending.sides_cover(&self.replicator, own.as_ref()) {
            return match pending.join_sides(&self.settings, &self.tables, &self.records, own.as_ref()) {
                Ok(None) => pending.wait_for_sides(&self.settings, now, own.as_ref(), answered),
                Ok(Some(joined)) if joined.doubtful().is_empty() => {
                    let delivered = Delivered { copies: answered, ..pending.delivered.clone() };
                    Step::Settle(Settled::Merged(Box::new(joined), delivered))
                }
                Ok(Some(joined)) => self.settle_doubt(now, pending, joined),
                Err(error) => Step::Settle(Settled::Failed(error)),
            };
        }
        if now >= pending.wait_until {
            return Step::Settle(Settled::Failed(self.no_quorum(now, pending, regions)));
        }
        // If the regions that answered together lack a write that the session saw, query one more.
        let wanted = if enough { answered + 1 } else { regions };
        pending
            .next_for_quorum(&self.settings, &self.tables, &self.replicator, now, wanted, own.is_some())
            .map_or(Step::Wait, Step::Ask)
    }

    /// A counter was reset on one side and incremented on the other, so the joined rows do not determine the sum. This
    /// replica's own rows do, once it has applied everything that the sides have. If that takes too long, the result
    /// includes all increments, possibly also some that were reset.
    fn settle_doubt(&self, now: Time, pending: &Pending, joined: JoinedKeys) -> Step {
        let applied = self.replicator.applied();
        let mut delivered = pending.delivered.clone();
        let even = self.beyond(&pending.requirement.keys) != Some(Beyond::Uneven);
        if even && pending.sides.values().all(|side| applied.covers_all(&side.applied)) {
            return Step::Settle(Settled::Here(delivered));
        }
        if now < pending.wait_until {
            return Step::Wait;
        }
        delivered.fallback = Some("a counter may include increments that were reset elsewhere".to_owned());
        Step::Settle(Settled::Merged(Box::new(joined), delivered))
    }

    /// Handles a peer's answer. Late and duplicate answers are ignored.
    pub(crate) fn on_answer(
        &mut self,
        now: Time,
        from: NodeId,
        id: u64,
        answer: Answer,
        bytes: usize,
        out: &mut Vec<Outgoing>,
    ) {
        let ticket = Ticket(id);
        let answer = match answer {
            Answer::Unreplicated { tables } => return self.exchange.requests.on_unreplicated(from, ticket, tables),
            Answer::ForwardOutcome { by, outcome } => {
                return self.on_outcome(now, (from, by), ticket, (outcome, bytes));
            }
            answer => answer,
        };
        let Some(pending) = self.exchange.requests.pending.get_mut(&ticket) else { return };
        if !pending.asked.iter().any(|(asked, _)| *asked == from) {
            return;
        }
        pending.delivered.wan_bytes += bytes as u64;
        match answer {
            Answer::Unreplicated { .. } | Answer::ForwardOutcome { .. } => {}
            Answer::Refused { why } => pending.refused.push((from, why)),
            Answer::Rows { applied, rows } => {
                let wanted = pending.requirement.quorum.map_or(0, |_| pending.requirement.keys.len());
                if (rows.len() == wanted || rows.is_empty()) && wanted > 0 {
                    pending.delivered.seen.merge(&applied);
                    pending.sides.insert(from, Side { applied, rows });
                    pending.delivered.regions = pending.sides.keys().copied().collect();
                }
            }
            Answer::Reply { reply, applied, staleness_ms } => {
                let mut delivered = std::mem::take(&mut pending.delivered);
                delivered.regions = vec![from];
                delivered.seen = applied;
                delivered.staleness = staleness_ms.map(Time::from_millis);
                delivered.fallback = Some(match pending.requirement.fresh_ms {
                    Some(ms) => format!("local data is not known to be fresh within {ms} ms"),
                    None => "this node lacks some writes that the session has seen".to_owned(),
                });
                let mut settled = Settled::Answered(reply, delivered);
                settled.finish(now.saturating_sub(pending.since));
                self.exchange.requests.pending.remove(&ticket);
                self.exchange.requests.settle(ticket, settled);
                return;
            }
        }
        self.advance(now, ticket, out);
    }

    fn holds_here(&self, now: Time, requirement: &ReadRequirement) -> bool {
        self.has_had(&requirement.keys, &requirement.covers) && self.is_fresh(now, requirement)
    }

    fn is_fresh(&self, now: Time, requirement: &ReadRequirement) -> bool {
        let staleness = || self.staleness_of_keys(now, &self.keys_to_check(&requirement.keys));
        requirement.fresh_ms.is_none_or(|ms| staleness().is_some_and(|age| age <= Time::from_millis(ms)))
    }

    /// Read repair: sends entries at once to the regions whose answers lacked them.
    fn help_laggards(&mut self, now: Time, pending: &Pending, settled: &Settled, out: &mut Vec<Outgoing>) {
        let Settled::Merged(..) = settled else { return };
        let laggards: Vec<(NodeId, VersionVector)> = pending
            .sides
            .iter()
            .filter(|(_, side)| {
                // Replication delivers ordinary differences anyway. Only a difference in the rows that were read is
                // worth sending twice.
                let differs = |own: Vec<KeyRows>| own != side.rows;
                !side.applied.covers_all(self.replicator.durable())
                    && self
                        .records
                        .quorum_rows(&self.settings, &self.tables, &pending.requirement.keys)
                        .ok()
                        .flatten()
                        .is_some_and(differs)
            })
            .map(|(&node, side)| (node, side.applied.clone()))
            .collect();
        for (peer, has) in laggards {
            self.counters.laggards_helped += 1;
            self.replicate(now, Input::Help { peer, has }, out);
        }
    }

    fn no_quorum(&self, now: Time, pending: &Pending, need: usize) -> lc_db::Error {
        let silent: BTreeSet<&str> = self
            .settings
            .peers
            .iter()
            .filter(|peer| {
                !pending.sides.contains_key(&peer.node) && is_among(&pending.requirement.among, &peer.region)
            })
            .map(|peer| peer.region.as_str())
            .collect();
        let refused = pending.refused.iter().map(|(node, why)| format!("; {}: {why}", self.region_of(*node)));
        lc_db::Error::NoQuorum {
            have: pending.regions_answered(
                &self.settings,
                &self.tables,
                self.covered_of(&pending.requirement.keys).is_some(),
            ) as u16,
            need: need as u16,
            waited_ms: now.saturating_sub(pending.since).as_millis() as u32,
            silent: format!(
                "; no answer from {}{}",
                silent.into_iter().collect::<Vec<_>>().join(", "),
                refused.collect::<String>()
            )
            .into(),
        }
    }

    /// An error that says which writes this region lacks, or how stale it is.
    fn why_not(&self, now: Time, pending: &Pending) -> lc_db::Error {
        let here = &self.settings.region;
        if let Some(ms) = pending.requirement.fresh_ms
            && !self.is_fresh(now, &pending.requirement)
        {
            return lc_db::Error::Stale(format!(
                "bounded({ms}ms) cannot be met: {here} is {}, and no region that answered is fresher",
                self.stale_sources(now, &self.keys_to_check(&pending.requirement.keys), Time::from_millis(ms))
            ));
        }
        if self.beyond(&pending.requirement.keys) == Some(Beyond::Uneven) {
            return lc_db::Error::arriving();
        }
        let applied = self.replicator.applied();
        let missing = pending.requirement.covers.iter().filter(|&(replica, seq)| applied.get(replica) < seq).map(
            |(replica, seq)| {
                let (first, origin) = (applied.get(replica) + 1, self.region_of(replica.node()));
                format!("writes {first} to {seq} of {origin}")
            },
        );
        let missing: Vec<String> = missing.collect();
        let waited_ms = now.saturating_sub(pending.since).as_millis();
        lc_db::Error::Behind(format!(
            "{here} has not received {} after {waited_ms} ms, and no reachable region with these writes could answer",
            missing.join(", ")
        ))
    }
}

impl Settled {
    fn finish(&mut self, waited: Time) {
        match self {
            Settled::Here(delivered)
            | Settled::Merged(_, delivered)
            | Settled::Answered(_, delivered)
            | Settled::Held(delivered)
            | Settled::NotHeld(_, delivered) => delivered.waited = waited,
            Settled::Unreplicated(_) | Settled::Failed(_) => {}
        }
    }
}

/// The minimum time to wait for a silent region before querying the next one.
const TIMEOUT_MIN: Time = Time::from_millis(20);
/// The most bytes of records that one region sends for a quorum read, over all keys and elements.
const ROWS_BYTES_MAX: usize = 8 << 20;
/// A byte of JSON counts as so many of these.
const PARSED_BYTE_COST: usize = 64;

/// Whether every node accepts a version vector without rows as the answer to a quorum read.
pub(super) fn may_omit_rows(tables: &Tables) -> bool {
    tables.level() >= Level::CONSENSUS
}
