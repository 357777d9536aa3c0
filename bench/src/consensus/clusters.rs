//! Starts a dev cluster and an etcd cluster on loopback, and stops them when dropped.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::{Server, delay, etcd, within_timeout};
use crate::Failure;

pub struct Clusters {
    port: u16,
    program: PathBuf,
    processes: Vec<Child>,
    /// Beside the programs, because the system's temporary directory may be in memory.
    data: TempDir,
}

const REGIONS: [&str; 3] = ["us-east", "eu-west", "ap-northeast"];
/// Offsets from the first port. Each has one port for each member.
const RESP: u16 = 1;
const HTTP: u16 = 11;
const ETCD_CLIENT: u16 = 21;
const ETCD_PEER: u16 = 31;
const ETCD_PROXY: u16 = 41;
const START_MAX: Duration = Duration::from_secs(60);

impl Clusters {
    /// Uses the `lightcone` beside this program, and the `etcd` on the path.
    pub fn start(runtime: &Runtime, port: u16, rtt: Duration) -> Result<Clusters, Failure> {
        etcd_version()?;
        for port in port..port + ETCD_PROXY + 3 {
            std::net::TcpListener::bind(("127.0.0.1", port)).map_err(|error| format!("port {port}: {error}"))?;
        }
        let program = std::env::current_exe()?.with_file_name("lightcone");
        let data = tempfile::tempdir_in(program.parent().unwrap_or(Path::new(".")))?;
        let mut clusters = Clusters { port, program, processes: Vec::new(), data };
        for member in 0..3 {
            let listener = runtime.block_on(TcpListener::bind(("127.0.0.1", port + ETCD_PROXY + member)))?;
            runtime.spawn(delay::serve(listener, port + ETCD_PEER + member, rtt / 2));
            clusters.start_etcd(member)?;
        }
        clusters.start_lightcone(rtt)?;
        Ok(clusters)
    }

    /// Lightcone's primary and etcd's current leader, or another member of each.
    pub fn servers(&self, runtime: &Runtime, is_primary: bool) -> Result<[Server; 2], Failure> {
        let is_leader = async |port| etcd::Client::connect(port).await?.is_leader().await;
        let etcd_port = retry(|| {
            for member in 0..3 {
                if runtime.block_on(within_timeout(is_leader(self.port + ETCD_CLIENT + member)))? {
                    return Ok(self.port + ETCD_CLIENT + (member + u16::from(!is_primary)) % 3);
                }
            }
            Err("etcd has no leader".into())
        })?;
        Ok([Server::Lightcone(self.port + RESP + u16::from(!is_primary)), Server::Etcd(etcd_port)])
    }

    fn start_etcd(&mut self, member: u16) -> Result<(), Failure> {
        let url = |offset: u16, member: u16| format!("http://127.0.0.1:{}", self.port + offset + member);
        let members: Vec<String> = (0..3).map(|other| format!("etcd{other}={}", url(ETCD_PROXY, other))).collect();
        let (name, mut command) = (format!("etcd{member}"), Command::new("etcd"));
        command.args(["--name", &name, "--initial-cluster", &members.join(",")]);
        command.args(["--listen-client-urls", &url(ETCD_CLIENT, member)]);
        command.args(["--advertise-client-urls", &url(ETCD_CLIENT, member)]);
        command.args(["--listen-peer-urls", &url(ETCD_PEER, member)]);
        command.args(["--initial-advertise-peer-urls", &url(ETCD_PROXY, member)]);
        // Otherwise etcd spends time on a warning about every write that takes more than 100 ms.
        command.args(["--logger", "zap", "--log-level", "error", "--data-dir"]).arg(self.data.path().join(&name));
        self.spawn(&name, &mut command)
    }

    fn start_lightcone(&mut self, rtt: Duration) -> Result<(), Failure> {
        let (port, mut command) = (self.port, Command::new(&self.program));
        let ports = format!("--control-port {port} --resp-base {} --http-base {}", port + RESP, port + HTTP);
        command
            .args(["dev", "--keys", "active-active", "--jitter-ms", "0", "--regions", &REGIONS.join(",")])
            .args(ports.split(' '));
        self.spawn("lightcone", command.arg("--data").arg(self.data.path().join("lightcone")))?;
        retry(|| {
            let log = std::fs::read_to_string(self.data.path().join("lightcone.log"))?;
            if log.lines().any(|line| line.starts_with("ready")) { Ok(()) } else { Err(log.into()) }
        })?;
        for (a, b) in [(0, 1), (0, 2), (1, 2)] {
            let (a, b, rtt_ms) = (REGIONS[a], REGIONS[b], rtt.as_millis());
            self.cli(&format!("fault slow {a} {b} --rtt-ms {rtt_ms} --control-port {port}"))?;
        }
        let at = |member: u16| format!("--at http://127.0.0.1:{}", port + HTTP + member);
        for (table, dials) in [("accounts", "external --home segment(2)"), ("products", "global --home us-east")] {
            // A new cluster refuses these tables until it has reached the newest format level.
            retry(|| self.cli(&format!("table create {table} --preset {dials} {}", at(0))))?;
            (0..3).try_for_each(|member| retry(|| self.cli(&format!("table show {table} {}", at(member)))))?;
        }
        Ok(())
    }

    fn spawn(&mut self, name: &str, command: &mut Command) -> Result<(), Failure> {
        let log = File::create(self.data.path().join(format!("{name}.log")))?;
        let child = command.stdout(log.try_clone()?).stderr(log).spawn();
        self.processes.push(child.map_err(|error| format!("cannot start {:?}: {error}", command.get_program()))?);
        Ok(())
    }

    fn cli(&self, line: &str) -> Result<(), Failure> {
        let output = Command::new(&self.program).args(line.split(' ')).output()?;
        let failure = || format!("lightcone {line}: {}", String::from_utf8_lossy(&output.stderr)).into();
        output.status.success().then_some(()).ok_or_else(failure)
    }
}

impl Drop for Clusters {
    fn drop(&mut self) {
        for process in &mut self.processes {
            // It may have exited already.
            let _ = process.kill().and_then(|()| process.wait());
        }
        // The dev cluster's nodes exit by themselves, and write to the data directory until then.
        let _ = retry(|| match std::fs::remove_dir_all(self.data.path()) {
            Err(error) if self.data.path().exists() => Err(error.into()),
            _ => Ok(()),
        });
    }
}

pub fn etcd_version() -> Result<String, Failure> {
    let output = Command::new("etcd").arg("--version").output();
    let output = output.map_err(|error| format!("cannot run etcd ({error}); install Debian's etcd-server"))?;
    Ok(String::from_utf8_lossy(&output.stdout).split_whitespace().nth(2).unwrap_or("?").to_owned())
}

fn retry<T>(mut attempt: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    let end = Instant::now() + START_MAX;
    loop {
        match attempt() {
            Err(_) if Instant::now() < end => std::thread::sleep(Duration::from_millis(200)),
            outcome => return outcome,
        }
    }
}
