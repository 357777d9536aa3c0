//! A node's Redis listeners: `lc-resp` joined to `lc-node`, over TCP or TLS.
//!
//! Generic and async code is compiled in the crate that instantiates it. This crate instantiates the loop of a
//! connection, so that the loop is fully optimised, although the crate `lightcone` is not.
//!
//! In:    addresses, settings, and a running node.
//! Out:   replies to Redis clients.
//! Never: parses a request (lc-resp), executes a command (lc-db), reads configuration.
//! Proof: every black-box test connects through it.
//! Start: [`Listeners`].

mod client;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use lc_db::ClientKind;
use lc_net::{ListenerStream, ListenerTls};
use lc_node::Node;
use lc_resp::{Error, Listener, Plain, Secure, Settings};
use tokio::net::TcpStream;

use client::Clients;

/// A boxed future is compiled in the crate that boxes it.
pub type BoxFuture<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// The main listener, and the one for cluster clients if the node has one.
pub struct Listeners(Transport);

enum Transport {
    Plain(Pair<Plain>),
    Tls(Pair<OverTls>),
}

impl Listeners {
    /// Binds the addresses. Connections wait in the backlog until [`Listeners::serve`] runs. Safe to cancel.
    pub async fn open(
        main: SocketAddr,
        cluster: Option<SocketAddr>,
        tls: Option<ListenerTls>,
        settings: Settings,
    ) -> Result<Listeners, Error> {
        Ok(Listeners(match tls {
            None => Transport::Plain(Pair::open(main, cluster, || Plain, settings).await?),
            Some(tls) => Transport::Tls(Pair::open(main, cluster, || OverTls(tls.clone()), settings).await?),
        }))
    }

    /// Serves until `stop` resolves, then ends every connection. Dropping the future does the same.
    pub fn serve(self, node: Arc<Node>, stop: BoxFuture<'_>) -> BoxFuture<'_> {
        match self.0 {
            Transport::Plain(pair) => Box::pin(pair.serve(node, stop)),
            Transport::Tls(pair) => Box::pin(pair.serve(node, stop)),
        }
    }
}

struct Pair<S> {
    main: Listener<S>,
    cluster: Option<Listener<S>>,
}

impl<S: Secure> Pair<S> {
    async fn open(
        main: SocketAddr,
        cluster: Option<SocketAddr>,
        secure: impl Fn() -> S,
        settings: Settings,
    ) -> Result<Self, Error> {
        let main = Listener::open(main, secure(), settings.clone()).await?;
        let Some(address) = cluster else { return Ok(Pair { main, cluster: None }) };
        let mut cluster = Listener::open(address, secure(), settings).await?;
        cluster.share_buffers_of(&main);
        Ok(Pair { main, cluster: Some(cluster) })
    }

    async fn serve(self, node: Arc<Node>, stop: BoxFuture<'_>) {
        let main = self.main.serve(Clients(node.clone(), ClientKind::Configured), stop);
        let Some(cluster) = self.cluster else { return main.await };
        // Dropping the second listener ends its connections.
        tokio::select! {
            biased;
            () = main => {}
            () = cluster.serve(Clients(node, ClientKind::Cluster), std::future::pending()) => {}
        }
    }
}

/// Puts TLS below RESP.
struct OverTls(ListenerTls);

impl Secure for OverTls {
    type Stream = ListenerStream;

    async fn secure(&self, stream: TcpStream) -> io::Result<ListenerStream> {
        self.0.accept(stream).await
    }

    fn server_name(stream: &ListenerStream) -> Option<&str> {
        stream.get_ref().1.server_name()
    }
}
