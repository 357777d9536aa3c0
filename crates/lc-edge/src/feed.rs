//! The feed: the one connection that carries all fills, invalidations, permissions and heartbeats, and so keeps them in
//! order.
//!
//! When a heartbeat is answered, the cache reflects every change that the node had applied when the heartbeat was sent.
//! That time, less the node's own lag, is `complete_at_ms`, from which the age of an answer is counted.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_db::Principal;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;

use crate::cache::Cache;
use crate::edge::Edge;
use crate::frame::{self, Replies};
use crate::tables::Tables;
use crate::upstream::{NodeState, SILENCE_MAX, Upstream};
use crate::users::Users;
use crate::{Error, Settings};

mod selection;

use selection::Candidate;

/// The cache and the feed's requests. One lock covers both, so that they have the same order.
pub(crate) struct State {
    pub cache: Cache<Cached>,
    /// The last known tables; `None` until a node has answered.
    pub tables: Option<Tables>,
    /// The last known state of the node.
    pub node: Option<NodeState>,
    /// See the module's documentation; `None`: unknown.
    pub complete_at_ms: Option<i64>,
    pub users: Users,
    /// When the last answered heartbeat was sent. `users` reflects the node's changes up to then.
    pub confirmed_at_ms: i64,
    /// Whether the nodes have stopped accepting the edge's own user.
    pub is_refused: bool,
    /// Added to the edge's time, it gives at most the node's time.
    clock_offset_ms: Option<i64>,
    /// Whether keys may have been erased since the queue last began a segment.
    has_new_erasure: bool,
    /// With a TTL, fills are tracked while a tunnel has writes whose end the edge cannot see, and for a while after.
    untimed_tunnels: usize,
    tracks_until_ms: i64,
    is_connected: bool,
    unsent: Vec<u8>,
    expected: VecDeque<Expected>,
    pub hits: u64,
    pub misses: u64,
    pub fills: u64,
    pub invalidations: u64,
    pub flushes: u64,
}

/// An entry of the cache.
pub(crate) enum Cached {
    Filling(Fill),
    Filled(Answer),
}

/// Gets the answer of a fill. It is closed if the connection ends first.
pub(crate) type Fill = watch::Receiver<Option<Answer>>;

/// A RESP3 reply.
#[derive(Clone)]
pub(crate) struct Answer {
    pub reply: Bytes,
    /// The time up to which it reflects all writes; `None`: unknown.
    pub complete_at_ms: Option<i64>,
    /// False for an error, and if its keys or tables changed during the fill. Then the reply may depend on permissions
    /// of the edge's own user, such as `transit`.
    pub is_for_any_reader: bool,
    filled_at_ms: i64,
}

/// What the cache has for a request.
pub(crate) enum Lookup {
    Hit(Answer),
    /// The answer is on its way.
    Miss(Fill),
    /// No node is connected.
    Unavailable,
    /// The edge may not cache one of the keys.
    Forbidden,
}

/// A request whose reply has not arrived.
enum Expected {
    Heartbeat { sent_at_ms: i64 },
    Tables,
    User { name: Bytes, version: u64 },
    OptIn,
    Fill { request: Bytes, id: u64, answer: watch::Sender<Option<Answer>> },
}

impl State {
    pub(crate) fn new(cache_bytes: usize) -> State {
        State {
            cache: Cache::new(cache_bytes),
            tables: None,
            node: None,
            complete_at_ms: None,
            users: Users::default(),
            confirmed_at_ms: 0,
            is_refused: false,
            clock_offset_ms: None,
            has_new_erasure: false,
            untimed_tunnels: 0,
            tracks_until_ms: 0,
            is_connected: false,
            unsent: Vec::new(),
            expected: VecDeque::new(),
            hits: 0,
            misses: 0,
            fills: 0,
            invalidations: 0,
            flushes: 0,
        }
    }

