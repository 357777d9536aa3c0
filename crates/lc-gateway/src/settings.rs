//! The settings of a gateway.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use hyper::Uri;
use hyper::http::uri::Authority;
use lc_net::VisitorTls;

use crate::{Error, KeyTemplate};

/// Everything that the operator chooses.
pub struct Settings {
    /// The service's name in the catalogue.
    pub service: String,
    /// The region in which this gateway runs.
    pub region: String,
    /// The address for users, which the gateway reports to the nodes.
    pub listen: SocketAddr,
    /// The HTTP APIs of nodes, each with its TLS settings. At least one node must be in `region`.
    pub nodes: Vec<(Address, Option<VisitorTls>)>,
    /// The token of the nodes' HTTP API.
    pub node_token: Option<String>,
    /// The instances of the application in this region.
    pub upstreams: Vec<Address>,
    /// The secrets that all gateways of the service share. The first one signs, and all are accepted.
    pub secrets: Vec<String>,
    /// The first template that matches a request gives its key.
    pub keys: Vec<KeyTemplate>,
    /// If set, unsafe requests for other regions are redirected instead of forwarded.
    pub redirect: Option<Redirect>,
    /// How long a user stays with a region. Zero turns affinity off.
    pub affinity: Duration,
    /// Whether users read their own writes in every region.
    pub sessions: SessionMode,
    /// How long a request waits for its user's writes to arrive.
    pub session_wait: Duration,
    /// The names and attributes of the cookies.
    pub cookies: CookieSettings,
    /// Whether to trust the `X-Forwarded-*` headers of clients.
    pub is_behind_proxy: bool,
    /// How many addresses the trusted proxies append to `X-Forwarded-For`; the first of them is the user's.
    pub proxy_addresses: usize,
    /// TLS for connections to other gateways.
    pub peer_tls: Option<VisitorTls>,
    /// Whether requests may go to other machines' gateways without TLS.
    pub allows_plaintext_peers: bool,
    /// The time limit for a connection, including TLS.
    pub connect_timeout: Duration,
    /// The time limit for the head of a response, from the last progress of the request.
    pub response_timeout: Duration,
    /// How long a client may neither send a request nor read a response.
    pub idle_timeout: Duration,
    /// The limit of client connections, and of running requests. Both include WebSockets.
    pub connections_max: u32,
    /// The limit of uploads that are streamed to the application at once.
    pub uploads_max: u32,
    /// The number of requests that the application can process at once, if that is limited.
    pub workers: Option<u32>,
    /// The file of the access log, or `-` for standard output.
    pub access_log: Option<PathBuf>,
}

/// The names and attributes of the gateway's cookies.
pub struct CookieSettings {
    /// The beginning of their names.
    pub prefix: String,
    /// The `Domain` attribute.
    pub domain: Option<String>,
    /// The `Path` attribute.
    pub path: String,
    /// The `SameSite` attribute.
    pub same_site: SameSite,
    /// The `Max-Age` of a cookie with a session token.
    pub session_lifetime: Duration,
}

/// The requests from other sites to which a browser adds a cookie.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SameSite {
    /// No such requests.
    Strict,
    /// Those that follow a link.
    Lax,
    /// All of them. Browsers accept such a cookie only with HTTPS.
    None,
}

impl FromStr for SameSite {
    type Err = Error;

    fn from_str(text: &str) -> Result<SameSite, Error> {
        match text.to_ascii_lowercase().as_str() {
            "strict" => Ok(SameSite::Strict),
            "lax" => Ok(SameSite::Lax),
            "none" => Ok(SameSite::None),
            _ => Err(Error::Invalid("must be lax, strict or none".into())),
        }
    }
}

/// What happens if a user's writes have not reached the region in time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SessionMode {
    /// The gateway does not track writes.
    Off,
    /// The request proceeds, with the header `Lightcone-Session-Lost`.
    Lenient,
    /// The request is refused.
    Strict,
}

/// A host and a port.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Address {
    /// A name, or an IP address without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Address {
    pub(crate) fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    pub(crate) fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.ip().is_some_and(|ip| ip.is_loopback())
    }
}

impl FromStr for Address {
    type Err = Error;

    fn from_str(text: &str) -> Result<Address, Error> {
        let authority = text.parse::<Authority>().ok().filter(|it| !it.host().is_empty() && !text.contains('@'));
        let address = authority.and_then(|authority| {
            let port = authority.port_u16().filter(|port| *port > 0)?;
            Some(Address { host: authority.host().trim_matches(['[', ']']).to_owned(), port })
        });
        address.ok_or_else(|| Error::Invalid(format!("'{text}' is not a host and a port, such as 127.0.0.1:3000")))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// The URL of each region, such as `https://{region}.shop.example.org`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Redirect(String);

impl Redirect {
    /// The URL of this region, without a final slash.
    pub fn origin(&self, region: &str) -> String {
        self.0.replace("{region}", region)
    }

    /// Whether a request with this `Host` header was addressed to `region` by name.
    pub(crate) fn names(&self, region: &str, host: &[u8]) -> bool {
        let origin = self.origin(region);
        let authority = origin.split_once("://").map_or("", |(_, authority)| authority);
        let without_default_port = authority.strip_suffix(":443").or(authority.strip_suffix(":80"));
        [Some(authority), without_default_port].iter().flatten().any(|it| it.as_bytes().eq_ignore_ascii_case(host))
    }
}

impl FromStr for Redirect {
    type Err = Error;

    fn from_str(text: &str) -> Result<Redirect, Error> {
        let redirect = Redirect(text.trim_end_matches('/').to_owned());
        let is_origin =
            |uri: Uri| matches!(uri.scheme_str(), Some("http" | "https")) && uri.path() == "/" && uri.query().is_none();
        match text.contains("{region}") && redirect.origin("region").parse().is_ok_and(is_origin) {
            true => Ok(redirect),
            false => Err(Error::Invalid("must be a URL without a path, such as https://{region}.example.org".into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Address, Redirect};

    #[test]
    fn an_address_is_a_host_and_a_port() {
        for text in ["127.0.0.1:3000", "[::1]:80", "app.internal:8080"] {
            assert_eq!(text.parse::<Address>().expect(text).to_string(), text);
        }
        for text in ["", "app", "app:0", "app:70000", ":80", "me@app:80", "http://app:80", "app:80/x"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_redirect_is_an_origin_for_each_region() {
        let redirect: Redirect = "https://{region}.shop.test:443/".parse().expect("valid");
        assert_eq!(redirect.origin("eu"), "https://eu.shop.test:443");
        assert!(redirect.names("eu", b"EU.shop.test") && !redirect.names("eu", b"shop.test"));
        for text in ["https://shop.test", "{region}.shop.test", "https://shop.test/{region}"] {
            assert!(text.parse::<Redirect>().is_err(), "{text}");
        }
    }
}
