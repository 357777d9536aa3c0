//! The dials of a table, their explanation, and the presets.

use serde::{Deserialize, Serialize};

/// `everywhere`, or a list of regions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum Placement {
    /// `everywhere`.
    Word(String),
    /// The regions' names.
    Regions(Vec<String>),
}

/// A table's dials.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Policy {
    /// `any`, `home(HOME)`, `consensus` or `consensus(HOME)`: where a write may be executed.
    pub writers: String,
    /// `local`, `regions(2)`, `majority`, `all` or `leases`: how many regions must hold a write before it is
    /// acknowledged.
    pub ack: String,
    /// `typed`, `lww`, `siblings`, `max`, `min`, `union`, `json(items: union by sku, qty: max)` or `lua(SOURCE)`.
    pub merge: String,
    /// The regions that store the table.
    pub placement: Placement,
    /// `eventual`, `causal`, `session`, `bounded(500ms)`, `quorum(2)` or `strong`.
    pub read: String,
    /// How long a write may wait for acknowledgements from other regions.
    pub ack_timeout_ms: u64,
    /// How long a read may wait to meet its consistency level.
    pub wait_ms: u64,
    /// The size limit of the conflict ledger, in bytes.
    pub ledger_bytes_max: u64,
    /// The maximum age of entries in the conflict ledger, in seconds.
    pub ledger_age_max_s: u64,
    /// The other dials.
    #[serde(flatten)]
    pub optional: OptionalDials,
}

/// The dials that a request names.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Dials {
    /// `any`, `home(HOME)`, `consensus` or `consensus(HOME)`: where a write may be executed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writers: Option<String>,
    /// `local`, `regions(2)`, `majority`, `all` or `leases`: how many regions must hold a write before it is
    /// acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ack: Option<String>,
    /// `typed`, `lww`, `siblings`, `max`, `min`, `union`, `json(items: union by sku, qty: max)` or `lua(SOURCE)`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub merge: Option<String>,
    /// The regions that store the table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement: Option<Placement>,
    /// `eventual`, `causal`, `session`, `bounded(500ms)`, `quorum(2)` or `strong`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<String>,
    /// How long a write may wait for acknowledgements from other regions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ack_timeout_ms: Option<u64>,
    /// How long a read may wait to meet its consistency level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
    /// The size limit of the conflict ledger, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger_bytes_max: Option<u64>,
    /// The maximum age of entries in the conflict ledger, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger_age_max_s: Option<u64>,
    /// The other dials.
    #[serde(flatten)]
    pub optional: OptionalDials,
}

/// The dials that a response leaves out while they have their default.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OptionalDials {
    /// `manual`, `auto` or `auto(eu-north, us-east)`: whether the table fails over automatically when its home region
    /// fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover: Option<String>,
    /// `manual` or `auto`: whether the table returns to its home by itself after a failover.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failback: Option<String>,
    /// `on` or `off`: whether keys that begin with `{name}:` or `{name:` belong to the table. On for new tables; absent
    /// means off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash_tags: Option<String>,
    /// `manual`, `auto` or `auto(20m)`: whether the home moves to the region that has had most writes, by default for 5
    /// minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehome: Option<String>,
    /// A jurisdiction that every region of the placement must be in, or `anywhere`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within: Option<String>,
    /// `on` or `off`: whether writes to keys outside the table's partitions are refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partitioned: Option<String>,
    /// Comma-separated hash fields that are copied to every region, or `none`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global_fields: Option<String>,
    /// `refuse` or `forward`: what a region outside the placement does with other commands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outside: Option<String>,
    /// `opaque` or `any`: whether global fields are copied only for numeric and hexadecimal ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_names: Option<String>,
    /// `off`, `lru(512MiB)` or `lfu(512MiB)`: the size above which the least used keys are evicted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache: Option<String>,
    /// `auto` or `manual`: whether the table has a home, and the strongest `ack` and `failover` that its placement allows,
    /// as the cluster grows and shrinks. Auto for new tables; absent means manual.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub durability: Option<String>,
}

/// The guarantees and costs of a table's dials.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Explanation {
    /// `PA/EL`, `PC/EC`, `PC/EL` or `PA/EC`.
    pub pacelc: String,
    /// The meaning of that class for these dials.
    pub pacelc_words: String,
    /// The region or regions that execute a write.
    #[serde(rename = "decides")]
    pub executed_in: String,
    /// N: the regions that hold the table's records.
    pub regions: usize,
    /// The regions that never receive the table's data.
    pub not_held_in: Vec<String>,
    /// W: the regions that hold a write before it is acknowledged.
    pub write_acks: usize,
    /// R: the regions whose responses make a read.
    pub read_answers: usize,
    /// Whether W + R > N.
    pub overlap: bool,
    /// Whether a read sees every acknowledged write.
    pub sees_every_write: bool,
    /// The number of other regions that may fail while writes are still acknowledged.
    pub failures_write: usize,
    /// The number of other regions that may fail while reads are still served.
    pub failures_read: usize,
    /// The round trips that a write waits for.
    pub write_waits: String,
    /// The round trips that a read waits for.
    pub read_waits: String,
    /// The least latency in each region that holds the table.
    pub floors: Vec<Latency>,
    /// The writes that are lost if a region fails now.
    pub rpo: String,
    /// The writes that are lost if one machine fails now.
    #[serde(default)]
    pub rpo_machine: String,
    /// The number of acknowledged writes that would be lost with a region; null if unknown.
    pub rpo_writes: Option<u64>,
    /// The age of the oldest of these writes; null if unknown.
    pub rpo_ms: Option<u64>,
    /// The bytes sent between regions for one write, before compression; null if unknown.
    pub wan_bytes_per_write: Option<u64>,
    /// The guarantees that each dial rules out.
    pub excludes: Vec<Exclusion>,
    /// Consequences that may surprise the user.
    pub warnings: Vec<String>,
}

/// The time that a region's clients wait for other regions. A value is null if it is unknown.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Latency {
    /// The region.
    pub region: String,
    /// A write, at the speed of light in fibre.
    pub write_floor_ms: Option<f64>,
    /// A write, by measured round trips.
    pub write_measured_ms: Option<f64>,
    /// A read, at the speed of light in fibre.
    pub read_floor_ms: Option<f64>,
    /// A read, by measured round trips.
    pub read_measured_ms: Option<f64>,
}

/// The guarantees that one dial rules out.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Exclusion {
    /// The dial's name.
    pub dial: String,
    /// Its setting.
    pub setting: String,
    /// The guarantees, in words.
    pub excludes: String,
}

/// The response of `GET /v1/presets`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Presets {
    /// Every preset.
    pub presets: Vec<Preset>,
}

/// A preset, with its dials for this cluster's regions.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Preset {
    /// Its name.
    pub name: String,
    /// Its purpose.
    pub about: String,
    /// Well-known systems that work this way.
    pub known_for: String,
    /// Whether this cluster can give its guarantees.
    pub available: bool,
    /// Why it cannot, and the nearest dials that are possible.
    pub refusal: Option<String>,
    /// Whether that may change: `not_yet` or `contradiction`.
    pub why: Option<String>,
    /// Its dials.
    pub dials: Policy,
}
