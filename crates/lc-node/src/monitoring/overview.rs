//! The whole cluster at a glance, as far as this node knows it.

use std::time::Duration;

use lc_api::overview::{self as api, Overview, Rates, Resources, SeenNode, SeenRegion};
use lc_policy::Topology;
use parking_lot::Mutex;
use serde_json::Value;

use super::info::processor_seconds;
use crate::peers::reports::{Link, Report, is_heard};
use crate::request::clients::Rate;
use crate::{Node, Status};

/// Rates that are only measured while somebody looks.
#[derive(Default)]
pub(crate) struct Glances {
    writes: Mutex<Rate>,
    conflicts: Mutex<Rate>,
    wan_bytes: Mutex<Rate>,
    processor_ms: Mutex<Rate>,
}

/// What this node uses of its machine.
pub(crate) fn resources(node: &Node, status: &Status) -> Resources {
    let mut rate = node.glances.processor_ms.lock();
    let processor_percent = processor_seconds().and_then(|[system, user]| {
        rate.note(node.now(), ((system + user) * 1000.0) as u64);
        Some(rate.per_second()? / 10)
    });
    Resources {
        processor_percent,
        memory_bytes: status.memory.resident_bytes,
        machine_memory_bytes: status.memory.there_is_bytes,
        disk_bytes: status.store_bytes + status.journal_bytes,
        disk_free_bytes: status.disk.free_bytes,
    }
}

impl Node {
    /// Regions, nodes, links and rates of the cluster. What other nodes measure is up to half a second old, and as old as is said where they cannot be reached.
    /// The caller fills in `alarms` and `access` of the [`Overview`].
    pub fn overview(&self) -> Value {
        self.ask_for_reports();
        let status = self.status();
        Value::from(Overview {
            cluster: status.cluster.clone(),
            region: status.region.clone(),
            node: status.node_id,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            now_ms: self.right_ms(),
            dev_world: self.config.emulation,
            regions: self.seen_regions(&status),
            links: self.seen_links(&status),
            rates: self.glance(&status),
            keys: status.keys,
            clients: status.clients,
            access: String::new(),
            alarms: Vec::new(),
        })
    }

    fn glance(&self, status: &Status) -> Rates {
        let now = self.now();
        let rate = |rate: &Mutex<Rate>, count: u64| {
            let mut rate = rate.lock();
            rate.note(now, count);
            rate.per_second()
        };
        let sent = status.peers.iter().filter(|peer| peer.region != status.region).map(|peer| peer.wire_sent_bytes);
        Rates {
            commands_per_s: self.clients.rate.lock().per_second(),
            writes_per_s: rate(&self.glances.writes, status.counters.entries_decided),
            conflicts_per_s: rate(&self.glances.conflicts, status.counters.conflicts),
            wan_bytes_per_s: rate(&self.glances.wan_bytes, sent.sum()),
        }
    }

    fn seen_regions(&self, status: &Status) -> Vec<SeenRegion> {
        let catalogue = self.control_plane.catalogue();
        let node_of = |id: u16, zone: Option<String>| {
            if id == status.node_id {
                return SeenNode {
                    node: id,
                    zone,
                    reachable: true,
                    takes_writes: Some(status.takes_writes),
                    trouble: status.trouble.clone(),
                    reported_ms_ago: Some(0),
                    resources: Some(resources(self, status)),
                };
            }
            let reported = self.reports.of(id, self.now());
            let is_up = status.peers.iter().any(|peer| peer.node_id == id && is_heard(peer));
            let report = reported.as_ref().map(|(_, report)| report);
            SeenNode {
                node: id,
                zone,
                reachable: is_up,
                takes_writes: report.filter(|_| is_up).map(|report| report.takes_writes),
                trouble: report.map(|report| report.trouble.clone()).unwrap_or_default(),
                reported_ms_ago: reported.as_ref().map(|(age, _)| age.as_millis() as u64),
                resources: report.filter(|_| is_up).and_then(|report| report.resources.clone()),
            }
        };
        let regions = catalogue.regions().map(|region| {
            let of_region = catalogue.nodes().filter(|node| node.region == region.name && node.is_active());
            let (mut has_started, mut nodes) = (false, Vec::new());
            for node in of_region {
                has_started |= node.has_started();
                nodes.push(node_of(node.id.0, node.zone_name()));
            }
            SeenRegion {
                name: region.name.clone(),
                latitude: region.coordinates.map(|place| place.latitude()),
                longitude: region.coordinates.map(|place| place.longitude()),
                jurisdictions: region.jurisdictions.iter().cloned().collect(),
                state: if has_started { "active" } else { "never started" }.to_owned(),
                reachable: nodes.iter().any(|node| node.reachable),
                nodes,
            }
        });
        regions.filter(|region| !region.nodes.is_empty()).collect()
    }

    /// Every link from each of its ends, as far as reports have come.
    fn seen_links(&self, status: &Status) -> Vec<api::Link> {
        let topology = self.control_plane.catalogue().topology();
        let own = Report::of(status);
        let mut links = shown_links(status.node_id, &own, Duration::ZERO, &topology, &|node| self.region_of(node));
        for peer in &status.peers {
            if let Some((age, report)) = self.reports.of(peer.node_id, self.now()) {
                links.extend(shown_links(peer.node_id, &report, age, &topology, &|node| self.region_of(node)));
            }
        }
        links
    }
}

fn shown_links(
    from: u16,
    report: &Report,
    age: Duration,
    topology: &Topology,
    region_of: &dyn Fn(u16) -> String,
) -> Vec<api::Link> {
    let shown = |link: &Link| {
        let (here, there) = (region_of(from), region_of(link.to));
        let floor_ms = topology.region(&here).zip(topology.region(&there)).and_then(|(a, b)| a.floor_rtt_ms(b));
        api::Link {
            from: here,
            to: there,
            from_node: from,
            to_node: link.to,
            up: link.up,
            rtt_ms: link.rtt_ms,
            floor_ms,
            lag_ms: link.lag_ms,
            unconfirmed: link.unconfirmed,
            sent_bytes: link.sent_bytes,
            reported_ms_ago: age.as_millis() as u64,
        }
    };
    report.links.iter().map(shown).collect()
}
