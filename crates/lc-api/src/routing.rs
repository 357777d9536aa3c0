//! Explanations of routes, latency reports, drains and canaries. The route map and services are types of `lc-route`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/routes/explain`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "RouteExplanation"))]
pub struct Explanation {
    /// The client's latitude and longitude, if they are known.
    pub location: Option<[f64; 2]>,
    /// The client's country, if it is known.
    pub country: Option<String>,
    /// The permitted regions, best first.
    pub choices: Vec<Choice>,
    /// The forbidden regions.
    pub excluded: Vec<Excluded>,
}

/// A permitted region.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Choice {
    /// The region's name.
    pub region: String,
    /// `healthy`, `degraded`, `draining` or `down`.
    pub health: String,
    /// Why the region is not healthy.
    pub why: String,
    /// What placed the region among those of equal health.
    pub reason: String,
    /// The effective weight, from 0 to 100.
    pub weight: u32,
    /// The addresses that DNS would return.
    pub endpoints: Vec<String>,
}

/// A forbidden region.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Excluded {
    /// The region's name.
    pub region: String,
    /// What forbids it.
    pub reason: String,
}

/// The body of `POST /v1/routes/latencies`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LatencyReport {
    /// The client's network or address. The default is the caller's address.
    #[serde(default)]
    pub network: Option<String>,
    /// The measured round trips, by region: from 0 to 60000.
    pub rtt_ms: BTreeMap<String, f64>,
}

/// The body of `POST /v1/routes/requests`: an application's requests since its previous report.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RequestReport {
    /// Requests that succeeded, or failed because of the client.
    pub succeeded: u32,
    /// Requests that failed on the server's side.
    pub failed: u32,
}

/// The body of `POST /v1/routes/certificate`: a gateway's problem with its certificate.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CertificateReport {
    /// The gateway's service.
    pub service: String,
    /// The gateway's region.
    pub region: String,
    /// The text of the alarm: one line of up to 1,000 characters. Without it, only the caller's right is checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Whether the alarm is critical.
    #[serde(default)]
    pub critical: bool,
}

/// The body of `PUT /v1/regions/{region}/weight`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Weight {
    /// From 0 to 100.
    #[cfg_attr(test, schemars(range(max = 100)))]
    pub weight: u32,
}

/// The response of `PUT /v1/regions/{region}/weight`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RegionWeight {
    /// From 0 to 100.
    #[cfg_attr(test, schemars(range(max = 100)))]
    pub weight: u32,
}

/// The response of `/v1/regions/{region}/drain`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Drain"))]
pub struct DrainStatus {
    /// The region's name.
    pub region: String,
    /// Whether the region is drained.
    pub drained: bool,
    /// How long resolvers may still have an answer that names the region.
    pub dns_wait_ms: u64,
    /// The tables that have a primary in the region.
    pub primaries: Vec<String>,
    /// The open Redis connections. `None` if a node did not answer.
    pub connections: Option<u64>,
    /// Whether clients read or wrote keys in the last two seconds. `None` if a node did not answer.
    pub in_use: Option<bool>,
    /// The writes that no other region has. `None` if a node did not answer.
    pub unreplicated_writes: Option<u64>,
    /// What would stop working in other regions if this region stopped now.
    pub warnings: Vec<String>,
    /// Whether traffic and primaries have left, and all writes are replicated.
    pub complete: bool,
    /// Whether the drain is complete, and there are no warnings.
    pub safe_to_stop: bool,
}

/// The body of `POST /v1/regions/{region}/canary`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct NewCanary {
    /// The region's weight in each step.
    #[cfg_attr(test, schemars(inner(range(max = 100))))]
    pub steps: Vec<u32>,
    /// The shortest duration of a step.
    pub step_ms: u64,
    /// The fewest requests that complete a step.
    pub requests_min: u64,
}

impl Default for NewCanary {
    fn default() -> NewCanary {
        NewCanary { steps: vec![5, 25, 100], step_ms: 300_000, requests_min: 100 }
    }
}

/// The running or last canary of a region.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Canary"))]
pub struct CanaryStatus {
    /// The region's name.
    pub region: String,
    /// `running`, `promoted`, `rolled back` or `aborted`.
    #[cfg_attr(test, schemars(extend("enum" = ["running", "promoted", "rolled back", "aborted"])))]
    pub state: String,
    /// The reason for a rollback.
    pub why: String,
    /// The region's weight now.
    #[cfg_attr(test, schemars(range(max = 100)))]
    pub weight: u32,
    /// The current or last step, from 1.
    pub step: usize,
    /// The region's weight in each step.
    pub steps: Vec<u32>,
    /// The shortest duration of a step.
    pub step_ms: u64,
    /// The fewest requests that complete a step.
    pub requests_min: u64,
    /// The region's requests in the current step. `None` if the canary has ended or the count is unknown.
    pub requests: Option<u64>,
}

/// The response of `GET /v1/canaries`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Canaries {
    /// The running or last canary of each region that has had one.
    pub canaries: Vec<CanaryStatus>,
}
