//! One peer as this node sees it: its addresses, the state of its link, and the link's counters.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::address::Address;
use crate::backlog::Traffic;
use crate::certificate::NodeName;
use crate::error::Error;
use crate::inbox::Inbox;
use crate::link::{Limits, PeerAddress};
use crate::moment::{self, Instant};
use crate::outbox::Outbox;
use crate::urgent::{URGENT_FRAME_BYTES_MAX, URGENT_QUEUE_BYTES_MAX};

/// A link's counters since this node started, for metrics.
#[derive(Clone, PartialEq, Debug)]
pub struct PeerStats {
    /// The peer's node id.
    pub node_id: u16,
    /// The peer's region.
    pub region: String,
    /// The peer's address at the other end of the link; `None`: there is no link.
    pub linked_to: Option<SocketAddr>,
    /// Whether the link is up.
    pub up: bool,
    /// The newest link protocol that both nodes speak, as of the last connection; 0: no connection was made since this node started.
    pub version: u32,
    /// Time since the link last went up or down.
    pub unchanged_for: Duration,
    /// Number of times that the link came up.
    pub connects: u64,
    /// Why the link is down, or why it last failed; `None` if it never failed.
    pub last_error: Option<String>,
    /// The current round trip, if the link is up.
    pub rtt: Option<Duration>,
    /// UDP payload sent, in bytes, acknowledgements and handshakes included.
    pub wire_sent_bytes: u64,
    /// UDP payload received, in bytes.
    pub wire_received_bytes: u64,
    /// UDP datagrams sent.
    pub wire_sent_packets: u64,
    /// UDP datagrams received.
    pub wire_received_packets: u64,
    /// Packets to the peer that QUIC declared lost.
    pub lost_packets: u64,
    /// Frames handed to the transport.
    pub sent_frames: u64,
    /// Frames received.
    pub received_frames: u64,
    /// Bytes of sent frames, before compression.
    pub sent_raw_bytes: u64,
    /// Bytes of received frames, after decompression.
    pub received_raw_bytes: u64,
    /// Bytes of sent frames after compression, without QUIC's overhead.
    pub sent_compressed_bytes: u64,
    /// Bytes of received frames before decompression, without QUIC's overhead.
    pub received_compressed_bytes: u64,
    /// Number of bursts in which frames were sent.
    pub flushes: u64,
    /// Frames accepted and not yet handed to the transport, in bytes.
    pub queued_bytes: usize,
    /// Frames received and not yet handled, in bytes.
    pub unread_bytes: usize,
}

/// The right to carry frames to one node id.
pub(crate) type Turn = Arc<tokio::sync::Mutex<()>>;

/// The state of a peer that outlives its connections.
pub(crate) struct Peer {
    pub(crate) node_id: u16,
    pub(crate) name: NodeName,
    pub(crate) outbox: Outbox,
    /// For the second stream.
    pub(crate) urgent: Outbox,
    pub(crate) traffic: Traffic,
    pub(crate) inbox: Inbox,
    pub(crate) counters: Counters,
    /// Held by the one connection that carries frames, so that `Down` comes before the next `Up`.
    /// Shared with the peer's successor when its region changes.
    pub(crate) turn: Turn,
    addresses: watch::Sender<Vec<Address>>,
    /// Number of accepted connections.
    let_in: watch::Sender<u64>,
    /// Set while this node, which dials first, waits for the answer to its hello: the peer may have accepted the connection already.
    greets: watch::Sender<bool>,
    state: Mutex<State>,
    stop: watch::Sender<bool>,
}

#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) sent_frames: AtomicU64,
    pub(crate) received_frames: AtomicU64,
    pub(crate) sent_raw_bytes: AtomicU64,
    pub(crate) received_raw_bytes: AtomicU64,
    pub(crate) sent_compressed_bytes: AtomicU64,
    pub(crate) received_compressed_bytes: AtomicU64,
    pub(crate) flushes: AtomicU64,
}

/// A connection with the peer before the hellos.
pub(crate) struct Opened {
    pub(crate) connection: quinn::Connection,
    /// When this end began to dial or to accept.
    pub(crate) begun: Instant,
    /// Whether this end dialled.
    pub(crate) dialled: bool,
}

