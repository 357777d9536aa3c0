//! The life of one authenticated connection: hello, then frames both ways until something ends it.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use quinn::{Connection, RecvStream, SendStream};
use tokio::time::{sleep_until, timeout, timeout_at};

use crate::error::{CLOSE_CONNECTED_ALREADY, Error};
use crate::express::read_datagrams;
use crate::frame_stream::{FrameDecoder, FrameEncoder, PIECE_HEAD_BYTES_MAX, TUNING, piece_head};
use crate::hello::{HELLO_BYTES_MAX, Hello, VERSION_WITH_PIECES};
use crate::link::LinkEvent;
use crate::moment;
use crate::node::Node;
use crate::peer::{Counters, Opened, Peer, Present};
use crate::rival;
use crate::transport::send_window_bytes;
use crate::urgent::{read_urgent, write_urgent};
use crate::worth::{Worth, is_large};

/// Runs a connection to its end and returns the reason. Sends `Up`, and `Down` if the link was up.
pub(crate) async fn run(node: &Node, peer: &Peer, opened: Opened) -> Error {
    let error = greet_and_carry(node, peer, &opened).await;
    // Has no effect if the connection is closed already.
    opened.connection.close(close_code(&error).into(), error.to_string().as_bytes());
    error
}

async fn greet_and_carry(node: &Node, peer: &Peer, opened: &Opened) -> Error {
    let connection = &opened.connection;
    let greeting = tokio::select! {
        biased;
        () = peer.stopped() => return Error::Stopped,
        greeting = greet(node, peer, opened) => greeting,
    };
    let streams = match greeting {
        Ok(streams) => streams,
        Err(error) => return error,
    };
    let _turn = tokio::select! {
        biased;
        () = peer.stopped() => return Error::Stopped,
        turn = peer.turn.lock() => turn,
    };
    match connection.close_reason() {
        Some(reason) => reason.into(),
        None => carry(node, peer, connection, streams).await,
    }
}

/// Carries frames from `Up` to `Down`. Sending an event fails only while the node is shutting down.
async fn carry(node: &Node, peer: &Peer, connection: &Connection, streams: Streams) -> Error {
    let Streams { out, input, in_pieces } = streams;
    let (id, rtt) = (peer.node_id, connection.rtt());
    peer.go_up(connection);
    let _ = node.events.send(LinkEvent::Up { peer: id, rtt }).await;
    let error = tokio::select! {
        biased;
        () = peer.stopped() => Error::Stopped,
        Err(error) = write_urgent(peer, connection) => error,
        Err(error) = read_urgent(node, peer, connection) => error,
        error = read_frames(node, peer, input, in_pieces) => error,
        error = write_frames(node, peer, connection, (out, in_pieces)) => error,
        reason = read_datagrams(node, id, connection) => reason.into(),
    };
    // Closed before the event is sent, so that the peer does not wait for this node's consumer.
    connection.close(close_code(&error).into(), error.to_string().as_bytes());
    peer.go_down(&error);
    let _ = node.events.send(LinkEvent::Down { peer: id, reason: error.to_string() }).await;
    error
}

/// Exchanges and checks hellos; afterwards the streams carry frames. The accepting end sends its hello last, so that its hello also tells the dialler
/// that the connection is accepted.
async fn greet(node: &Node, peer: &Peer, opened: &Opened) -> Result<Streams, Error> {
    let connection = &opened.connection;
    let hello = node.hello();
    let late = |_| no_answer(node, connection.remote_address());
    let soon = node.limits.delayed(node.delays.of(peer.node_id)).dial_timeout;
    if opened.dialled {
        // If both ends dial at once, the connection of the node that dials first has precedence.
        let _greeting = match node.dials(&peer.name) {
            true => Some(peer.greet(opened).ok_or(Error::Linked)?),
            false => None,
        };
        let (present, streams) = timeout(soon + rival::silence(&node.limits), async {
            let out = say_hello(connection, &hello).await?;
            let (present, input) = hear_hello(opened, &hello, peer).await?;
            Ok::<(Present, Streams), Error>((present.clone(), Streams::new(out, input, &present)))
        })
        .await
        .map_err(late)??;
        rival::settle(node, peer, &present).await?;
        node.check_version(present.version)?;
        return Ok(streams);
    }
    let (present, input) = timeout(soon, hear_hello(opened, &hello, peer)).await.map_err(late)??;
    rival::settle(node, peer, &present).await?;
    node.check_version(present.version)?;
    let out = timeout(soon, say_hello(connection, &hello)).await.map_err(late)??;
    Ok(Streams::new(out, input, &present))
}

