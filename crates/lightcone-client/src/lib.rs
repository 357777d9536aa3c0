//! A Rust client for Lightcone that uses the nearest healthy region, and fails over without losing its session.
//!
//! In:    the Redis URLs of several nodes; commands of the `redis` crate.
//! Out:   replies from the best node; an error if the outcome of a write is unknown.
//! Never: a dependency on Lightcone's server crates; a retry that could apply a write twice.
//! Proof: unit tests beside each file; tests/routing/test_rust_client.py with real processes.
//! Start: client.rs, then selection.rs.
