//! The processes of a dev world: starts, kills and stops them, and applies link faults.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use lc_http::{Emulation, Problem};
use lc_net::{Authority, NodeName};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use super::faults::Faults;
use super::frontends::Frontends;
use super::orders::{LinkView, Order, RegionView, WorldView};
use super::plan::{Member, Plan};
use super::spares;
use crate::Error;
use crate::output::names::suggestion;

/// A world whose processes end when it is dropped.
pub struct World {
    plan: Plan,
    faults: Faults,
    executable: PathBuf,
    processes: Vec<Process>,
    frontends: Frontends,
    /// The pairs of a former spare and another node that were last seen in one shard.
    spare_links: BTreeSet<(usize, usize)>,
    /// The state of those links that each running node has, as JSON.
    shaped: BTreeMap<usize, Value>,
}

/// The state of a node's process.
enum Process {
    Running(Child),
    Killed,
    Ended,
}

impl World {
    /// Writes certificates and configurations. Starts nothing.
    pub fn prepare(plan: Plan, faults: Faults) -> Result<World, Error> {
        let executable = std::env::current_exe().map_err(Error::system("find the path of this program"))?;
        let authority = authority(&plan.directory)?;
        if let Some(archive) = &plan.archive {
            fs::create_dir_all(archive).map_err(Error::system(format!("create {}", archive.display())))?;
        }
        for member in plan.founders() {
            fs::create_dir_all(&member.directory)
                .map_err(Error::system(format!("create {}", member.directory.display())))?;
            let issued = authority.issue(&NodeName::new(&member.place.region, member.node_id)?)?;
            issued.write(&member.directory.join("node.pem"), &member.directory.join("node.key"))?;
        }
        let processes = plan.members.iter().map(|_| Process::Ended).collect();
        Ok(World {
            plan,
            faults,
            executable,
            processes,
            frontends: Frontends::default(),
            spare_links: BTreeSet::new(),
            shaped: BTreeMap::new(),
        })
    }

    /// Starts every node and returns once all are healthy and all links are up.
    pub async fn start_all(&mut self) -> Result<(), Error> {
        let is_new = |it: &Member| it.is_spare && spares::joined(&it.directory).is_none();
        let (new, known): (Vec<_>, Vec<_>) =
            (0..self.plan.members.len()).partition(|at| is_new(&self.plan.members[*at]));
        self.start_each(&known).await?;
        self.wait_for_links().await?;
        for spare in new.iter().map(|at| &self.plan.members[*at]) {
            let (first, invitation) = (self.plan.members[0].api(), json!({ "region": spare.place.region }));
            spares::join(&first, &invitation, (&spare.directory, spare.link_port), &["--spare"]).await?;
        }
        self.start_each(&new).await
    }

    async fn start_each(&mut self, nodes: &[usize]) -> Result<(), Error> {
        nodes.iter().try_for_each(|at| self.spawn(*at))?;
        for at in nodes {
            self.healthy(*at).await?;
        }
        self.shape_links_of_spares().await;
        Ok(())
    }

    /// Sends every node the state of its links to and from former spares. A node that fails is told in a later call.
    pub async fn shape_links_of_spares(&mut self) {
        for (at, own) in self.plan.members.iter().enumerate().filter(|_| self.plan.has_spares()) {
            let Some(ids) = spares::ids_by_port(own).await else { continue };
            let mut links = Vec::new();
            for (to, other) in self.plan.members.iter().enumerate().filter(|(to, it)| *to != at && !it.founds_with(own))
            {
                let (id, ends) = (ids.get(&other.link_port), (at.min(to), at.max(to)));
                self.spare_links.remove(&ends);
                self.spare_links.extend(id.filter(|_| own.shard == other.shard).map(|_| ends));
                links.extend(id.map(|id| self.faults.emulation(at, to, *id)));
            }
            let state = json!(links);
            if self.shaped.get(&at) != Some(&state) && self.tell_node(at, &Emulation { links }).await.is_ok() {
                self.shaped.insert(at, state);
            }
        }
    }