async fn say_hello(connection: &Connection, hello: &Hello) -> Result<SendStream, Error> {
    let mut out = connection.open_uni().await?;
    out.write_all(&hello.frame()).await?;
    Ok(out)
}

async fn hear_hello(opened: &Opened, ours: &Hello, peer: &Peer) -> Result<(Present, RecvStream), Error> {
    let mut input = opened.connection.accept_uni().await?;
    let theirs = read_hello(&mut input).await?;
    let version = ours.agree(&theirs, &peer.name)?;
    let Opened { connection, begun, dialled } = opened;
    let present =
        Present { connection: connection.clone(), begun: *begun, dialled: *dialled, process: theirs.process, version };
    Ok((present, input))
}

async fn read_hello(input: &mut RecvStream) -> Result<Hello, Error> {
    let mut length = [0; 4];
    read_exact(input, &mut length).await?;
    let length = u32::from_le_bytes(length) as usize;
    let refused = |reason: String| Error::Refused { reason };
    if length > HELLO_BYTES_MAX {
        return Err(refused(format!("a handshake message has {length} bytes; the limit is {HELLO_BYTES_MAX}")));
    }
    let mut body = vec![0; length];
    read_exact(input, &mut body).await?;
    prost::Message::decode(&body[..]).map_err(|e| refused(format!("malformed handshake message: {e}")))
}

pub(crate) async fn read_exact(input: &mut RecvStream, bytes: &mut [u8]) -> Result<(), Error> {
    input.read_exact(bytes).await.map_err(|error| match error {
        quinn::ReadExactError::ReadError(error) => error.into(),
        quinn::ReadExactError::FinishedEarly(_) => ended_its_stream(),
    })
}

/// Reads frames for the consumer. If the consumer is slow, QUIC's window holds the sender back.
async fn read_frames(node: &Node, peer: &Peer, mut input: RecvStream, in_pieces: bool) -> Error {
    let mut decoder = match FrameDecoder::new(node.limits.frame_bytes_max, in_pieces) {
        Ok(decoder) => decoder,
        Err(error) => return error,
    };
    loop {
        let chunk = match input.read_chunk(CHUNK_BYTES, true).await {
            Ok(Some(chunk)) => chunk.bytes,
            Ok(None) => return ended_its_stream(),
            Err(error) => return error.into(),
        };
        Counters::count(&peer.counters.received_compressed_bytes, chunk.len());
        decoder.feed(chunk);
        if let Err(error) = forward(node, peer, &mut decoder).await {
            return error;
        }
    }
}

async fn forward(node: &Node, peer: &Peer, decoder: &mut FrameDecoder) -> Result<(), Error> {
    let mut next = decoder.next_frame()?;
    peer.traffic.note_received(next.is_some());
    while let Some(frame) = next {
        deliver(node, peer, frame).await?;
        next = decoder.next_frame()?;
    }
    Ok(())
}

/// Passes a frame of either stream to the consumer.
pub(crate) async fn deliver(node: &Node, peer: &Peer, frame: Bytes) -> Result<(), Error> {
    Counters::count(&peer.counters.received_frames, 1);
    Counters::count(&peer.counters.received_raw_bytes, frame.len());
    if node.express.get().is_some_and(|express| express.take(peer.node_id, &frame)) {
        return Ok(());
    }
    let unread = peer.inbox.enter(frame.len()).await;
    node.events.send(LinkEvent::Frame { peer: peer.node_id, frame, unread }).await.map_err(|_| Error::Stopped)
}

