//! The crate's integration tests, in one binary so that they are linked once.

mod dev_world;
mod lost_region;
mod plan;
mod server;