    /// Looks up a request, and starts a fill if there is none. `keys` is called only on a miss.
    pub(crate) fn look_up(
        &mut self,
        settings: &Settings,
        now_ms: i64,
        request: &[u8],
        keys: impl FnOnce() -> Vec<Bytes>,
    ) -> Lookup {
        let is_over = |since_ms: i64, limit: Duration| now_ms - since_ms > limit.as_millis() as i64;
        let hit = match (self.cache.get(request), settings.ttl) {
            (Some(Cached::Filling(fill)), _) => {
                self.misses += 1;
                return Lookup::Miss(fill.clone());
            }
            (Some(Cached::Filled(answer)), None) => {
                Some(Answer { complete_at_ms: self.complete_at_ms, ..answer.clone() })
            }
            (Some(Cached::Filled(answer)), Some(ttl)) => {
                let is_too_old = answer.complete_at_ms.is_none_or(|at_ms| is_over(at_ms, settings.max_age));
                let is_due = is_too_old || is_over(answer.filled_at_ms, ttl);
                // Without a node, the age alone determines whether the old answer is served.
                (!is_due || !self.is_connected).then(|| answer.clone())
            }
            (None, _) => None,
        };
        if let Some(answer) = hit {
            self.hits += 1;
            return Lookup::Hit(answer);
        }
        let keys = keys();
        if self.tables.is_some() && !may_cache(self.tables.as_ref(), &keys) {
            return Lookup::Forbidden;
        }
        if !self.is_connected {
            return Lookup::Unavailable;
        }
        if settings.ttl.is_some() && (self.untimed_tunnels > 0 || now_ms < self.tracks_until_ms) {
            frame::push_request(&[b"CLIENT", b"CACHING", b"YES"], &mut self.unsent);
            self.expected.push_back(Expected::OptIn);
        }
        let (request, (answer, fill)) = (Bytes::copy_from_slice(request), watch::channel(None));
        match self.tables.as_ref().is_some_and(|tables| keys.iter().any(|key| tables.of_key(key).is_strong)) {
            true => push_local_read(&request, &mut self.unsent),
            false => self.unsent.extend_from_slice(&request),
        }
        let id = self.cache.begin(request.clone(), keys, Cached::Filling(fill.clone()));
        self.expected.push_back(Expected::Fill { request, id, answer });
        self.misses += 1;
        self.fills += 1;
        Lookup::Miss(fill)
    }

    pub(crate) fn flush(&mut self) {
        self.cache.clear();
        self.flushes += 1;
    }

    /// A user's permissions. If they are unknown, they are requested with the next fill or heartbeat.
    pub(crate) fn principal(&mut self, user: &[u8]) -> Option<Arc<Principal>> {
        if self.is_connected && self.users.begin(user) {
            frame::push_request(&[b"ACL", b"EDGE", user], &mut self.unsent);
            self.expected
                .push_back(Expected::User { name: Bytes::copy_from_slice(user), version: self.users.version() });
        }
        self.users.get(user)
    }

    /// A lower bound of the node's time, Unix ms; 0 if it is unknown. The edge's wall clock plays no part.
    pub(crate) fn node_time_ms(&self, now_ms: i64) -> u64 {
        self.clock_offset_ms.map_or(0, |offset_ms| (now_ms + offset_ms).max(0) as u64)
    }

    /// Has the node invalidate all fills from now on, because a tunnel's writes are executed at unknown times.
    pub(crate) fn begin_untimed_writes(&mut self) {
        self.untimed_tunnels += 1;
    }

    /// That tunnel has ended. Its last writes may still be executed.
    pub(crate) fn end_untimed_writes(&mut self, now_ms: i64) {
        self.untimed_tunnels -= 1;
        self.tracks_until_ms = now_ms + WRITE_MS_MAX;
    }

    fn ask(&mut self, section: &[u8], expected: Expected) {
        frame::push_request(&[b"INFO", section], &mut self.unsent);
        self.expected.push_back(expected);
    }

    /// Later fills are answered after the tables, and so are checked against the new ones.
    fn ask_for_tables(&mut self) {
        self.ask(b"tables", Expected::Tables);
    }

