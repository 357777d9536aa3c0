//! Sends one client's commands to the shards that own their keys, within this region if it can.
//!
//! Each client has its own link to each shard that it uses, so its commands for one shard stay in order, and `WATCH`
//! and blocking commands keep their meaning. A shard that refuses a key has executed nothing, so the command is sent
//! again once the map is newer. A write whose link breaks is never sent again.

mod spread;
mod upstream;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_core::VersionVector;
use lc_db::{Error, Ownership, Receipt, Reply, Session, ShardRoute, SlotOwner, Tally, ToOwner, Watch};
use lc_member::{MayWait, Wait};

use self::upstream::{Upstream, may_send};
use super::command_frames::{Call, Caller};
use super::stand_ins;
use crate::{Connection, Node};

/// The state of a connection that has used other shards.
pub(crate) struct Forwarder {
    node: Arc<Node>,
    upstreams: BTreeMap<u16, Upstream>,
    /// The commands of a pipeline whose replies have not been taken.
    queue: VecDeque<Pending>,
    /// A command that the following ones wait for, and then its reply.
    exclusive: Option<(Arc<Caller>, ShardRoute)>,
    reply: Option<Reply>,
    caller: Arc<Caller>,
    /// What the session has seen of each shard.
    seen: BTreeMap<u16, VersionVector>,
    /// [`Session::resets`] before the last command.
    resets: Option<u64>,
    /// The receipt of the last reply that came from another shard.
    pub(crate) receipt: Option<Receipt>,
    /// The slot of the previous command, or of its last part, if that went to its owner.
    last_slot: Option<u16>,
    /// When the commands in the queue stop looking for their shards.
    deadline: Duration,
}

struct Pending {
    target: Target,
    call: Call,
    writes: bool,
    state: State,
}

#[derive(Clone, Copy)]
enum Target {
    /// The owner of a slot, whichever shard that becomes.
    Slot(u16),
    /// This shard. Its refusal is the reply.
    Shard(u16),
}

enum State {
    New,
    Sent(u16),
    Unsent(Error),
}

impl Connection {
    /// Executes a command, here or in the shards of its keys. `None`: the command was forwarded, which happens only if
    /// `may_defer` is set, and [`Connection::deferred_reply`] gives its reply.
    #[inline]
    pub(crate) fn execute(
        &mut self,
        session: &mut Session,
        parsed: Option<&lc_db::Call<'_>>,
        words: &[&[u8]],
        may_defer: bool,
    ) -> Option<Reply> {
        if let Some(reply) = self.forwarder.as_mut().and_then(|forwarder| forwarder.before(session, words)) {
            self.client.invalidations.hold(false);
            return Some(if reply.is_later() { Reply::Error(self.request.suspend(Wait::Shard)) } else { reply });
        }
        match session.execute_or_route(parsed, words, self) {
            Ok(reply) => {
                session.take_seen_across().into_iter().for_each(|seen| self.forwarder().resume(seen));
                match self.forwarder.as_mut().and_then(|forwarder| forwarder.route_for_receipt(words, &reply)) {
                    Some(route) => self.send_to_shards(session, route, false),
                    None => Some(reply),
                }
            }
            Err(route) => self.send_to_shards(session, *route, may_defer),
        }
    }

    /// The reply to the oldest deferred command. If the future is dropped, the connection must end.
    pub async fn deferred_reply(&mut self, session: &mut Session) -> Reply {
        let reply = Box::pin(self.forwarder().next_reply()).await;
        if let Reply::Error(error) = &reply {
            self.node.observation.monitoring.count_error(error);
        }
        close_if_writes_are_lost(session, reply)
    }

    #[cold]
    pub(crate) fn send_to_shards(
        &mut self,
        session: &mut Session,
        route: ShardRoute,
        may_defer: bool,
    ) -> Option<Reply> {
        if let ShardRoute::Redirect(slot) = route
            && let Some(moved) = self.node.redirection(slot)
        {
            return Some(Reply::Error(moved));
        }
        let (is_trusted, wants_receipt) = (self.http.is_some_and(|is_operator| is_operator), self.http.is_some());
        let forwarder = self.forwarder();
        let (database, overrides) = (session.database(), session.caller.overrides);
        let wants_receipt = wants_receipt || session.receipts;
        let (user, is_tracked) = (session.user().to_owned(), session.is_tracked());
        let caller = Caller { user, is_trusted, database, overrides, wants_receipt, is_tracked };
        if *forwarder.caller != caller {
            forwarder.caller = Arc::new(caller);
        }
        forwarder.resets = Some(session.resets());
        forwarder.last_slot = if let ShardRoute::Owner(to) = &route { Some(to.slot) } else { None };
        let caller = forwarder.caller.clone();
        match route {
            ShardRoute::Owner(to) if may_defer && !to.blocks && !session.silent && !forwarder.is_arriving(to.slot) => {
                forwarder.push_to_owner(caller, to);
                None
            }
            route => {
                let blocks = matches!(route, ShardRoute::Owner(ToOwner { blocks: true, .. }));
                session.set_blocked_in_shard(blocks);
                forwarder.exclusive = Some((caller, route));
                self.client.invalidations.hold(is_tracked && !blocks);
                Some(Reply::Error(self.request.suspend(Wait::Shard)))
            }
        }
    }

