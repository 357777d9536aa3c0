//! Copies bytes between a client and the shard of its database. Neither direction may block the other, because a client
//! with a pipeline reads while it writes.

use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use tokio::io::{Interest, Ready};

use crate::SqlServer;
use crate::socket::{ClientStream, Socket};

const BUFFER_BYTES: usize = 64 << 10;
const STOP_CHECK: Duration = Duration::from_millis(500);

/// One direction.
struct Flow {
    buffer: Vec<u8>,
    unsent: std::ops::Range<usize>,
}

/// Runs until either side closes, or the node stops. `received` has the client's first bytes.
pub(crate) fn proxy(
    server: &SqlServer,
    (socket, client): (&Socket, &mut ClientStream),
    shard: &UnixStream,
    mut received: Vec<u8>,
) -> io::Result<()> {
    shard.set_nonblocking(true)?;
    let (client_events, shard_events) =
        (socket.without_blocking()?, tokio::net::UnixStream::from_std(shard.try_clone()?)?);
    let unsent = 0..received.len();
    received.resize(unsent.end.max(BUFFER_BYTES), 0);
    let (mut requests, mut replies) =
        (Flow { buffer: received, unsent }, Flow { buffer: vec![0; BUFFER_BYTES], unsent: 0..0 });
    let any = Interest::READABLE | Interest::WRITABLE;
    while !server.is_stopping() {
        // Replies come first: TLS does not read while it has bytes to send.
        if !(replies.advance(shard, &mut *client)? | requests.advance(&mut *client, shard)?) {
            let event = server.runtime.block_on(async {
                tokio::select! {
                    event = client_events.ready(any) => event,
                    event = shard_events.ready(any) => event,
                    () = tokio::time::sleep(STOP_CHECK) => Ok(Ready::EMPTY),
                }
            })?;
            let clear = || io::Result::<()>::Err(ErrorKind::WouldBlock.into());
            _ = (client_events.try_io(any, clear), shard_events.try_io(any, clear));
            // These events cannot be cleared, and the other side may be slow to take the last bytes.
            if event.is_read_closed() || event.is_write_closed() {
                lc_env::pause(Duration::from_millis(5));
            }
        }
    }
    Ok(())
}

impl Flow {
    /// False if it would block.
    fn advance(&mut self, mut from: impl Read, mut to: impl Write) -> io::Result<bool> {
        let outcome = match self.unsent.is_empty() {
            true => to.flush().and_then(|()| from.read(&mut self.buffer)).inspect(|count| self.unsent = 0..*count),
            false => to.write(&self.buffer[self.unsent.clone()]).inspect(|count| self.unsent.start += count),
        };
        match outcome {
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(false),
            outcome => outcome.map(|_| true),
        }
    }
}
