//! A client's blocking socket, with or without TLS.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use lc_env::{Clock, RealClock};
use lc_net::{BlockingStream, ListenerTls};
use lc_pg::Wakeup;
use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, poll};
use socket2::{SockRef, TcpKeepalive};

/// How soon an idle session notices that it must end.
const IO_TIMEOUT: Duration = Duration::from_millis(500);
/// `lc-pg` has a shorter limit, but cannot interrupt a slow TLS handshake.
const SIGN_IN_TIMEOUT: Duration = Duration::from_secs(35);
/// A shorter request makes no system call to look for its client.
const LONG_REQUEST: Duration = Duration::from_millis(100);
const READ_AHEAD_BYTES: usize = 64 << 10;
/// No startup message is long enough to begin with this byte.
const TLS_HANDSHAKE: u8 = 0x16;
/// `ReadyForQuery` outside a transaction.
const IDLE: &[u8] = b"Z\0\0\0\x05I";

/// The client's and the server's end of a connection.
pub(crate) type Addresses = [SocketAddr; 2];

/// Clones share the socket. Only the session's thread reads and writes.
#[derive(Clone)]
pub(crate) struct Socket(Arc<Shared>);

struct Shared {
    stream: socket2::Socket,
    /// Counts from the moment of connecting.
    clock: RealClock,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Bytes that [`Socket::is_closed`] has read.
    ahead: VecDeque<u8>,
    last_read: Duration,
    idle_since: Option<Duration>,
    is_signed_in: bool,
    wakeup: Wakeup,
}

impl Socket {
    pub fn new(tcp: TcpStream, keepalive: Option<Duration>) -> io::Result<Socket> {
        tcp.set_nodelay(true)?;
        if let Some(after) = keepalive {
            let [time, interval] = [after, after / 3].map(|it| it.max(Duration::from_secs(1)));
            SockRef::from(&tcp)
                .set_tcp_keepalive(&TcpKeepalive::new().with_time(time).with_interval(interval).with_retries(3))?;
            // The system sends no probes while a reply is unacknowledged.
            #[cfg(target_os = "linux")]
            SockRef::from(&tcp).set_tcp_user_timeout(Some(2 * time))?;
        }
        Socket::blocking(tcp.into())
    }

    /// For a client that another shard passes on.
    pub fn of_shard(stream: UnixStream) -> io::Result<Socket> {
        Socket::blocking(stream.into())
    }

    fn blocking(stream: socket2::Socket) -> io::Result<Socket> {
        stream.set_nonblocking(false)?;
        stream.set_read_timeout(Some(IO_TIMEOUT))?;
        stream.set_write_timeout(Some(IO_TIMEOUT))?;
        Ok(Socket(Arc::new(Shared { stream, clock: RealClock::new(), state: Mutex::default() })))
    }

    /// From now on, the caller waits for the events of the returned copy.
    pub fn without_blocking(&self) -> io::Result<tokio::net::TcpStream> {
        self.0.stream.set_nonblocking(true)?;
        tokio::net::TcpStream::from_std(self.0.stream.try_clone()?.into())
    }

    /// `None` for a stream from another shard.
    pub fn addresses(&self) -> Option<Addresses> {
        let stream = &self.0.stream;
        Some([stream.peer_addr().ok()?.as_socket()?, stream.local_addr().ok()?.as_socket()?])
    }

    /// Lifts the time limit of a new connection.
    pub fn set_signed_in(&self) {
        self.0.state.lock().is_signed_in = true;
    }

    pub fn age(&self) -> Duration {
        self.0.clock.monotonic()
    }

    /// The time since the client's last reply; zero during a request or a transaction.
    pub fn idle_time(&self) -> Duration {
        self.0.state.lock().idle_since.map_or(Duration::ZERO, |since| self.age() - since)
    }

    /// Whether the client has disconnected. Its last messages come before the end of the stream, so this reads ahead.
    pub fn is_closed(&self) -> bool {
        let (stream, mut state, mut bytes) = (&self.0.stream, self.0.state.lock(), Vec::new());
        if self.age() < state.last_read + LONG_REQUEST {
            return false;
        }
        let space = READ_AHEAD_BYTES - state.ahead.len();
        let outcome = stream.set_nonblocking(true).and_then(|()| stream.take(space as u64).read_to_end(&mut bytes));
        state.ahead.extend(bytes);
        let is_broken = stream.set_nonblocking(false).is_err() || !matches!(stream.take_error(), Ok(None));
        is_broken || outcome.map_or_else(|error| error.kind() != ErrorKind::WouldBlock, |count| count < space)
    }

