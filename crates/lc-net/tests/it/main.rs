//! The crate's integration tests, in one binary so that they are linked once.

mod finding;
mod hostile_peer;
mod links;
