//! Accepts connections, performs the WebSocket handshake, checks tickets, and keeps the list of open documents.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONNECTION, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, UPGRADE};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper::{Request, Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use lc_env::{Clock, RealClock};
use lc_net::ListenerTls;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use sha1::{Digest, Sha1};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::editor::{self, Outbox};
use crate::hub::{self, Event};
use crate::protocol::Close;
use crate::store::check_table;
use crate::{Access, Nodes, Secret, Ticket};

/// The settings of a document server.
pub struct Settings {
    /// The address for editors.
    pub listen: SocketAddr,
    /// TLS for editors.
    pub tls: Option<ListenerTls>,
    /// The nodes to use.
    pub nodes: Nodes,
    /// The table of the documents: the room `42` has the key `TABLE:42`.
    pub table: String,
    /// The key of tickets; `None`: anybody may edit every document.
    pub secret: Option<Secret>,
}

/// A document server. It needs a multi-threaded runtime.
pub struct Listener {
    socket: TcpListener,
    server: Arc<Server>,
}

/// What all connections share.
pub(crate) struct Server {
    pub settings: Settings,
    pub clock: RealClock,
    documents: Mutex<HashMap<String, mpsc::Sender<Event>>>,
    last_editor: AtomicU64,
}

impl Listener {
    /// Binds the address. It fails if a node refuses the login or the table, but not if the nodes are down.
    pub async fn open(settings: Settings) -> io::Result<Listener> {
        match settings.nodes.connect().await {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Err(error),
            Err(error) => tracing::warn!(%error, "no node is reachable yet"),
            Ok(client) => check_table(client, &settings.table).await?,
        }
        let cannot_listen = |error| io::Error::other(format!("cannot listen on {}: {error}", settings.listen));
        let socket = TcpListener::bind(settings.listen).await.map_err(cannot_listen)?;
        let (clock, documents, last_editor) = (RealClock::new(), Mutex::default(), AtomicU64::new(0));
        Ok(Listener { socket, server: Arc::new(Server { settings, clock, documents, last_editor }) })
    }

    /// The address for editors.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Serves editors until the future is dropped, which loses no edit that another editor has seen.
    pub async fn serve(self) -> Infallible {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                Some(_) = connections.join_next() => {}
                accepted = self.socket.accept() => match accepted {
                    Ok(_) if connections.len() >= CONNECTIONS_MAX => {}
                    Ok((tcp, _)) => self.spawn_connection(&mut connections, tcp),
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                },
            }
        }
    }

    /// Not async, so that the task is compiled, and optimised, with this crate instead of its caller.
    fn spawn_connection(&self, connections: &mut JoinSet<Option<()>>, tcp: TcpStream) {
        connections.spawn(connection(self.server.clone(), tcp));
    }
}

impl Server {
    /// Adds an editor to its document, which is opened if necessary. Returns the editor's number and the document.
    pub(crate) fn join(
        self: &Arc<Server>,
        ticket: &Ticket,
        outbox: Outbox,
    ) -> Result<(u64, mpsc::Sender<Event>), Close> {
        let mut documents = self.documents.lock();
        let events = match documents.get(&ticket.doc).filter(|events| !events.is_closed()) {
            Some(events) => events.clone(),
            None if documents.len() >= DOCUMENTS_MAX => {
                return Err(Close::Retry(format!("the server has {DOCUMENTS_MAX} open documents")));
            }
            None => {
                let (events, receiver) = mpsc::channel(EVENTS_MAX);
                tokio::spawn(hub::run(self.clone(), ticket.doc.clone(), receiver));
                documents.insert(ticket.doc.clone(), events.clone());
                events
            }
        };
        let id = self.last_editor.fetch_add(1, Ordering::Relaxed);
        let joined = events.try_send(Event::Joined(id, ticket.access, outbox));
        joined.map_err(|_| Close::Retry("the document is busy".to_owned()))?;
        Ok((id, events))
    }

    /// Removes a document from the list if `is_unused`, during which nobody can join it. Returns whether it did.
    pub(crate) fn forget(&self, key: &str, is_unused: impl FnOnce() -> bool) -> bool {
        let mut documents = self.documents.lock();
        is_unused() && documents.remove(key).is_some()
    }

