//! `lightcone gateway`: reads the gateway's files, and runs it until it is told to stop.

mod acme;
pub(crate) mod options;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use lc_env::{Clock, RealClock};
use lc_gateway::{Address, CookieSettings, Gateway, SessionMode, Settings};
use lc_net::{PublicTls, VisitorTls};
use tokio::net::{TcpListener, TcpSocket};

use self::acme::Acme;
use self::options::GatewayOptions;
use crate::Error;
use crate::client::endpoint::first_line;
use crate::client::http::{Target, Trust};
use crate::server::config::{NoSecret, read_secret};
use crate::server::reload::{Reloads, Source};
use crate::server::{logging, readiness, stop_signal};

/// Runs a gateway. Cancelling breaks the requests that are running.
pub async fn run(options: GatewayOptions) -> Result<(), Error> {
    let (hangups, stop) = (stop_signal::hangups()?, stop_signal::of_node(options.exit_with_stdin)?);
    logging::start("info")?;
    let (settings, acme) = (settings(&options)?, Acme::open(&options)?);
    if options.http_listen.is_some() && acme.is_none() && options.tls_certificate.is_none() {
        return Err(Error::Usage(
            "--http-listen redirects to HTTPS; pass --tls-certificate or --acme-directory".to_owned(),
        ));
    }
    let mut stop = pin!(stop);
    let provided = options.tls_certificate.zip(options.tls_key);
    let mut files = provided.map(|(certificate, key)| CertificateFiles::load(certificate, key)).transpose()?;
    let mut gateway = Gateway::start(settings).await.map_err(|error| match error {
        lc_gateway::Error::Invalid(text) => Error::Usage(text),
        lc_gateway::Error::Unreachable(text) => Error::Asked(text),
    })?;
    if let Some(address) = options.metrics_listen {
        gateway.serve_metrics(listen("--metrics-listen", address)?);
    }
    if let Some(acme) = acme {
        let path = tokio::select! {
            path = acme.start(gateway.declaration()) => path?,
            _ = &mut stop => return Ok(()),
        };
        files = Some(CertificateFiles::load(path.clone(), path)?);
    }
    let tls = files.as_ref().map(|files| files.tls.clone());
    if let Some(files) = files {
        tokio::spawn(Reloads::new(vec![Box::new(files)]).run(hangups));
    }
    // The port opens last, so that a TCP health check passes only when requests can be served.
    let listener = listen("--listen", options.listen)?;
    if let Some(address) = options.http_listen {
        gateway.redirect_to_https(listen("--http-listen", address)?);
    }
    tracing::info!(service = options.service, region = options.region, listen = %options.listen, "ready");
    readiness::tell();
    gateway.serve(listener, tls, async { _ = stop.await }).await;
    tracing::info!("stopped");
    Ok(())
}

/// A certificate that the operator provides, or that ACME keeps current.
struct CertificateFiles {
    certificate: PathBuf,
    key: PathBuf,
    tls: PublicTls,
}

impl CertificateFiles {
    fn load(certificate: PathBuf, key: PathBuf) -> Result<CertificateFiles, Error> {
        let files = CertificateFiles { certificate, key, tls: PublicTls::default() };
        files.renew()?;
        Ok(files)
    }
}

impl Source for CertificateFiles {
    fn name(&self) -> &'static str {
        "gateway certificate"
    }

    fn files(&self) -> Vec<&Path> {
        vec![&self.certificate, &self.key]
    }

    fn renew(&self) -> Result<(), Error> {
        Ok(self.tls.set_files(&self.certificate, &self.key, RealClock::default().wall_ms())?)
    }

    fn ends_ms(&self) -> Option<u64> {
        self.tls.validity().map(|validity| validity.ends_ms)
    }
}

fn settings(options: &GatewayOptions) -> Result<Settings, Error> {
    let nodes = options.at.iter().map(|url| node(url, options.authority.as_deref()));
    let idle_ms_default = if options.behind_proxy { PROXY_IDLE_MS } else { IDLE_MS };
    Ok(Settings {
        service: options.service.clone(),
        region: options.region.clone(),
        listen: options.listen,
        nodes: nodes.collect::<Result<_, _>>()?,
        node_token: options.token_file.as_deref().map(first_line).transpose()?,
        upstreams: options.upstream.clone(),
        secrets: secrets(&options.secret_file)?,
        keys: options.key.clone(),
        redirect: options.redirect.clone(),
        affinity: Duration::from_millis(options.affinity),
        sessions: match (options.no_sessions, options.strict) {
            (true, _) => SessionMode::Off,
            (_, true) => SessionMode::Strict,
            _ => SessionMode::Lenient,
        },
        session_wait: Duration::from_millis(options.session_wait),
        cookies: CookieSettings {
            prefix: options.cookie_prefix.clone(),
            domain: options.cookie_domain.clone(),
            path: options.cookie_path.clone(),
            same_site: options.cookie_same_site,
            session_lifetime: Duration::from_millis(options.session_lifetime),
        },
        is_behind_proxy: options.behind_proxy,
        proxy_addresses: options.proxy_addresses.unwrap_or(1).into(),
        peer_tls: options.peer_authority.as_deref().map(VisitorTls::load).transpose()?,
        allows_plaintext_peers: options.plaintext_peers,
        connect_timeout: Duration::from_millis(options.connect_timeout),
        response_timeout: Duration::from_millis(options.response_timeout),
        idle_timeout: Duration::from_millis(options.idle_timeout.unwrap_or(idle_ms_default)),
        connections_max: fit_connections(options.connections_max),
        uploads_max: options.uploads_max,
        workers: options.workers,
        access_log: options.access_log.clone(),
    })
}

fn node(url: &str, authority: Option<&Path>) -> Result<(Address, Option<VisitorTls>), Error> {
    let shown = Target::parse("--at", url, authority.map_or(Trust::Nobody, Trust::Signer), None)?.shown();
    let (scheme, address) = shown.split_once("://").unwrap_or_default();
    let address = address.parse().map_err(|error| Error::Usage(format!("--at {url}: {error}")))?;
    Ok((address, authority.filter(|_| scheme == "https").map(VisitorTls::load).transpose()?))
}

fn secrets(path: &Path) -> Result<Vec<String>, Error> {
    let unusable = |why: String| Error::Usage(format!("--secret-file {}: {why}", path.display()));
    read_secret(path).map_err(|error| match error {
        NoSecret::Unreadable(error) => unusable(error.to_string()),
        NoSecret::Unfit(why) => unusable(why),
    })?;
    let text = lc_env::read_text(path).map_err(|error| unusable(error.to_string()))?;
    Ok(lc_env::list_lines(&text).map(|(line, _)| line.trim().to_owned()).collect())
}

/// Each client needs a second socket towards its destination.
fn fit_connections(wanted: u32) -> u32 {
    let possible = (lc_env::raise_open_files_max().saturating_sub(OWN_FILES) / 2).clamp(1, wanted.into()) as u32;
    if possible < wanted {
        tracing::warn!(connections_max = possible, "the open file limit allows fewer than --connections-max");
    }
    possible
}

fn listen(option: &str, address: SocketAddr) -> Result<TcpListener, Error> {
    let bind = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    bind().map_err(Error::system(format!("{option} {address}")))
}

const IDLE_MS: u64 = 60_000;
/// Load balancers reuse a connection for up to 600 s. If the gateway closed it first, a request could fail.
const PROXY_IDLE_MS: u64 = 620_000;
/// For listeners, nodes and idle connections.
const OWN_FILES: u64 = 512;
const BACKLOG: u32 = 4096;
