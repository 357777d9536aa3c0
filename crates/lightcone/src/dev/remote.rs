//! The Moon and Mars of a dev cluster. Both join as an operator would add them; a courier carries Mars's bundles.

use std::collections::VecDeque;
use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use lc_api::bundles::{NewExport, RemoteRegions};
use lc_cli::commands::bundle::transfer;
use lc_env::{Clock, RealClock};
use serde_json::json;
use tokio::process::{Child, Command};

use super::link_ports;
use super::node_api::NodeApi;
use super::plan::Plan;
use super::spares;
use crate::Error;
use crate::cli::DevOptions;
use crate::commands::join::answer::remote_toml;
use crate::commands::region::remote_tables;

/// The active-active table that the remote regions write.
const TABLE: &str = "space";

/// The remote regions of a dev cluster. Their processes end when this is dropped.
pub struct Remotes {
    regions: Vec<Remote>,
    /// The other nodes: id, region, link port and HTTP API.
    near: Vec<(u16, String, u16, NodeApi)>,
    processes: Vec<Child>,
    /// False if `default` is active-active.
    needs_table: bool,
}

struct Remote {
    name: String,
    directory: PathBuf,
    resp_port: u16,
    http_port: u16,
    sql_port: Option<u16>,
    delay: Duration,
    node_id: u64,
    /// The section `[encryption]` of its settings, or nothing.
    encryption: String,
}

impl Remotes {
    /// The regions that the options ask for. Starts nothing.
    pub fn plan(options: &DevOptions, plan: &Plan) -> Result<Remotes, Error> {
        if options.shards > 1 && !options.remote.is_empty() {
            return Err(Error::Usage("--remote: a cluster with shards cannot have remote regions".to_owned()));
        }
        let names = ["moon", "mars"].into_iter().filter(|name| options.remote.iter().any(|it| it == name));
        let remote = |(offset, name): (u16, &str)| {
            Ok(Remote {
                name: name.to_owned(),
                directory: plan.directory.join(name),
                resp_port: options.resp_base.saturating_add(offset),
                http_port: options.http_base.saturating_add(offset),
                sql_port: plan.members[0].sql_port.map(|base| base.saturating_add(offset)),
                delay: match name {
                    "moon" => MOON.mul_f64(options.rtt_scale).min(Duration::from_secs(10)),
                    _ => MARS / options.mars_speedup,
                },
                node_id: 0,
                encryption: super::encryption::section(plan, name)?,
            })
        };
        let near = plan.members.iter().map(|it| (it.node_id, it.place.region.clone(), it.link_port, it.api()));
        let regions = (plan.regions().len() as u16..).zip(names).map(remote).collect::<Result<_, Error>>()?;
        let needs_table = options.keys == lc_policy::Keys::Consistent;
        Ok(Remotes { regions, near: near.collect(), processes: Vec::new(), needs_table })
    }

    /// Adds the regions to the cluster, unless an earlier run has, and starts their nodes. Returns a line for each.
    pub async fn start(&mut self) -> Result<String, Error> {
        let mut text = String::new();
        for at in 0..self.regions.len() {
            let (node_id, link_port) = self.join(&self.regions[at]).await?;
            self.regions[at].node_id = node_id;
            let remote = &self.regions[at];
            self.processes.push(spawn(&remote.directory, &self.node_toml(remote, link_port))?);
            let Remote { name, resp_port, http_port, delay, .. } = remote;
            let carrier = if remote.is_linked() { "a link" } else { "bundles" };
            let sql = remote.sql_port.map(|port| format!(", SQL {port}")).unwrap_or_default();
            text +=
                &format!("{name} (remote): RESP {resp_port}, HTTP {http_port}{sql}, {delay:.1?} away by {carrier}\n");
        }
        if self.needs_table && !self.regions.is_empty() {
            text += &format!(
                "remote regions write locally to the active-active table `{TABLE}`, as in `SET {TABLE}:1 x`\n"
            );
        }
        for remote in &self.regions {
            // A node without a link is healthy only after its first bundle.
            wait_for(&remote.api(), if remote.is_linked() { "/health" } else { "/v1/remote-regions" }).await?;
        }
        Ok(text)
    }

