//! The HTTP client for nodes and the dev cluster: one request per connection.

pub(crate) mod stream;

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::Request;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST};
use lc_net::{TlsFailure, VisitorTls};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::net::TcpStream;

use super::exchange::{NoResponse, Response, exchange};
use crate::Error;
use crate::client::options::DEFAULT_AT;

/// The address of an endpoint, with the credentials for it.
#[derive(Clone)]
pub struct Target {
    host: String,
    port: u16,
    tls: Option<VisitorTls>,
    token: Option<String>,
    /// The shard that requests are about.
    pub shard: Option<u16>,
}

/// The certificates that are accepted from a node's endpoint over https.
#[derive(Clone, Copy)]
pub enum Trust<'a> {
    /// No certificate is trusted.
    Nobody,
    /// Certificates of the authority in this file, PEM.
    Signer(&'a Path),
    /// Certificates of the cluster's authority, whose fingerprint begins with these bytes. An invitation contains them.
    Invitation([u8; 16]),
}

/// The answer to a request.
#[derive(Debug, PartialEq, Eq)]
pub struct Answer {
    /// HTTP status.
    pub status: u16,
    /// The body.
    pub body: String,
}

impl Target {
    /// A port of this machine, without TLS.
    pub fn local(port: u16) -> Target {
        Target { host: "127.0.0.1".to_owned(), port, tls: None, token: None, shard: None }
    }

    /// The same target, with this token for its requests.
    pub fn with_token(self, token: Option<String>) -> Target {
        Target { token, ..self }
    }

    /// Parses `http://HOST:PORT` or `https://HOST:PORT`; the latter needs a trusted authority. `option` names the URL in messages.
    pub fn parse(option: &str, url: &str, trust: Trust<'_>, token: Option<String>) -> Result<Target, Error> {
        let wrong = |why: &str| {
            let likely = likely(url);
            let needs = matches!(trust, Trust::Nobody) && likely.starts_with("https");
            let authority = if needs { format!(", with {NAME_AUTHORITY}") } else { String::new() };
            Error::Usage(format!("{option} {url}: {why}; use {likely}{authority}"))
        };
        let (scheme, rest) =
            url.split_once("://").ok_or_else(|| wrong("the URL must start with http:// or https://"))?;
        let (tls, port) = match (scheme, trust) {
            ("http", _) => (None, 80),
            ("https", Trust::Signer(authority)) => (Some(VisitorTls::load(authority)?), 443),
            ("https", Trust::Invitation(authority)) => (Some(VisitorTls::invited(authority)?), 443),
            ("https", Trust::Nobody) => {
                return Err(Error::Usage(format!("{option} {url}: https needs {NAME_AUTHORITY}")));
            }
            _ => return Err(wrong("the scheme must be http or https")),
        };
        let rest = rest.trim_end_matches('/');
        if rest.is_empty() || rest.contains(['/', '?', '#', '@', ' ']) {
            return Err(wrong("the URL may contain only a host and a port"));
        }
        let (host, port) = split_port(rest, port).ok_or_else(|| wrong("the port must be a number from 1 to 65535"))?;
        Ok(Target { host: host.to_owned(), port, tls, token, shard: None })
    }

    /// Sends a request, with a JSON body if there is one, and reads the answer, all within `limit`.
    pub async fn ask(&self, method: &str, path: &str, body: Option<&str>, limit: Duration) -> Result<Answer, Error> {
        let failed = |why: String| Error::Asked(format!("{method} {}{path}: {why}", self.shown()));
        let response = self.send(self.request(method, path, body).map_err(failed)?, limit).await.map_err(failed)?;
        let body = String::from_utf8(response.body.map_err(failed)?);
        Ok(Answer { status: response.status, body: body.map_err(|_| failed("the response is not text".to_owned()))? })
    }

    /// Downloads the bytes at a path; returns the status and the unchanged body.
    pub async fn fetch(&self, path: &str, limit: Duration) -> Result<(u16, Vec<u8>), Error> {
        let failed = |why: String| Error::Asked(format!("GET {}{path}: {why}", self.shown()));
        let response = self.send(self.request("GET", path, None).map_err(failed)?, limit).await.map_err(failed)?;
        Ok((response.status, response.body.map_err(failed)?))
    }

