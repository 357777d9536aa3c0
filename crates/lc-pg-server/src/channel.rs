//! Ordered streams of messages between threads on two nodes, with backpressure.
//!
//! Nothing is sent twice. Frames are numbered, and a gap closes the channel. Both ends send probes, so the loss of a last
//! frame shows as a gap too. A node that has restarted answers a probe with `Close`.

mod frame;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use lc_core::Dot;
use lc_env::{Random, RealRandom};
use lc_pg::Disconnected;
use lc_sql::Process;
use lc_sql_txn::Partition;
use parking_lot::{Condvar, Mutex};

use self::frame::{Head, Kind};
use crate::SqlServer;

const PART_BYTES: usize = 256 << 10;
/// What one end may send before the other takes it. It holds a whole request of `COPY`.
const WINDOW_BYTES: u64 = 3 << 20;
const MESSAGE_BYTES_MAX: usize = 80 << 20;
/// The pause while a link's queue is full.
const RETRY_AFTER: Duration = Duration::from_millis(20);
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// A former primary that is alive finishes the request, and closes the channel itself.
const FORMER_PRIMARY_SILENCE_MAX: Duration = Duration::from_secs(1);

/// The ends on this node, by peer and by the channel's random id.
#[derive(Default)]
pub(crate) struct Channels(Mutex<BTreeMap<(u16, u64), Arc<Endpoint>>>);

/// One end, as its thread uses it. Dropping it closes the channel.
pub(crate) struct Channel {
    server: Arc<SqlServer>,
    endpoint: Arc<Endpoint>,
    /// The parts of the next message so far.
    partial: Vec<u8>,
}

/// The part of an end that other threads use too.
pub(crate) struct Endpoint {
    peer: u16,
    id: u64,
    /// The peer's.
    pub region: String,
    pub is_opener: bool,
    state: Mutex<State>,
    changed: Condvar,
}

/// The data that a channel's messages have.
pub(crate) struct Subject {
    pub database: String,
    /// The partition whose primary was called.
    pub partition: Partition,
    /// Whether they can have values of the restricted partitions that both nodes store.
    pub may_be_restricted: bool,
}

#[derive(Default)]
struct State {
    subject: Option<Subject>,
    process: Weak<Process>,
    queue: VecDeque<(Head, Bytes)>,
    sent: Flow,
    received: Flow,
    /// `received.taken` in the last frame to the peer.
    reported: u64,
    heard_at: Duration,
    is_closed: bool,
}

/// The totals of one direction.
#[derive(Default)]
struct Flow {
    frames: u64,
    bytes: u64,
    taken: u64,
}

impl Flow {
    fn has_space(&self) -> bool {
        self.bytes.saturating_sub(self.taken) < WINDOW_BYTES
    }
}

impl Channel {
    /// Sends the first frame. `None` if the peer is unreachable.
    pub fn open(server: &Arc<SqlServer>, peer: u16, request: &[u8]) -> Option<Channel> {
        let channel = Channel::new(server, (peer, RealRandom.u64()), true, State::default());
        let is_sent = channel.endpoint.send(server, &mut channel.endpoint.state.lock(), Kind::Open, request, None);
        is_sent.then_some(channel)
    }

    fn new(server: &Arc<SqlServer>, (peer, id): (u16, u64), is_opener: bool, state: State) -> Channel {
        let state = Mutex::new(State { heard_at: server.now(), ..state });
        let region = server.node.catalogue().active_nodes().find(|it| it.id.0 == peer).map(|it| it.region.clone());
        let endpoint = Arc::new(Endpoint {
            peer,
            id,
            region: region.unwrap_or_default(),
            is_opener,
            state,
            changed: Condvar::new(),
        });
        server.channels.0.lock().insert((peer, id), endpoint.clone());
        Channel { server: server.clone(), endpoint, partial: Vec::new() }
    }

    pub fn endpoint(&self) -> &Arc<Endpoint> {
        &self.endpoint
    }

    /// Names the session at this end.
    pub fn attach(&self, subject: Subject, process: Weak<Process>) {
        let mut state = self.endpoint.state.lock();
        (state.subject, state.process) = (Some(subject), process);
    }

    /// Sends a message that is not empty. Blocks while the window is full, unless the session is ended.
    pub fn send(&mut self, message: &[u8], commit: Option<Dot>) -> Result<(), Disconnected> {
        let mut parts = message.chunks(PART_BYTES).peekable();
        while let Some(part) = parts.next() {
            let (kind, mut state) =
                (if parts.peek().is_some() { Kind::Part } else { Kind::End }, self.endpoint.state.lock());
            while state.is_closed
                || !state.sent.has_space()
                || !self.endpoint.send(&self.server, &mut state, kind, part, commit)
            {
                state.is_closed |= state.process.upgrade().is_some_and(|process| process.is_terminated());
                if state.is_closed {
                    return Err(Disconnected);
                }
                self.endpoint.changed.wait_for(&mut state, RETRY_AFTER);
            }
            state.sent.bytes += part.len() as u64;
        }
        Ok(())
    }

