//! Stranded writes: those that a failover discarded, and those that only a removed region has.

pub(crate) mod after_failover;
pub(crate) mod removed_region;