    pub(crate) fn forwarder(&mut self) -> &mut Forwarder {
        self.forwarder.get_or_insert_with(|| {
            Box::new(Forwarder {
                node: self.node.clone(),
                upstreams: BTreeMap::new(),
                queue: VecDeque::new(),
                exclusive: None,
                reply: None,
                caller: Arc::default(),
                seen: BTreeMap::new(),
                resets: None,
                receipt: None,
                last_slot: None,
                deadline: Duration::ZERO,
            })
        })
    }
}

/// The node or the shard that had a session's writes is lost. Its own clients have lost their connections too.
fn close_if_writes_are_lost(session: &mut Session, reply: Reply) -> Reply {
    session.closing |= matches!(reply, Reply::Error(Error::Behind(_) | Error::Token(_)));
    reply
}

impl Forwarder {
    /// Runs before each command. Returns the reply if the command has waited for other shards, or has to wait now.
    fn before(&mut self, session: &mut Session, words: &[&[u8]]) -> Option<Reply> {
        if let Some(reply) = self.reply.take().and_then(|reply| session.accept_reply(reply)) {
            session.set_blocked_in_shard(false);
            return Some(close_if_writes_are_lost(session, reply));
        }
        self.receipt = None;
        let is_named = |name: &str| words.first().is_some_and(|first| first.eq_ignore_ascii_case(name.as_bytes()));
        if !self.queue.is_empty() && ["session", "reset", "publish", "spublish"].into_iter().any(is_named) {
            // A token must cover the earlier writes, and a message may announce them.
            return Some(Reply::Error(Error::Later));
        }
        if self.resets.replace(session.resets()).is_some_and(|before| before != session.resets()) {
            self.seen.clear();
            self.upstreams.values_mut().for_each(|upstream| upstream.has_session = false);
        }
        None
    }

    /// Runs after each local command. `RECEIPT LAST` goes on to the shard that has executed the previous command.
    fn route_for_receipt(&mut self, words: &[&[u8]], local_reply: &Reply) -> Option<ShardRoute> {
        let (slot, [name, which]) = (self.last_slot.take()?, words) else { return None };
        let is_asked = name.eq_ignore_ascii_case(b"receipt") && which.eq_ignore_ascii_case(b"last");
        (is_asked && !matches!(local_reply, Reply::Error(_))).then(|| {
            let commands = vec![vec!["RECEIPT".into(), "LAST".into()]];
            ShardRoute::Owner(ToOwner { slot, commands, watch: Watch::Unrelated, writes: false, blocks: false })
        })
    }

    /// Whether a slot is moving to this shard. The next command on it could then run here, before a deferred one.
    fn is_arriving(&self, slot: u16) -> bool {
        self.node.tables().slot_moves().running.as_ref().is_some_and(|it| !it.is_source && it.slots.contains(slot))
    }

    /// Adds the parts of a session token.
    pub(crate) fn resume(&mut self, parts: BTreeMap<u16, VersionVector>) {
        parts.iter().for_each(|(shard, vector)| self.seen.entry(*shard).or_default().merge(vector));
        self.upstreams.values_mut().for_each(|upstream| upstream.has_session = false);
    }

    /// What the session has seen of each shard.
    pub(crate) fn seen(&self) -> &BTreeMap<u16, VersionVector> {
        &self.seen
    }

    /// Whether a command waits for [`Forwarder::settle`].
    pub(crate) fn is_waiting(&self) -> bool {
        self.exclusive.is_some()
    }

