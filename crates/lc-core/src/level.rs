//! The format level of a cluster: the formats that every node can read.

/// A cluster's format level: the newest link version that every node of it speaks.
///
/// A node drops a frame with an op that it cannot read, and never sees that op again. So an op or a row that needs a
/// new format is written only from its level on. The catalogue records the level that the cluster has reached; it only
/// rises.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Level(pub u32);

impl Level {
    /// The level at which every cluster begins: the formats that commit c1fe62a reads.
    pub const FIRST: Level = Level(4);
    /// Counters hold exact decimals.
    pub const DECIMALS: Level = Level(5);
    /// The catalogue names the zone of a node, and tables can wait for zones.
    pub const ZONES: Level = Level(6);
    /// A table may have a home region, to which nodes forward writes.
    pub const HOMES: Level = Level(7);
    /// A region's primary can fail over to another node, and homes hold leases.
    pub const FAILOVER: Level = Level(8);
    /// Keys hold lists and streams.
    pub const LISTS: Level = Level(9);
    /// An entry holds the reply to the node that had passed it on.
    pub const ANSWERS: Level = Level(10);
    /// Nodes tell each other how many published messages they have sent.
    pub const TALLIES: Level = Level(11);
    /// A primary can hand over its tables and take them back, forwarded writes are ordered and can be relayed, and a table can
    /// claim keys that begin with its name in braces.
    pub const HANDOVER: Level = Level(12);
    /// Tables can have `writers=consensus` and read leases, and a transaction can lock keys at several primaries.
    pub const CONSENSUS: Level = Level(13);
    /// The formats that were added after commit 7458f05. docs/formats/versions.md lists them.
    pub const LIFECYCLE: Level = Level(14);
    /// The formats that were added after commit 76bd8ea. docs/formats/versions.md lists them.
    pub const APPLICATIONS: Level = Level(15);
    /// The formats and rules that were added after commit f08ac418. docs/formats/versions.md lists them.
    pub const SAFE_DEFAULTS: Level = Level(16);
    /// The highest level that this release reads, and the newest link version that it speaks.
    pub const NEWEST: Level = Level::SAFE_DEFAULTS;
}
