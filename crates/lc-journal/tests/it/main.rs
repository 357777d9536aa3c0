//! The crate's integration tests, in one binary so that they are linked once.

mod crashes;
mod encrypted;
mod full_disk;
mod garbage;
mod golden;
mod held;
mod restarts;
mod truncation;
