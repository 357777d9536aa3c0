//! The steps that a primary records in the catalogue, and the state that results from them. The member proposes the steps, and the catalogue applies them.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::NodeId;
use serde::{Deserialize, Serialize};

use crate::CountStep;

/// A step that a node proposes about itself. Each can arrive late or twice.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum PrimaryStep {
    /// Updates the node's [`Witnesses`].
    Report(Report),
    /// Begins a handover. The node executes no more writes of these tables once its catalogue shows the handover.
    BeginHandover {
        /// The present primary.
        from: u16,
        /// The tables and their next primaries.
        moves: Vec<Move>,
    },
    /// Completes a handover: the next primaries begin after the given entry, and no write is discarded.
    FinishHandover {
        /// The present primary.
        from: u16,
        /// The catalogue's version at which the handover began.
        version: u64,
        /// The primary's replica, and its last entry that may have changed the tables.
        last: (u16, u64),
    },
    /// Ends a handover without a change.
    CancelHandover {
        /// The present primary.
        from: u16,
        /// The catalogue's version at which the handover began.
        version: u64,
    },
    /// Completes the direct moves away from a node.
    Release {
        /// The previous primary.
        from: u16,
        /// The catalogue's version at which the moves began.
        version: u64,
        /// The last entry of each of the node's replicas that may have changed the tables.
        last: Vec<(u16, u64)>,
    },
    /// Changes which nodes count as copies.
    Count(CountStep),
}

/// A direct move whose previous primary has not recorded its last entry yet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Moving {
    /// The catalogue's version at which the move began.
    pub version: u64,
    /// The previous primary.
    pub from: u16,
    /// The new primary, which may begin before the last entry is recorded. `None` once it has been replaced.
    pub to: Option<u16>,
    /// The nodes that must have fenced the previous primary before a failover completes the move.
    pub witnesses: BTreeSet<u16>,
}

/// A node's report about its peers and its own health.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Report {
    /// The reporting node.
    pub node: u16,
    /// The version of the catalogue that is in force on the node.
    pub version: u64,
    /// The peers that the node knows.
    pub known: BTreeSet<u16>,
    /// The failed peers that the node wants to exclude.
    pub excluded: BTreeSet<u16>,
    /// The node's replica and its last entry.
    pub last: (u16, u64),
    /// False if the node must not become a primary.
    pub can_write: bool,
}

/// The peers on which a primary's lease and acknowledgements may rest.
///
/// A failover needs the word of enough of them. A primary therefore excludes a failed peer in advance: it no longer counts the peer's lease grants and
/// acknowledgements, and a later failover need not wait for that peer.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Witnesses {
    /// The version of the catalogue in the node's latest report.
    pub version: u64,
    /// The peers that the node is known to include when it counts votes.
    pub known: BTreeSet<u16>,
    /// The excluded peers.
    pub excluded: BTreeMap<u16, Excluded>,
    /// True if the node has reported that it cannot write.
    pub cannot_write: bool,
}

/// The exclusion of one peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Excluded {
    /// The catalogue's version at which the exclusion began.
    pub since: u64,
    /// The primary's replica, and its last entry for which it may have counted the peer. `None` until the primary confirms that it has seen the exclusion.
    pub last: Option<(u16, u64)>,
}

/// A handover in progress.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Handover {
    /// The catalogue's version at which it began.
    pub version: u64,
    /// The tables and their next primaries.
    pub moves: Vec<Move>,
}

/// One table of a handover.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Move {
    /// The table's name.
    pub table: String,
    /// The next primary.
    pub to: u16,
    /// The reason.
    pub cause: Cause,
}

/// The reason for a handover.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Cause {
    /// The primary is stopping, and takes the table back after its restart.
    Stop,
    /// The primary cannot write. The table's `failback` dial applies afterwards.
    Fault,
    /// A temporary primary returns the keys whose home is the next primary's region.
    Failback,
}

/// A node that executes the writes of a home region in place of the region's usual primary.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TemporaryPrimary {
    /// The table's name.
    pub table: String,
    /// The home region, as it was declared.
    pub home: String,
    /// The usual primary of the home region.
    pub home_node: NodeId,
    /// The temporary primary's region.
    pub region: String,
    /// The temporary primary.
    pub node: NodeId,
    /// True if the usual primary handed the table over in an orderly stop.
    pub after_stop: bool,
    /// True if the table returns without an operator.
    pub returns: bool,
}