/// A connection of the peer, and the process at its other end.
#[derive(Clone)]
pub(crate) struct Present {
    pub(crate) connection: quinn::Connection,
    /// When this end began to dial or to accept.
    pub(crate) begun: Instant,
    /// Whether this end dialled.
    pub(crate) dialled: bool,
    /// The process's number; 0: the peer did not send one.
    pub(crate) process: u64,
    /// The newest link protocol that both ends speak.
    pub(crate) version: u32,
}

/// The reasons for not accepting a connection.
pub(crate) enum Obstacle {
    /// Another process of the peer has a link, and may be alive.
    Rival(Present),
    /// Both ends dialled, and this node's connection has precedence: its outcome is not known yet.
    Greeting,
    /// Another connection linked the two nodes after this one was begun.
    Linked,
}

/// Marks the time in which this node waits for the peer to accept its connection.
pub(crate) struct Greeting<'a>(&'a Peer);

struct State {
    /// The newest accepted connection; it may still wait for its turn.
    newest: Option<Present>,
    /// When that connection was accepted.
    newest_at: Instant,
    /// Accepted processes of the peer, the first one first.
    processes: Vec<u64>,
    /// Protocol version of the newest accepted connection; 0: there was none.
    version: u32,
    /// The connection that carries frames.
    carrying: Option<quinn::Connection>,
    since: Instant,
    connects: u64,
    last_error: Option<String>,
    /// Totals of previous connections.
    past: Wire,
}

/// Counters of QUIC.
#[derive(Clone, Copy, Default)]
struct Wire {
    sent_bytes: u64,
    received_bytes: u64,
    sent_packets: u64,
    received_packets: u64,
    lost_packets: u64,
}

impl Peer {
    pub(crate) fn new(address: PeerAddress, name: NodeName, limits: &Limits, turn: Turn) -> Peer {
        Peer {
            node_id: address.node_id,
            addresses: watch::Sender::new(address.addresses),
            let_in: watch::Sender::new(0),
            greets: watch::Sender::new(false),
            name,
            outbox: Outbox::new(limits.queue_bytes_max),
            urgent: Outbox::new(URGENT_QUEUE_BYTES_MAX),
            traffic: Traffic::default(),
            inbox: Inbox::new(limits.unread_bytes_max),
            counters: Counters::default(),
            turn,
            state: Mutex::new(State {
                newest: None,
                newest_at: moment::now(),
                processes: Vec::new(),
                version: 0,
                carrying: None,
                since: moment::now(),
                connects: 0,
                last_error: None,
                past: Wire::default(),
            }),
            stop: watch::Sender::new(false),
        }
    }

    /// The addresses at which to dial the peer, the likeliest first.
    pub(crate) fn addresses(&self) -> Vec<Address> {
        self.addresses.borrow().clone()
    }

    /// Sets the addresses for the next dial. An existing link continues: its certificate proves that the other end is the peer.
    pub(crate) fn move_to(&self, addresses: Vec<Address>) {
        self.addresses.send_if_modified(|known| {
            let moved = *known != addresses;
            *known = addresses;
            moved
        });
    }

    /// Waits until the addresses change after the call. Safe to drop.
    pub(crate) fn moved(&self) -> impl Future<Output = ()> + use<> {
        change_of(&self.addresses)
    }

    /// Waits until a connection is accepted after the call. Safe to drop.
    pub(crate) fn let_in(&self) -> impl Future<Output = ()> + use<> {
        change_of(&self.let_in)
    }

    /// Waits until there has been no link for `least`. Safe to drop.
    pub(crate) async fn without_link(&self, least: Duration) {
        let mut lost = None;
        loop {
            let let_in = self.let_in();
            let (newest, since) = {
                let state = self.state.lock();
                (state.newest.clone(), state.since)
            };
            if let Some(present) = newest.filter(Present::is_open) {
                present.connection.closed().await;
                lost = Some(moment::now());
                continue;
            }
            // The connection's own task may not have recorded its end yet.
            let since = lost.map_or(since, |lost| since.max(lost));
            let left = (since + least).saturating_duration_since(moment::now());
            if left.is_zero() || timeout(left, let_in).await.is_err() {
                return;
            }
        }
    }