    /// Runs the waiting command to its reply. If the future is dropped, the connection must end.
    pub(crate) async fn settle(&mut self) {
        let Some((caller, route)) = self.exclusive.take() else { return };
        let reply = match route {
            ShardRoute::Redirect(slot) => Reply::Error(self.redirect(slot).await),
            ShardRoute::Owner(to) => {
                self.push_to_owner(caller, to);
                self.next_reply().await
            }
            ShardRoute::First(words) => {
                self.push(Target::Shard(0), Call { caller, commands: vec![words], ..Call::default() }, true);
                self.next_reply().await
            }
            ShardRoute::Divided(divided) => self.divide(&caller, &divided).await.into(),
            ShardRoute::Every { words, combine } => self.send_to_every(&caller, &words, combine).await.into(),
            ShardRoute::Scan(scan) => self.scan(&caller, &scan).await.into(),
        };
        self.reply = Some(reply);
    }

    /// Waits until the slot's new owner serves it. Not every cluster client retries after `TRYAGAIN`.
    async fn redirect(&mut self, slot: u16) -> Error {
        self.deadline = self.node.now() + SEARCH_MAX;
        while self.wait_for_map().await {
            if let Some(moved) = self.node.redirection(slot) {
                return moved;
            }
        }
        let unknown = Error::Raised(format!("TRYAGAIN this node does not know yet where slot {slot} is served"));
        check_not_removed(&self.node).err().unwrap_or(unknown)
    }

    fn push_to_owner(&mut self, caller: Arc<Caller>, ToOwner { slot, commands, watch, writes, .. }: ToOwner) {
        self.push(Target::Slot(slot), Call { caller, watch, slots: None, commands }, writes);
    }

    fn push(&mut self, target: Target, call: Call, writes: bool) {
        self.node.shards.forwarded.fetch_add(1, Ordering::Relaxed);
        self.queue.push_back(Pending { target, call, writes, state: State::New });
    }

    async fn next_reply(&mut self) -> Reply {
        if self.queue.back().is_some_and(|last| matches!(last.state, State::New)) {
            self.send_queue().await;
        }
        let Some(mut pending) = self.queue.pop_front() else { return Reply::Nil };
        let mut asked_at = self.node.now();
        let mut outcome = match std::mem::replace(&mut pending.state, State::New) {
            State::Sent(shard) => match self.upstreams.get_mut(&shard) {
                Some(upstream) => upstream.response(&self.node, pending.writes).await.map(|it| (shard, it)),
                None => Err(Error::Moved(0)),
            },
            State::Unsent(error) => Err(error),
            State::New => Err(Error::Moved(0)),
        };
        let mut retries = 0;
        loop {
            if outcome.as_ref().is_err_and(|error| !matches!(error, Error::Moved(_))) {
                self.count_unanswered(&pending);
            }
            let reply = outcome.map_or_else(Reply::Error, |(shard, response)| {
                self.seen.entry(shard).or_default().merge(&response.seen);
                self.receipt = response.receipt;
                response.resumed.into_iter().for_each(|words| pending.call.commands = vec![words]);
                response.reply
            });
            let (Reply::Error(Error::Moved(_)), Target::Slot(slot)) = (&reply, pending.target) else { return reply };
            // The command may have blocked, or have waited for the end of a pause, before its slot moved.
            self.deadline += self.node.now().saturating_sub(asked_at);
            if retries > 0 && !self.wait_for_map().await {
                self.count_unanswered(&pending);
                return Reply::Error(self.node.no_owner(slot));
            }
            (retries, asked_at) = (retries + 1, self.node.now());
            outcome = self.retry(slot, &pending).await;
        }
    }

    /// A shard counts the commands that it answers. The others have failed on this node.
    fn count_unanswered(&self, Pending { call, writes, .. }: &Pending) {
        let mut tally = Tally::of_unanswered(&call.commands, call.caller.database, *writes);
        let took = (self.node.now() + SEARCH_MAX).saturating_sub(self.deadline);
        self.node.latencies.note(&mut tally, took, || self.node.tables());
    }

