//! The nodes that do not count as copies, because they may lack commits. docs/internals/copies.md has the rules.
//!
//! ```text
//! counted ──► uncounted ──► returning: primaries wait for it again ──► each primary has confirmed ──► counted
//!                 ▲              │
//!                 └── it fails ──┘
//! ```

use std::collections::BTreeSet;

use lc_core::NodeId;
use serde::{Deserialize, Serialize};

use crate::{Ack, Homes};

/// Why a node does not count.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Absence {
    /// The node has never had the data. It counts for no table with a home. The other reasons concern only `ack=in-sync`.
    Joining,
    /// The node has lost its data.
    Reinitialized,
    /// The node was stopped in order.
    Stopped,
    /// A primary and a majority continued without the node.
    Failed,
    /// An operator let other nodes continue without the node.
    LeftBehind,
}

/// The catalogue's record of a node that does not count.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Uncounted {
    /// Why it stopped counting.
    pub reason: Absence,
    /// Whether it still votes on leases, failovers and the catalogue.
    pub votes: bool,
    /// The catalogue's version at which the record was created, or at which a return began or ended.
    pub since: u64,
    /// True if the node has nearly caught up, and primaries wait for it again.
    pub is_returning: bool,
    /// The primaries that have confirmed this return.
    pub confirmed: BTreeSet<u16>,
}

/// A change of the nodes that count. Each can arrive late or twice.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum CountStep {
    /// A node is stopping, and has handed its tables over.
    Stop {
        /// The stopping node.
        node: u16,
    },
    /// A primary wants to continue without a peer that is silent or lags.
    Suspend {
        /// The peer.
        node: u16,
        /// The primary.
        by: u16,
        /// The version of the primary's catalogue.
        version: u64,
    },
    /// An operator lets the reachable nodes continue without these.
    LeaveBehind {
        /// The unreachable nodes.
        nodes: BTreeSet<u16>,
        /// The node that the operator has asked.
        by: u16,
    },
    /// A node has nearly caught up.
    BeginReturn {
        /// That node.
        node: u16,
        /// [`Uncounted::since`], as the node knows it.
        since: u64,
    },
    /// A primary waits for a returning node, which has all writes that were committed without it.
    Confirm {
        /// The returning node.
        node: u16,
        /// The primary.
        by: u16,
        /// [`Uncounted::since`], as the primary knows it.
        since: u64,
    },
}

impl Absence {
    /// The reason, as the end of a sentence about the node.
    pub fn words(self) -> &'static str {
        match self {
            Absence::Joining => "has joined, and does not have the data yet",
            Absence::Reinitialized => "was reinitialized, and does not have the data yet",
            Absence::Stopped => "was stopped, and has not caught up yet",
            Absence::Failed => "failed or fell behind, and has not caught up yet",
            Absence::LeftBehind => "was left behind by `region continue-alone`, and has not caught up yet",
        }
    }
}

impl Homes {
    /// True if a node has never had the data.
    pub fn is_joining(&self, node: NodeId) -> bool {
        self.uncounted.get(&node).is_some_and(|it| it.reason == Absence::Joining)
    }

    /// True if a node votes on leases, failovers and the catalogue.
    pub fn votes(&self, node: NodeId) -> bool {
        self.uncounted.get(&node).is_none_or(|it| it.votes)
    }

    /// True if a node is a copy of the tables with a home and this `ack`, and so may become their primary.
    pub fn counts(&self, node: NodeId, ack: Ack) -> bool {
        if ack == Ack::InSync { !self.uncounted.contains_key(&node) } else { !self.is_joining(node) }
    }

    /// True if no write to a table with a home is committed without this node, provided that its region stores the table.
    pub fn awaits(&self, node: NodeId, is_in_sync: bool) -> bool {
        match self.uncounted.get(&node) {
            None => is_in_sync,
            Some(it) => it.is_returning && (is_in_sync || it.reason == Absence::Joining),
        }
    }

    /// True if a node may get its vote at any moment, so that a lease needs its grant.
    pub fn is_about_to_vote(&self, node: NodeId) -> bool {
        self.uncounted.get(&node).is_some_and(|it| it.is_returning && !it.votes)
    }
}
