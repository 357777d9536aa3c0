//! The crate's integration tests, in one binary so that they are linked once.

mod ahead;
mod digest_scan;
mod eviction;
mod field_expiry;
mod geo;
mod golden;
mod intent;
mod json;
mod laws;
mod merge_rules;
mod patches;
mod truth_tables;
