//! A node's metrics: one list, from which the page for Prometheus, alert rules and dashboards are made.

mod caches;
mod changes;
mod of_others;
mod own;
mod remote;
mod routing;
mod shards;
mod transactions;

use lc_db::Outcome;
use lc_member::ledger::Totals;

use crate::Node;
use crate::monitoring::status::{PeerStatus, Status};

/// A metric.
pub struct Metric {
    /// The subject under which dashboards show it.
    pub section: Section,
    /// Its name, with its unit last.
    pub name: &'static str,
    /// Its help text.
    pub help: &'static str,
    /// How it behaves.
    pub kind: SampleKind,
    /// When somebody should look; `None`: it only explains others.
    pub alert: Option<Alert>,
    of: Of,
}

/// When a metric needs a person.
#[derive(Clone, Copy, Debug)]
pub struct Alert {
    /// The rule's name after `Lightcone`. It names the problem, not the metric.
    pub name: &'static str,
    /// How soon.
    pub severity: Severity,
    /// The condition in PromQL, with `{}` for the metric.
    pub condition: &'static str,
    /// How long the condition must hold, as Prometheus writes it.
    pub lasts: &'static str,
    /// The node's trouble, to follow its name.
    pub text: &'static str,
}

/// How soon somebody should look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// In working hours.
    Warning,
    /// Now.
    Critical,
}

/// The subjects of metrics, in the order of a dashboard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "their names are their titles")]
pub enum Section {
    Writes,
    Clients,
    Regions,
    Conflicts,
    Records,
    Disk,
    Memory,
    Clock,
    Homes,
    Catalogue,
    Monitoring,
}

/// Where the values come from.
enum Of {
    /// One value, or none while it is unknown.
    Node(fn(&Node, &Status) -> Option<f64>),
    /// One for each other node.
    Peer(fn(&PeerStatus) -> Option<f64>),
    /// One for each table's ledger.
    Table(fn(&Totals) -> u64),
    /// One for each table's lists.
    PoppedTwice,
    /// One for each bound that stops clients.
    Excess,
    /// A histogram for each table and outcome.
    Latency,
}

/// One measured value with its labels.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The metric's name.
    pub name: &'static str,
    /// The ending of the name for a part of a histogram: `_bucket`, `_sum` or `_count`.
    pub part: &'static str,
    /// The metric's help text.
    pub help: &'static str,
    /// The metric's kind.
    pub kind: SampleKind,
    /// Labels beside the region.
    pub labels: Vec<(&'static str, String)>,
    /// The value.
    pub value: f64,
}

/// How a metric behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleKind {
    /// Only grows while the process lives.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Counts by size.
    Histogram,
}

/// Every metric of a node.
pub fn all() -> impl Iterator<Item = &'static Metric> {
    let of_node = own::METRICS.iter().chain(transactions::METRICS).chain(routing::METRICS).chain(shards::METRICS);
    let of_node = of_node.chain(remote::METRICS).chain(caches::METRICS).chain(changes::METRICS);
    of_node.chain(MANY).chain(of_others::PEERS).chain(of_others::TABLES)
}

impl Node {
    /// All metrics at this moment; samples of one name stand together.
    pub fn metrics(&self) -> Vec<Sample> {
        let status = self.status();
        let totals = self.member.read().conflict_totals();
        let mut samples = Vec::new();
        for metric in all() {
            match metric.of {
                Of::Node(value) => samples.extend(value(self, &status).map(|value| metric.sample(Vec::new(), value))),
                Of::Peer(value) => samples.extend(
                    status.peers.iter().filter_map(|peer| Some(metric.sample(peer_labels(peer), value(peer)?))),
                ),
                Of::Table(value) => samples.extend(
                    totals
                        .iter()
                        .map(|(table, totals)| metric.sample(vec![("table", table.clone())], value(totals) as f64)),
                ),
                Of::PoppedTwice => samples.extend(
                    (self.popped_twice().into_iter())
                        .map(|(table, popped)| metric.sample(vec![("table", table)], popped.elements as f64)),
                ),
                Of::Excess => {
                    samples.extend(
                        status.pressure.clients_stopped.iter().map(|(reason, count)| {
                            metric.sample(vec![("reason", (*reason).to_owned())], *count as f64)
                        }),
                    )
                }
                Of::Latency => self.latency_samples(metric, &mut samples),
            }
        }
        samples
    }