    /// Marks that this node, which dials first, waits for the answer to its hello. Hold the result from before the hello until the outcome is known. `None`
    /// if another connection was accepted since this one was begun.
    pub(crate) fn greet(&self, opened: &Opened) -> Option<Greeting<'_>> {
        let state = self.state.lock();
        if state.is_linked_since(opened.begun) {
            return None;
        }
        self.greets.send_replace(true);
        Some(Greeting(self))
    }

    /// Waits until no such greeting is pending. Safe to drop.
    pub(crate) async fn greeted(&self) {
        // An error would mean that the sender is gone, but `self` owns it.
        let _ = self.greets.subscribe().wait_for(|greets| !greets).await;
    }

    /// Accepts `newcomer` in place of the peer's present connection, which is closed. Refuses if the present connection belongs to another process
    /// that may be alive and was accepted first: the caller gets that rival, to find out whether it is alive. `silent` is a rival that was found
    /// silent.
    ///
    /// Only a node without a link dials. So a connection that was begun before the present one was accepted means that both ends dialled at once, and it is
    /// redundant. While the peer may already have accepted this node's connection, the peer's own connection waits for the outcome, so that both ends
    /// keep the same one.
    pub(crate) fn take_over(&self, newcomer: &Present, silent: Option<&Present>) -> Result<(), Obstacle> {
        let mut state = self.state.lock();
        if !newcomer.dialled && *self.greets.borrow() {
            return Err(Obstacle::Greeting);
        }
        if let Some(present) = &state.newest {
            if present.is_same_process(newcomer) && state.is_linked_since(newcomer.begun) {
                return Err(Obstacle::Linked);
            }
            let found_silent = silent.is_some_and(|silent| silent.is(present));
            if !found_silent && !newcomer.succeeds(present) && !state.was_first(newcomer, present) {
                return Err(Obstacle::Rival(present.clone()));
            }
        }
        state.remember(newcomer.process);
        state.version = newcomer.version;
        state.newest_at = moment::now();
        let older = state.newest.replace(newcomer.clone());
        self.let_in.send_modify(|count| *count += 1);
        drop(state);
        if let Some(older) = older {
            older.connection.close(CLOSE_REPLACED.into(), b"replaced by a newer connection");
        }
        Ok(())
    }

    /// Ends the link if its protocol is older than `version`.
    pub(crate) fn end_older(&self, version: u32) {
        if let Some(present) = self.state.lock().newest.as_ref().filter(|present| present.version < version) {
            present.connection.close(CLOSE_OLDER.into(), b"this link protocol is not spoken in the cluster any more");
        }
    }

    /// Marks the link as up, with `connection` carrying the frames.
    pub(crate) fn go_up(&self, connection: &quinn::Connection) {
        let mut state = self.state.lock();
        state.carrying = Some(connection.clone());
        state.since = moment::now();
        state.connects += 1;
        drop(state);
        self.outbox.open();
        self.urgent.open();
    }

    /// Marks the link as down.
    pub(crate) fn go_down(&self, error: &Error) {
        self.outbox.shut();
        self.urgent.shut();
        self.traffic.note_received(true);
        let mut state = self.state.lock();
        if let Some(connection) = state.carrying.take() {
            state.past.add(&connection.stats());
            // A different newest connection is kept: it waits for its turn.
            state.newest.take_if(|newest| newest.connection.stable_id() == connection.stable_id());
        }
        state.since = moment::now();
        state.last_error = Some(error.to_string());
    }

    /// Records why no link came about; returns whether the reason is new. Ignored while there is a link.
    pub(crate) fn note_failure(&self, error: &Error) -> bool {
        let text = error.to_string();
        let mut state = self.state.lock();
        if matches!(error, Error::Linked) || state.newest.as_ref().is_some_and(Present::is_open) {
            return false;
        }
        let news = state.last_error.as_ref() != Some(&text);
        state.last_error = Some(text);
        news
    }

    pub(crate) fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Waits until `stop` was called. Safe to drop.
    pub(crate) async fn stopped(&self) {
        // An error would mean that the sender is gone, but `self` owns it.
        let _ = self.stop.subscribe().wait_for(|stop| *stop).await;
    }

    pub(crate) fn send_datagram(&self, frame: bytes::Bytes) -> bool {
        let connection = self.state.lock().carrying.clone();
        connection.is_some_and(|connection| connection.send_datagram(frame).is_ok())
    }

    /// Whether a frame for the main stream may wait behind much data.
    pub(crate) fn has_backlog(&self) -> bool {
        self.outbox.queued_bytes() > URGENT_FRAME_BYTES_MAX || self.traffic.has_sent_much()
    }

    pub(crate) fn speaks(&self, version: u32) -> bool {
        let state = self.state.lock();
        state.carrying.is_some() && state.version >= version
    }

    pub(crate) fn stats(&self) -> PeerStats {
        let state = self.state.lock();
        let mut wire = state.past;
        if let Some(connection) = &state.carrying {
            wire.add(&connection.stats());
        }
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let counters = &self.counters;
        PeerStats {
            node_id: self.node_id,
            region: self.name.region().to_owned(),
            linked_to: state.carrying.as_ref().map(quinn::Connection::remote_address),
            up: state.carrying.is_some(),
            version: state.version,
            unchanged_for: moment::now().saturating_duration_since(state.since),
            connects: state.connects,
            last_error: state.last_error.clone(),
            rtt: state.carrying.as_ref().map(quinn::Connection::rtt),
            wire_sent_bytes: wire.sent_bytes,
            wire_received_bytes: wire.received_bytes,
            wire_sent_packets: wire.sent_packets,
            wire_received_packets: wire.received_packets,
            lost_packets: wire.lost_packets,
            sent_frames: count(&counters.sent_frames),
            received_frames: count(&counters.received_frames),
            sent_raw_bytes: count(&counters.sent_raw_bytes),
            received_raw_bytes: count(&counters.received_raw_bytes),
            sent_compressed_bytes: count(&counters.sent_compressed_bytes),
            received_compressed_bytes: count(&counters.received_compressed_bytes),
            flushes: count(&counters.flushes),
            queued_bytes: self.outbox.queued_bytes(),
            unread_bytes: self.inbox.unread_bytes(),
        }
    }
}

