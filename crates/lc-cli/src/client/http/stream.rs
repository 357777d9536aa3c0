//! A `GET` whose response is read as it arrives.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::Target;

/// A response whose body has yet to be read. Dropping it closes the connection.
pub struct Streamed {
    /// The HTTP status.
    pub status: u16,
    body: Incoming,
}

impl Target {
    /// Sends a `GET` and waits for the response's headers. The caller sets the timeout; safe to cancel.
    pub async fn stream(&self, path: &str) -> Result<Streamed, String> {
        let request = self.request("GET", path, None)?;
        let bare = self.host.trim_start_matches('[').trim_end_matches(']');
        let stream = TcpStream::connect((bare, self.port)).await.map_err(|error| error.to_string())?;
        let response = match &self.tls {
            None => send(stream, request).await,
            Some(tls) => {
                send(tls.connect(bare, stream).await.map_err(|it| self.explain_handshake(&it))?, request).await
            }
        };
        response.map_err(|error| error.to_string())
    }
}

impl Streamed {
    /// The next bytes of the body; `None` at its end. Safe to cancel.
    pub async fn next(&mut self) -> Result<Option<Bytes>, String> {
        let frame = self.body.frame().await.transpose().map_err(|_| "the connection was lost")?;
        Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
    }
}

async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<Full<Bytes>>,
) -> hyper::Result<Streamed> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // The task ends with the response, which also reports its errors.
    tokio::spawn(connection);
    let (head, body) = sender.send_request(request).await?.into_parts();
    Ok(Streamed { status: head.status.as_u16(), body })
}
