//! The HTTP client for other programs' servers: webhooks and trace collectors. It speaks TLS 1.2 and 1.3.
//!
//! The URL is often the receiver's only secret, so no message of this file contains it or a response body.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use lc_net::TlsFailure;
use lc_watch::Failure;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{Certificate, Client, Response, Url, redirect};

/// An HTTP or HTTPS URL that cannot be printed.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretUrl(Url);

/// A server that takes JSON at one URL.
pub struct Receiver {
    client: Client,
    url: SecretUrl,
    timeout: Duration,
}

impl SecretUrl {
    /// Parses a URL. The error does not repeat it.
    pub fn parse(text: &str) -> Result<SecretUrl, String> {
        if !text.starts_with("https://") && !text.starts_with("http://") {
            return Err("must begin with https:// or http://".to_owned());
        }
        if text.contains(char::is_whitespace) {
            return Err("must not contain spaces".to_owned());
        }
        Url::parse(text).map(SecretUrl).map_err(|error| format!("is not a valid URL: {error}"))
    }

    /// Appends an API's path, unless the URL already ends with it.
    pub fn ending_in(mut self, path: &str) -> SecretUrl {
        let base = self.0.path().trim_end_matches('/');
        let whole = format!("{}{path}", base.strip_suffix(path).unwrap_or(base));
        self.0.set_path(&whole);
        self
    }

    /// The URL's bytes, for hashing.
    pub fn secret_bytes(&self) -> &[u8] {
        self.0.as_str().as_bytes()
    }

    fn is_loopback(&self) -> bool {
        let host = self.0.host_str().unwrap_or_default().trim_matches(['[', ']']);
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }
}

impl fmt::Debug for SecretUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretUrl")
    }
}

impl Receiver {
    /// Loads the CAs in `authority`, or else those of the system. Does not connect yet.
    pub fn new(url: SecretUrl, authority: Option<&Path>, timeout: Duration) -> Result<Receiver, String> {
        // A redirect would turn the POST into a GET, and could take the body's secrets to another host.
        let mut builder = Client::builder().redirect(redirect::Policy::none()).timeout(timeout).user_agent(USER_AGENT);
        if url.is_loopback() {
            builder = builder.no_proxy();
        }
        builder = match authority {
            Some(file) => builder.tls_certs_only(authorities(file)?),
            None if url.0.scheme() == "https" => builder,
            // Plain HTTP must work on a system that has no CAs.
            None => builder.tls_certs_only([]),
        };
        let client = builder.build().map_err(|error| format!("cannot load the trusted CAs: {}", cause(error)))?;
        Ok(Receiver { client, url, timeout })
    }

    /// Posts JSON. Any 2xx status is a success, whatever follows it. If cancelled, the request may have arrived.
    pub async fn post(&self, body: String) -> Result<(), Failure> {
        check_status(&self.send(body).await?)
    }

    /// Posts JSON, and returns the response whatever its status is. If cancelled, the request may have arrived.
    pub async fn send(&self, body: String) -> Result<Response, Failure> {
        let request = self.client.post(self.url.0.clone()).header(CONTENT_TYPE, "application/json").body(body);
        request.send().await.map_err(|error| Failure { why: self.explain(error), retry_after_ms: None })
    }

    fn explain(&self, error: reqwest::Error) -> String {
        if error.is_timeout() {
            return format!("no response within {} s", self.timeout.as_secs_f64());
        }
        let step = if error.is_connect() { "cannot connect" } else { "the request failed" };
        if TlsFailure::of(&error) == Some(TlsFailure::UnknownIssuer) {
            return format!("{step}: the receiver's certificate is not signed by a trusted CA; set authority_file");
        }
        // The message about a certificate for another name repeats the host.
        format!("{step}: {}", cause(error).replace(self.url.0.host_str().unwrap_or_default(), "HOST"))
    }
}

/// Fails unless the status is 2xx.
pub fn check_status(response: &Response) -> Result<(), Failure> {
    if response.status().is_success() {
        return Ok(());
    }
    let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let retry_after_ms = seconds.map(|seconds| seconds.saturating_mul(1000));
    Err(Failure { why: format!("HTTP status {}", response.status()), retry_after_ms })
}

fn authorities(file: &Path) -> Result<Vec<Certificate>, String> {
    let text = lc_env::read_text(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    let certificates = Certificate::from_pem_bundle(text.as_bytes()).ok().filter(|all| !all.is_empty());
    certificates.ok_or_else(|| format!("{} contains no PEM certificate", file.display()))
}

/// The innermost error, which is the one that says what happened.
fn cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
    causes.last().map(ToString::to_string).unwrap_or_default()
}

const USER_AGENT: &str = concat!("lightcone/", env!("CARGO_PKG_VERSION"));

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::{Receiver, SecretUrl};

    async fn receiver(timeout: Duration) -> (TcpListener, Receiver) {
        let server = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/secret", server.local_addr().expect("it listens"));
        (server, Receiver::new(SecretUrl::parse(&url).expect("a URL"), None, timeout).expect("a client"))
    }

    #[tokio::test]
    async fn only_the_status_counts_and_errors_omit_the_url() {
        let (server, receiver) = receiver(Duration::from_secs(30)).await;
        for (reply, why, retry_after_ms) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok", None, None),
            ("HTTP/1.0 404 Not Found\r\n\r\nno /secret", Some("HTTP status 404 Not Found"), None),
            ("HTTP/1.0 302 Found\r\nLocation: /other\r\n\r\n", Some("HTTP status 302 Found"), None),
            ("HTTP/1.0 429 No\r\nRetry-After: 7\r\n\r\n", Some("HTTP status 429 Too Many Requests"), Some(7000)),
            ("+PONG\r\n", Some("the request failed: invalid HTTP version parsed"), None),
        ] {
            let serve = async {
                let (mut stream, _) = server.accept().await.expect("a client");
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n{}") {
                    assert!(stream.read_buf(&mut request).await.expect("the request") > 0);
                }
                stream.write_all(reply.as_bytes()).await.expect("sent");
            };
            let (sent, ()) = tokio::join!(receiver.post("{}".to_owned()), serve);
            let failure = sent.err().map(|failure| (failure.why, failure.retry_after_ms));
            assert_eq!(failure, why.map(|why| (why.to_owned(), retry_after_ms)));
        }
    }

    #[tokio::test]
    async fn a_receiver_that_hangs_times_out() {
        let (_server, receiver) = receiver(Duration::from_millis(50)).await;
        assert_eq!(receiver.post("{}".to_owned()).await.expect_err("no response").why, "no response within 0.05 s");
    }

    #[test]
    fn the_path_of_an_api_is_appended_once() {
        for (url, whole) in [
            ("http://a:1", "http://a:1/v1/traces"),
            ("https://a/otlp/?b=c", "https://a/otlp/v1/traces?b=c"),
            ("https://a/otlp/v1/traces", "https://a/otlp/v1/traces"),
        ] {
            assert_eq!(SecretUrl::parse(url).expect(url).ending_in("/v1/traces").0.as_str(), whole);
        }
    }
}