    fn on_heartbeat(&mut self, sent_at_ms: i64, now_ms: i64, node: NodeState) {
        if self.node.as_ref().is_some_and(|known| known.users_version != node.users_version) {
            self.users.clear();
        }
        self.confirmed_at_ms = sent_at_ms;
        self.clock_offset_ms = node.time_ms.map(|time_ms| time_ms - now_ms).or(self.clock_offset_ms);
        self.complete_at_ms = self.complete_at_ms.max(node.lag_ms.map(|lag_ms| sent_at_ms - i64::from(lag_ms)));
        self.node = Some(node);
    }

    fn on_push(&mut self, message: &[u8]) {
        for token in frame::tokens(message).skip(2) {
            match token.kind {
                b'$' => {
                    self.cache.invalidate(token.text);
                    self.invalidations += 1;
                }
                // The node also sends this when a table changes.
                b'_' => {
                    self.flush();
                    self.ask_for_tables();
                }
                _ => {}
            }
        }
    }

    fn on_reply(&mut self, settings: &Settings, now_ms: i64, reply: &[u8]) -> io::Result<()> {
        match self.expected.pop_front().ok_or_else(|| io::Error::other("the node sent an unexpected reply"))? {
            Expected::Heartbeat { sent_at_ms } => {
                let node = NodeState::parse(reply)?;
                if self.node.as_ref().is_some_and(|known| known.erasures_version != node.erasures_version) {
                    self.has_new_erasure = true;
                    // Otherwise the node has invalidated the erased keys.
                    if settings.ttl.is_some() {
                        self.flush();
                    }
                }
                self.on_heartbeat(sent_at_ms, now_ms, node);
            }
            Expected::User { name, version } => {
                let text = frame::tokens(reply).next().filter(|token| token.kind == b'$');
                let text = text.and_then(|token| std::str::from_utf8(token.text).ok());
                self.users.complete(name, version, text.and_then(Principal::from_text));
            }
            Expected::OptIn => {}
            Expected::Tables => {
                let region = self.node.as_ref().map_or("", |node| &node.region);
                let (info, counts_as) = (frame::text_of(reply), settings.counts_as.as_deref());
                self.tables = Some(Tables::parse(&info, counts_as, region, settings.caches_strong));
            }
            Expected::Fill { request, id, answer: waiters } => {
                // A copy, so that a cached reply does not keep the whole read buffer.
                let reply = Bytes::copy_from_slice(reply);
                let complete_at_ms = self.complete_at_ms;
                let mut answer = Answer { reply, complete_at_ms, is_for_any_reader: false, filled_at_ms: now_ms };
                self.cache.complete(&request, id, |keys| {
                    let is_kept = !frame::is_error(&answer.reply) && may_cache(self.tables.as_ref(), keys);
                    answer.is_for_any_reader = is_kept;
                    is_kept.then(|| (Cached::Filled(answer.clone()), answer.reply.len()))
                });
                waiters.send_replace(Some(answer));
            }
        }
        Ok(())
    }

    /// Fails all fills. Cached replies stay and age, except those of restricted tables, whose placement may change
    /// unnoticed from now on.
    fn disconnect(&mut self) {
        self.is_connected = false;
        self.unsent.clear();
        self.expected.clear();
        let is_restricted = |key: &Bytes| self.tables.as_ref().is_none_or(|tables| tables.of_key(key).is_restricted);
        self.cache.remove_if(|keys, cached| matches!(cached, Cached::Filling(_)) || keys.iter().any(is_restricted));
    }

    /// The cache holds what the edge's user could read, so it goes when that user is refused.
    fn refuse(&mut self) {
        self.cache.clear();
        self.users.clear();
        self.is_refused = true;
    }

    /// Starts without replies and permissions, because changes may have been missed.
    fn connect(&mut self, now_ms: i64, candidate: &mut Candidate) {
        self.cache.clear();
        self.users.clear();
        (self.is_refused, self.has_new_erasure) = (false, true);
        self.unsent.clear();
        self.expected.clear();
        (self.is_connected, self.complete_at_ms) = (true, None);
        self.tables = Some(std::mem::take(&mut candidate.tables));
        self.on_heartbeat(candidate.asked_at_ms, now_ms, candidate.state.clone());
    }
}

