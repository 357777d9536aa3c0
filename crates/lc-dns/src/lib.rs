//! GeoDNS: an authoritative name server for one zone, which answers with the best region for each client.
//!
//! In:    DNS queries over UDP and TCP; the route map; a geo database in the MaxMind format.
//! Out:   A, AAAA, NS and SOA records, and the operator's TXT, CAA, MX and CNAME records.
//! Never: recursion, zone transfers, updates; the ranking of regions, which is in `lc-route`.
//! Proof: zone/tests.rs and unit tests beside each file; tests/routing/test_dns.py with dig and Unbound.
//! Start: zone.rs for the answers, server.rs for the sockets.

mod error;
mod geo;
mod rate_limit;
mod server;
mod zone;

pub use error::Error;
pub use geo::sample::{SAMPLE_CITIES, SampleCity, sample_database};
pub use geo::{GeoDatabase, Place};
pub use server::{Counts, Listener, NameServer};
pub use zone::Zone;
