//! One HTTP/1.1 request and its response over an open connection, with hyper.

use std::error::Error;
use std::pin::pin;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// A response whose status line and headers have arrived.
#[derive(Debug, PartialEq, Eq)]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The whole body, or the reason why it could not be read.
    pub body: Result<Vec<u8>, String>,
}

/// The reason why no response arrived.
#[derive(Debug, PartialEq, Eq)]
pub enum NoResponse {
    /// The server sent a TLS alert: it expects HTTPS.
    TlsAlert,
    /// Any other reason, in words.
    Failed(String),
}

/// Sends `request` and reads a response with a body of at most `body_bytes_max`. The caller sets the timeout: dropping
/// the future closes the connection.
pub async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
    body_bytes_max: usize,
) -> Result<Response, NoResponse> {
    let handshake = http1::Builder::new().title_case_headers(true).handshake(TokioIo::new(stream)).await;
    let (mut sender, mut connection) = handshake.map_err(|error| NoResponse::Failed(reason(&error)))?;
    let mut response = pin!(async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        Ok::<_, hyper::Error>(Response { status: head.status.as_u16(), body: read(body, body_bytes_max).await })
    });
    let early = tokio::select! {
        biased;
        response = &mut response => Some(response),
        // The response reports a connection's failure.
        _ = &mut connection => None,
    };
    // This drops the connection, which ends a response that still waits for it.
    let unparsed = connection.into_parts().read_buf;
    let response = match early {
        Some(response) => response,
        None => response.await,
    };
    response.map_err(|error| match unparsed.starts_with(&TLS_ALERT) {
        true => NoResponse::TlsAlert,
        false if error.is_parse() || !unparsed.is_empty() => NoResponse::Failed("the response is not HTTP".to_owned()),
        false => NoResponse::Failed(reason(&error)),
    })
}

async fn read(mut body: Incoming, bytes_max: usize) -> Result<Vec<u8>, String> {
    let announced = body.size_hint().exact();
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| match announced {
            Some(length) => format!("the response ended after {} of {length} bytes", bytes.len()),
            None => reason(&error),
        })?;
        let Some(data) = frame.data_ref() else { continue };
        if bytes.len() + data.len() > bytes_max {
            return Err(format!("the response is larger than the limit of {bytes_max} bytes"));
        }
        bytes.extend_from_slice(data);
    }
    Ok(bytes)
}

/// The innermost cause: hyper's own text for an I/O error is only "connection error".
fn reason(error: &hyper::Error) -> String {
    let mut cause: &dyn Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

/// The first bytes that a TLS server sends in reply to plain text.
const TLS_ALERT: [u8; 2] = [21, 3];

#[cfg(test)]
mod tests {
    use hyper::Request;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::{NoResponse, Response, exchange};

    /// The outcome of a request, with a body limit of 10 bytes, to a server that sends `reply`.
    async fn outcome(reply: &str, closes: bool) -> Result<Response, NoResponse> {
        let (client, mut server) = duplex(1024);
        let serve = async {
            assert!(server.read(&mut [0; 1024]).await.expect("the request") > 0);
            server.write_all(reply.as_bytes()).await.expect("sent");
            if closes {
                server.shutdown().await.expect("closed");
            }
        };
        tokio::join!(exchange(client, Request::default(), 10), serve).0
    }

    #[tokio::test]
    async fn a_response_ends_by_its_length_its_last_chunk_or_the_end_of_the_connection() {
        for (reply, closes) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", false),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n", false),
            ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", false),
            ("HTTP/1.0 200 OK\r\n\r\n{}", true),
        ] {
            assert_eq!(outcome(reply, closes).await, Ok(Response { status: 200, body: Ok(b"{}".to_vec()) }), "{reply}");
        }
    }

    #[tokio::test]
    async fn a_truncated_or_oversized_body_is_an_error() {
        for (reply, why) in [
            ("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{}", "the response ended after 2 of 9 bytes"),
            ("HTTP/1.0 200 OK\r\n\r\n0123456789A", "the response is larger than the limit of 10 bytes"),
        ] {
            assert_eq!(outcome(reply, true).await, Ok(Response { status: 200, body: Err(why.to_owned()) }));
        }
    }

    #[tokio::test]
    async fn another_protocol_is_reported_as_such() {
        for reply in ["+PONG\r\n\r\n", "HTTP/1.1\r\n\r\n", "HTTP/1.1 é\r\n\r\n"] {
            let not_http = NoResponse::Failed("the response is not HTTP".to_owned());
            assert_eq!(outcome(reply, true).await, Err(not_http), "{reply}");
        }
        assert_eq!(outcome("\x15\x03\x03\0\x02\x02\x32", true).await, Err(NoResponse::TlsAlert));
        assert!(matches!(outcome("", true).await, Err(NoResponse::Failed(why)) if why.contains("closed")));
    }
}
