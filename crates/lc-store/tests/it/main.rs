//! The crate's integration tests, in one binary so that they are linked once.

mod frozen;
mod laws;
mod reclaim;
