//! Consensus tables beside etcd: three members each, the same delay on every link, in one run.
//!
//! Both clusters stay up and take turns. Each gets its native protocol: RESP, and gRPC over HTTP/2.

mod clusters;
mod delay;
mod etcd;
mod resp;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use crate::Failure;
use crate::options::Options;
use clusters::Clusters;

/// A server's client port.
#[derive(Clone, Copy)]
enum Server {
    Lightcone(u16),
    Etcd(u16),
}

#[derive(Clone, Copy)]
enum Request {
    Read(&'static str),
    Write(&'static str),
    Transaction([&'static str; 2]),
}

/// One row of latencies.
struct Probe {
    title: &'static str,
    request: Request,
    /// Whether the client connects to the primary or leader, or to another member.
    is_at_primary: bool,
    /// The prefix of other keys that are written at the same time.
    load: Option<&'static str>,
    /// The target for the median: round trips, plus ms.
    target: Option<(u32, f64)>,
}

const PROBES: [Probe; 5] = [
    Probe {
        title: "write at the primary",
        request: Request::Write(LOCAL_KEY),
        is_at_primary: true,
        load: None,
        target: Some((1, 3.0)),
    },
    Probe {
        title: "write from another region",
        request: Request::Write(LOCAL_KEY),
        is_at_primary: false,
        load: None,
        target: None,
    },
    Probe {
        title: "transaction over two primaries (etcd has one leader)",
        request: Request::Transaction([LOCAL_KEY, "accounts:eu-west:probe"]),
        is_at_primary: true,
        load: None,
        target: Some((2, 3.0)),
    },
    Probe {
        title: "strong read at the primary, under write load",
        request: Request::Read(LOCAL_KEY),
        is_at_primary: true,
        load: Some(LOCAL_PREFIX),
        target: Some((0, 1.0)),
    },
    Probe {
        title: "strong read of a `global` table in another region, under write load",
        request: Request::Read("products:probe"),
        is_at_primary: false,
        load: Some("products:"),
        target: Some((0, 1.0)),
    },
];

/// The progress of a load, shared by its connections.
#[derive(Default)]
struct Progress {
    acknowledged: AtomicU64,
    is_over: AtomicBool,
}

struct Bench {
    clusters: Clusters,
    /// Runs the loads and etcd's delays. Probes have a thread of their own.
    background: Runtime,
    rtt_ms: f64,
    turn: Duration,
}

/// Starts both clusters, measures them, and returns a Markdown table.
pub fn run(options: &Options) -> Result<String, Failure> {
    let (port, rtt_ms) = (u16::try_from(options.or("port", 21_000))?, options.or("rtt-ms", 80));
    if port > u16::MAX - 100 || rtt_ms > 400 || options.or("seconds", 5) == 0 {
        return Err("--port must be the first of 100 ports, --rtt-ms is at most 400, and --seconds at least 1".into());
    }
    let background = Builder::new_multi_thread().enable_all().build()?;
    let clusters = Clusters::start(&background, port, Duration::from_millis(rtt_ms))?;
    let bench =
        Bench { clusters, background, rtt_ms: rtt_ms as f64, turn: Duration::from_secs(options.or("seconds", 5)) };
    let mut rows = vec![
        format!("Three members, {rtt_ms} ms between each two. Latencies are the median / 99th percentile.\n"),
        format!("| work | Lightcone | etcd {} | target |\n|---|---|---|---|", clusters::etcd_version()?),
    ];
    for probe in &PROBES {
        rows.push(bench.latency_row(probe)?);
    }
    rows.extend(bench.throughput_rows()?);
    Ok(rows.join("\n"))
}

impl Bench {
    fn latency_row(&self, probe: &Probe) -> Result<String, Failure> {
        eprintln!("{}", probe.title);
        let mut latencies = Vec::new();
        for system in 0..2 {
            let primary = self.clusters.servers(&self.background, true)?[system];
            let server = self.clusters.servers(&self.background, probe.is_at_primary)?[system];
            let measure = || Builder::new_current_thread().enable_all().build()?.block_on(self.sample(server, probe));
            latencies.push(match probe.load {
                Some(prefix) => self.under_load(primary, prefix, PROBE_LOAD_IN_FLIGHT, measure)?,
                None => (measure()?, 0.0),
            });
        }
        let shown = |([median, p99], rate): ([f64; 2], f64)| {
            let load = if probe.load.is_some() { format!(" at {rate:.0} writes/s") } else { String::new() };
            format!("{median:.2} / {p99:.2} ms{load}")
        };
        let target_ms = probe.target.map(|(round_trips, ms)| f64::from(round_trips) * self.rtt_ms + ms);
        let target = target_ms.map(|ms| format!("{ms} ms: {}", verdict(latencies[0].0[0] <= ms))).unwrap_or_default();
        Ok(format!("| {} | {} | {} | {target} |", probe.title, shown(latencies[0]), shown(latencies[1])))
    }

    /// The median and the 99th percentile of one client's requests, in ms.
    async fn sample(&self, server: Server, probe: &Probe) -> Result<[f64; 2], Failure> {
        let mut client = Client::connect(server).await?;
        if let Request::Read(key) = probe.request {
            client.call(Request::Write(key)).await?;
        }
        client.call(probe.request).await?;
        let (end, mut samples) = (Instant::now() + self.turn, Vec::new());
        while samples.is_empty() || Instant::now() < end {
            let start = Instant::now();
            client.call(probe.request).await?;
            samples.push(start.elapsed().as_secs_f64() * 1000.0);
            tokio::time::sleep(PROBE_PAUSE).await;
        }
        samples.sort_by(f64::total_cmp);
        Ok([50, 99].map(|percent| samples[samples.len() * percent / 100]))
    }

    /// A delay limits the throughput of few requests, so the systems are compared at their best rates.
    fn throughput_rows(&self) -> Result<Vec<String>, Failure> {
        let (mut rows, mut best) = (Vec::new(), [0.0_f64; 2]);
        for in_flight in IN_FLIGHT {
            eprintln!("{in_flight} writes in flight");
            let mut cells = Vec::new();
            for (system, best) in best.iter_mut().enumerate() {
                let primary = self.clusters.servers(&self.background, true)?[system];
                let wait = || {
                    std::thread::sleep(self.turn);
                    Ok(())
                };
                let ((), rate) = self.under_load(primary, LOCAL_PREFIX, in_flight, wait)?;
                *best = best.max(rate);
                cells.push(format!("{rate:.0}/s"));
            }
            rows.push(format!("| writes at the primary, {in_flight} in flight | {} | |", cells.join(" | ")));
        }
        let ([ours, theirs], ratio) = (best, best[0] / best[1]);
        let verdict = verdict(ratio >= 3.0);
        rows.push(format!("| best rate | {ours:.0}/s ({ratio:.1}x) | {theirs:.0}/s | 3x etcd: {verdict} |"));
        Ok(rows)
    }

    /// Runs `measure` while other clients write. Also returns their acknowledged writes per second.
    fn under_load<T>(
        &self,
        server: Server,
        prefix: &'static str,
        in_flight: usize,
        measure: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<(T, f64), Failure> {
        let (progress, window) = (Arc::new(Progress::default()), in_flight / CONNECTIONS);
        let connect = |seed| match server {
            Server::Lightcone(port) => self.background.spawn(resp::load(port, prefix, window, seed, progress.clone())),
            Server::Etcd(port) => self.background.spawn(etcd::load(port, prefix, window, seed, progress.clone())),
        };
        let connections: Vec<JoinHandle<_>> = (0..CONNECTIONS as u64).map(connect).collect();
        std::thread::sleep(WARM_UP);
        let (start, before) = (Instant::now(), progress.acknowledged.load(Ordering::Relaxed));
        let measured = measure();
        let rate = (progress.acknowledged.load(Ordering::Relaxed) - before) as f64 / start.elapsed().as_secs_f64();
        progress.is_over.store(true, Ordering::Relaxed);
        for connection in connections {
            self.background.block_on(connection)??;
        }
        // The followers finish before the other system's turn.
        std::thread::sleep(WARM_UP);
        Ok((measured?, rate))
    }
}

enum Client {
    Lightcone(resp::Client),
    Etcd(etcd::Client),
}

impl Client {
    async fn connect(server: Server) -> Result<Client, Failure> {
        Ok(match server {
            Server::Lightcone(port) => Client::Lightcone(resp::Client::connect(port).await?),
            Server::Etcd(port) => Client::Etcd(etcd::Client::connect(port).await?),
        })
    }

    async fn call(&mut self, request: Request) -> Result<(), Failure> {
        match self {
            Client::Lightcone(client) => within_timeout(client.call(request)).await,
            Client::Etcd(client) => within_timeout(client.call(request)).await,
        }
    }
}

async fn within_timeout<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    tokio::time::timeout(TIMEOUT, work).await.map_err(|_| format!("no reply within {TIMEOUT:?}"))?
}

fn verdict(is_met: bool) -> &'static str {
    if is_met { "met" } else { "**missed**" }
}

/// A random key of a load.
fn load_key(prefix: &str, dice: &mut crate::dice::Dice) -> String {
    format!("{prefix}{:08}", dice.below(100_000))
}

/// A value of random digits, which a link cannot compress away.
fn random_value(dice: &mut crate::dice::Dice) -> String {
    (0..crate::connection::VALUE_BYTES / 16).map(|_| format!("{:016x}", dice.throw())).collect()
}

const LOCAL_PREFIX: &str = "accounts:us-east:";
const LOCAL_KEY: &str = "accounts:us-east:probe";
const CONNECTIONS: usize = 32;
const IN_FLIGHT: [usize; 3] = [512, 2048, 8192];
const PROBE_LOAD_IN_FLIGHT: usize = 512;
const PROBE_PAUSE: Duration = Duration::from_millis(2);
const WARM_UP: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(20);