/// Appends a read that the node answers from its own records, as the age of an answer assumes. A read at the primary would
/// also hold up the heartbeats behind it.
fn push_local_read(request: &[u8], out: &mut Vec<u8>) {
    let level = ["WITH", "READ", "session"].map(str::as_bytes);
    let words: Vec<&[u8]> = level.into_iter().chain(frame::tokens(request).skip(1).map(|token| token.text)).collect();
    frame::push_request(&words, out);
}

fn may_cache(tables: Option<&Tables>, keys: &[Bytes]) -> bool {
    tables.is_some_and(|tables| keys.iter().all(|key| tables.of_key(key).may_cache))
}

/// Keeps the edge connected to the best node. Returns only if the edge is refused before its first connection.
pub(crate) async fn run(edge: Arc<Edge>) -> Error {
    let (mut next, mut logged) = (None, String::new());
    loop {
        let found = match next.take() {
            Some(candidate) => Ok(candidate),
            None => selection::best(&edge).await,
        };
        match found {
            Ok(candidate) => {
                logged.clear();
                next = follow(&edge, candidate).await;
            }
            Err(error) => {
                let is_refused = error.kind() == io::ErrorKind::PermissionDenied;
                if is_refused && edge.state.lock().node.is_none() {
                    return Error::Refused(error.to_string());
                }
                if is_refused {
                    edge.state.lock().refuse();
                }
                if logged != error.to_string() {
                    logged = error.to_string();
                    tracing::warn!(%error, "cannot use any node; retrying");
                }
            }
        }
        if next.is_none() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// Uses a node until it is lost, or until a better one is found.
async fn follow(edge: &Arc<Edge>, mut candidate: Candidate) -> Option<Candidate> {
    let (node, address) = (candidate.node, &edge.settings.nodes[candidate.node]);
    tracing::info!(%address, region = candidate.state.region, "connected to a node");
    candidate.tables.log_unused_options(&edge.settings);
    edge.state.lock().connect(edge.now_ms(), &mut candidate);
    edge.link.send_modify(|link| link.node = Some(node));
    let Upstream { stream, replies } = candidate.upstream;
    let (reader, writer) = tokio::io::split(stream);
    let ended = tokio::select! {
        ended = receive(edge, reader, replies) => ended,
        ended = send(edge, writer) => ended,
        better = selection::better_than(edge, node) => return Some(better),
    };
    tracing::warn!(%address, error = ended.err().map(tracing::field::display), "lost the connection to the node");
    // Before the fills fail, so that their clients wait for the next node.
    edge.link.send_modify(|link| (link.node, link.losses, link.lost_at_ms) = (None, link.losses + 1, edge.now_ms()));
    edge.state.lock().disconnect();
    None
}

async fn receive(edge: &Edge, mut reader: impl AsyncRead + Unpin, mut replies: Replies) -> io::Result<()> {
    loop {
        let reply = replies.next(&mut reader, Some(SILENCE_MAX)).await?;
        let mut state = edge.state.lock();
        match reply.first() {
            Some(b'>') => state.on_push(&reply),
            _ => state.on_reply(&edge.settings, edge.now_ms(), &reply)?,
        }
        if !state.unsent.is_empty() {
            edge.has_requests.notify_one();
        }
        if std::mem::take(&mut state.has_new_erasure)
            && let Some(queue) = &edge.write_behind
        {
            queue.end_segment();
        }
    }
}

async fn send(edge: &Edge, mut writer: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut heartbeats = tokio::time::interval(HEARTBEAT);
    heartbeats.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = heartbeats.tick() => {
                edge.state.lock().ask(b"routing", Expected::Heartbeat { sent_at_ms: edge.now_ms() });
            }
            () = edge.has_requests.notified() => {}
        }
        let unsent = std::mem::take(&mut edge.state.lock().unsent);
        writer.write_all(&unsent).await?;
        writer.flush().await?;
    }
}

const HEARTBEAT: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Longer than a write waits for a failover by default.
const WRITE_MS_MAX: i64 = 20_000;