async fn write_frames(
    node: &Node,
    peer: &Peer,
    connection: &Connection,
    (out, in_pieces): (SendStream, bool),
) -> Error {
    let mut writer = match Writer::new(out, in_pieces) {
        Ok(writer) => writer,
        Err(error) => return error,
    };
    let mut burst = Vec::new();
    let (mut next_flush, mut next_bulk_flush) = (moment::now(), moment::now());
    loop {
        peer.outbox.filled().await;
        if moment::now() < next_bulk_flush {
            let _ = timeout_at(next_bulk_flush, peer.outbox.due()).await;
        }
        if moment::now() < next_flush {
            sleep_until(next_flush).await;
        }
        let mut more = true;
        while more {
            more = peer.outbox.take(BURST_BYTES, &mut burst);
            if let Err(error) = writer.write_burst(peer, connection, &burst).await {
                return error;
            }
            peer.outbox.release(&burst);
            burst.clear();
        }
        let now = moment::now();
        (next_flush, next_bulk_flush) = (now + node.limits.coalesce, now + node.limits.bulk_coalesce());
    }
}

struct Writer {
    encoder: FrameEncoder,
    out: SendStream,
    /// Compressed output. With pieces it begins with space for a head.
    compressed: Vec<u8>,
    head_bytes: usize,
    /// Present only for a peer that supports pieces.
    worth: Option<Worth>,
    /// Bytes written since the send window was last adapted to the network.
    unchecked_bytes: usize,
}

impl Writer {
    fn new(out: SendStream, in_pieces: bool) -> Result<Writer, Error> {
        let head_bytes = if in_pieces { PIECE_HEAD_BYTES_MAX } else { 0 };
        Ok(Writer {
            encoder: FrameEncoder::new(TUNING)?,
            out,
            compressed: Vec::new(),
            head_bytes,
            worth: in_pieces.then(Worth::new),
            unchecked_bytes: 0,
        })
    }

    async fn write_burst(&mut self, peer: &Peer, connection: &Connection, burst: &[Bytes]) -> Result<(), Error> {
        for frame in burst {
            self.write_frame(peer, connection, frame).await?;
            Counters::count(&peer.counters.sent_frames, 1);
            Counters::count(&peer.counters.sent_raw_bytes, frame.len());
        }
        Counters::count(&peer.counters.flushes, 1);
        self.flush(peer, connection).await?;
        Ok(())
    }

    async fn write_frame(&mut self, peer: &Peer, connection: &Connection, frame: &Bytes) -> Result<(), Error> {
        let Some(worth) = self.worth.as_mut().filter(|_| is_large(frame.len())) else {
            self.compress(peer, connection, frame).await?;
            return Ok(());
        };
        let alone = worth.leaves_alone(frame.len(), bytes_per_s(connection));
        // Flush earlier frames first, so that their bytes do not count towards this frame's compressed size.
        self.flush(peer, connection).await?;
        if alone {
            let head = Bytes::from(piece_head(frame.len(), true));
            return self.write_all(peer, connection, &mut [head, frame.clone()]).await;
        }
        let written = self.compress(peer, connection, frame).await? + self.flush(peer, connection).await?;
        if let Some(worth) = &mut self.worth {
            worth.tried(frame.len(), written);
        }
        Ok(())
    }

    /// Returns the number of written bytes; more may still be buffered.
    async fn compress(&mut self, peer: &Peer, connection: &Connection, frame: &Bytes) -> Result<usize, Error> {
        let mut written = 0;
        self.leave_space();
        self.encoder.begin(frame.len(), &mut self.compressed)?;
        for piece in frame.chunks(CHUNK_BYTES) {
            self.leave_space();
            self.encoder.put(piece, &mut self.compressed)?;
            if self.compressed.len() >= CHUNK_BYTES {
                written += self.write_compressed(peer, connection).await?;
            }
        }
        Ok(written)
    }