    async fn wait_for_links(&self) -> Result<(), Error> {
        let linked = async {
            while !self.all_links_up().await {
                tokio::time::sleep(POLL).await;
            }
        };
        let founded = async {
            while !self.all_know_the_catalogue().await || !self.all_know_the_shards().await {
                tokio::time::sleep(POLL).await;
            }
        };
        let linked = async {
            linked.await;
            // If most regions are cut off from each other, the world runs without a catalogue, so do not wait for one for ever.
            let _ = tokio::time::timeout(CATALOGUE_MAX, founded).await;
        };
        tokio::time::timeout(START_MAX, linked).await.map_err(|_| {
            Error::Asked(format!(
                "the nodes are running but their links are not up after {} s; see node.log in {}",
                START_MAX.as_secs(),
                self.plan.directory.display()
            ))
        })
    }

    /// Starts the gateways and the edge that the options ask for.
    pub async fn start_frontends(&mut self, rtt_scale: f64) -> Result<(), Error> {
        self.frontends = Frontends::start(&self.plan, rtt_scale).await?;
        Ok(())
    }

    /// Carries out an order and returns its result in words.
    pub async fn obey(&mut self, order: Order) -> Result<String, Problem> {
        match order {
            Order::Cut { a, b } => {
                let (a, b) = self.ends(&a, b.as_deref())?;
                let links = self.faults.cut(&a, b.as_deref());
                self.tell(&links, "is cut", "are cut").await
            }
            Order::Heal { a, b } => {
                let (a, b) = match a {
                    Some(a) => self.ends(&a, b.as_deref()).map(|(a, b)| (Some(a), b))?,
                    None => (None, None),
                };
                let links = self.faults.heal(a.as_deref(), b.as_deref());
                self.tell(&links, "is healed", "are healed").await
            }
            Order::Slow { a, b, rtt_ms } => {
                let (a, b) = (self.nodes(&a)?, self.other(&a, &b)?);
                bounded("rtt-ms", rtt_ms, RTT_MS_MAX)?;
                let links = self.faults.slow(&a, &b, rtt_ms);
                let takes = |verb: &str| format!("{verb} {rtt_ms} ms per round trip");
                self.tell(&links, &takes("takes"), &takes("take")).await
            }
            Order::Loss { a, b, percent } => {
                let (a, b) = (self.nodes(&a)?, self.other(&a, &b)?);
                bounded("percent", percent, 100.0)?;
                let links = self.faults.lose(&a, &b, percent);
                let loses = |verb: &str| format!("{verb} {percent} % of packets each way");
                self.tell(&links, &loses("loses"), &loses("lose")).await
            }
            Order::Kill { region } => self.kill(&region).await,
            Order::Start { region } => self.start(&region).await,
        }
    }

    /// The current state of the world.
    pub fn view(&mut self) -> WorldView {
        let is_in_shard = |(a, b): (usize, usize)| {
            self.plan.members[a].founds_with(&self.plan.members[b]) || self.spare_links.contains(&(a, b))
        };
        let links = self
            .faults
            .links()
            .into_iter()
            .filter(|link| is_in_shard(link.ends))
            .map(|link| self.link_view(&link))
            .collect();
        let regions = self
            .plan
            .members
            .iter()
            .zip(&mut self.processes)
            .map(|(member, process)| region_view(member, process))
            .collect();
        WorldView { regions, links }
    }

    /// The plan, and the current state of the links.
    pub fn text(&self, bold: bool) -> String {
        let routing = self.frontends.text() + &self.plan.routing.dns_text();
        self.plan.text(&self.faults, bold) + if routing.is_empty() { "" } else { "\n" } + &routing
    }

    /// A line for each process that ended without an order since the last call.
    pub fn ended(&mut self) -> Vec<String> {
        let mut lines = self.frontends.ended();
        for (member, process) in self.plan.members.iter().zip(&mut self.processes) {
            if let Process::Running(child) = process
                && let Ok(Some(status)) = child.try_wait()
            {
                *process = Process::Ended;
                let name = member.name();
                lines.push(format!(
                    "{name} exited ({status}); see {}; restart it with `lightcone fault start {name}`",
                    log_file(member).display()
                ));
            }
        }
        lines
    }

    /// Stops every process by closing its standard input, and kills those that take too long.
    pub async fn stop_all(&mut self) {
        self.frontends.stop().await;
        for process in &mut self.processes {
            if let Process::Running(child) = process {
                drop(child.stdin.take());
            }
        }
        for process in &mut self.processes {
            if let Process::Running(mut child) = std::mem::replace(process, Process::Ended)
                && tokio::time::timeout(STOP_MAX, child.wait()).await.is_err()
            {
                // Dropping the process kills it.
                drop(child);
            }
        }
    }