    /// The rights of a request for `/ROOM?ticket=TICKET`.
    fn authorize(&self, uri: &Uri) -> Result<Ticket, Close> {
        let room = percent_decode_str(uri.path().strip_prefix('/').unwrap_or_default()).decode_utf8().ok();
        let room = room.filter(|room| (1..=ROOM_BYTES_MAX).contains(&room.len()));
        let room = room.ok_or(Close::Malformed("the room name must be 1 to 512 bytes of UTF-8"))?;
        let doc = format!("{}:{room}", self.settings.table);
        let Some(secret) = &self.settings.secret else {
            return Ok(Ticket { doc, access: Access::Write, exp: u64::MAX });
        };
        let ticket = uri.query().unwrap_or_default().split('&').find_map(|pair| pair.strip_prefix("ticket="));
        let ticket = ticket.ok_or(Close::Unauthorized("the URL needs the parameter `ticket`"))?;
        secret.verify(ticket, &doc, self.clock.wall_ms())
    }
}

async fn connection(server: Arc<Server>, tcp: TcpStream) -> Option<()> {
    tcp.set_nodelay(true).ok()?;
    let upgraded = async {
        let (upgrade, uri) = match &server.settings.tls {
            None => handshake(tcp).await?,
            Some(tls) => handshake(tls.accept(tcp).await.ok()?).await?,
        };
        Some((upgrade.await.ok()?, uri))
    };
    let (stream, uri) = timeout(HANDSHAKE_TIMEOUT, upgraded).await.ok()??;
    editor::serve(&server, TokioIo::new(stream), server.authorize(&uri)).await;
    Some(())
}

/// Answers HTTP requests until one asks for a WebSocket.
async fn handshake(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Option<(OnUpgrade, Uri)> {
    let upgrade = Arc::new(Mutex::new(None));
    let found = upgrade.clone();
    let service = service_fn(move |mut request: Request<Incoming>| {
        let response = respond(&request);
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            *found.lock() = Some((hyper::upgrade::on(&mut request), request.uri().clone()));
        }
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let connection = http1::Builder::new().max_buf_size(HEAD_BYTES_MAX).serve_connection(TokioIo::new(stream), service);
    connection.with_upgrades().await.ok()?;
    upgrade.lock().take()
}

fn respond(request: &Request<Incoming>) -> Response<Full<Bytes>> {
    let is_websocket =
        request.headers().get(UPGRADE).is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"websocket"));
    let accept = request.headers().get(SEC_WEBSOCKET_KEY).filter(|_| is_websocket).and_then(|key| {
        let digest = Sha1::new().chain_update(key.as_bytes()).chain_update(WEBSOCKET_GUID).finalize();
        HeaderValue::try_from(BASE64_STANDARD.encode(digest)).ok()
    });
    let (status, text) = match &accept {
        Some(_) => (StatusCode::SWITCHING_PROTOCOLS, ""),
        None if request.uri().path() == "/healthz" => (StatusCode::OK, "ok\n"),
        None => {
            (StatusCode::UPGRADE_REQUIRED, "this is a y-websocket server: connect to ws://HOST/ROOM?ticket=TICKET\n")
        }
    };
    let mut response = Response::new(Full::from(text));
    *response.status_mut() = status;
    if let Some(accept) = accept {
        let (upgrade, websocket) = (HeaderValue::from_static("upgrade"), HeaderValue::from_static("websocket"));
        response.headers_mut().extend([(CONNECTION, upgrade), (UPGRADE, websocket), (SEC_WEBSOCKET_ACCEPT, accept)]);
    }
    response
}

/// From RFC 6455.
const WEBSOCKET_GUID: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const CONNECTIONS_MAX: usize = 10_000;
/// Each has a connection to the node.
const DOCUMENTS_MAX: usize = 1000;
/// The events that wait for one document. Each editor's messages among them are also bounded in bytes.
const EVENTS_MAX: usize = 4096;
const ROOM_BYTES_MAX: usize = 512;
const HEAD_BYTES_MAX: usize = 32 << 10;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
