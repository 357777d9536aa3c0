//! The node's work on stored data: syncs, flushes, free space, buckets, archives and the repair of global copies.

pub mod archive;
pub(crate) mod bucket;
pub(crate) mod disk_threads;
pub(crate) mod durable;
pub(crate) mod gathering;
pub(crate) mod global_copies;
pub(crate) mod reclaiming;
