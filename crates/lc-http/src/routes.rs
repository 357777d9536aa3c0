//! The routes that applications and load balancers call. `lc-admin` has the others, and the list of all.

pub mod bdbs;
pub mod changes;
mod collections;
pub mod fields;
pub mod health;
mod increment;
pub mod json;
mod key_pages;
pub mod members;
pub mod parameters;
pub mod quotas;
pub mod records;
pub mod route_map;
pub mod scores;
pub mod sessions;
pub mod transactions;
