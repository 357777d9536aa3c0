//! The routing decision: which region should serve a request, and why.
//!
//! In:    a route map (regions, health, services, placements, primaries) and a request.
//! Out:   the permitted regions in order, each with its reason.
//! Never: a clock, randomness, a socket, a geo database. The same map and request give the same order everywhere.
//! Proof: unit and property tests beside each file.
//! Start: [`rank()`] in rank.rs, then [`RouteMap`] in map.rs.

mod error;
mod location;
mod map;
mod network;
mod rank;
mod service;
mod table;

pub use error::Error;
pub use location::Location;
pub use map::{Health, Latencies, NodeRoute, RegionRoute, RouteMap, ServiceHealth};
pub use network::Network;
pub use rank::{Choice, Excluded, Ranking, Reason, Request, rank};
pub use service::{FULL_WEIGHT, Policy, Rule, Service, Source};
pub use table::TableRoute;
