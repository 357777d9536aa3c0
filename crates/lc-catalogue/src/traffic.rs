//! The catalogue's state about routing: services, weights, drains, canaries, reported latencies and DNS records.

use std::collections::BTreeMap;

use lc_core::Level;
use lc_route::{FULL_WEIGHT, Latencies, Record, RecordKind, Requests, Service};
use serde::{Deserialize, Serialize};

/// Everything that operators have declared about routing.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Traffic {
    /// The services, by name.
    pub services: BTreeMap<String, Service>,
    /// The weights of regions, where they are below 100.
    pub weights: BTreeMap<String, u32>,
    /// The drained regions.
    pub drains: BTreeMap<String, Drain>,
    /// The running or last canary of each region.
    pub canaries: BTreeMap<String, Canary>,
    /// Median round trips of client networks.
    pub latencies: Latencies,
    /// The operator's DNS records and the gateways' challenges, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub records: Vec<Record>,
}

/// The drain of one region.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Drain {
    /// When the last DNS answer that names the region expires, Unix ms.
    pub dns_expires_ms: u64,
    /// The region's requests before the drain, as the reference for a later canary.
    pub earlier: Requests,
}

/// The settings of a canary.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CanaryPlan {
    /// The region's weight in each step.
    pub steps: Vec<u32>,
    /// The shortest duration of a step.
    pub step_ms: u64,
    /// The fewest requests that complete a step.
    pub requests_min: u64,
}

/// A canary: a region's weight rises in steps while its requests are no worse than those of other regions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Canary {
    /// The settings.
    pub plan: CanaryPlan,
    /// The catalogue's version at which the current step began. It identifies the step.
    pub version: u64,
    /// The index of the current or last step.
    pub step: usize,
    /// Whether the canary runs, or how it ended.
    pub state: CanaryState,
    /// The region's requests before the canary.
    pub earlier: Requests,
}

/// Whether a canary runs, or how it ended.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CanaryState {
    /// A step is running.
    Running,
    /// Every step has passed.
    Promoted,
    /// The weight was set to 0, for this reason.
    RolledBack(String),
    /// An operator set the region's weight or drained it.
    Aborted,
}

/// A change of [`Traffic`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(missing_docs, reason = "the fields are those of Traffic")]
pub enum TrafficChange {
    /// Declares a service, if its present declaration is `replaces`.
    PutService { name: String, service: Box<Service>, replaces: Option<Box<Service>> },
    /// Removes a service.
    DeleteService { name: String },
    /// Drains a region.
    Drain { region: String, earlier: Requests },
    /// Ends a drain.
    Undrain { region: String },
    /// Sets a region's weight, and aborts its canary.
    Weight { region: String, weight: u32 },
    /// Starts a canary, and ends the region's drain.
    StartCanary { region: String, plan: CanaryPlan, earlier: Requests },
    /// Ends the step that began at `version`: with a rollback if there is a `failure`, or else with the next step.
    EndStep { region: String, version: u64, failure: Option<String> },
    /// Adds or replaces round trips.
    Latencies(Latencies),
    /// Removes all round trips.
    ClearLatencies,
    /// Adds a DNS record, or replaces the one with its name, type and value. A challenge replaces no permanent record.
    AddRecord(Record),
    /// Removes one value of a name and type, or all of them.
    RemoveRecords { name: String, kind: RecordKind, value: Option<String> },
    /// Removes a record, unless it is permanent.
    RemoveChallenge { name: String, value: String },
    /// Removes the records that have expired by the command's time.
    ExpireRecords,
    /// Replaces all records by those of shard 0.
    ReplaceRecords(Vec<Record>),
}

impl TrafficChange {
    /// The level of a cluster whose members can all apply the change.
    pub fn level(&self) -> Level {
        match self {
            TrafficChange::PutService { service, .. }
                if service.probe.as_ref().is_some_and(|it| it.starts_with("http")) =>
            {
                Level::LIFECYCLE
            }
            TrafficChange::AddRecord(_)
            | TrafficChange::RemoveRecords { .. }
            | TrafficChange::RemoveChallenge { .. }
            | TrafficChange::ExpireRecords
            | TrafficChange::ReplaceRecords(_) => Level::LIFECYCLE,
            _ => Level::CONSENSUS,
        }
    }
}

impl Traffic {
    /// The weight of a region.
    pub fn weight(&self, region: &str) -> u32 {
        self.weights.get(region).copied().unwrap_or(FULL_WEIGHT)
    }

    /// The longest time for which resolvers may keep an answer that names `region`.
    pub fn ttl_ms(&self, region: &str) -> u64 {
        let ttls = self.services.values().filter(|service| service.runs_in(region)).map(|service| service.ttl_s);
        u64::from(ttls.fold(Service::default().ttl_s, u32::max)) * 1000
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Traffic::default()
    }

    /// Forgets a removed region. Services keep naming it: without its endpoints or `within` they would mean more.
    pub(crate) fn forget(&mut self, region: &str) {
        self.weights.remove(region);
        self.drains.remove(region);
        self.canaries.remove(region);
        self.latencies.retain(|_, regions| {
            regions.remove(region);
            !regions.is_empty()
        });
    }
}