    /// Sends the new commands, in one frame for each shard. All of them are routed by the same map, so that two commands
    /// on one key take the same way.
    async fn send_queue(&mut self) {
        self.deadline = self.node.now() + SEARCH_MAX;
        let mut batches: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
        {
            let map = self.node.shards.map.read();
            for (at, pending) in self.queue.iter_mut().enumerate().filter(|(_, it)| matches!(it.state, State::New)) {
                let shard = match pending.target {
                    Target::Slot(slot) => map.owner(slot).map(|(number, _)| number),
                    Target::Shard(number) => Some(number),
                };
                pending.state = State::Unsent(Error::Moved(0));
                shard.into_iter().for_each(|shard| batches.entry(shard).or_default().push(at));
            }
        }
        for (shard, mut positions) in batches {
            let calls: Vec<&Call> = positions.iter().map(|at| &self.queue[*at].call).collect();
            let mut upstream =
                match self.upstreams.remove(&shard).and_then(|it| it.if_usable(&self.node, shard, &calls)) {
                    Some(upstream) => upstream,
                    None => match Upstream::open(&self.node, shard, &calls).await {
                        Ok(upstream) => upstream,
                        Err(error) => {
                            positions.iter().for_each(|at| self.queue[*at].state = State::Unsent(error.clone()));
                            continue;
                        }
                    },
                };
            positions.retain(|at| {
                let is_allowed = may_send(&self.node, &self.queue[*at].call, upstream.other_region.as_deref());
                if !is_allowed {
                    self.queue[*at].state = State::Unsent(stand_ins::forbidden(shard, &self.node.config.region));
                }
                is_allowed
            });
            let calls: Vec<&Call> = positions.iter().map(|at| &self.queue[*at].call).collect();
            upstream.send(&self.node, self.seen.get(&shard), &calls).await;
            positions.iter().for_each(|at| self.queue[*at].state = State::Sent(shard));
            self.upstreams.insert(shard, upstream);
        }
    }

    /// Sends a refused command again. It needs another link if later replies are on their way on the client's own.
    async fn retry(&mut self, slot: u16, pending: &Pending) -> Result<(u16, super::command_frames::Response), Error> {
        let (shard, _) = self.node.shards.map.read().owner(slot).ok_or(Error::Moved(slot))?;
        let mut upstream = Upstream::open(&self.node, shard, &[&pending.call]).await?;
        upstream.send(&self.node, self.seen.get(&shard), &[&pending.call]).await;
        let response = upstream.response(&self.node, pending.writes).await;
        match self.upstreams.get_mut(&shard) {
            Some(own) => {
                own.has_session = false;
                upstream.release(&self.node);
            }
            None => drop(self.upstreams.insert(shard, upstream)),
        }
        response.map(|response| (shard, response))
    }

    /// Gives the map time to change; false once the deadline has passed, or this node was removed.
    async fn wait_for_map(&mut self) -> bool {
        if self.node.now() >= self.deadline || check_not_removed(&self.node).is_err() {
            return false;
        }
        self.node.shards.poll_now.notify_one();
        tokio::time::sleep(SEARCH_PAUSE).await;
        true
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        std::mem::take(&mut self.upstreams).into_values().for_each(|upstream| upstream.release(&self.node));
    }
}

/// A removed node's map is no longer updated, and the other shards refuse it.
fn check_not_removed(node: &Node) -> Result<(), Error> {
    node.control_plane.removal.check()
}

impl Node {
    /// The error that sends a cluster client to the owner of a slot, if that is known. A removed node's map is
    /// outdated, but any node that it names redirects the client again.
    fn redirection(&self, slot: u16) -> Option<Error> {
        let (number, slots) = self.shards.map.read().owner(slot)?;
        let own_address = || Some(self.shards.cluster_address.get()?.replace(['[', ']'], ""));
        let address = match self.shards.ownership() {
            // The slot has arrived while the command waited.
            Ownership::Shard(own) if own.number == number && own.slots.contains(slot) => own_address()?,
            // It would send the client back.
            _ if self.shards.map.read().lacks_slot(number, slot) => return None,
            _ => match self.other_slot_owners().into_iter().find(|it| it.slots == slots)? {
                SlotOwner { is_forwarded: true, .. } => own_address()?,
                SlotOwner { host, port, .. } => format!("{host}:{port}"),
            },
        };
        self.shards.redirected.fetch_add(1, Ordering::Relaxed);
        Some(Error::Raised(format!("MOVED {slot} {address}")))
    }

    fn no_owner(&self, slot: u16) -> Error {
        if let Err(error) = check_not_removed(self) {
            return error;
        }
        self.shards.failed.fetch_add(1, Ordering::Relaxed);
        Error::Unavailable(format!(
            "no shard in {} serves slot {slot}; the command was not executed; see `lightcone shard list`",
            self.config.region
        ))
    }
}

/// Longer than the pause of a split, and than the target of a move takes to learn of the commit.
const SEARCH_MAX: Duration = Duration::from_secs(5);
const SEARCH_PAUSE: Duration = Duration::from_millis(25);
