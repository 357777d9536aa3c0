//! The routing decision: which region should serve a request, and why.
//!
//! In:    a route map (regions, health, services, placements, primaries) and a request; health reports, probe results
//!        and request counts.
//! Out:   the permitted regions in order, each with its reason; the health of regions; the verdict on a canary.
//! Never: a clock, randomness, a socket, a geo database. The same map and request give the same order everywhere.
//! Proof: unit and property tests beside each file.
//! Start: [`rank()`] in rank.rs, then [`RouteMap`] in map.rs and [`Observer`] in health.rs.

mod canary;
mod error;
mod health;
mod latency;
mod location;
mod map;
mod network;
mod probe;
mod rank;
mod record;
mod service;
mod table;

pub use canary::{Outcomes, Requests, Verdict};
pub use error::Error;
pub use health::{Observer, Peer, Probed, Report, ServedZone};
pub use latency::{LATENCIES_MAX, LatencySamples};
pub use location::Location;
pub use map::{Health, Latencies, NodeRoute, RegionRoute, RouteMap, ServiceHealth};
pub use network::Network;
pub use probe::{Probe, ProbeHistory};
pub use rank::{Choice, Excluded, Ranking, Reason, Request, rank};
pub use record::{Record, RecordData, RecordKind, is_within, plain_name};
pub use service::{FULL_WEIGHT, Policy, Rule, Service, Source};
pub use table::TableRoute;
