//! A plan: where users are, how much they ask, what they wish for, and what things cost.

mod reading;
mod regions;
mod tables;

use crate::document::Given;
use crate::{Cluster, Error, Place, wishes};

/// Regions with their load, tables with their wishes, and the figures to reckon with.
#[derive(Clone, PartialEq, Debug)]
pub struct Plan {
    /// The regions, in the order of the file.
    pub regions: Vec<Region>,
    /// The tables, in the order of the file; at least one.
    pub tables: Vec<Table>,
    /// Figures that hold for all regions and tables.
    pub figures: Figures,
    /// Prices in dollars.
    pub prices: Prices,
    /// The running cluster whose measurements replace reference figures, if there is one.
    pub cluster: Option<Cluster>,
}

/// A region and its load.
#[derive(Clone, PartialEq, Debug)]
pub struct Region {
    /// Its name.
    pub name: String,
    /// Degrees north.
    pub latitude: f64,
    /// Degrees east.
    pub longitude: f64,
    /// The place whose round trips were measured; `None` for a region with coordinates of its own.
    pub place: Option<Place>,
    /// The jurisdictions whose law applies to it.
    pub jurisdictions: Vec<String>,
    /// Requests when it is busy.
    pub requests_per_s: f64,
    /// Requests that its machines can answer; `None`: not chosen yet.
    pub capacity_per_s: Option<f64>,
    /// Shares of its load, in percent, that other regions take if it is lost; empty: the nearest take it.
    pub lost_to: Vec<(String, f64)>,
}

/// A table, its load and the wishes for it.
#[derive(Clone, PartialEq, Debug)]
pub struct Table {
    /// The part of its keys before the first `:`.
    pub name: String,
    /// Its share of all requests.
    pub requests_percent: f64,
    /// The share of its requests that write.
    pub writes_percent: f64,
    /// A key with its value, on average.
    pub value_bytes: f64,
    /// The number of records; `None`: unknown.
    pub records: Option<f64>,
    /// Where one record is written from.
    pub written_from: WrittenFrom,
    /// Whether nothing may be executed twice: money, stock, unique names.
    pub exact: bool,
    /// Whether every read must show the latest acknowledged write.
    pub read_latest: bool,
    /// The share of writes that meet a concurrent one of another region; `None`: unknown.
    pub conflicts_percent: Option<f64>,
    /// The regions that may have its bytes; empty: all.
    pub stays_in: Vec<String>,
    /// The preset that was asked for.
    pub preset: Option<&'static lc_policy::Preset>,
    /// The requested home region.
    pub home: Option<String>,
    /// Budgets and bounds.
    pub wishes: Wishes,
}

/// The wishes for a table; `None`: none was said.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Wishes {
    /// The longest a write may take, ms.
    pub(crate) write_ms: Option<Given<f64>>,
    /// The longest a read may take, ms.
    pub(crate) read_ms: Option<Given<f64>>,
    /// RPO: acknowledged writes of so many last seconds may be lost with a region.
    pub(crate) may_lose_s: Option<Given<f64>>,
    /// RTO: after the loss of a region its users are served again within so many seconds.
    pub(crate) back_within_s: Option<Given<f64>>,
    /// The line of `exact = true`.
    pub(crate) exact_line: usize,
    /// The line that names the regions which may have the bytes.
    pub(crate) stays_in_line: usize,
}

/// Where one and the same record is written from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WrittenFrom {
    /// From several regions at the same time.
    Everywhere,
    /// Mostly from the region that the record belongs to.
    OwnRegion,
    /// From one region for the whole table.
    OneRegion,
}

