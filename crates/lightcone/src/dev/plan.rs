//! The plan of a dev world, made before anything starts: regions, ports, files.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use lc_node::{Shard, SlotRange};
use lc_plan::Place;

use super::faults::{Faults, Weather};
use super::link_ports;
use super::orders::node_name;
use super::routing::RoutingOptions;
use crate::Error;
use crate::cli::DevOptions;
use crate::commands::new_node::ROLE;
use crate::output::text_table::TextTable;

/// Regions, ports and directories of a dev world.
#[derive(Debug)]
pub struct Plan {
    /// The nodes, by region in the requested order.
    pub members: Vec<Member>,
    /// The world's directory.
    pub directory: PathBuf,
    /// Name servers, gateways and an edge.
    pub routing: RoutingOptions,
    /// Whether regions without a key get one.
    pub encrypts: bool,
    /// The absolute path of the nodes' archive, if they have one.
    pub archive: Option<PathBuf>,
    bucket: super::BucketOptions,
    /// The port on which the world takes orders.
    control_port: u16,
    /// Share of the machine's memory for all nodes together.
    memory_percent: f64,
    keys: lc_policy::Keys,
}

/// One node, one process.
#[derive(Debug)]
pub struct Member {
    /// The region's name and place.
    pub place: Place,
    /// The node's number within its region, from 1; `None` where each region has one node.
    pub number: Option<u16>,
    /// The node's shard; `None` in a cluster without shards.
    pub shard: Option<Shard>,
    /// Whether the node begins as a spare. Then it has no shard and no id here.
    pub is_spare: bool,
    /// The node's id. The first nodes of all regions come first, so a region's first node has the same id however many nodes there are.
    pub node_id: u16,
    /// Port of the RESP listener.
    pub resp_port: u16,
    /// The port for cluster clients; `None` in a cluster without shards and spares.
    cluster_port: Option<u16>,
    /// Port of the HTTP listener.
    pub http_port: u16,
    /// Port of the SQL listener, if there is one.
    pub sql_port: Option<u16>,
    /// UDP port of the links.
    pub link_port: u16,
    /// The node's directory.
    pub directory: PathBuf,
}

impl Member {
    /// The node's HTTP API.
    pub(super) fn api(&self) -> super::node_api::NodeApi {
        super::node_api::NodeApi::new(self.http_port, &self.directory)
    }

    /// The name by which orders call the node.
    pub fn name(&self) -> String {
        node_name(&self.place.region, self.shard_number(), self.number)
    }

    /// The number of the node's shard.
    pub fn shard_number(&self) -> Option<u16> {
        self.shard.as_ref().map(|shard| shard.number)
    }

    /// Whether both nodes are among the founders of one shard, and so name each other in their configurations.
    pub fn founds_with(&self, other: &Member) -> bool {
        !self.is_spare && !other.is_spare && self.shard == other.shard
    }

    /// The node's zone: `a` for the first node of a region, and so on; `None` where each region has one node.
    pub fn zone(&self) -> Option<String> {
        self.number.map(|number| char::from(b'a' + (number - 1) as u8).to_string())
    }
}

/// TCP ports that are kept occupied until the nodes start.
#[derive(Debug)]
pub struct Claimed {
    control: TcpListener,
    _listeners: Vec<TcpListener>,
}

impl Claimed {
    /// Releases all ports except the one on which the supervisor takes orders.
    pub fn keep_control(self) -> TcpListener {
        self.control
    }
}

impl Plan {
    /// Checks regions and ports, and occupies the ports. Writes no files.
    pub fn make(options: &DevOptions, directory: &Path) -> Result<(Plan, Claimed), Error> {
        let per_region = options.nodes_per_region * options.shards + options.spares;
        let places = places(&options.regions, per_region)?;
        if per_region > 9 {
            return Err(Error::Usage(
                "--shards: a region of a dev cluster has at most 9 nodes in all shards, spares included".to_owned(),
            ));
        }
        let mut members = members(options, &places, directory)?;
        let claimed = claim(options, &mut members)?;
        let control_port = options.control_port;
        let archive = options.archive.as_deref().map(std::path::absolute).transpose();
        Ok((
            Plan {
                members,
                directory: directory.to_owned(),
                keys: options.keys,
                memory_percent: within("--memory-percent", options.memory_percent, MEMORY_PERCENT_MIN, 95.0)?,
                routing: (*options.routing).clone(),
                encrypts: options.encrypt,
                bucket: (*options.bucket).clone(),
                archive: archive.map_err(Error::system("find the directory of --archive"))?,
                control_port,
            },
            claimed,
        ))
    }