    fn spawn(&mut self, at: usize) -> Result<(), Error> {
        let member = &self.plan.members[at];
        let config = member.directory.join("node.toml");
        write(
            &config,
            &(self.plan.node_toml(at, &self.faults) + &super::encryption::section(&self.plan, &member.place.region)?),
        )?;
        let log = open_log(member)?;
        let errors = log.try_clone().map_err(Error::system("share the log file"))?;
        let child = Command::new(&self.executable)
            // A copy of a whole world is a world of its own, because its nodes link only to each other.
            .args(["server", "--exit-with-stdin", "--only-copy", "--config"])
            .arg(&config)
            .stdin(Stdio::piped())
            .stdout(log)
            .stderr(errors)
            // Ctrl-C reaches only the supervisor, which stops the nodes in order.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(Error::system(format!("start {}", self.executable.display())))?;
        self.processes[at] = Process::Running(child);
        self.shaped.remove(&at);
        Ok(())
    }

    /// Waits until a node reports that it is healthy. Returns early if its process ends.
    async fn healthy(&mut self, at: usize) -> Result<(), Error> {
        let (member, process) = (&self.plan.members[at], &mut self.processes[at]);
        let asking = async {
            loop {
                if let Process::Running(child) = process
                    && let Ok(Some(status)) = child.try_wait()
                {
                    *process = Process::Ended;
                    return Err(Error::Asked(format!(
                        "{} did not start ({status}):\n{}",
                        member.name(),
                        last_words(member)
                    )));
                }
                if is_ready(member).await {
                    return Ok(());
                }
                tokio::time::sleep(POLL).await;
            }
        };
        let late = |_| {
            Error::Asked(format!(
                "{} is not healthy after {} s:\n{}",
                member.name(),
                START_MAX.as_secs(),
                last_words(member)
            ))
        };
        tokio::time::timeout(START_MAX, asking).await.map_err(late)?
    }

    async fn all_links_up(&self) -> bool {
        let up = |status: &Value| {
            status["peers"].as_array().is_some_and(|peers| peers.iter().all(|peer| peer["up"] == true))
        };
        self.all("/status", &up).await
    }

    /// Whether every node has the catalogue, at the newest format level. All nodes run this program.
    async fn all_know_the_catalogue(&self) -> bool {
        self.all("/status", &|status| status["control_plane"]["level"] == lc_core::Level::NEWEST.0).await
    }

    /// Whether every node reaches all other shards.
    async fn all_know_the_shards(&self) -> bool {
        let is_sound = |shards: &Value| shards["problems"].as_array().is_some_and(Vec::is_empty);
        self.plan.members[0].shard.is_none() && !self.plan.has_spares() || self.all("/v1/shards", &is_sound).await
    }

    async fn all(&self, path: &str, is_so: &(dyn Fn(&Value) -> bool + Sync)) -> bool {
        for member in self.plan.members.iter().filter(|it| !is_idle(it) && !is_removed(it)) {
            let Ok(answer) = member.api().target().ask("GET", path, None, ANSWER_MAX).await else {
                return false;
            };
            if !is_so(&serde_json::from_str(&answer.body).unwrap_or_default()) {
                return false;
            }
        }
        true
    }

    async fn kill(&mut self, name: &str) -> Result<String, Problem> {
        let mut nodes = self.nodes(name)?;
        nodes.retain(|&at| matches!(self.processes[at], Process::Running(_)));
        if nodes.is_empty() {
            return Err(Problem::invalid(format!(
                "{name} is not running; start it with `lightcone fault start {name}`"
            )));
        }
        let failed = |error| Problem::unavailable(format!("kill {name}: {error}"));
        let mut dying = Vec::new();
        // All are killed before the first is waited for, as when a region is lost.
        for at in nodes {
            if let Process::Running(mut child) = std::mem::replace(&mut self.processes[at], Process::Killed) {
                child.start_kill().map_err(failed)?;
                dying.push(child);
            }
        }
        self.frontends.kill(name).await;
        for mut child in dying {
            child.wait().await.map_err(failed)?;
        }
        Ok(format!("{name} was killed"))
    }

