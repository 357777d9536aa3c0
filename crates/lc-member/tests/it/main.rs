//! The crate's integration tests, in one binary so that they are linked once.

mod absent;
mod backup;
mod blocked;
mod bulk_removal;
mod clocks;
mod cluster;
mod departed;
mod ending_keys;
mod far_future;
mod forwarding;
mod full_inbox;
mod golden;
mod handovers;
mod homes;
mod neighbours;
mod newcomer;
mod old_directory;
mod renewals;
mod repair;
mod rot;
mod settling;
mod small_disk;
mod staleness;
mod unknown_question;
mod watching;
mod zones;
