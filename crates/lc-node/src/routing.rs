//! Keeps this node's route map current, and exchanges health reports with the peers. `lc-route` has the rules.
//!
//! ```text
//! 27  JSON: the rest    a health report, sent when it changes and at least once a second
//! ```

mod canaries;
mod certificates;
mod drain;
mod load;
mod probes;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lc_catalogue::Catalogue;
use lc_core::{Level, NodeId};
use lc_member::{Outgoing, Pace, Readiness};
use lc_net::Address;
use lc_policy::Table;
use lc_route::{Health, LatencySamples, Location, Observer, RegionRoute, Report, RouteMap, ServedZone, TableRoute};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::peers::Tag;
use crate::{Node, task};
pub(crate) use load::Load;

/// Finds the location and the country of an address.
pub type Locator = Arc<dyn Fn(IpAddr) -> (Option<Location>, Option<String>) + Send + Sync>;

/// A node's routing state.
#[derive(Default)]
pub(crate) struct RoutingState {
    map: watch::Sender<Arc<RouteMap>>,
    observer: Mutex<Observer>,
    /// Signals a peer's health report.
    reported: Notify,
    /// The lag of each region. It changes all the time, so it does not cause a new map.
    lags: Mutex<BTreeMap<String, Option<u64>>>,
    listeners: OnceLock<[String; 2]>,
    dns_zone: OnceLock<String>,
    probes: probes::Probes,
    certificates: Mutex<certificates::Problems>,
    pub(crate) usage: load::Usage,
    pub(crate) locator: Mutex<Option<Locator>>,
    pub(crate) latencies: Mutex<LatencySamples>,
}

impl RoutingState {
    /// Whether none of a region's nodes is reachable.
    pub(crate) fn is_unreachable(&self, region: &RegionRoute) -> bool {
        region.health == Health::Down && !region.nodes.iter().any(|node| self.observer.lock().is_reachable(node.id))
    }
}

impl Node {
    /// Watches the route map. The map is empty until the cluster is initialized, and its lags are those of the moment
    /// at which it last changed.
    pub fn routes(&self) -> watch::Receiver<Arc<RouteMap>> {
        self.routing.map.subscribe()
    }

    /// A copy of the route map with current lags and round trips.
    pub fn current_routes(&self) -> RouteMap {
        let mut map = RouteMap::clone(&self.route_map());
        let (links, known) = (self.links.stats(), self.known());
        for peer in known.peers.iter().filter(|peer| peer.region != self.config.region) {
            let rtt = links.iter().find(|link| link.node_id == peer.node_id).and_then(|link| link.rtt);
            if let Some((region, rtt)) = map.regions.get_mut(&peer.region).zip(rtt) {
                region.rtt_ms = Some(region.rtt_ms.unwrap_or(u32::MAX).min(rtt.as_millis() as u32));
            }
        }
        let lags = self.routing.lags.lock();
        map.regions.iter_mut().for_each(|(name, region)| region.lag_ms = lags.get(name).copied().flatten());
        map
    }

    /// This node's health for routing, and its routing lag in ms.
    pub fn routing_health(&self) -> (Health, Option<u64>) {
        let map = self.route_map();
        let observer = self.routing.observer.lock();
        let (own, region) = (observer.own(), map.regions.get(&self.config.region));
        let is_up = |region: &RegionRoute| region.nodes.iter().any(|node| node.id == own.node && node.up);
        let health =
            region.map_or(Health::Down, |it| if is_up(it) { it.health } else { it.health.max(Health::Degraded) });
        (health.max(own.health), own.lag_ms)
    }

    /// Lets `route explain` locate addresses.
    pub fn set_locator(&self, locator: Locator) {
        *self.routing.locator.lock() = Some(locator);
    }

    /// Announces that this node is a name server of `zone`.
    pub fn set_dns_zone(&self, zone: &str) {
        let _ = self.routing.dns_zone.set(zone.to_owned());
    }

    /// The nodes of this shard that are name servers, each with whether it is reachable.
    pub(crate) fn name_servers(&self) -> Vec<(u16, ServedZone, bool)> {
        let observer = self.routing.observer.lock();
        observer.name_servers().map(|(node, served, is_reachable)| (node, served.clone(), is_reachable)).collect()
    }

    /// Announces the client listeners. One that listens on all addresses gets the host that the links advertise.
    pub fn set_listeners(&self, resp: SocketAddr, http: SocketAddr) {
        let _ = self.routing.listeners.set([resp, http].map(|listen| self.advertised(listen)));
    }

    /// The address at which clients reach a listener.
    pub(crate) fn advertised(&self, listen: SocketAddr) -> String {
        match self.config.link.advertised() {
            _ if !listen.ip().is_unspecified() => listen.to_string(),
            Address::Ip(link) => SocketAddr::new(link.ip(), listen.port()).to_string(),
            Address::Name { host, .. } => format!("{host}:{}", listen.port()),
        }
    }

