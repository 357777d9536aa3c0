//! Probes the declared endpoints of this node's own region, once a second.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_route::{FULL_WEIGHT, Probe, ProbeHistory, Probed};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::Node;

/// The history of each probed endpoint, by service.
#[derive(Default)]
pub(super) struct Probes(Mutex<BTreeMap<String, BTreeMap<SocketAddr, ProbeHistory>>>);

impl Probes {
    /// The services with an endpoint that fails or is recovering.
    pub(super) fn results(&self, now: Duration) -> BTreeMap<String, Probed> {
        let probed = |(service, endpoints): (&String, &BTreeMap<SocketAddr, ProbeHistory>)| {
            let failing = endpoints.iter().filter(|(_, history)| history.weight(now) == 0);
            let failing: Vec<SocketAddr> = failing.map(|(address, _)| *address).collect();
            let weight = endpoints.values().map(|history| history.weight(now)).max()?;
            (!failing.is_empty() || weight < FULL_WEIGHT).then(|| (service.clone(), Probed { failing, weight }))
        };
        self.0.lock().iter().filter_map(probed).collect()
    }
}

pub(super) async fn run(node: Arc<Node>) {
    while !node.stopping.load(Ordering::Relaxed) {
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
                running.spawn(async move {
                    let result = tokio::time::timeout(INTERVAL, send(&probe, address, host)).await;
                    (name, address, matches!(result, Ok(Ok(true))))
                });
            }
        }
        while let Some(Ok((name, address, is_good))) = running.join_next().await {
            node.routing
                .probes
                .0
                .lock()
                .entry(name)
                .or_default()
                .entry(address)
                .or_default()
                .record(node.now(), is_good);
        }
        tokio::time::sleep((began + INTERVAL).saturating_sub(node.now())).await;
    }
}

/// Sends one probe. Redirects are not followed.
async fn send(probe: &Probe, mut address: SocketAddr, host: Option<String>) -> io::Result<bool> {
    let Probe::Http { port, path } = probe else { return TcpStream::connect(address).await.map(|_| true) };
    address.set_port(port.unwrap_or(address.port()));
    let (mut stream, host) = (TcpStream::connect(address).await?, host.unwrap_or_else(|| address.to_string()));
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: lightcone-probe\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut status = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut status).await?;
    // Closing with unread bytes would reset the connection, which servers log as an error.
    let (mut rest, mut sink) = (stream.take(RESPONSE_BYTES_MAX), tokio::io::sink());
    let _ = tokio::time::timeout(INTERVAL / 10, tokio::io::copy(&mut rest, &mut sink)).await;
    Ok(status.starts_with(b"HTTP/1.") && matches!(status[9], b'2' | b'3'))
}

/// Also the timeout of a probe.
const INTERVAL: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: u64 = 64 * 1024;
