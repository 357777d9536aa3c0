//! The command line of `lightcone gateway`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use lc_core::duration_ms;
use lc_gateway::{Address, KeyTemplate, Redirect, SameSite};

use super::acme::options::AcmeOptions;

/// `lightcone gateway`.
#[derive(Args, Debug)]
pub struct GatewayOptions {
    /// The service, as declared with `lightcone route create`.
    #[arg(long, value_name = "NAME")]
    pub service: String,
    /// The region in which this gateway runs.
    #[arg(long, value_name = "NAME")]
    pub region: String,
    /// URLs of nodes' HTTP APIs, at least one of them in this region. Nodes of other regions keep the routes current
    /// while this region's nodes are down or isolated.
    #[arg(long, value_name = "URL", env = "LIGHTCONE_AT", value_delimiter = ',', required = true)]
    pub at: Vec<String>,
    /// For HTTPS: the CA certificate (PEM) that signed the nodes' certificates.
    #[arg(long, value_name = "FILE", env = "LIGHTCONE_AUTHORITY")]
    pub authority: Option<PathBuf>,
    /// File with the nodes' HTTP API token on its first line. The read-only token is sufficient.
    #[arg(long, value_name = "FILE", env = "LIGHTCONE_TOKEN_FILE")]
    pub token_file: Option<PathBuf>,
    /// The address for users and for other gateways.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8080")]
    pub listen: SocketAddr,
    /// The application in this region, which must speak plain HTTP. Several instances are used in rotation.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    pub upstream: Vec<Address>,
    /// File with the secret that all gateways of the service share: at least 32 characters, readable only by its owner.
    /// The first line signs cookies and forwarded requests. Secrets on further lines are accepted too.
    #[arg(long, value_name = "FILE")]
    pub secret_file: PathBuf,
    /// The database key that a request is about, such as '/users=users:{path:2}'. Requests go only to regions that hold
    /// the key, and unsafe ones to its primary. Placeholders are {path:N}, {query:NAME}, {header:NAME} and
    /// {cookie:NAME}. May be repeated; the first match counts.
    #[arg(long, value_name = "[/PATH=]KEY")]
    pub key: Vec<KeyTemplate>,
    /// Redirect unsafe requests for other regions with status 307 instead of forwarding them. The URL must contain
    /// {region}.
    #[arg(long, value_name = "URL")]
    pub redirect: Option<Redirect>,
    /// How long a user stays with a healthy region. 0s turns affinity off.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = affinity_ms)]
    pub affinity: u64,
    /// How long a request waits for its user's earlier writes to reach this region, up to 30s.
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = session_wait_ms)]
    pub session_wait: u64,
    /// If the user's writes do not arrive in time, try other regions and then respond with 503, instead of proceeding
    /// with the header Lightcone-Session-Lost.
    #[arg(long)]
    pub strict: bool,
    /// Do not track users' writes.
    #[arg(long, conflicts_with = "strict")]
    pub no_sessions: bool,
    /// The Domain attribute of the gateway's cookies. Default: only the requested host.
    #[arg(long, value_name = "DOMAIN", value_parser = domain)]
    pub cookie_domain: Option<String>,
    /// The Path attribute of the gateway's cookies.
    #[arg(long, value_name = "PATH", default_value = "/", value_parser = cookie_path)]
    pub cookie_path: String,
    /// The SameSite attribute of the gateway's cookies: lax, strict or none. A site that other sites embed needs none,
    /// which works only with HTTPS.
    #[arg(long, value_name = "MODE", default_value = "lax")]
    pub cookie_same_site: SameSite,
    /// The gateway's cookies are named PREFIX-region-SERVICE and PREFIX-session-SERVICE.
    #[arg(long, value_name = "PREFIX", default_value = "lightcone", value_parser = cookie_prefix)]
    pub cookie_prefix: String,
    /// How long a browser keeps the cookie with its session token.
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = lifetime_ms)]
    pub session_lifetime: u64,
    /// Trust X-Forwarded-For and X-Forwarded-Proto, because only your own proxy can connect to this gateway.
    #[arg(long)]
    pub behind_proxy: bool,
    /// How many addresses your proxies append to X-Forwarded-For; the first of them is the user's. Default: 1. Google's
    /// Application Load Balancer appends 2.
    #[arg(long, value_name = "N", requires = "behind_proxy", value_parser = clap::value_parser!(u8).range(1..=16))]
    pub proxy_addresses: Option<u8>,
    /// Redirect plain HTTP on this address to HTTPS, usually on port 80.
    #[arg(long, value_name = "IP:PORT")]
    pub http_listen: Option<SocketAddr>,
    /// Serve HTTPS with this certificate chain (PEM). It is reloaded when it changes.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_certificate: Option<PathBuf>,
    /// The key of that certificate (PEM).
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    pub tls_key: Option<PathBuf>,
    /// Certificates by ACME.
    #[command(flatten)]
    pub acme: AcmeOptions,
    /// Connect to other gateways with TLS, and trust these CA certificates (PEM).
    #[arg(long, value_name = "FILE")]
    pub peer_authority: Option<PathBuf>,
    /// Allow connections without TLS to gateways on other machines.
    #[arg(long, conflicts_with = "peer_authority")]
    pub plaintext_peers: bool,
    /// Time limit for connecting to the application or to another gateway.
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = timeout_ms)]
    pub connect_timeout: u64,
    /// Time limit for the application to begin its response, and for each pause in an upload.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = timeout_ms)]
    pub response_timeout: u64,
    /// Close a connection whose client neither sends a request nor reads a response for this long. Default: 60s, or
    /// 620s with --behind-proxy.
    #[arg(long, value_name = "TIME", value_parser = lifetime_ms)]
    pub idle_timeout: Option<u64>,
    /// Limit of client connections, and of running requests, including WebSockets. One client gets at most half.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub connections_max: u32,
    /// Limit of uploads above 64 KiB that the application receives at once. One client gets at most half.
    #[arg(long, value_name = "N", default_value_t = 512, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub uploads_max: u32,
    /// The number of requests that all upstreams together can process at once, such as Gunicorn's workers. One client
    /// gets at most half of them, and further requests wait in the gateway.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub workers: Option<u32>,
    /// Append a line of JSON for each request to this file, or to standard output if it is '-'.
    #[arg(long, value_name = "FILE")]
    pub access_log: Option<PathBuf>,
    /// Serve Prometheus metrics at /metrics on this address, without authentication.
    #[arg(long, value_name = "IP:PORT")]
    pub metrics_listen: Option<SocketAddr>,
    /// Shut down gracefully when standard input is closed. For supervisors that hold the other end of the pipe.
    #[arg(long)]
    pub exit_with_stdin: bool,
}

