//! One editor's WebSocket connection.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Sink, SinkExt, Stream, StreamExt};
use lc_env::Clock;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message as Frame};

use crate::hub::Event;
use crate::listener::Server;
use crate::protocol::{Close, MESSAGE_BYTES_MAX, Message};
use crate::ticket::{EXPIRED, Ticket};

/// The messages on their way to an editor, bounded in bytes.
pub(crate) struct Outbox {
    messages: mpsc::Sender<(Bytes, OwnedSemaphorePermit)>,
    space: Arc<Semaphore>,
    close: mpsc::Sender<Close>,
}

impl Outbox {
    /// Disconnects an editor that has fallen too far behind, instead of waiting for it.
    pub(crate) fn send(&self, message: Bytes) {
        match self.space.clone().try_acquire_many_owned(cost(&message)) {
            // The queue has a slot for every permit.
            Ok(permit) => drop(self.messages.try_send((message, permit))),
            Err(_) => self.close(Close::Retry("the editor reads too slowly".to_owned())),
        }
    }

    /// The first reason counts.
    pub(crate) fn close(&self, reason: Close) {
        let _ = self.close.try_send(reason);
    }
}

/// Serves a connection after its handshake. A refusal is a close frame, because browsers hide the HTTP status.
pub(crate) async fn serve(
    server: &Arc<Server>,
    stream: impl AsyncRead + AsyncWrite + Unpin,
    ticket: Result<Ticket, Close>,
) {
    let limit = Some(MESSAGE_BYTES_MAX);
    let config = WebSocketConfig::default().read_buffer_size(READ_BYTES).max_message_size(limit).max_frame_size(limit);
    let mut socket = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await;
    let close = match ticket {
        Ok(ticket) => converse(server, &mut socket, &ticket).await,
        Err(close) => Some(close),
    };
    let frame = close.map(|close| CloseFrame { code: close.code().into(), reason: close.reason().into() });
    let farewell = async {
        let is_refusal = frame.is_some();
        socket.close(frame).await.ok().filter(|()| is_refusal)?;
        // Closing with unread bytes would reset the connection before the editor has read the reason.
        tokio::io::copy(socket.get_mut(), &mut tokio::io::sink()).await.ok()
    };
    let _ = timeout(CLOSE_TIMEOUT, farewell).await;
}

/// Returns the reason for closing; `None` if the editor has gone.
async fn converse<S>(server: &Arc<Server>, socket: &mut WebSocketStream<S>, ticket: &Ticket) -> Option<Close>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let ((messages, queue), (close, mut closed)) = (mpsc::channel(OUTBOX_BYTES / MESSAGE_COST_BYTES), mpsc::channel(1));
    let outbox = Outbox { messages, space: Arc::new(Semaphore::new(OUTBOX_BYTES)), close };
    let (id, events) = match server.join(ticket, outbox) {
        Ok(joined) => joined,
        Err(close) => return Some(close),
    };
    let lifetime = Duration::from_millis(ticket.exp.saturating_mul(1000).saturating_sub(server.clock.wall_ms()));
    let (sink, stream) = socket.split();
    let close = tokio::select! {
        biased;
        close = closed.recv() => close,
        () = sleep(lifetime) => Some(EXPIRED),
        Err(_) = write(sink, queue) => None,
        close = read(stream, id, &events) => close,
    };
    let _ = events.send(Event::Left(id)).await;
    close
}

async fn read(
    mut stream: impl Stream<Item = Result<Frame, Error>> + Unpin,
    id: u64,
    events: &mpsc::Sender<Event>,
) -> Option<Close> {
    let space = Arc::new(Semaphore::new(MESSAGE_BYTES_MAX + MESSAGE_COST_BYTES));
    loop {
        let bytes = match timeout(SILENCE_MAX, stream.next()).await.ok()?? {
            Ok(Frame::Binary(bytes)) => bytes,
            Ok(Frame::Text(_)) => return Some(Close::Malformed("it is text instead of binary")),
            Err(Error::Capacity(_)) => return Some(Close::TooLarge("the message exceeds 4 MiB")),
            Ok(Frame::Close(_)) | Err(_) => return None,
            Ok(_) => continue,
        };
        let message = match Message::decode(&bytes) {
            Ok(message) => message,
            Err(why) => return Some(Close::Malformed(why)),
        };
        let permit = space.clone().acquire_many_owned(cost(&bytes)).await.ok()?;
        // A document that has failed closes the connection through its outbox.
        let _ = events.send(Event::Received(id, message, permit)).await;
    }
}

async fn write(
    mut sink: impl Sink<Frame, Error = Error> + Unpin,
    mut queue: mpsc::Receiver<(Bytes, OwnedSemaphorePermit)>,
) -> Result<Infallible, Error> {
    let mut heartbeat = tokio::time::interval(HEARTBEAT);
    heartbeat.reset();
    loop {
        tokio::select! {
            Some((message, _permit)) = queue.recv() => sink.send(Frame::Binary(message)).await?,
            _ = heartbeat.tick() => {
                // y-websocket reconnects after 30 s without a message, and does not see pings.
                sink.send(Frame::Binary(Message::Awareness(Bytes::from_static(&[0])).encode())).await?;
                sink.send(Frame::Ping(Bytes::new())).await?;
            }
        }
    }
}

fn cost(message: &[u8]) -> u32 {
    u32::try_from(message.len() + MESSAGE_COST_BYTES).unwrap_or(u32::MAX)
}

/// Enough for the largest snapshot and the edits behind it.
const OUTBOX_BYTES: usize = 16 << 20;
/// A queued message's cost beside its bytes. It also keeps one editor from queueing thousands ahead of the others.
const MESSAGE_COST_BYTES: usize = 4 << 10;
const READ_BYTES: usize = 16 << 10;
const HEARTBEAT: Duration = Duration::from_secs(10);
/// An editor that has not answered any ping for so long is gone.
const SILENCE_MAX: Duration = Duration::from_secs(60);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