    /// The positions of all nodes of a region, or of the one node with this name; empty if nothing has this name.
    pub fn positions(&self, name: &str) -> Vec<usize> {
        let is_meant = |member: &Member| {
            let of_shard = node_name(&member.place.region, member.shard_number(), None);
            member.place.region == name || of_shard == name || member.name() == name
        };
        (0..self.members.len()).filter(|&at| is_meant(&self.members[at])).collect()
    }

    /// The nodes that do not begin as spares.
    pub fn founders(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !member.is_spare)
    }

    /// Whether any node begins as a spare.
    pub fn has_spares(&self) -> bool {
        self.members.iter().any(|member| member.is_spare)
    }

    /// The first node of each region, with its position.
    fn firsts(&self) -> impl Iterator<Item = (usize, &Member)> {
        self.members
            .iter()
            .enumerate()
            .filter(|(_, it)| it.number.unwrap_or(1) == 1 && it.shard_number().unwrap_or(0) == 0)
    }

    /// Names of all regions.
    pub fn regions(&self) -> Vec<&str> {
        self.firsts().map(|(_, member)| member.place.region.as_str()).collect()
    }

    /// Names of all nodes where a region has several; empty otherwise.
    pub fn nodes(&self) -> Vec<String> {
        self.members
            .iter()
            .filter(|member| member.number.is_some() || member.shard.is_some())
            .map(Member::name)
            .collect()
    }

    /// The names of links. Two regions are named once if all links between them are meant.
    pub fn link_names(&self, links: &[(usize, usize)]) -> Vec<String> {
        let regions = |&(a, b): &(usize, usize)| [a, b].map(|at| self.members[at].place.region.as_str());
        let mut names: Vec<String> = Vec::new();
        for link in links {
            let [a, b] = regions(link);
            let meant = links.iter().filter(|other| regions(other) == [a, b]).count();
            let name = match a != b && meant == self.positions(a).len() * self.positions(b).len() {
                true => format!("{a} - {b}"),
                false => format!("{} - {}", self.members[link.0].name(), self.members[link.1].name()),
            };
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// The links without faults: measured round trips between regions, scaled.
    pub fn faults(&self, options: &DevOptions) -> Result<Faults, Error> {
        let mut rtt_ms = BTreeMap::new();
        for (b, to) in self.members.iter().enumerate() {
            let far = |(_, from): &(usize, &Member)| from.place.region != to.place.region;
            for (a, from) in self.members[..b].iter().enumerate().filter(far) {
                rtt_ms.insert((a, b), from.place.expected_rtt_ms(&to.place) * options.rtt_scale);
            }
        }
        Ok(Faults::new(self.members.len(), weather(options)?, rtt_ms))
    }

    /// The configuration of the node at `at`, with the current state of its links, so that a cut holds from the first packet.
    pub fn node_toml(&self, at: usize, faults: &Faults) -> String {
        let own = &self.members[at];
        let mut text = format!(
            "# Written by `lightcone dev` at every start of this node.\n\
             {}\nregion = \"{}\"\n{}latitude = {:?}\nlongitude = {:?}\ncluster = \"dev\"\nkeys = \"{}\"\ndata_dir = \"data\"\nemulation_allowed = true\nworld_port = {}\n\n\
             [resp]\nlisten = \"127.0.0.1:{}\"\n{}\n[http]\nlisten = \"127.0.0.1:{}\"\n\n\
             [link]\nlisten = \"127.0.0.1:{}\"\ncertificate_file = \"node.pem\"\nkey_file = \"node.key\"\nauthority_file = \"../ca.pem\"\n\
             authority_key_file = \"../ca.key\"\n\n\
             [storage]\nmemory_percent = {:?}\n",
            if own.is_spare {
                format!("role_file = \"{ROLE}\"\njoined = true")
            } else {
                format!("node_id = {}", own.node_id)
            },
            own.place.region,
            own.zone().map(|zone| format!("zone = \"{zone}\"\n")).unwrap_or_default(),
            own.place.latitude,
            own.place.longitude,
            self.keys,
            self.control_port,
            own.resp_port,
            own.cluster_port.map(|port| format!("cluster_listen = \"127.0.0.1:{port}\"\n")).unwrap_or_default(),
            own.http_port,
            own.link_port,
            (self.memory_percent / self.members.len() as f64).max(MEMORY_PERCENT_MIN),
        );
        text += &self.routing.dns_toml(own.resp_port - self.members[0].resp_port);
        text.extend(own.sql_port.map(|port| format!("\n[sql]\nlisten = \"127.0.0.1:{port}\"\n")));
        text += &self.shard_toml(own);
        text += &self.bucket.section(own);
        if let Some(archive) = &self.archive {
            let url = toml::Value::from(archive.display().to_string());
            text += &format!("\n[archive]\nurl = {url}\nlocation = \"{}\"\n", own.place.region);
        }
        for (to, peer) in self.members.iter().enumerate().filter(|(to, peer)| *to != at && peer.founds_with(own)) {
            let link = faults.emulation(at, to, peer.node_id);
            // Writing to a String cannot fail.
            let _ = write!(
                text,
                "\n[[peers]]\nnode_id = {}\nregion = \"{}\"\naddress = \"127.0.0.1:{}\"\n\n\
                 [[emulation]]\npeer = {}\none_way_ms = {:?}\njitter_ms = {:?}\nloss_percent = {:?}\ncut = {}\n",
                peer.node_id,
                peer.place.region,
                peer.link_port,
                link.peer,
                link.one_way_ms,
                link.jitter_ms,
                link.loss_percent,
                link.cut,
            );
            if let Some(rate) = link.bandwidth_bytes_per_s {
                let _ = writeln!(text, "bandwidth_bytes_per_s = {rate}");
            }
        }
        text
    }

    /// The section `[shard]`. Link ports change at each start, so all nodes of the other shards are seeds.
    fn shard_toml(&self, own: &Member) -> String {
        let others = self.members.iter().filter(|other| !other.founds_with(own) && other.link_port != own.link_port);
        let seeds: Vec<String> = others.map(|other| format!("127.0.0.1:{}", other.link_port)).collect();
        let shard = own.shard.iter().map(|Shard { number, slots }| format!("number = {number}\nslots = \"{slots}\"\n"));
        if seeds.is_empty() {
            String::new()
        } else {
            format!("\n[shard]\n{}seeds = \"{}\"\n", shard.collect::<String>(), seeds.join(", "))
        }
    }

    /// The nodes with their listeners, then the round trips between regions with their lower bounds, for people.
    pub fn text(&self, faults: &Faults, bold: bool) -> String {
        let name = if self.nodes().is_empty() { "region" } else { "node" };
        let zone: &[&str] = if self.members[0].number.is_some() { &["zone"] } else { &[] };
        let shard: &[&str] = if self.members[0].cluster_port.is_some() { &["slots", "cluster RESP"] } else { &[] };
        let sql: &[&str] = if self.members[0].sql_port.is_some() { &["SQL"] } else { &[] };
        let mut nodes = TextTable::new([&[name], zone, &["RESP", "HTTP"], sql, shard, &["measured at"]].concat());
        for member in &self.members {
            let ports =
                [member.resp_port, member.http_port].into_iter().chain(member.sql_port).map(|port| port.to_string());
            let place = member.place.measured_at.clone();
            let slots = member.shard.clone().unwrap_or_else(Shard::whole).slots.to_string();
            let shard = member
                .cluster_port
                .map(|port| [if member.is_spare { "spare".to_owned() } else { slots }, port.to_string()]);
            let start = std::iter::once(member.name()).chain(member.zone()).chain(ports);
            nodes.row(start.chain(shard.into_iter().flatten()).chain([place]));
        }
        let mut distances = TextTable::new(std::iter::once("RTT ms (light)").chain(self.regions()));
        for (a, Member { place, .. }) in self.firsts() {
            let cell = |(b, other): (usize, &Member)| match a == b {
                true => "-".to_owned(),
                false => format!("{:.0} ({:.0})", faults.link(a, b).rtt_ms, place.floor_ms(&other.place)),
            };
            distances.row(std::iter::once(place.region.clone()).chain(self.firsts().map(cell)));
        }
        format!("{}\n{}", nodes.text(bold), distances.text(bold))
    }
}

fn places(regions: &[String], nodes_per_region: u16) -> Result<Vec<Place>, Error> {
    let mut places: Vec<Place> = Vec::new();
    for region in regions.iter().map(|region| region.trim()) {
        let place = Place::of_region(region)?;
        if let Some(other) = places.iter().find(|other| other.measured_at == place.measured_at) {
            return Err(Error::Usage(format!(
                "--regions: '{}' and '{region}' have the same location, {}",
                other.region, place.measured_at
            )));
        }
        places.push(place);
    }
    let nodes = places.len() * usize::from(nodes_per_region);
    if !(1..=NODES_MAX).contains(&places.len()) {
        return Err(Error::Usage(format!(
            "--regions: {} regions given; a dev cluster has 1 to {NODES_MAX}",
            places.len()
        )));
    }
    match nodes {
        0..=NODES_MAX => Ok(places),
        _ => Err(Error::Usage(format!(
            "--nodes-per-region: {nodes} nodes in total; a dev cluster has at most {NODES_MAX}"
        ))),
    }
}

/// The nodes of all regions. A region's further nodes have ids behind those of all first nodes, and ports behind those of its first node.
fn members(options: &DevOptions, places: &[Place], directory: &Path) -> Result<Vec<Member>, Error> {
    let (regions, nodes) = (places.len() as u16, options.nodes_per_region);
    let per_region = nodes * options.shards + options.spares;
    link_ports::reserve_joined(directory);
    let seats = (0u16..).zip(places).flat_map(|(k, place)| (0..per_region).map(move |seat| (k, place, seat)));
    let member = |(k, place, seat): (u16, &Place, u16)| {
        let is_spare = seat >= nodes * options.shards;
        let is_sharded = options.shards > 1 && !is_spare;
        let (s, n) = if is_spare { (0, seat) } else { (seat / nodes, seat % nodes) };
        let shard = SlotRange::part(s, options.shards)
            .filter(|_| is_sharded)
            .map(|slots| Shard { number: s, slots: slots.into() });
        let number = (nodes > 1 || options.spares > 0).then_some(n + 1);
        let port = |base: u16, listener: &str, option: &str| {
            let beyond = k + seat * PORTS_BETWEEN_NODES;
            base.checked_add(beyond).ok_or_else(|| {
                let of = format!("{listener} of {}", node_name(&place.region, is_sharded.then_some(s), number));
                Error::Usage(format!(
                    "{option} {base}: port {base} + {beyond} for {of} is out of range; pass a smaller base port"
                ))
            })
        };
        // No region's name has a dot, so this is no other region's directory.
        let own = if n == 0 { place.region.clone() } else { format!("{}.{}", place.region, n + 1) };
        let own = if s == 0 { own } else { format!("{own}.s{s}") };
        let (resp_port, directory) = (port(options.resp_base, "RESP", "--resp-base")?, directory.join(own));
        Ok(Member {
            is_spare,
            number,
            shard,
            node_id: if is_spare { 0 } else { n * regions + k + 1 },
            resp_port,
            cluster_port: (per_region > nodes).then(|| resp_port.saturating_add(CLUSTER_PORT_OFFSET)),
            http_port: port(options.http_base, "HTTP", "--http-base")?,
            sql_port: None,
            // The address identifies a spare, so it stays the same.
            link_port: super::spares::joined(&directory).map_or_else(link_ports::reserve, |(_, port)| Ok(port))?,
            directory,
            place: place.clone(),
        })
    };
    seats.map(member).collect()
}

fn within(name: &str, value: f64, min: f64, max: f64) -> Result<f64, Error> {
    match (min..=max).contains(&value) {
        true => Ok(value),
        false => Err(Error::Usage(format!("{name} {value}: must be from {min} to {max}"))),
    }
}

fn weather(options: &DevOptions) -> Result<Weather, Error> {
    within("--rtt-scale", options.rtt_scale, 0.0, 100.0)?;
    let bandwidth = options.bandwidth_mbit.map(|mbit| within("--bandwidth-mbit", mbit, 0.01, 100_000.0)).transpose()?;
    Ok(Weather {
        jitter_ms: within("--jitter-ms", options.jitter_ms, 0.0, 10_000.0)?,
        loss_percent: within("--loss-percent", options.loss_percent, 0.0, 100.0)?,
        bandwidth_bytes_per_s: bandwidth.map(|mbit| (mbit * 1e6 / 8.0) as u64),
    })
}

/// Occupies all TCP ports that the world needs, or reports the one that is in use.
fn claim(options: &DevOptions, members: &mut [Member]) -> Result<Claimed, Error> {
    let control = take(options.control_port, "orders", "--control-port")?;
    let mut ports = Vec::new();
    for member in &*members {
        ports.push(take(member.resp_port, &format!("RESP of {}", member.name()), "--resp-base")?);
        ports.push(take(member.http_port, &format!("HTTP of {}", member.name()), "--http-base")?);
        if let Some(port) = member.cluster_port {
            ports.push(take(port, &format!("cluster RESP of {}", member.name()), "--resp-base")?);
        }
    }
    match options.sql_base.as_deref() {
        Some("off") => {}
        Some(base) => {
            let base = base.parse().map_err(|_| Error::Usage(format!("--sql-base {base}: must be a port, or off")))?;
            ports.extend(claim_sql(base, members)?);
        }
        None => match claim_sql(options.http_base.saturating_add(SQL_PORT_OFFSET), members) {
            Ok(sql) => ports.extend(sql),
            Err(error) => println!("Starting without SQL: {error}"),
        },
    }
    Ok(Claimed { control, _listeners: ports })
}

/// Gives every node a SQL port, or none.
fn claim_sql(base: u16, members: &mut [Member]) -> Result<Vec<TcpListener>, Error> {
    let first = members[0].http_port;
    let port_of = |member: &Member| base.checked_add(member.http_port - first);
    let claim = |member: &Member| match port_of(member) {
        Some(port) if members.iter().any(|other| other.http_port == port) => {
            Err(Error::Usage(format!("port {port} is wanted for both SQL and HTTP; pass another --sql-base")))
        }
        Some(port) => take(port, &format!("SQL of {}", member.name()), "--sql-base"),
        None => {
            Err(Error::Usage(format!("the SQL port of {} is out of range; pass a smaller --sql-base", member.name())))
        }
    };
    let listeners = members.iter().map(claim).collect::<Result<_, _>>()?;
    members.iter_mut().for_each(|member| member.sql_port = port_of(member));
    Ok(listeners)
}

fn take(port: u16, of: &str, option: &str) -> Result<TcpListener, Error> {
    let what = match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
        Ok(listener) if port != 0 => return Ok(listener),
        Ok(_) => "port 0 is not allowed".to_owned(),
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => "already in use".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Error::Usage(format!(
        "port {port} (for {of}): {what}; stop the process that uses it, or pass another {option}"
    )))
}