    /// The next message with the entry that it depends on; `None` if no part arrives within `timeout`.
    pub fn receive(&mut self, timeout: Duration) -> Result<Option<(Bytes, Option<Dot>)>, Disconnected> {
        while self.partial.len() <= MESSAGE_BYTES_MAX {
            let mut state = self.endpoint.state.lock();
            if !timeout.is_zero() {
                self.endpoint.changed.wait_while_for(&mut state, |it| it.queue.is_empty() && !it.is_closed, timeout);
            }
            let Some((head, part)) = state.queue.pop_front() else {
                return if state.is_closed { Err(Disconnected) } else { Ok(None) };
            };
            state.received.taken += part.len() as u64;
            if state.received.taken - state.reported >= WINDOW_BYTES / 4 {
                self.endpoint.send(&self.server, &mut state, Kind::Probe, &[], None);
            }
            drop(state);
            self.partial.extend_from_slice(&part);
            if head.kind == Kind::End {
                return Ok(Some((std::mem::take(&mut self.partial).into(), head.commit)));
            }
        }
        Err(Disconnected)
    }

    /// Cancels the running statement at the other end.
    pub fn cancel(&self) {
        self.endpoint.send(&self.server, &mut self.endpoint.state.lock(), Kind::Cancel, &[], None);
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.endpoint.close(&self.server, &mut self.endpoint.state.lock());
        self.server.channels.0.lock().remove(&(self.endpoint.peer, self.endpoint.id));
    }
}

impl Endpoint {
    pub fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }

    pub fn has_message(&self) -> bool {
        !self.state.lock().queue.is_empty()
    }

    /// The lock on the state keeps the frames in order. False if the frame has not left this node.
    fn send(&self, server: &SqlServer, state: &mut State, kind: Kind, body: &[u8], commit: Option<Dot>) -> bool {
        let head = Head { kind, channel: self.id, number: state.sent.frames, taken: state.received.taken, commit };
        let (mut partitions, subject) = (vec![Partition::MAIN.0], state.subject.as_ref());
        if let Some(Subject { database, may_be_restricted: true, .. }) = subject {
            partitions.extend(server.node.restricted_partitions(database, [server.region(), &self.region]));
        }
        let data = subject.filter(|_| !body.is_empty()).map(|it| (it.database.as_str(), &partitions[..]));
        let is_sent = server.node.send(self.peer, data, [&head.encode(), body]);
        // Probes would go around a cut link, and keep the channel open for a message that may not.
        state.is_closed |= !is_sent && partitions.len() > 1 && server.node.is_relayed(self.peer);
        if is_sent {
            (state.sent.frames, state.reported) = (head.number + 1, head.taken);
        }
        is_sent
    }

    fn close(&self, server: &SqlServer, state: &mut State) {
        if !std::mem::replace(&mut state.is_closed, true) {
            self.send(server, state, Kind::Close, &[], None);
            self.changed.notify_all();
        }
    }

    fn receive(&self, server: &SqlServer, head: Head, body: Bytes) {
        let mut state = self.state.lock();
        if state.is_closed || head.number != state.received.frames {
            return self.close(server, &mut state);
        }
        let was_full = !state.sent.has_space();
        (state.received.frames, state.sent.taken, state.heard_at) = (head.number + 1, head.taken, server.now());
        match head.kind {
            Kind::Part | Kind::End if state.received.has_space() && !body.is_empty() => {
                state.received.bytes += body.len() as u64;
                state.queue.push_back((head, body));
            }
            Kind::Probe if was_full => {}
            Kind::Probe => return,
            Kind::Cancel => return state.process.upgrade().iter().for_each(|process| process.cancel()),
            _ => state.is_closed = true,
        }
        self.changed.notify_all();
    }
}

/// Handles a peer's frame. Never waits.
pub(crate) fn on_frame(server: &Arc<SqlServer>, peer: u16, frame: Bytes) {
    let Ok((head, body)) = Head::decode(frame) else {
        return tracing::warn!(peer, "ignored a malformed SQL frame from a peer");
    };
    let known = server.channels.0.lock().get(&(peer, head.channel)).cloned();
    match (known, head.kind) {
        (Some(endpoint), _) => endpoint.receive(server, head, body),
        (None, Kind::Open) => {
            let state = State { received: Flow { frames: 1, ..Flow::default() }, ..State::default() };
            let channel = Channel::new(server, (peer, head.channel), false, state);
            crate::peers::accept(server, channel, &body);
        }
        (None, Kind::Close) => {}
        (None, _) => _ = server.node.send(peer, None, [&Head { kind: Kind::Close, ..head }.encode(), &[]]),
    }
}

/// Closes the channels whose peer is gone, and sends a probe on the others.
pub(crate) fn probe(server: &SqlServer) {
    let endpoints: Vec<_> = server.channels.0.lock().values().cloned().collect();
    for endpoint in endpoints {
        let mut state = endpoint.state.lock();
        let is_replaced = |it: &Subject| {
            endpoint.is_opener && server.node.primary_of(&it.database, it.partition.0) != Some(endpoint.peer)
        };
        let silence = server.now().saturating_sub(state.heard_at);
        let has_failed_over = silence > FORMER_PRIMARY_SILENCE_MAX && state.subject.as_ref().is_some_and(is_replaced);
        if has_failed_over || silence > SILENCE_MAX || !server.node.reaches(endpoint.peer) {
            endpoint.close(server, &mut state);
        } else if !state.is_closed && state.sent.frames + state.received.frames > 0 {
            endpoint.send(server, &mut state, Kind::Probe, &[], None);
        }
    }
}