    async fn start(&mut self, name: &str) -> Result<String, Problem> {
        let mut nodes = self.nodes(name)?;
        self.ended();
        nodes.retain(|&at| !matches!(self.processes[at], Process::Running(_)));
        if nodes.is_empty() {
            return Err(Problem::invalid(format!("{name} is already running")));
        }
        let failed = |error: Error| Problem::unavailable(error.to_string());
        self.start_each(&nodes).await.map_err(failed)?;
        for at in nodes {
            self.frontends.restart(&self.plan.members[at].place.region).await.map_err(failed)?;
        }
        Ok(format!("{name} is running"))
    }

    /// Sends the current state of these links to the nodes at both ends. A node that is not running learns it when it starts.
    async fn tell(&mut self, links: &[(usize, usize)], one: &str, many: &str) -> Result<String, Problem> {
        for at in 0..self.plan.members.len() {
            let others = links.iter().filter_map(|&(a, b)| if a == at { Some(b) } else { (b == at).then_some(a) });
            let others = others.filter(|other| self.plan.members[*other].founds_with(&self.plan.members[at]));
            let links: Vec<_> =
                others.map(|other| self.faults.emulation(at, other, self.plan.members[other].node_id)).collect();
            if !links.is_empty() && matches!(self.processes[at], Process::Running(_)) {
                self.tell_node(at, &Emulation { links }).await?;
            }
        }
        self.shape_links_of_spares().await;
        Ok(match self.plan.link_names(links).as_slice() {
            [] => "no faults to heal".to_owned(),
            [link] => format!("{link} {one}"),
            links => format!("{} {many}", links.join(", ")),
        })
    }

    async fn tell_node(&self, at: usize, emulation: &Emulation) -> Result<(), Problem> {
        let member = &self.plan.members[at];
        let body = serde_json::to_string(emulation).map_err(|error| Problem::invalid(error.to_string()))?;
        let told = member.api().target().ask("POST", "/emulation", Some(&body), ANSWER_MAX).await;
        let told = told.and_then(|answer| answer.ok());
        told.map(drop).map_err(|error| {
            Problem::unavailable(format!(
                "{} did not receive the change: {error}; run the command again",
                member.name()
            ))
        })
    }

    /// The nodes that an order means: those of a region, or one.
    fn nodes(&self, name: &str) -> Result<Vec<usize>, Problem> {
        let nodes = self.plan.positions(name);
        if !nodes.is_empty() {
            return Ok(nodes);
        }
        let (regions, nodes) = (self.plan.regions(), self.plan.nodes());
        let suggestion = suggestion(name, regions.iter().copied().chain(nodes.iter().map(String::as_str)));
        let mut text = format!("no region '{name}' in this dev cluster{suggestion}\nregions: {}", regions.join(", "));
        if !nodes.is_empty() {
            text.push_str(&format!("\nnodes: {}", nodes.join(", ")));
        }
        Err(Problem::not_found(text))
    }

    /// The nodes at the other end of a link that begins at `a`.
    fn other(&self, a: &str, b: &str) -> Result<Vec<usize>, Problem> {
        if a == b {
            return Err(Problem::invalid(format!("'{a}' is given twice; a link needs two different ends")));
        }
        let (near, far) = (self.nodes(a)?, self.nodes(b)?);
        if far.iter().any(|node| near.contains(node)) {
            return Err(Problem::invalid(format!(
                "'{a}' and '{b}' have a node in common; a link needs two different ends"
            )));
        }
        Ok(far)
    }

    fn ends(&self, a: &str, b: Option<&str>) -> Result<(Vec<usize>, Option<Vec<usize>>), Problem> {
        Ok((self.nodes(a)?, b.map(|b| self.other(a, b)).transpose()?))
    }

    fn link_view(&self, link: &super::faults::Link) -> LinkView {
        let (a, b) = (&self.plan.members[link.ends.0], &self.plan.members[link.ends.1]);
        LinkView {
            a: a.place.region.clone(),
            a_node: a.number,
            b: b.place.region.clone(),
            b_node: b.number,
            shard: a.shard_number(),
            rtt_ms: link.rtt_ms,
            usual_rtt_ms: link.usual_rtt_ms,
            floor_ms: a.place.floor_ms(&b.place),
            loss_percent: link.loss_percent,
            cut: link.cut,
        }
    }
}