    /// Posts raw bytes, and reads the answer.
    pub async fn upload(&self, path: &str, body: Bytes, limit: Duration) -> Result<Answer, Error> {
        let failed = |why: String| Error::Asked(format!("POST {}{path}: {why}", self.shown()));
        let mut request = self.request("POST", path, None).map_err(failed)?;
        request.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static("application/octet-stream"));
        *request.body_mut() = Full::from(body);
        let Response { status, body } = self.send(request, limit).await.map_err(failed)?;
        Ok(Answer { status, body: String::from_utf8_lossy(&body.map_err(failed)?).into_owned() })
    }

    /// The URL for messages.
    pub fn shown(&self) -> String {
        format!("{}://{}:{}", if self.tls.is_some() { "https" } else { "http" }, self.host, self.port)
    }

    async fn send(&self, request: Request<Full<Bytes>>, limit: Duration) -> Result<Response, String> {
        let outcome = outcome_without_response(&request);
        let response = tokio::time::timeout(limit, self.connect_and_send(request)).await;
        response.map_err(|_| format!("no response within {} s{outcome}", limit.as_secs_f64()))?
    }

    async fn connect_and_send(&self, request: Request<Full<Bytes>>) -> Result<Response, String> {
        let outcome = outcome_without_response(&request);
        let bare = self.host.trim_start_matches('[').trim_end_matches(']');
        let stream = TcpStream::connect((bare, self.port)).await.map_err(|error| error.to_string())?;
        let response = match &self.tls {
            None => exchange(stream, request, ANSWER_BYTES_MAX).await,
            Some(tls) => {
                let secured = tls.connect(bare, stream).await.map_err(|error| self.explain_handshake(&error));
                exchange(secured?, request, ANSWER_BYTES_MAX).await
            }
        };
        response.map_err(|why| match why {
            NoResponse::TlsAlert => self.other_scheme("https", "http", ", with --authority FILE"),
            NoResponse::Failed(why) => why + outcome,
        })
    }

    /// Adds the remedy to the TLS library's message.
    fn explain_handshake(&self, error: &std::io::Error) -> String {
        match TlsFailure::of(error) {
            Some(TlsFailure::NotTls) => self.other_scheme("http", "https", ""),
            Some(TlsFailure::UnknownIssuer) => format!(
                "{error}: the node's certificate is not signed by the trusted CA; pass the node's CA certificate with \
                 --authority FILE"
            ),
            None => error.to_string(),
        }
    }

    fn other_scheme(&self, right: &str, wrong: &str, with: &str) -> String {
        let place = format!("{}:{}", self.host, self.port);
        format!("this endpoint uses {right}, not {wrong}\nconnect to {right}://{place}{with}")
    }

    fn request(&self, method: &str, path: &str, body: Option<&str>) -> Result<Request<Full<Bytes>>, String> {
        let host = format!("{}:{}", self.host, self.port);
        let mut request = Request::builder().method(method).uri(path).header(HOST, host).header(CONNECTION, "close");
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        if let Some(shard) = self.shard {
            request = request.header("Lightcone-Shard", shard);
        }
        if body.is_some() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        let body = Full::from(body.unwrap_or_default().to_owned());
        request.body(body).map_err(|error| format!("the request is invalid: {error}"))
    }
}

impl Answer {
    /// The body of a successful answer, or the problem document's text as an error.
    pub fn ok(self) -> Result<String, Error> {
        if (200..300).contains(&self.status) {
            return Ok(self.body);
        }
        let problem: Option<serde_json::Value> = serde_json::from_str(&self.body).ok();
        let detail = problem.as_ref().and_then(|problem| problem["detail"].as_str());
        Err(Error::Asked(detail.map_or_else(|| format!("HTTP status {}", self.status), str::to_owned)))
    }
}

/// The end of the error for a request that may have reached the node.
fn outcome_without_response(request: &Request<Full<Bytes>>) -> &'static str {
    if request.method().is_safe() { "" } else { "; the request may have been applied, check before you retry" }
}

/// Encodes a name as a path segment or as a value in a query.
pub fn segment(name: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(name, RESERVED).to_string()
}

/// The URL that was probably meant: the same host, with the parts that are right.
fn likely(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    let place = rest.split(['/', '?', '#', ' ']).next().unwrap_or_default();
    let place = place.rsplit('@').next().unwrap_or_default();
    let host = place[place.rfind(']').map_or(0, |at| at + 1)..].rsplit_once(':');
    let host = host.map_or(place, |(_, port)| &place[..place.len() - port.len() - 1]);
    if host.is_empty() {
        return DEFAULT_AT.to_owned();
    }
    let is_here = host == "localhost" || host.starts_with("127.") || host == "[::1]";
    let scheme = match scheme {
        "http" | "https" => scheme,
        _ if is_here => "http",
        _ => "https",
    };
    let usual = if is_here { 8001 } else { 8379 };
    let port = split_port(place, usual).map_or(usual, |(_, port)| port);
    format!("{scheme}://{host}:{port}")
}

fn split_port(rest: &str, default: u16) -> Option<(&str, u16)> {
    let after_address = rest.rfind(']').map_or(0, |at| at + 1);
    match rest[after_address..].rsplit_once(':') {
        None => Some((rest, default)),
        Some((_, port)) => {
            let host = &rest[..rest.len() - port.len() - 1];
            port.parse().ok().filter(|port| *port > 0 && !host.is_empty()).map(|port| (host, port))
        }
    }
}

/// Names the ways to say whom to trust.
const NAME_AUTHORITY: &str = "--authority FILE or LIGHTCONE_AUTHORITY, the CA certificate that signed the node's certificate; to set all of \
    this, source the `operator.sh` that `lightcone cluster init` wrote to the node's directory";
