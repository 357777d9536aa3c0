//! Failover of home tables: leases, fencing, promotion of a successor, rollback of discarded writes, and handovers.

pub(crate) mod counting;
pub(crate) mod fencing;
pub(crate) mod handovers;
pub(crate) mod heartbeats;
pub(crate) mod later_values;
pub(crate) mod leases;
pub(crate) mod moves;
pub(crate) mod promotion;
pub(crate) mod readiness;
pub(crate) mod rollback;
pub(crate) mod rpo;
pub(crate) mod witnesses;
pub(crate) mod write_health;
pub(crate) mod write_origins;