/// Between a node's HTTP port and its default SQL port.
const SQL_PORT_OFFSET: u16 = 1000;
/// Between a node's two Redis ports.
const CLUSTER_PORT_OFFSET: u16 = 25;
/// The least that a node's configuration accepts.
const MEMORY_PERCENT_MIN: f64 = 0.1;
/// Node ids end at 63, so that an id fits into one byte with its flags.
const NODES_MAX: usize = 63;
/// More than there can be regions, and little enough that nine nodes of a region end before the default ports of the next listener.
const PORTS_BETWEEN_NODES: u16 = 100;

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::path::Path;

    use clap::Parser;

    use super::Plan;
    use crate::cli::{Cli, Command, DevOptions};
    use crate::server::config;

    fn options(more: &[&str]) -> DevOptions {
        match Cli::parse_from(["lightcone", "dev", "--sql-base", "off"].iter().chain(more)).command {
            Command::Dev(options) => options,
            other => panic!("{other:?}"),
        }
    }

    /// A range of ports for one test, because tests run at the same time.
    fn with_ports(base: u16, more: &[&str]) -> DevOptions {
        let [resp, http, control] = [base, base + 10, base + 20].map(|port| port.to_string());
        options(&[&["--resp-base", &resp, "--http-base", &http, "--control-port", &control], more].concat())
    }

    fn refused(options: &DevOptions) -> String {
        Plan::make(options, Path::new("/tmp/world")).expect_err("a wrong world").to_string()
    }

    #[test]
    fn region_k_has_the_base_ports_plus_k_and_a_configuration_that_is_right() {
        let options = with_ports(27_100, &["--bandwidth-mbit", "100"]);
        let (plan, _claimed) = Plan::make(&options, Path::new("/tmp/world")).expect("a right world");
        let mut faults = plan.faults(&options).expect("measured");
        faults.cut(&[0], Some(&[2]));
        let text = plan.node_toml(2, &faults);
        let config =
            config::parse(Path::new("/tmp/world/ap-northeast/node.toml"), &text).expect("a right configuration");
        assert_eq!((config.resp.listen.port(), config.http.listen.port(), config.node.node_id), (27_102, 27_112, 3));
        assert_eq!(config.node.data_dir, Path::new("/tmp/world/ap-northeast/data"));
        assert!(!text.contains("zone"), "a region's only node is in no named zone: {text}");
        assert!(text.contains("memory_percent = 16.6"), "three regions divide the machine's memory: {text}");
        let shapes: Vec<(u16, bool)> = config.node.shapes.iter().map(|(peer, shape)| (*peer, shape.cut)).collect();
        assert_eq!(shapes, [(1, true), (2, false)]);
        assert_eq!(config.node.shapes[0].1.bandwidth_bytes_per_s, Some(12_500_000));
        assert!((70..90).contains(&config.node.shapes[0].1.one_way.as_millis()));
        let stands = config.node.latitude.zip(config.node.longitude).expect("the place is known");
        assert!((35.0..37.0).contains(&stands.0) && (139.0..140.0).contains(&stands.1), "{stands:?}");
        assert_eq!(
            config.node.authority_key_file.as_deref(),
            Some(Path::new("/tmp/world/ap-northeast/../ca.key")),
            "every node of a dev world can admit others"
        );
    }

    #[test]
    fn the_table_shows_listeners_round_trips_and_floors() {
        let options = with_ports(27_130, &[]);
        let (plan, _claimed) = Plan::make(&options, Path::new("/tmp/world")).expect("a right world");
        let text = plan.text(&plan.faults(&options).expect("measured"), false);
        assert!(
            text.starts_with("region         RESP   HTTP  measured at\nus-east       27130  27140  East US\n"),
            "{text}"
        );
        assert!(text.contains("RTT ms (light)"), "{text}");
    }

    #[test]
    fn further_nodes_of_a_region_stand_behind_the_first_ones() {
        let more = &["--nodes-per-region", "2", "--regions", "us-east,eu-west", "--jitter-ms", "3"];
        let (plan, _claimed) = Plan::make(&with_ports(27_340, more), Path::new("/tmp/world")).expect("a right world");
        let seats: Vec<_> =
            plan.members.iter().map(|node| (node.name(), node.node_id, node.resp_port, node.http_port)).collect();
        let seat = |name: &str, id, resp, http| (name.to_owned(), id, resp, http);
        assert_eq!(
            seats,
            [
                seat("us-east/1", 1, 27_340, 27_350),
                seat("us-east/2", 3, 27_440, 27_450),
                seat("eu-west/1", 2, 27_341, 27_351),
                seat("eu-west/2", 4, 27_441, 27_451)
            ]
        );
        assert_eq!(plan.members[2].directory, Path::new("/tmp/world/eu-west"));
        assert_eq!(plan.members[3].directory, Path::new("/tmp/world/eu-west.2"));
        let text = plan.node_toml(3, &plan.faults(&options(more)).expect("measured"));
        let config = config::parse(Path::new("/tmp/world/eu-west.2/node.toml"), &text).expect("a right configuration");
        assert_eq!((config.node.node_id, config.node.region.as_str(), config.node.zone.as_str()), (4, "eu-west", "b"));
        let slow = |peer: u16| {
            let (_, shape) = config.node.shapes.iter().find(|(node, _)| *node == peer).expect("every peer has a shape");
            (shape.one_way.as_millis() > 30, shape.jitter.as_millis())
        };
        assert_eq!([1, 2, 3].map(slow), [(true, 3), (false, 0), (true, 3)], "only the neighbour is near");
    }

    #[test]
    fn a_region_and_each_of_its_nodes_have_names() {
        let more = &["--nodes-per-region", "2", "--regions", "us-east,eu-west"];
        let (plan, _claimed) = Plan::make(&with_ports(27_370, more), Path::new("/tmp/world")).expect("a right world");
        assert_eq!((plan.positions("eu-west"), plan.positions("eu-west/2")), (vec![2, 3], vec![3]));
        assert!(plan.positions("eu-west/3").is_empty());
        assert_eq!(plan.link_names(&[(0, 2), (0, 3), (1, 2), (1, 3)]), ["us-east - eu-west"]);
        assert_eq!(plan.link_names(&[(0, 3), (2, 3)]), ["us-east/1 - eu-west/2", "eu-west/1 - eu-west/2"]);
        let text = plan.text(&plan.faults(&options(more)).expect("measured"), false);
        assert!(
            text.starts_with(
                "node       zone   RESP   HTTP  measured at\n\
                 us-east/1  a     27370  27380  East US\n\
                 us-east/2  b     27470  27480  East US\n"
            ),
            "{text}"
        );
        assert!(text.contains("\nRTT ms (light)  us-east  eu-west\n"), "distances are between regions: {text}");
    }

    #[test]
    fn a_world_has_no_more_nodes_than_there_are_ids() {
        let regions = "us-east,eu-west,ap-northeast,us-west,east-us-2,uk-south,japan-west,korea-central";
        let refused = refused(&with_ports(27_500, &["--nodes-per-region", "9", "--regions", regions]));
        assert_eq!(refused, "--nodes-per-region: 72 nodes in total; a dev cluster has at most 63");
    }

    #[test]
    fn a_taken_port_is_named_with_what_to_pass() {
        let options = with_ports(27_160, &[]);
        let _other = TcpListener::bind("127.0.0.1:27172").expect("free for this test");
        assert_eq!(
            refused(&options),
            "port 27172 (for HTTP of ap-northeast): already in use; stop the process that uses it, or pass another --http-base"
        );
        let overlapping = DevOptions { http_base: 27_191, ..with_ports(27_190, &[]) };
        assert!(refused(&overlapping).contains("port 27191 (for RESP of eu-west): already in use"));
        let high = DevOptions { resp_base: 65_534, ..with_ports(27_220, &[]) };
        assert!(refused(&high).contains("--resp-base 65534: port 65534 + 2"), "{}", refused(&high));
    }

    #[test]
    fn regions_are_known_places_and_each_only_once() {
        assert!(
            refused(&with_ports(27_250, &["--regions", "us-east,mars"]))
                .starts_with("no region 'mars'\nregions: us-east, ")
        );
        let twice = refused(&with_ports(27_280, &["--regions", "us-east,east-us"]));
        assert_eq!(twice, "--regions: 'us-east' and 'east-us' have the same location, East US");
    }

    #[test]
    fn weather_out_of_bounds_is_refused() {
        let options = with_ports(27_310, &["--loss-percent", "101"]);
        let (plan, _claimed) = Plan::make(&options, Path::new("/tmp/world")).expect("ports are free");
        let error = plan.faults(&options).err().expect("too much loss").to_string();
        assert_eq!(error, "--loss-percent 101: must be from 0 to 100");
    }
}
