//! Integration tests of the simulator: runs are deterministic, clean seeds pass, and seeded bugs are found.

mod alarms;
mod bundles;
mod changes;
mod failover;
mod placement;
mod shards;
mod sql;
mod transactions;

// Links the server's allocator, which is faster than the system's.
use lc_alloc as _;