/// One conflict has two values of up to 8 MiB, which JSON can make six times as long. A piece of a backup has about
/// 4 MiB, or more if it contains a larger record.
const ANSWER_BYTES_MAX: usize = 256 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use lc_net::Authority;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::{Answer, Target, Trust, likely, segment};
    use crate::client::test_endpoint::TestEndpoint;

    fn target(url: &str) -> Result<String, String> {
        Target::parse("--at", url, Trust::Nobody, None).map(|target| target.shown()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_url_names_a_host_and_a_port() {
        assert_eq!(target("http://127.0.0.1:8001").as_deref(), Ok("http://127.0.0.1:8001"));
        assert_eq!(target("http://node.example/").as_deref(), Ok("http://node.example:80"));
        assert_eq!(target("http://[::1]:8001").as_deref(), Ok("http://[::1]:8001"));
        for (url, why) in [
            ("localhost:8001", "must start with"),
            ("ftp://a", "the scheme must be"),
            ("http://a:b", "port"),
            ("http://a/b", "only a host"),
            ("https://a", "--authority"),
        ] {
            let error = target(url).expect_err(url);
            assert!(error.contains(why), "{error}");
        }
    }

    #[test]
    fn a_wrong_url_is_answered_with_the_right_one_for_the_same_host() {
        for (url, right) in [
            ("db1.example.org:8379", "https://db1.example.org:8379"),
            ("db1.example.org", "https://db1.example.org:8379"),
            ("localhost:8002", "http://localhost:8002"),
            ("ftp://[::1]:8001", "http://[::1]:8001"),
            ("http://db1.example.org:port", "http://db1.example.org:8379"),
            ("https://me@db1.example.org:8379/status", "https://db1.example.org:8379"),
            ("", "http://127.0.0.1:8001"),
        ] {
            assert_eq!(likely(url), right, "{url}");
        }
        for url in ["https://db1.example.org:8379", "db1.example.org:8379"] {
            let error = target(url).expect_err(url);
            assert!(error.contains("LIGHTCONE_AUTHORITY") && error.contains("`operator.sh`"), "{error}");
            assert!(!error.contains("127.0.0.1"), "{error}");
        }
    }

    #[tokio::test]
    async fn an_endpoint_of_the_other_scheme_is_named_by_its_own() {
        let dir = tempfile::tempdir().expect("a directory");
        let (authority, key) = (dir.path().join("authority.pem"), dir.path().join("authority.key"));
        Authority::generate("shop").expect("made").write(&authority, &key).expect("written");
        let plain = TestEndpoint::open(|_, _| (200, serde_json::Value::Null)).await;
        let url = plain.url().replace("http://", "https://");
        let target = Target::parse("--at", &url, Trust::Signer(&authority), None).expect("a right URL");
        let error = target.ask("GET", "/status", None, Duration::from_secs(5)).await.expect_err("no TLS there");
        let said = format!("this endpoint uses http, not https\nconnect to {}", plain.url());
        assert!(error.to_string().ends_with(&said), "{error}");

        let secured = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", secured.local_addr().expect("it listens"));
        let alert = async {
            let (mut stream, _) = secured.accept().await.expect("a client");
            stream.write_all(&[21, 3, 3, 0, 2, 2, 50]).await.expect("sent");
            assert!(stream.read(&mut [0; 1024]).await.expect("the request") > 0);
        };
        let target = Target::parse("--at", &url, Trust::Nobody, None).expect("a right URL");
        let (answer, ()) = tokio::join!(target.ask("GET", "/status", None, Duration::from_secs(5)), alert);
        let error = answer.expect_err("TLS there").to_string();
        assert!(error.contains("this endpoint uses https, not http\nconnect to https://127.0.0.1:"), "{error}");
    }

    #[tokio::test]
    async fn a_change_that_loses_its_connection_may_have_been_applied() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let target = Target::local(listener.local_addr().expect("it listens").port());
        for (method, is_change) in [("PATCH", true), ("GET", false)] {
            let close = async {
                let (mut stream, _) = listener.accept().await.expect("a client");
                assert!(stream.read(&mut [0; 1024]).await.expect("the request") > 0);
            };
            let (answer, ()) = tokio::join!(target.ask(method, "/v1/tables/a", None, Duration::from_secs(60)), close);
            let error = answer.expect_err("the connection was closed").to_string();
            assert_eq!(error.contains("may have been applied"), is_change, "{error}");
        }
    }

    #[test]
    fn a_name_with_any_character_is_one_segment() {
        assert_eq!(segment("carts-2.x_y~"), "carts-2.x_y~");
        assert_eq!(segment("a/b?c=d e&é"), "a%2Fb%3Fc%3Dd%20e%26%C3%A9");
    }

    #[test]
    fn a_problem_document_tells_its_detail() {
        let answer = Answer { status: 404, body: r#"{"detail":"no region 'mars'"}"#.to_owned() };
        assert_eq!(answer.ok().expect_err("a problem").to_string(), "no region 'mars'");
        let answer = Answer { status: 500, body: "oops".to_owned() };
        assert_eq!(answer.ok().expect_err("a problem").to_string(), "HTTP status 500");
    }
}