    /// The route map, with every change of the catalogue that this node knows.
    pub(crate) fn route_map(&self) -> Arc<RouteMap> {
        let version = self.routing.map.borrow().catalogue_version;
        if version != self.control_plane.catalogue().version() {
            self.refresh_routes();
        }
        self.routing.map.borrow().clone()
    }

    /// Why this node should get no traffic although its region may, if that is so.
    pub(crate) fn routing_trouble(&self) -> Option<String> {
        let observer = self.routing.observer.lock();
        Some(observer.own().why.clone()).filter(|why| !why.is_empty())
    }

    /// The nodes through which this node reaches a peer that it does not hear.
    pub(crate) fn path_to(&self, peer: u16) -> Option<Vec<u16>> {
        self.routing.observer.lock().own().paths.get(&peer).cloned()
    }

    /// Brings the route map up to date.
    pub(crate) fn refresh_routes(&self) {
        let observer = self.routing.observer.lock();
        let catalogue = self.control_plane.catalogue();
        let mut regions = regions_of(&catalogue);
        for (name, region) in &mut regions {
            observer.judge(name, region, &catalogue.traffic().services);
        }
        let lags: BTreeMap<_, _> = regions.iter_mut().map(|(name, it)| (name.clone(), it.lag_ms.take())).collect();
        let (before, isolated) = (self.routing.map.borrow().clone(), observer.is_isolated());
        let is_same = |((name, old), (other, new)): ((&String, &RegionRoute), (&String, &RegionRoute))| {
            name == other && RegionRoute { lag_ms: None, ..old.clone() } == *new
        };
        let is_current = before.catalogue_version == catalogue.version() && before.isolated == isolated;
        if !is_current || !before.regions.iter().zip(&regions).all(is_same) {
            log_changes(&before, &regions);
            let mut map = map_of(&catalogue, &self.config.region, isolated, regions);
            map.regions.iter_mut().for_each(|(name, region)| region.lag_ms = lags[name]);
            self.routing.map.send_replace(Arc::new(map));
        }
        *self.routing.lags.lock() = lags;
    }

    /// Gives the observer this node's state and its measurements of the peers.
    fn observe(&self) {
        let (known, probes) = (self.known(), self.routing.probes.results(self.now()));
        let missing_keys = self.bucket_outage().or_else(|| self.missing_shard());
        let member = self.member.read();
        let now = self.now();
        let peer = |peer: &crate::Peer| {
            let id = NodeId(peer.node_id);
            let measured = lc_route::Peer {
                region: peer.region.clone(),
                is_heard: member.was_heard_within(now, id, SILENCE_MAX),
                is_old: !self.reads_health_reports(id.0),
                staleness_ms: member.staleness_of(now, id).map(|age| age.as_millis() as u64),
            };
            (id.0, measured)
        };
        let peers = known.peers.iter().map(peer).collect();
        let readiness = member.readiness();
        let (health, why) = match (member.readable(), readiness.fault(), member.health().executes_writes()) {
            (Err(error), ..) => (Health::Down, error.to_string()),
            _ if readiness == Readiness::Stopping => (Health::Draining, "stopping".to_owned()),
            (_, Some(fault), _) => (Health::Degraded, fault.to_owned()),
            (_, _, Err(why)) => (Health::Degraded, why),
            _ => missing_keys.map_or((Health::Healthy, String::new()), |why| (Health::Degraded, why)),
        };
        drop(member);
        let [resp, http] = self.routing.listeners.get().map_or([None, None], |both| both.clone().map(Some));
        let version = self.routing.map.borrow().catalogue_version;
        let dns = self.routing.dns_zone.get().map(|zone| ServedZone { zone: zone.clone(), version });
        let own = Report { node: self.config.node_id, health, why, resp, http, probes, dns, ..Report::default() };
        self.routing.observer.lock().observe(now, &self.config.region, own, peers);
    }

    fn reads_health_reports(&self, peer: u16) -> bool {
        self.links.speaks(peer, Level::CONSENSUS)
    }

    /// Sends this node's report if it has changed or `is_due`, with the reports that each peer cannot get directly.
    fn send_health_reports(&self, last: &mut Report, is_due: bool) {
        let is_upgraded = self.control_plane.catalogue().level() >= Level::LIFECYCLE;
        let observer = self.routing.observer.lock();
        let mut sent = observer.own().clone();
        if !is_upgraded {
            (sent.paths, sent.dns) = (BTreeMap::new(), None);
        }
        let own = Report { lag_ms: None, ..sent.clone() };
        if !is_due && own == *last {
            return;
        }
        let mut frames = Vec::new();
        // A peer that this node does not hear may still hear this node.
        for peer in self.known().peers.iter().map(|peer| peer.node_id).filter(|id| self.reads_health_reports(*id)) {
            let reports = [&sent].into_iter().chain(observer.relayed_to(peer));
            frames.extend(reports.map(|report| Outgoing::metadata(NodeId(peer), Tag::Health.with_json(report))));
        }
        drop(observer);
        *last = own;
        self.send(frames);
    }
}

