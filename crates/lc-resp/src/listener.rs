//! The listener: accepts a bounded number of connections, and gives each a task of its own.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::buffers::Buffers;
use crate::conversation::{Client, Conversation};
use crate::{Error, Limits, errors};

/// Makes a [`Client`] for each connection.
pub trait Connect: Send + Sync + 'static {
    /// The client type.
    type Client: Client;

    /// Registers a connection; dropping the client unregisters it.
    fn connect(&self, ends: Ends) -> Self::Client;

    /// Called when a connection was refused because there are too many.
    fn refused(&self, address: SocketAddr) {
        let _ = address;
    }
}

/// The two ends of a connection, as the operating system reports them.
#[derive(Clone, Copy, Debug)]
pub struct Ends {
    /// The client's address.
    pub address: SocketAddr,
    /// The local address that the client connected to; `None`: the system does not report it any more.
    pub local_address: Option<SocketAddr>,
    /// The number of its file descriptor.
    pub descriptor: i32,
}

/// The layer between TCP and RESP: none, or TLS.
pub trait Secure: Send + Sync + 'static {
    /// The stream that carries RESP.
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// Performs the handshake; an error ends the connection.
    fn secure(&self, stream: TcpStream) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// The host name that the client has sent in the handshake.
    fn server_name(stream: &Self::Stream) -> Option<&str> {
        let _ = stream;
        None
    }
}

/// Plain TCP, for loopback.
pub struct Plain;

impl Secure for Plain {
    type Stream = TcpStream;

    async fn secure(&self, stream: TcpStream) -> io::Result<TcpStream> {
        Ok(stream)
    }
}

/// The settings of a listener.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Bound for concurrent connections; further ones are refused.
    pub clients_max: usize,
    /// How long a connection may be idle; `None`: for ever.
    pub idle_timeout: Option<Duration>,
    /// How long a client may take to send the next MiB of a large request, or to read the next MiB of its replies; `None`: for ever.
    pub stall_timeout: Option<Duration>,
    /// After this much silence from a client the system sends TCP keep-alive probes, and it continues for the same time before it gives the connection up;
    /// `None`: no probes.
    pub keepalive: Option<Duration>,
    /// Bound for the requests and replies of all clients together, beyond the small buffers that each connection has of its own, bytes.
    pub buffers_bytes_max: usize,
    /// Bounds on a request of an authenticated client.
    pub limits: Limits,
    /// Commands of one client that are executed before their replies are sent and other clients have a turn.
    pub pipeline_commands_max: usize,
    /// Size of replies, in bytes, after which they are sent before further commands are executed. A single reply may exceed it.
    pub pipeline_bytes_max: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            clients_max: 10_000,
            idle_timeout: None,
            stall_timeout: Some(Duration::from_secs(60)),
            keepalive: Some(Duration::from_secs(300)),
            buffers_bytes_max: 1 << 30,
            limits: Limits::CLIENT,
            pipeline_commands_max: 256,
            pipeline_bytes_max: 1 << 20,
        }
    }
}

/// A listening listener.
pub struct Listener<S> {
    listener: TcpListener,
    secure: Arc<S>,
    settings: Arc<Settings>,
    buffers: Buffers,
}

impl<S: Secure> Listener<S> {
    /// Starts to listen. Connections wait in the backlog until [`Listener::serve`] runs.
    pub async fn open(address: SocketAddr, secure: S, settings: Settings) -> Result<Listener<S>, Error> {
        let listener = TcpListener::bind(address).await.map_err(|source| Error::Listen { address, source })?;
        let buffers = Buffers::new(settings.buffers_bytes_max);
        Ok(Listener { listener, secure: Arc::new(secure), settings: Arc::new(settings), buffers })
    }

    /// Makes this listener use the memory of `other` for large requests and replies, so that one limit holds for both.
    pub fn share_buffers_of(&mut self, other: &Listener<S>) {
        self.buffers = other.buffers.clone();
    }

    /// The address on which the listener listens.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves until `stop` resolves, then ends every connection. Dropping the future does the same.
    pub async fn serve(self, connect: impl Connect, stop: impl Future<Output = ()> + Send) {
        let mut tasks = JoinSet::new();
        tokio::pin!(stop);
        loop {
            tokio::select! {
                biased;
                () = &mut stop => break,
                accepted = self.listener.accept() => match accepted {
                    Ok((stream, address)) => self.admit(stream, address, &connect, &mut tasks),
                    Err(error) if is_of_one_connection(&error) => {}
                    Err(error) => {
                        // Usually the process is out of file descriptors. Connections wait in the backlog until some are closed.
                        tracing::warn!(%error, "cannot accept a connection on the Redis listener");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(ended) = tasks.join_next() => {
                    if let Err(panicked) = ended {
                        tracing::error!(error = %panicked, "a connection's task failed");
                    }
                }
            }
        }
        tasks.shutdown().await;
    }

    fn admit(&self, stream: TcpStream, address: SocketAddr, connect: &impl Connect, tasks: &mut JoinSet<()>) {
        // Replies are written whole, so waiting for more data to send with them would only delay them.
        let _ = stream.set_nodelay(true);
        if tasks.len() >= self.settings.clients_max {
            refuse(stream);
            connect.refused(address);
            return;
        }
        if let Some(after) = self.settings.keepalive {
            let asking =
                TcpKeepalive::new().with_time(after).with_interval((after / PROBES).max(Duration::from_secs(1)));
            // Without probes, a vanished client would be noticed only when something is sent to it.
            let _ = SockRef::from(&stream).set_tcp_keepalive(&asking);
        }
        let (secure, settings, buffers) = (self.secure.clone(), self.settings.clone(), self.buffers.clone());
        let local_address = stream.local_addr().ok();
        let client = connect.connect(Ends { address, local_address, descriptor: stream.as_raw_fd() });
        tasks.spawn(async move {
            if let Err(error) = serve_client(stream, &*secure, client, settings, &buffers).await {
                tracing::debug!(%address, %error, "a connection ended early");
            }
        });
    }
}

async fn serve_client<S: Secure, C: Client>(
    stream: TcpStream,
    secure: &S,
    client: C,
    settings: Arc<Settings>,
    buffers: &Buffers,
) -> Result<(), Error> {
    let killed = client.kill_signal();
    let stream = tokio::time::timeout(HANDSHAKE_MAX, secure.secure(stream)).await.map_err(|_| Error::Idle)??;
    let server_name = S::server_name(&stream).map(Box::from);
    let mut conversation = Conversation::new(stream, client, settings, buffers);
    conversation.set_server_name(server_name);
    let ended = tokio::select! {
        biased;
        ended = conversation.run() => ended,
        () = killed => Ok(()),
    };
    conversation.put_back().await;
    ended
}

/// Whether the error concerns only the connection that was to be accepted, so that the next one can be accepted at once.
fn is_of_one_connection(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::Interrupted
    )
}

/// Sends the reason and closes the connection without waiting: if the line does not fit into the socket's buffer, it is lost.
fn refuse(stream: TcpStream) {
    let mut line = Vec::new();
    errors::push_full(&mut line);
    let _ = stream.try_write(&line);
}

/// Number of unanswered probes that end a connection, as on Linux.
const PROBES: u32 = 9;
/// Pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Time limit for a TLS handshake. It takes two round trips, and this allows for the largest distance and a lost packet.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
