//! The crate's integration tests, in one binary so that they are linked once.

mod catch_up;
mod decimals;
mod golden;
mod join;
mod large_elements;
mod merge;
mod plain_string;
mod range_parts;
mod world;