    /// Fails with `WouldBlock` if the wakeup or the timeout comes before the client's next bytes.
    fn await_input(&self, wakeup: &Wakeup) -> io::Result<()> {
        let (other, timeout) = match wakeup {
            Wakeup::Never => return Ok(()),
            Wakeup::Closed(pipe) => (pipe.as_fd(), IO_TIMEOUT),
            Wakeup::Now => (self.0.stream.as_fd(), Duration::ZERO),
        };
        let mut watched = [self.0.stream.as_fd(), other].map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN));
        poll(&mut watched, timeout.try_into().ok().as_ref())?;
        if watched[0].revents().is_empty() { Err(ErrorKind::WouldBlock.into()) } else { Ok(()) }
    }
}

impl Read for Socket {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let (ahead, wakeup) = {
            let mut state = self.0.state.lock();
            (state.ahead.read(into)?, state.wakeup.clone())
        };
        let count =
            if ahead > 0 { ahead } else { self.await_input(&wakeup).and_then(|()| (&self.0.stream).read(into))? };
        let mut state = self.0.state.lock();
        (state.last_read, state.idle_since) = (self.age(), None);
        if state.is_signed_in || state.last_read < SIGN_IN_TIMEOUT {
            Ok(count)
        } else {
            Err(ErrorKind::ConnectionAborted.into())
        }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (&self.0.stream).write(bytes)
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        (&self.0.stream).write_vectored(parts)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The client's plain bytes.
pub(crate) struct ClientStream {
    socket: Socket,
    offered: Option<ListenerTls>,
    tls: Option<BlockingStream<Socket>>,
    end_point: Option<Vec<u8>>,
    has_read: bool,
    /// The client has begun with a TLS handshake, without asking first.
    is_direct: bool,
}

impl ClientStream {
    pub fn new(socket: Socket, offered: Option<ListenerTls>) -> ClientStream {
        ClientStream { socket, offered, tls: None, end_point: None, has_read: false, is_direct: false }
    }
}

impl lc_pg::Stream for ClientStream {
    fn offers_tls(&self) -> bool {
        self.offered.is_some()
    }

    fn start_tls(&mut self) -> io::Result<()> {
        let (tls, end_point) = self.offered.take().ok_or(ErrorKind::Unsupported)?.accept_sql(self.socket.clone())?;
        (self.tls, self.end_point) = (Some(tls), end_point);
        Ok(())
    }

    fn set_wakeup(&mut self, wakeup: Wakeup) {
        self.socket.0.state.lock().wakeup = wakeup;
    }

    fn is_encrypted(&self) -> bool {
        self.tls.is_some()
    }

    fn end_point(&self) -> Option<&[u8]> {
        self.end_point.as_deref()
    }
}

impl Read for ClientStream {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else {
            let count = self.socket.read(into)?;
            let is_first = !std::mem::replace(&mut self.has_read, true);
            if !(is_first && self.offered.is_some() && into[..count].first() == Some(&TLS_HANDSHAKE)) {
                return Ok(count);
            }
            self.socket.0.state.lock().ahead.extend(&into[..count]);
            self.is_direct = true;
            return lc_pg::Stream::start_tls(self).and_then(|()| self.read(into));
        };
        let count = tls.read(into)?;
        // Only ALPN shows that such a client has not meant another protocol.
        if self.is_direct && tls.conn.alpn_protocol().is_none() {
            Err(ErrorKind::InvalidData.into())
        } else {
            Ok(count)
        }
    }
}

impl Write for ClientStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = match &mut self.tls {
            // A write would wait for the end of the handshake.
            Some(tls) if tls.conn.is_handshaking() => Err(ErrorKind::NotConnected.into()),
            Some(tls) => tls.write(bytes),
            None => self.socket.write(bytes),
        }?;
        self.socket.0.state.lock().idle_since = bytes[..count].ends_with(IDLE).then(|| self.socket.age());
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.tls.as_mut().filter(|tls| !tls.conn.is_handshaking()).map_or(Ok(()), Write::flush)
    }
}

impl Drop for ClientStream {
    fn drop(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.conn.send_close_notify();
            let _ = tls.conn.write_tls(&mut tls.sock);
        }
    }
}
