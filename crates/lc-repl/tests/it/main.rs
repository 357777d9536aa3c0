//! The crate's integration tests, in one binary so that they are linked once.

mod golden;
mod help;
mod ranges;
mod scenarios;