fn affinity_ms(text: &str) -> Result<u64, String> {
    let is_valid = |ms: &u64| *ms == 0 || (1000..=365 * DAY_MS).contains(ms);
    Some(duration_ms(text)?).filter(is_valid).ok_or_else(|| "must be 0s, or from 1s to 365d".to_owned())
}

fn session_wait_ms(text: &str) -> Result<u64, String> {
    Some(duration_ms(text)?).filter(|ms| *ms <= 30_000).ok_or_else(|| "must be at most 30s".to_owned())
}

fn timeout_ms(text: &str) -> Result<u64, String> {
    Some(duration_ms(text)?).filter(|ms| (1..=DAY_MS).contains(ms)).ok_or_else(|| "must be from 1ms to 1d".to_owned())
}

fn lifetime_ms(text: &str) -> Result<u64, String> {
    let is_valid = |ms: &u64| (1000..=365 * DAY_MS).contains(ms);
    Some(duration_ms(text)?).filter(is_valid).ok_or_else(|| "must be from 1s to 365d".to_owned())
}

fn cookie_path(text: &str) -> Result<String, String> {
    match text.starts_with('/') && text.len() <= 128 && text.bytes().all(|it| it.is_ascii_graphic() && it != b';') {
        true => Ok(text.to_owned()),
        false => Err("must be a path of up to 128 characters without spaces or ';', such as /shop".to_owned()),
    }
}

/// Browsers have special rules for names that begin with `__`.
fn cookie_prefix(text: &str) -> Result<String, String> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    match is_plain && text.len() <= 32 && text.starts_with(char::is_alphanumeric) {
        true => Ok(text.to_owned()),
        false => Err("must be up to 32 letters, digits, '-' and '_', and begin with a letter or a digit".to_owned()),
    }
}

fn domain(text: &str) -> Result<String, String> {
    match !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte)) {
        true => Ok(text.to_owned()),
        false => Err("must be a host name, such as shop.example.org".to_owned()),
    }
}

const DAY_MS: u64 = 24 * 60 * 60 * 1000;