/// A spare is ready once it listens. The node of a removed shard never becomes healthy.
async fn is_ready(member: &Member) -> bool {
    if is_idle(member) {
        return tokio::net::TcpStream::connect(("127.0.0.1", member.link_port)).await.is_ok();
    }
    let answer = member.api().target().ask("GET", "/health", None, ANSWER_MAX).await;
    answer.is_ok_and(|answer| answer.status == 200 || is_removed(member))
}

fn is_idle(member: &Member) -> bool {
    member.is_spare && spares::assigned_id(member).is_none()
}

fn is_removed(member: &Member) -> bool {
    member.directory.join("data/removed").exists()
}

fn region_view(member: &Member, process: &mut Process) -> RegionView {
    let (state, pid) = match process {
        Process::Running(child) => match child.try_wait() {
            Ok(None) => ("running", child.id()),
            Ok(Some(_)) | Err(_) => ("ended", None),
        },
        Process::Ended => ("ended", None),
        Process::Killed => ("killed", None),
    };
    RegionView {
        region: member.place.region.clone(),
        node: member.number,
        shard: member.shard_number(),
        zone: member.zone(),
        place: member.place.measured_at.clone(),
        node_id: spares::assigned_id(member).unwrap_or(member.node_id),
        process: state.to_owned(),
        pid,
        resp_port: member.resp_port,
        http_port: member.http_port,
        sql_port: member.sql_port,
        directory: member.directory.display().to_string(),
    }
}

fn bounded(name: &str, value: f64, max: f64) -> Result<(), Problem> {
    match (0.0..=max).contains(&value) {
        true => Ok(()),
        false => Err(Problem::invalid(format!("{name} {value}: must be from 0 to {max}"))),
    }
}

fn log_file(member: &Member) -> PathBuf {
    member.directory.join("node.log")
}

fn open_log(member: &Member) -> Result<File, Error> {
    let path = log_file(member);
    OpenOptions::new().create(true).append(true).open(&path).map_err(Error::system(format!("open {}", path.display())))
}

/// The end of a node's log, for the message about a failed start.
fn last_words(member: &Member) -> String {
    let log = fs::read(log_file(member)).unwrap_or_default();
    let log = String::from_utf8_lossy(&log[log.len().saturating_sub(LAST_WORDS_BYTES)..]).into_owned();
    let lines: Vec<&str> = log.lines().rev().take(5).map(str::trim_end).collect();
    lines.into_iter().rev().map(|line| format!("  {line}\n")).collect::<String>().trim_end().to_owned()
}

/// The world's authority. The one from the last start is used again, so that nodes that joined since stay trusted.
fn authority(directory: &Path) -> Result<Authority, Error> {
    let (certificate, key) = (directory.join("ca.pem"), directory.join("ca.key"));
    if certificate.exists() && key.exists() {
        let read = |path: &Path| fs::read_to_string(path).map_err(Error::system(format!("read {}", path.display())));
        return Ok(Authority::load(&read(&certificate)?, &read(&key)?)?);
    }
    let authority = Authority::generate("dev")?;
    authority.write(&certificate, &key)?;
    Ok(authority)
}

fn write(path: &Path, text: &str) -> Result<(), Error> {
    fs::write(path, text).map_err(Error::system(format!("write {}", path.display())))
}

/// Interval between requests to a starting node.
const POLL: Duration = Duration::from_millis(50);
/// Time limit for one answer of a node.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// Time limit for a majority of the nodes to found the cluster.
const CATALOGUE_MAX: Duration = Duration::from_secs(10);
/// Time limit for a node to become healthy, including the replay of a long journal.
const START_MAX: Duration = Duration::from_secs(60);
/// Time limit for a node to stop in order.
const STOP_MAX: Duration = Duration::from_secs(10);
/// A node's delay in each direction is at most a minute.
const RTT_MS_MAX: f64 = 120_000.0;
const LAST_WORDS_BYTES: usize = 4096;

#[cfg(test)]
mod tests {
    use std::fs;

    use super::authority;

    #[test]
    fn a_world_that_is_started_again_keeps_its_authority() {
        let dir = tempfile::tempdir().expect("a directory");
        let first = authority(dir.path()).expect("made").certificate_pem();
        assert_eq!(authority(dir.path()).expect("read").certificate_pem(), first);
        // Without the stored key a new authority is made; all nodes get new certificates anyway.
        fs::remove_file(dir.path().join("ca.key")).expect("there");
        assert_ne!(authority(dir.path()).expect("recreated").certificate_pem(), first);
    }
}