    /// Carries bundles, and delays the links of restarted nodes again. Never ends.
    pub async fn run(&self) {
        let (clock, mut in_flight) = (RealClock::new(), VecDeque::new());
        while !self.regions.is_empty() {
            for remote in &self.regions {
                match remote.is_linked() {
                    true => self.delay_links(remote).await,
                    false => self.carry(remote, clock.monotonic(), &mut in_flight).await,
                }
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Returns the node's id and its link port.
    async fn join(&self, remote: &Remote) -> Result<(u64, u16), Error> {
        if let Some(known) = spares::joined(&remote.directory) {
            return Ok(known);
        }
        if self.needs_table {
            remote_tables::create(&self.near[0].3.endpoint()?, TABLE).await?;
        }
        let wish = json!({ "region": remote.name, "remote": { "delay_ms": remote.link_delay_ms() } });
        let link_port = link_ports::reserve()?;
        Ok((spares::join(&self.near[0].3, &wish, (&remote.directory, link_port), &[]).await?, link_port))
    }

    fn node_toml(&self, remote: &Remote, link_port: u16) -> String {
        let Remote { name, node_id, resp_port, http_port, .. } = remote;
        let peer = |(id, region, port, _): &(u16, String, u16, NodeApi)| {
            let emulation = |ms| format!("[[emulation]]\npeer = {id}\none_way_ms = {ms}.0\n");
            let emulation = remote.link_delay_ms().map(emulation).unwrap_or_default();
            format!("\n[[peers]]\nnode_id = {id}\nregion = \"{region}\"\naddress = \"127.0.0.1:{port}\"\n{emulation}")
        };
        format!(
            "# Written by `lightcone dev` at every start.\nnode_id = {node_id}\nregion = \"{name}\"\ncluster = \"dev\"\n\
             joined = true\ndata_dir = \"data\"\nemulation_allowed = true\n\n[resp]\nlisten = \"127.0.0.1:{resp_port}\"\n\n\
             [http]\nlisten = \"127.0.0.1:{http_port}\"\n\n[link]\nlisten = \"127.0.0.1:{link_port}\"\n\
             certificate_file = \"node.pem\"\nkey_file = \"node.key\"\nauthority_file = \"authority.pem\"\n\n\
             [storage]\nmemory_percent = 10.0\n{}{}{}{}",
            remote.sql_port.map(|port| format!("\n[sql]\nlisten = \"127.0.0.1:{port}\"\n")).unwrap_or_default(),
            remote.encryption,
            remote_toml(remote.link_delay_ms()),
            self.near.iter().map(peer).collect::<String>()
        )
    }

    async fn delay_links(&self, remote: &Remote) {
        let link = json!({
            "peer": remote.node_id, "one_way_ms": remote.link_delay_ms(), "jitter_ms": 0, "loss_percent": 0, "cut": false,
        });
        for node in self.near.iter().filter_map(|(.., api)| api.endpoint().ok()) {
            // A node that is down is told in a later round.
            let _ = node.ask("POST", "/emulation", Some(&json!({ "links": [link] })), &[]).await;
        }
    }

    /// The node for a remote region's next bundle: the first, unless only another region may import the next write.
    async fn recipient(&self, remote: &Remote) -> &(u16, String, u16, NodeApi) {
        let blocked = remote_regions(&remote.api()).await.map(|regions| regions.blocked).unwrap_or_default();
        let may_import = |node: &&(u16, String, u16, NodeApi)| blocked.iter().all(|it| it.stored_in.contains(&node.1));
        self.near.iter().find(may_import).unwrap_or(&self.near[0])
    }

    /// Imports the bundles that have arrived, and sends one in each direction. `in_flight` has each bundle's arrival
    /// time, file and recipient. Errors need no handling: each bundle repeats all unconfirmed writes.
    async fn carry(&self, remote: &Remote, now: Duration, in_flight: &mut VecDeque<(Duration, PathBuf, NodeApi)>) {
        while in_flight.front().is_some_and(|(arrives, ..)| *arrives <= now)
            && let Some((_, file, to)) = in_flight.pop_front()
        {
            if let (Ok(node), Ok(checked)) = (to.endpoint(), transfer::check(&file)) {
                let _ = transfer::import(&node, &file, checked, false).await;
            }
            let _ = fs::remove_file(file);
        }
        if in_flight.back().is_some_and(|(arrives, ..)| now + remote.delay < *arrives + remote.delay / 8) {
            return;
        }
        let (directory, (_, region, _, near)) = (remote.directory.join("in-flight"), self.recipient(remote).await);
        let outward = (self.near[0].3.clone(), &remote.name, remote.api());
        for (from, region, to) in [outward, (remote.api(), region, near.clone())] {
            let Ok(node) = from.endpoint() else { continue };
            // A full bundle expires the recipient's feed cursors, so only a conflict that persists leads to one: the journal
            // lacks writes. An export that a placement change or a failover has interrupted succeeds when it is repeated.
            for full in [false, false, true] {
                let request = NewExport { region: region.clone(), since_last: false, full };
                match transfer::export(&node, &request, &directory).await {
                    Ok((file, _)) => in_flight.push_back((now + remote.delay, file, to.clone())),
                    Err(error) if error.has_code("conflict") => continue,
                    Err(_) => {}
                }
                break;
            }
        }
    }
}

impl Remote {
    fn api(&self) -> NodeApi {
        NodeApi::new(self.http_port, &self.directory)
    }

    fn is_linked(&self) -> bool {
        self.name == "moon"
    }

    fn link_delay_ms(&self) -> Option<u64> {
        self.is_linked().then_some(self.delay.as_millis() as u64)
    }
}

async fn remote_regions(api: &NodeApi) -> Result<RemoteRegions, Error> {
    Ok(api.endpoint()?.ask("GET", "/v1/remote-regions", None, &[]).await?.parse()?)
}

/// Waits until a node answers a route with success. After a timeout its log tells why it does not.
async fn wait_for(api: &NodeApi, route: &str) -> Result<(), Error> {
    let (node, port) = (api.endpoint()?, api.port);
    let answers = async {
        while node.ask("GET", route, None, &[]).await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    if tokio::time::timeout(START_TIMEOUT, answers).await.is_err() {
        eprintln!("warning: the remote node on port {port} does not serve clients yet; see its node.log");
    }
    Ok(())
}

pub(super) fn program() -> Result<PathBuf, Error> {
    std::env::current_exe().map_err(Error::system("find the path of this program"))
}

/// Starts a node, which ends with this process.
fn spawn(directory: &Path, node_toml: &str) -> Result<Child, Error> {
    let (config, failed) = (directory.join("node.toml"), || Error::system(format!("start {}", directory.display())));
    fs::write(&config, node_toml).map_err(failed())?;
    let log = OpenOptions::new().create(true).append(true).open(directory.join("node.log")).map_err(failed())?;
    let mut server = Command::new(program()?);
    server.args(["server", "--exit-with-stdin", "--only-copy", "--config"]).arg(config);
    server.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).process_group(0).kill_on_drop(true);
    server.spawn().map_err(failed())
}

const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The one-way delays of light.
const MOON: Duration = Duration::from_millis(1280);
const MARS: Duration = Duration::from_secs(750);
