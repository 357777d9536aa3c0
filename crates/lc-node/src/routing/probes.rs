//! Probes the declared endpoints of this node's own region, once a second.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use lc_route::{FULL_WEIGHT, Probe, ProbeHistory, Probed};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::Node;

/// The history of each probed endpoint, by service.
#[derive(Default)]
pub(super) struct Probes(Mutex<BTreeMap<String, BTreeMap<SocketAddr, Endpoint>>>);

#[derive(Default)]
struct Endpoint {
    history: ProbeHistory,
    /// Whether the last probe got a response over TLS.
    speaks_tls: bool,
}

/// The result of one probe.
#[derive(Clone, Copy, Default)]
struct Outcome {
    is_good: bool,
    speaks_tls: bool,
}

impl Probes {
    /// The services with an endpoint that fails or is recovering.
    pub(super) fn results(&self, now: Duration) -> BTreeMap<String, Probed> {
        let probed = |(service, endpoints): (&String, &BTreeMap<SocketAddr, Endpoint>)| {
            let failing = endpoints.iter().filter(|(_, it)| it.history.weight(now) == 0);
            let failing: Vec<SocketAddr> = failing.map(|(address, _)| *address).collect();
            let weight = endpoints.values().map(|it| it.history.weight(now)).max()?;
            (!failing.is_empty() || weight < FULL_WEIGHT).then(|| (service.clone(), Probed { failing, weight }))
        };
        self.0.lock().iter().filter_map(probed).collect()
    }

    fn speaks_tls(&self, service: &str, address: SocketAddr) -> bool {
        self.0.lock().get(service).and_then(|all| all.get(&address)).is_some_and(|endpoint| endpoint.speaks_tls)
    }

    fn record(&self, now: Duration, service: String, address: SocketAddr, outcome: Outcome) {
        let mut services = self.0.lock();
        let endpoint = services.entry(service).or_default().entry(address).or_default();
        endpoint.history.record(now, outcome.is_good);
        endpoint.speaks_tls = outcome.speaks_tls;
    }
}

pub(super) async fn run(node: Arc<Node>) {
    while !node.is_stopping() {
        let (began, catalogue) = (node.now(), node.control_plane.catalogue());
        let services = &catalogue.traffic().services;
        let endpoints_of = |name: &str| {
            let service = services.get(name).filter(|service| service.probe.is_some());
            service.and_then(|service| service.endpoints.get(&node.config.region)).map_or(&[][..], Vec::as_slice)
        };
        node.routing.probes.0.lock().retain(|name, histories| {
            histories.retain(|address, _| endpoints_of(name).contains(address));
            !histories.is_empty()
        });
        let mut running = tokio::task::JoinSet::new();
        for (name, service) in services {
            let Some(probe) = service.probe.as_deref().and_then(|text| text.parse::<Probe>().ok()) else { continue };
            for &address in endpoints_of(name) {
                let (name, probe, host) = (name.clone(), probe.clone(), service.dns_name.clone());
                let spoke_tls = node.routing.probes.speaks_tls(&name, address);
                running.spawn(async move {
                    let result =
                        tokio::time::timeout(INTERVAL, send(&probe, address, host.as_deref(), spoke_tls)).await;
                    (name, address, result.ok().and_then(Result::ok).unwrap_or_default())
                });
            }
        }
        while let Some(Ok((name, address, outcome))) = running.join_next().await {
            node.routing.probes.record(node.now(), name, address, outcome);
        }
        tokio::time::sleep(lc_repl::next_multiple(began, INTERVAL).saturating_sub(node.now())).await;
    }
}

/// Sends one probe. Redirects are not followed. A probe without a scheme tries plain HTTP first, unless `spoke_tls`.
async fn send(probe: &Probe, mut address: SocketAddr, dns_name: Option<&str>, spoke_tls: bool) -> io::Result<Outcome> {
    let Probe::Http { tls, host, port, path } = probe else {
        return TcpStream::connect(address).await.map(|_| Outcome { is_good: true, speaks_tls: false });
    };
    address.set_port(port.unwrap_or(address.port()));
    let name = host.as_deref().or(dns_name);
    let host = name.map_or_else(|| address.to_string(), str::to_owned);
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: lightcone-probe\r\nConnection: close\r\n\r\n");
    let outcome = |status: u16, speaks_tls| Outcome { is_good: (200..400).contains(&status), speaks_tls };
    if !tls.unwrap_or(spoke_tls) {
        let status = status_of(TcpStream::connect(address).await?, &request).await;
        // An HTTPS server answers plain text with an alert, by closing, or with status 400.
        if tls.is_some() || status.as_ref().is_ok_and(|status| *status != 400) {
            return Ok(outcome(status?, false));
        }
    }
    let stream = lc_net::probe_tls(TcpStream::connect(address).await?, name).await?;
    Ok(outcome(status_of(stream, &request).await?, true))
}

async fn status_of(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: &str) -> io::Result<u16> {
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut line = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut line).await?;
    // Closing with unread bytes would reset the connection, which servers log as an error.
    let (mut rest, mut sink) = (stream.take(RESPONSE_BYTES_MAX), tokio::io::sink());
    let _ = tokio::time::timeout(INTERVAL / 10, tokio::io::copy(&mut rest, &mut sink)).await;
    let digits = str::from_utf8(&line[9..]).ok().filter(|_| line.starts_with(b"HTTP/1."));
    digits.and_then(|digits| digits.parse().ok()).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Also the timeout of a probe.
const INTERVAL: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: u64 = 64 * 1024;
