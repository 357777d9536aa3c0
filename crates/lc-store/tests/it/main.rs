//! The crate's integration tests, in one binary so that they are linked once.

mod churn;
mod encrypted;
mod frozen;
mod laws;
mod layers;
mod reclaim;
