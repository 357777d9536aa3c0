//! Records on disk: flushes, journal retention, free space, scrubbing and repair.

pub(crate) mod dirty_limits;
pub(crate) mod disk;
pub(crate) mod disk_repair;
pub(crate) mod flush;
pub(crate) mod map_lengths;
pub(crate) mod missing;
mod prefetch;
pub(crate) mod records;
pub(crate) mod remote_rows;
pub(crate) mod retention;
pub(crate) mod salvage;
pub(crate) mod scrub;
pub(crate) mod scrub_pass;
