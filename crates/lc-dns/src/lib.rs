//! GeoDNS: an authoritative name server for one zone, which answers with the best region for each client.
//!
//! In:    DNS queries over UDP and TCP; the routing map; a geo database in the MaxMind format.
//! Out:   A, AAAA, NS and SOA records.
//! Never: recursion, zone transfers, updates; the ranking of regions, which is in `lc-route`.
//! Proof: unit tests beside each file; tests/routing with dig and Unbound.
//! Start: zone.rs for the answers, server.rs for the sockets.
