//! The processes of a dev cluster's gateways and edge.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use lc_env::{Random, RealRandom};
use lc_plan::Place;
use lc_route::Service;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use super::plan::{Member, Plan};
use super::relay;
use super::routing::{SERVICE, ZONE};
use crate::Error;
use crate::client::http::Target;

/// The processes in front of the nodes. They are killed when this is dropped.
#[derive(Default)]
pub struct Frontends(Vec<Frontend>);

struct Frontend {
    /// For messages.
    name: String,
    /// The region that it fails with.
    region: Option<String>,
    address: SocketAddr,
    arguments: Vec<String>,
    log: PathBuf,
    child: Option<Child>,
}

impl Frontends {
    /// Declares the service, and starts the processes that the options ask for. The nodes must be running.
    pub async fn start(plan: &Plan, rtt_scale: f64) -> Result<Frontends, Error> {
        let mut frontends = Vec::new();
        if !plan.routing.app.is_empty() {
            // Probes would count the time until the gateways are up as a failure.
            declare_service(plan, None).await?;
            frontends = gateways(plan)?;
        }
        if let Some(place) = &plan.routing.edge {
            frontends.push(edge(plan, &Place::of_region(place)?, rtt_scale).await?);
        }
        for frontend in &mut frontends {
            frontend.start().await?;
        }
        if !plan.routing.app.is_empty() {
            declare_service(plan, Some(plan.routing.probe.clone())).await?;
        }
        Ok(Frontends(frontends))
    }

    /// A line with each process's address.
    pub fn text(&self) -> String {
        self.0.iter().map(|frontend| format!("{}: {}\n", frontend.name, frontend.address)).collect()
    }

    /// Kills the gateway of a region, if `name` is a region.
    pub async fn kill(&mut self, name: &str) {
        for frontend in self.0.iter_mut().filter(|it| it.region.as_deref() == Some(name)) {
            if let Some(mut child) = frontend.child.take() {
                // An error means that the process has already ended.
                let _ = child.kill().await;
            }
        }
    }

    /// Starts the gateway of a region, unless it is running.
    pub async fn restart(&mut self, region: &str) -> Result<(), Error> {
        for frontend in self.0.iter_mut().filter(|it| it.region.as_deref() == Some(region) && it.child.is_none()) {
            frontend.start().await?;
        }
        Ok(())
    }

    /// A line for each process that has ended by itself since the last call.
    pub fn ended(&mut self) -> Vec<String> {
        let line = |frontend: &mut Frontend| {
            let status = frontend.child.as_mut()?.try_wait().ok()??;
            frontend.child = None;
            Some(format!("{} exited ({status}); see {}", frontend.name, frontend.log.display()))
        };
        self.0.iter_mut().filter_map(line).collect()
    }

    /// Stops every process by closing its standard input, and kills those that take too long.
    pub async fn stop(&mut self) {
        for mut child in self.0.iter_mut().filter_map(|frontend| frontend.child.take()) {
            drop(child.stdin.take());
            let _ = tokio::time::timeout(STOP_MAX, child.wait()).await;
        }
    }
}

impl Frontend {
    /// Returns when the process accepts connections.
    async fn start(&mut self) -> Result<(), Error> {
        let failed = |what: &str| Error::system(format!("{}: {what}", self.name));
        // Otherwise another program on this address would pass for the process.
        drop(TcpListener::bind(self.address).map_err(failed(&format!("listen on {}", self.address)))?);
        let log = OpenOptions::new().create(true).append(true).open(&self.log).map_err(failed("open the log"))?;
        let logged_bytes = log.metadata().map_or(0, |metadata| metadata.len() as usize);
        let mut command = Command::new(std::env::current_exe().map_err(failed("find the program"))?);
        command.args(&self.arguments).args(["--exit-with-stdin", "--listen", &self.address.to_string()]);
        // These variables are meant for another cluster.
        command.env_remove("LIGHTCONE_AUTHORITY").env_remove("LIGHTCONE_TOKEN_FILE");
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).process_group(0).kill_on_drop(true);
        let mut child = command.spawn().map_err(failed("start"))?;
        for _ in 0..START_POLLS {
            if TcpStream::connect(self.address).await.is_ok() {
                self.child = Some(child);
                return Ok(());
            }
            if !matches!(child.try_wait(), Ok(None)) {
                break;
            }
            tokio::time::sleep(POLL).await;
        }
        let log = fs::read(&self.log).unwrap_or_default();
        let output = String::from_utf8_lossy(log.get(logged_bytes..).unwrap_or_default());
        Err(Error::Asked(format!("{} did not start:\n{}", self.name, output.trim_end())))
    }
}

