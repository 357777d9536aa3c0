//! Serves one connection of a client with HTTP/1.1 or HTTP/2, and closes it when it is no longer used.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use lc_net::PublicTls;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::client::Client;
use crate::destination::BUFFER_BYTES_MAX;
use crate::socket::Socket;

/// An accepted connection. A client's errors end it, and are not the operator's concern.
struct Connection {
    client: Arc<Client>,
    socket: Socket,
    stopping: watch::Receiver<()>,
}

/// Serves the connection in a new task. When `stopping` changes, the connection closes after its running requests.
pub(crate) fn spawn(client: Client, stream: TcpStream, tls: Option<PublicTls>, stopping: watch::Receiver<()>) {
    let mut connection = Connection { client: Arc::new(client), socket: Socket::of_client(stream), stopping };
    tokio::spawn(async move {
        let socket = connection.socket.clone();
        match tls {
            None => connection.serve_http1(socket).await,
            Some(tls) => Box::pin(connection.serve_tls(tls, socket)).await,
        }
        let limit = connection.client.proxy.settings.response_timeout;
        connection.socket.close(limit).await;
    });
}

impl Connection {
    async fn serve_tls(&mut self, tls: PublicTls, socket: Socket) {
        let Ok(Ok((stream, is_http2))) = timeout(HANDSHAKE_MAX, tls.accept(socket)).await else { return };
        match is_http2 {
            true => self.serve_http2(stream).await,
            false => self.serve_http1(stream).await,
        }
    }

    async fn serve_http1(&mut self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let client = self.client.clone();
        let service = service_fn(move |request| client.clone().handle(request));
        let mut builder = http1::Builder::new();
        builder.half_close(true).max_buf_size(BUFFER_BYTES_MAX);
        let mut served = pin!(builder.serve_connection(TokioIo::new(stream), service).with_upgrades());
        tokio::select! {
            biased;
            _ = served.as_mut() => return,
            () = self.until_unwanted() => served.as_mut().graceful_shutdown(),
        }
        tokio::select! {
            _ = served.as_mut() => {}
            () = self.until_abandoned() => {}
        }
    }

    async fn serve_http2(&mut self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let (client, asking) = (self.client.clone(), self.client.clone());
        let service = service_fn(move |request| client.clone().handle(request));
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.max_concurrent_streams(STREAMS_MAX).max_header_list_size(BUFFER_BYTES_MAX as u32);
        builder.initial_stream_window_size(STREAM_WINDOW_BYTES).max_send_buf_size(BUFFER_BYTES_MAX);
        let mut served = pin!(builder.serve_connection(TokioIo::new(stream), service));
        tokio::select! {
            biased;
            _ = served.as_mut() => return,
            () = self.until_unwanted() => {}
            () = asking.close.notified() => {}
        }
        served.as_mut().graceful_shutdown();
        tokio::select! {
            _ = served.as_mut() => {}
            () = self.until_abandoned() => {}
        }
    }

    /// Resolves when the connection should take no further requests. One timer serves all its requests.
    async fn until_unwanted(&mut self) {
        let limit = self.client.proxy.settings.idle_timeout;
        loop {
            let left = limit.saturating_sub(self.client.idle_time());
            if left.is_zero() || timeout(left.min(CHECK_INTERVAL), self.stopping.changed()).await.is_ok() {
                return;
            }
            if self.socket.is_read_closed() {
                return;
            }
        }
    }

    /// Resolves when the remaining requests are not worth waiting for. A client that has closed its sending half looks
    /// like one that has left, so both get the time that the application has for a response.
    async fn until_abandoned(&self) {
        let limit = self.client.proxy.settings.response_timeout;
        loop {
            sleep(limit).await;
            if self.client.idle_time() >= limit || self.socket.is_read_closed() {
                return;
            }
        }
    }
}

const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// How often to look for a client that has left during a silent response.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
const STREAMS_MAX: u32 = 128;
/// A quarter of the connection's window, so that an upload to a slow application does not stop the other requests.
const STREAM_WINDOW_BYTES: u32 = 256 * 1024;
