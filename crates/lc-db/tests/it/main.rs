//! The crate's integration tests, in one binary so that they are linked once.

mod ahead;
mod digest_scan;
mod golden;
mod laws;
mod merge_rules;
mod truth_tables;