async fn declare_service(plan: &Plan, probe: Option<String>) -> Result<(), Error> {
    let endpoint =
        |(position, region): (usize, &str)| (region.to_owned(), vec![plan.routing.gateway_address(position)]);
    let endpoints = plan.regions().into_iter().enumerate().map(endpoint).collect();
    let service = Service { dns_name: Some(format!("{SERVICE}.{ZONE}")), endpoints, probe, ..Service::default() };
    let (node, body) = (plan.members[0].api().target(), lc_api::to_json(&service).to_string());
    node.ask("PUT", &format!("/v1/services/{SERVICE}"), Some(&body), DECLARE_MAX).await?.ok()?;
    Ok(())
}

fn gateways(plan: &Plan) -> Result<Vec<Frontend>, Error> {
    let (options, secret) = (&plan.routing, plan.directory.join("gateway.secret"));
    write_secret(&secret).map_err(Error::system(format!("write {}", secret.display())))?;
    let gateway = |(position, region): (usize, &str)| {
        // As the manual recommends: all local nodes, and nodes of other regions.
        let (local, remote): (Vec<&Member>, Vec<_>) = plan.founders().partition(|it| it.place.region == region);
        let nodes = local.into_iter().chain(remote.into_iter().filter(|it| it.number.unwrap_or(1) == 1).take(2));
        let urls: Vec<String> = nodes.map(|member| Target::local(member.http_port).shown()).collect();
        let arguments = [
            "gateway".to_owned(),
            format!("--service={SERVICE}"),
            format!("--region={region}"),
            format!("--at={}", urls.join(",")),
            format!("--upstream={}", options.app[position % options.app.len()]),
            format!("--secret-file={}", secret.display()),
        ];
        Frontend {
            name: format!("Gateway of {region}"),
            region: Some(region.to_owned()),
            address: options.gateway_address(position),
            arguments: [&arguments[..], &options.gateway_option].concat(),
            log: plan.directory.join(region).join("gateway.log"),
            child: None,
        }
    };
    Ok(plan.regions().into_iter().enumerate().map(gateway).collect())
}

/// Keeps the secret of an earlier start, so that cookies stay valid.
pub(super) fn write_secret(path: &Path) -> std::io::Result<()> {
    if path.exists() {
        return Ok(());
    }
    let mut secret = [0; 32];
    RealRandom.fill(&mut secret);
    let text: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
    writeln!(OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?, "{text}")
}

async fn edge(plan: &Plan, place: &Place, rtt_scale: f64) -> Result<Frontend, Error> {
    let rtt_ms = |member: &Member| place.expected_rtt_ms(&member.place);
    let mut nearest_first: Vec<&Member> = plan.founders().collect();
    nearest_first.sort_by(|a, b| rtt_ms(a).total_cmp(&rtt_ms(b)));
    let mut urls = Vec::new();
    for member in nearest_first {
        let one_way = Duration::from_secs_f64(rtt_ms(member) * rtt_scale / 2000.0);
        let relay =
            relay::start(member.resp_port, one_way).await.map_err(Error::system("open a relay for the edge"))?;
        urls.push(format!("redis://{relay}"));
    }
    let arguments = ["edge".to_owned(), format!("--of={}", urls.join(","))];
    Ok(Frontend {
        name: format!("Edge in {}", place.region),
        region: None,
        address: (Ipv4Addr::LOCALHOST, plan.routing.edge_port).into(),
        arguments: [&arguments[..], &plan.routing.edge_option].concat(),
        log: plan.directory.join("edge.log"),
        child: None,
    })
}

const POLL: Duration = Duration::from_millis(25);
/// 30 s in all.
const START_POLLS: usize = 1200;
const DECLARE_MAX: Duration = Duration::from_secs(30);
const STOP_MAX: Duration = Duration::from_secs(2);