    fn latency_samples(&self, metric: &Metric, samples: &mut Vec<Sample>) {
        for (table, outcome, buckets) in self.latencies.shown() {
            let labels = vec![("table", table), ("outcome", Outcome::name(outcome).to_owned())];
            let part = |part, labels, value| Sample { part, ..metric.sample(labels, value) };
            samples.extend(buckets.up_to.iter().map(|(bound, count)| {
                let bound = if bound.is_infinite() { "+Inf".to_owned() } else { bound.to_string() };
                let labels = labels.iter().cloned().chain([("le", bound)]).collect();
                part("_bucket", labels, *count as f64)
            }));
            samples.push(part("_sum", labels.clone(), buckets.sum_s));
            samples.push(part("_count", labels, buckets.count() as f64));
        }
    }
}

impl Metric {
    fn sample(&self, labels: Vec<(&'static str, String)>, value: f64) -> Sample {
        Sample { name: self.name, part: "", help: self.help, kind: self.kind, labels, value }
    }

    const fn alert_rule(
        self,
        name: &'static str,
        severity: Severity,
        condition: &'static str,
        lasts: &'static str,
        text: &'static str,
    ) -> Metric {
        Metric { alert: Some(Alert { name, severity, condition, lasts, text }), ..self }
    }
}

/// Labels for region and node: a region may have several nodes, and they must stay distinct. `peer` is the region as well.
fn peer_labels(peer: &PeerStatus) -> Vec<(&'static str, String)> {
    vec![("peer", peer.region.clone()), ("peer_region", peer.region.clone()), ("peer_node", peer.node_id.to_string())]
}

type OfNode = fn(&Node, &Status) -> Option<f64>;

const fn gauge(section: Section, name: &'static str, help: &'static str, of: OfNode) -> Metric {
    Metric { section, name, help, kind: SampleKind::Gauge, alert: None, of: Of::Node(of) }
}

const fn counter(section: Section, name: &'static str, help: &'static str, of: OfNode) -> Metric {
    Metric { section, name, help, kind: SampleKind::Counter, alert: None, of: Of::Node(of) }
}

/// Metrics of clients that have several values for each node.
const MANY: &[Metric] = &[
    Metric {
        section: Section::Conflicts,
        name: "lightcone_elements_popped_twice_total",
        help: "List elements that two nodes popped concurrently. In a queue, these are jobs that were delivered twice.",
        kind: SampleKind::Counter,
        alert: Some(Alert {
            name: "JobsDeliveredTwice",
            severity: Severity::Warning,
            condition: "increase({}[10m]) > 0",
            lasts: "0m",
            text: "reports jobs that were delivered twice: their table needs a home region",
        }),
        of: Of::PoppedTwice,
    },
    Metric {
        section: Section::Clients,
        name: "lightcone_clients_stopped_total",
        help: "Clients that were disconnected or refused a reply because they reached a limit.",
        kind: SampleKind::Counter,
        alert: None,
        of: Of::Excess,
    },
    Metric {
        section: Section::Clients,
        name: "lightcone_command_seconds",
        help: "Time from a command's execution until its reply was sent, by table and outcome: done, refused (client error) or failed (server error).",
        kind: SampleKind::Histogram,
        alert: Some(Alert {
            name: "CommandsFailing",
            severity: Severity::Critical,
            condition: "sum by (instance) (increase({}_count{outcome=\"failed\"}[5m])) > 0.001 * sum by (instance) (increase({}_count[5m])) and sum by (instance) (increase({}_count[5m])) > 1000",
            lasts: "0m",
            text: "fails more than one command in a thousand",
        }),
        of: Of::Latency,
    },
];