/// Starts the routing tasks. They end when the node stops.
pub(crate) fn start(node: &Arc<Node>) {
    node.observe();
    node.refresh_routes();
    task::spawn(follow(node.clone()));
    task::spawn(probes::run(node.clone()));
    task::spawn(drain::run(node.clone()));
    task::spawn(canaries::run(node.clone()));
    task::spawn(crate::admin::dns_records::expire(node.clone()));
    task::spawn(crate::admin::services::store_latencies(node.clone()));
}

async fn follow(node: Arc<Node>) {
    let (mut last, mut reported_at, mut has_waited) = (Report::default(), None, false);
    while !node.is_stopping() {
        let slept_at = node.now();
        let wait_max = sleep(&node, has_waited).await;
        drop(node.member.read());
        // If this node was blocked, the peers only seem silent. Their messages are read before the next tick.
        let now = node.now();
        has_waited = !has_waited && now.saturating_sub(slept_at) > wait_max;
        if !has_waited {
            let is_due = reported_at.is_none_or(|at| lc_repl::is_due(at, now, REPORT_EVERY));
            node.observe();
            node.send_health_reports(&mut last, is_due);
            node.refresh_routes();
            reported_at = if is_due { Some(now) } else { reported_at };
        }
    }
}

/// Sleeps until the routes may have changed. Returns the longest sleep that does not suggest a blocked node.
async fn sleep(node: &Node, has_waited: bool) -> Duration {
    if has_waited {
        tokio::time::sleep(TICK).await;
    } else if node.activity.pace() < Pace::Resting || !node.control_plane.catalogue().traffic().services.is_empty() {
        node.next_tick(TICK).await;
    } else {
        // A silent peer or a fault of this node changes the pace, and without services there are no probes.
        tokio::select! {
            () = node.activity.sleep(node.now(), TICK, TICK_AT_REST) => {}
            () = node.routing.reported.notified() => node.next_tick(TICK).await,
        }
        return TICK_AT_REST + TICK / 2;
    }
    TICK * 3
}

pub(crate) fn on_report(node: &Node, peer: u16, report: Report) {
    node.routing.observer.lock().receive(peer, report);
    node.routing.reported.notify_one();
}

/// The regions, as far as the catalogue describes them.
fn regions_of(catalogue: &Catalogue) -> BTreeMap<String, RegionRoute> {
    let traffic = catalogue.traffic();
    let route = |region: &lc_catalogue::Region| RegionRoute {
        location: region.coordinates.map(|at| Location { latitude: at.latitude(), longitude: at.longitude() }),
        jurisdictions: region.jurisdictions.iter().cloned().collect(),
        drained: traffic.drains.contains_key(&region.name),
        weight: traffic.weight(&region.name),
        ..RegionRoute::default()
    };
    catalogue.regions().map(|region| (region.name.clone(), route(region))).collect()
}

fn map_of(catalogue: &Catalogue, region: &str, isolated: bool, regions: BTreeMap<String, RegionRoute>) -> RouteMap {
    let (tables, traffic, catalogue_version) = (catalogue.tables(), catalogue.traffic(), catalogue.version());
    let mut hasher = DefaultHasher::new();
    hasher.write(&serde_json::to_vec(&(catalogue_version, isolated, &regions)).unwrap_or_default());
    let route = |table: &Table| TableRoute::new(table, &tables, regions.keys().map(String::as_str));
    RouteMap {
        // JavaScript reads 53 bits exactly.
        version: hasher.finish() >> 11,
        catalogue_version,
        region: region.to_owned(),
        isolated,
        services: traffic.services.clone(),
        tables: tables.iter().map(|table| (table.name.clone(), route(table))).collect(),
        latencies: traffic.latencies.clone(),
        records: traffic.records.clone(),
        regions,
    }
}

fn log_changes(before: &RouteMap, regions: &BTreeMap<String, RegionRoute>) {
    for (region, now) in regions {
        let Some(then) = before.regions.get(region) else { continue };
        if then.health != now.health {
            tracing::info!(region, health = %now.health, why = now.why, "the routing health of a region changed");
            continue;
        }
        for (service, state) in &now.services {
            if then.services.get(service).is_some_and(|then| then.health != state.health) {
                tracing::info!(region, service, health = %state.health, why = state.why, "the health of a service changed");
            }
        }
    }
}

const TICK: Duration = Duration::from_millis(100);
/// With a heartbeat's interval and some lateness, still less than [`SILENCE_MAX`].
const TICK_AT_REST: Duration = Duration::from_millis(500);
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Seven heartbeats of an idle peer. A round trip is added, for the retransmission of a lost packet.
const SILENCE_MAX: Duration = Duration::from_millis(700);
