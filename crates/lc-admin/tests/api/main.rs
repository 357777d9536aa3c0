//! The HTTP API over real TCP, with a small node behind it: real commands on a replica in memory, and operators' actions on a
//! real node of one region.
//!
//! Every answer is checked against the HTTP API's own description.

mod backups;
mod bounds;
mod client;
mod description;
mod elements;
mod node;
mod operated;
mod operations;
mod records;
mod sessions;
mod tables;
mod transactions;
mod watching;