impl Drop for Greeting<'_> {
    fn drop(&mut self) {
        self.0.greets.send_replace(false);
    }
}

impl State {
    /// Whether there is a link that was accepted after `begun`.
    fn is_linked_since(&self, begun: Instant) -> bool {
        self.newest.as_ref().is_some_and(Present::is_open) && self.newest_at > begun
    }

    /// Whether the newcomer's process was accepted before the present one's. The present one then came in while the first was cut off: both are
    /// alive, and the first one has precedence.
    fn was_first(&self, newcomer: &Present, present: &Present) -> bool {
        let rank = |process: u64| self.processes.iter().position(|known| *known == process);
        rank(newcomer.process).is_some_and(|first| rank(present.process).is_none_or(|second| first < second))
    }

    fn remember(&mut self, process: u64) {
        if process == 0 || self.processes.contains(&process) {
            return;
        }
        if self.processes.len() == PROCESSES_MAX {
            self.processes.remove(0);
        }
        self.processes.push(process);
    }
}

impl Present {
    fn is(&self, other: &Present) -> bool {
        self.connection.stable_id() == other.connection.stable_id()
    }

    fn is_open(&self) -> bool {
        self.connection.close_reason().is_none()
    }

    fn is_same_process(&self, other: &Present) -> bool {
        self.process != 0 && self.process == other.process
    }

    /// Whether this connection can replace the other one without a check for life: the other has ended, or has the same process, or the same socket address,
    /// which two living processes cannot both have.
    fn succeeds(&self, other: &Present) -> bool {
        self.is_same_process(other)
            || !other.is_open()
            || self.connection.remote_address() == other.connection.remote_address()
    }
}

impl Counters {
    pub(crate) fn count(counter: &AtomicU64, more: usize) {
        counter.fetch_add(more as u64, Ordering::Relaxed);
    }
}

impl Wire {
    fn add(&mut self, stats: &quinn::ConnectionStats) {
        self.sent_bytes += stats.udp_tx.bytes;
        self.received_bytes += stats.udp_rx.bytes;
        self.sent_packets += stats.udp_tx.datagrams;
        self.received_packets += stats.udp_rx.datagrams;
        self.lost_packets += stats.path.lost_packets;
    }
}

/// Waits until the watched value changes after the call.
fn change_of<T: Send + Sync + 'static>(watched: &watch::Sender<T>) -> impl Future<Output = ()> + use<T> {
    let mut changes = watched.subscribe();
    async move {
        if changes.changed().await.is_err() {
            // The sender is dropped together with the peer, and then the dialling task ends as well.
            std::future::pending().await
        }
    }
}

const CLOSE_REPLACED: u32 = 3;
/// The code for any refused connection.
const CLOSE_OLDER: u32 = 2;
/// A process that was replaced this many restarts ago is not alive any more.
const PROCESSES_MAX: usize = 8;
