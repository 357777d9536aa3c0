//! Redirects plain HTTP to HTTPS.

use std::convert::Infallible;
use std::time::Duration;

use hyper::header::{HeaderValue, LOCATION};
use hyper::http::uri::Authority;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use crate::body::Body;
use crate::server::accept;
use crate::{Gateway, headers};

impl Gateway {
    /// Answers every request on this listener with a redirection, for as long as the gateway exists.
    pub fn redirect_to_https(&mut self, listener: TcpListener) {
        let port = self.proxy.settings.listen.port();
        self.background.spawn(async move {
            let (mut tasks, mut open) = (JoinSet::new(), std::collections::VecDeque::<AbortHandle>::new());
            loop {
                let stream = TokioIo::new(accept(&listener).await.0);
                while tasks.try_join_next().is_some() {}
                open.retain(|task| !task.is_finished());
                // The oldest goes, so that idle connections cannot keep users out.
                open.drain(..open.len().saturating_sub(CONNECTIONS_MAX)).for_each(|task| task.abort());
                let respond =
                    service_fn(move |request| std::future::ready(Ok::<_, Infallible>(response(&request, port))));
                let mut builder = http1::Builder::new();
                let connection =
                    builder.keep_alive(false).max_buf_size(HEAD_BYTES_MAX).serve_connection(stream, respond);
                open.push_back(tasks.spawn(timeout(REQUEST_MAX, connection)));
            }
        });
    }
}

/// 308 keeps the method and the body.
fn response<B>(request: &Request<B>, https_port: u16) -> Response<Body> {
    let mut response = Response::new(Body::Full("".into()));
    let location = location(request, https_port);
    *response.status_mut() = if location.is_some() { StatusCode::PERMANENT_REDIRECT } else { StatusCode::BAD_REQUEST };
    response.headers_mut().extend(location.map(|location| (LOCATION, location)));
    response
}

/// A user of port 80 is sent to port 443, because both may be mapped to this gateway's ports.
fn location<B>(request: &Request<B>, https_port: u16) -> Option<HeaderValue> {
    let host = headers::host(request.headers(), request.uri(), request.version())?;
    let authority = Authority::try_from(host.as_bytes()).ok()?;
    let is_usual = authority.port_u16().is_none_or(|port| port == 80) || https_port == 443;
    let port = if is_usual { String::new() } else { format!(":{https_port}") };
    let path = request.uri().path_and_query().map(|it| it.as_str()).filter(|path| path.starts_with('/'));
    // A path need not be ASCII.
    HeaderValue::from_bytes(format!("https://{}{port}{}", authority.host(), path.unwrap_or("/")).as_bytes()).ok()
}

const CONNECTIONS_MAX: usize = 256;
const HEAD_BYTES_MAX: usize = 64 << 10;
const REQUEST_MAX: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::location;

    #[test]
    fn the_location_has_the_host_and_the_path_of_the_request() {
        for (host, target, expected) in [
            ("shop.test", "/a?b=c", Some("https://shop.test/a?b=c")),
            ("shop.test", "/zoë", Some("https://shop.test/zoë")),
            ("shop.test:80", "//other.test", Some("https://shop.test//other.test")),
            ("[::1]:8080", "*", Some("https://[::1]:8443/")),
            ("user@other.test", "/", None),
            ("", "/", None),
        ] {
            let request = Request::builder().uri(target).header("host", host).body(()).unwrap();
            assert_eq!(
                location(&request, 8443).as_ref().map(|it| it.as_bytes()),
                expected.map(str::as_bytes),
                "{host}"
            );
        }
    }
}