/// Figures that hold for all regions and tables, with the reference ones as defaults.
#[derive(Clone, PartialEq, Debug)]
pub struct Figures {
    /// Load that is to come on top of today's.
    pub growth_percent: f64,
    /// The share of bytes between regions that compression saves.
    pub compression_percent: f64,
    /// Requests that one machine answers.
    pub machine_requests_per_s: f64,
    /// Writes of other nodes that one machine applies, if it does nothing else.
    pub machine_replicated_writes_per_s: f64,
    /// The share of the records that should fit in a node's cache.
    pub cached_percent: f64,
    /// Requests of one user who is active.
    pub requests_per_user_per_s: f64,
    /// The share of requests that come from another region than the record's own.
    pub away_percent: f64,
    /// The share of reads that an edge cache cannot answer.
    pub cache_misses_percent: f64,
    /// Whether clients, or the gateway before them, try the other regions by themselves.
    pub clients_know_regions: bool,
    /// The TTL of Lightcone's own name servers; `None`: another DNS service routes the users.
    pub dns_ttl_s: Option<f64>,
    /// How long the application needs until it serves a region's users; `None`: the usual.
    pub warm_up_s: Option<f64>,
    /// The line between two regions, megabits per second; `None`: wide enough.
    pub line_mbit: Option<f64>,
    /// The time for a whole request of a user, ms.
    pub request_ms: f64,
    /// Requests to the database, one after the other, for one request of a user.
    pub steps: f64,
}

impl Default for Figures {
    fn default() -> Figures {
        Figures {
            growth_percent: 30.0,
            compression_percent: 50.0,
            // A third of the durable writes that two cores took, see docs/reference/benchmarks.md.
            machine_requests_per_s: 10_000.0,
            // On the same page, applying a replicated write takes a third of the processor time of executing it.
            machine_replicated_writes_per_s: 30_000.0,
            cached_percent: 20.0,
            requests_per_user_per_s: 0.1,
            away_percent: 10.0,
            cache_misses_percent: 10.0,
            clients_know_regions: false,
            dns_ttl_s: None,
            warm_up_s: None,
            line_mbit: None,
            request_ms: 200.0,
            steps: 1.0,
        }
    }
}

/// Prices in dollars.
#[derive(Clone, PartialEq, Debug)]
pub struct Prices {
    /// A gigabyte from one region to another: the least and the most.
    pub wan_per_gb: (f64, f64),
    /// A machine for a month; `None`: machines are counted, not paid.
    pub machine_per_month: Option<f64>,
    /// An hour without the service; `None`: unknown.
    pub outage_per_hour: Option<f64>,
    /// Hours a year that a single region is away.
    pub outage_hours_per_year: f64,
}

impl Default for Prices {
    fn default() -> Prices {
        // 99.95 % of a year of 8,760 hours.
        Prices { wan_per_gb: (0.02, 0.09), machine_per_month: None, outage_per_hour: None, outage_hours_per_year: 4.4 }
    }
}

impl Plan {
    /// Reads a plan, and refuses one whose wishes contradict each other or the speed of light.
    pub fn parse(text: &str) -> Result<Plan, Error> {
        let plan = reading::read(text)?;
        wishes::check(&plan)?;
        Ok(plan)
    }

    /// Requests of all regions, per second.
    pub fn requests_per_s(&self) -> f64 {
        self.regions.iter().map(|region| region.requests_per_s).sum()
    }

    /// The region of this name.
    pub fn region(&self, name: &str) -> Option<&Region> {
        self.regions.iter().find(|region| region.name == name)
    }
}

impl Table {
    /// The table's writes in a region, per second.
    pub fn writes_per_s(&self, region: &Region) -> f64 {
        region.requests_per_s * self.requests_percent / 100.0 * self.writes_percent / 100.0
    }

    /// The table's reads in a region, per second.
    pub fn reads_per_s(&self, region: &Region) -> f64 {
        region.requests_per_s * self.requests_percent / 100.0 * (1.0 - self.writes_percent / 100.0)
    }

    /// Whether the region may have the table's bytes.
    pub fn may_lie_in(&self, region: &str) -> bool {
        self.stays_in.is_empty() || self.stays_in.iter().any(|name| name == region)
    }
}

#[cfg(test)]
mod tests;