    async fn flush(&mut self, peer: &Peer, connection: &Connection) -> Result<usize, Error> {
        self.leave_space();
        self.encoder.flush(&mut self.compressed)?;
        self.write_compressed(peer, connection).await
    }

    /// Reserves space for the head of a piece.
    fn leave_space(&mut self) {
        if self.compressed.is_empty() {
            self.compressed.reserve(WRITTEN_BYTES_USUAL);
            self.compressed.resize(self.head_bytes, 0);
        }
    }

    async fn write_compressed(&mut self, peer: &Peer, connection: &Connection) -> Result<usize, Error> {
        let length = self.compressed.len().saturating_sub(self.head_bytes);
        if length == 0 {
            return Ok(0);
        }
        let mut bytes = std::mem::take(&mut self.compressed);
        let mut begin = 0;
        if self.head_bytes > 0 {
            let head = piece_head(length, false);
            begin = PIECE_HEAD_BYTES_MAX - head.len();
            bytes[begin..PIECE_HEAD_BYTES_MAX].copy_from_slice(&head);
        }
        self.write_all(peer, connection, &mut [Bytes::from(bytes).slice(begin..)]).await?;
        Ok(length)
    }

    async fn write_all(&mut self, peer: &Peer, connection: &Connection, chunks: &mut [Bytes]) -> Result<(), Error> {
        let length = chunks.iter().map(Bytes::len).sum();
        Counters::count(&peer.counters.sent_compressed_bytes, length);
        self.unchecked_bytes += length;
        let chunk_count = self.unchecked_bytes / CHUNK_BYTES;
        if chunk_count > 0 {
            self.unchecked_bytes = 0;
            connection.set_send_window(send_window_bytes(connection.stats().path.cwnd));
        }
        self.out.write_all_chunks(chunks).await?;
        (0..chunk_count.min(2)).for_each(|_| peer.traffic.note_chunk_written());
        Ok(())
    }
}

/// Estimated bandwidth of the path to the peer.
fn bytes_per_s(connection: &Connection) -> u64 {
    let path = connection.stats().path;
    (u128::from(path.cwnd) * 1_000_000 / path.rtt.as_micros().max(1)) as u64
}

fn ended_its_stream() -> Error {
    Error::Lost { reason: "the peer closed its stream".to_owned() }
}

/// The peer at `address` did not answer, or not completely, within the dial time-out.
pub(crate) fn no_answer(node: &Node, address: SocketAddr) -> Error {
    Error::NoAnswer { address, waited_ms: node.limits.dial_timeout.as_millis() }
}

/// The close code, for readers of packet captures; peers use the text.
fn close_code(error: &Error) -> u32 {
    match error {
        Error::Malformed { .. } => 1,
        Error::Refused { .. } | Error::Identity { .. } => 2,
        Error::ConnectedAlready { .. } => CLOSE_CONNECTED_ALREADY,
        _ => 0,
    }
}

/// The streams of one connection.
struct Streams {
    out: SendStream,
    input: RecvStream,
    /// Whether both ends support pieces.
    in_pieces: bool,
}

impl Streams {
    fn new(out: SendStream, input: RecvStream, present: &Present) -> Streams {
        Streams { out, input, in_pieces: present.version >= VERSION_WITH_PIECES }
    }
}

/// Frames of about this much are compressed and flushed together.
const BURST_BYTES: usize = 256 * 1024;
/// Initial capacity, enough for a usual flush.
const WRITTEN_BYTES_USUAL: usize = 1500;
/// Size of the parts in which data is read, compressed and written.
const CHUNK_BYTES: usize = 64 * 1024;

/// After a connection that lived this long, the next failure starts with the shortest pause.
pub(crate) const GOOD_LIFE: Duration = Duration::from_secs(1);
