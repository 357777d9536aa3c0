//! The commands of the catalogue.

use std::collections::BTreeSet;

use lc_core::{Level, NodeId};
use lc_policy::{
    Ack, Durability, Failback, Failover, Home, Merge, Policy, PolicyChange, PrimaryStep, ResidencyChange, Writers,
    parent_of,
};
use serde::{Deserialize, Serialize};

use crate::{ClusterId, Coordinates, Restore, Secret, TokenHash, TrafficChange};

/// One change, with its proposer and time, so that members need no clock to apply it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// The proposer's clock, Unix ms. Clocks differ, so a later command may have an earlier time.
    pub at_ms: u64,
    /// The proposer, for the history: a region, a node, a person.
    pub actor: String,
    /// The requested change.
    pub change: Change,
}

/// A requested change. Each can be proposed again after a lost answer: the second time nothing changes.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::large_enum_variant, reason = "changes are rare, and the log keeps them encoded")]
pub enum Change {
    /// Founds the cluster. The first proposal wins.
    Genesis {
        /// The cluster's name.
        cluster: String,
        /// The cluster's id, a random number from the proposer.
        cluster_id: ClusterId,
        /// The first key that signs session tokens, random, from the proposer.
        session_key: Secret,
        /// The first nodes.
        nodes: Vec<NodeClaim>,
        /// Absent in the logs of clusters that began below level 16.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        founding: Option<crate::Founding>,
    },
    /// Registers a node with its identity and address, at each start.
    RegisterNode(NodeClaim),
    /// Declares a table.
    CreateTable {
        /// The table's name.
        name: String,
        /// The table's dials.
        policy: Policy,
        /// The reason, for the history.
        #[serde(default)]
        note: String,
    },
    /// Changes a table's dials.
    AlterTable {
        /// The table's name; may be `default`.
        name: String,
        /// The new dials.
        alteration: Alteration,
        /// Refuse unless the table has this version.
        #[serde(default)]
        expect_version: Option<u64>,
        /// Agrees that concurrent values which the old rule keeps become one under the new rule.
        #[serde(default)]
        collapse: bool,
        /// The reason, for the history.
        #[serde(default)]
        note: String,
    },
    /// Removes a table's declaration. Its keys follow the dials of `default` from then on.
    DropTable {
        /// The table's name; not `default`.
        name: String,
        /// Refuse unless the table has this version.
        #[serde(default)]
        expect_version: Option<u64>,
        /// The reason, for the history.
        #[serde(default)]
        note: String,
    },
    /// A node has received all records of a table that is moving to its region. Proposed by the node itself. Has no effect for an earlier placement, or for a
    /// region that is not arriving.
    Arrived {
        /// The table's name.
        table: String,
        /// The region's name.
        region: String,
        /// The node; the region holds the table once all its nodes have reported. `None`: the whole region has arrived, as releases before
        /// [`lc_core::Level::ZONES`] report it.
        #[serde(with = "crate::node_id::perhaps", default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeId>,
        /// The table's `placement_version` to which the report refers.
        placement_version: u64,
    },
    /// Asks every node to get ready for a table's new placement.
    Prepare {
        /// The change to prepare: a table's declaration or alteration.
        change: Box<Change>,
    },
    /// A node is ready. Proposed by the node itself. Has no effect if the preparation has ended.
    Ready {
        /// The node's id.
        #[serde(with = "crate::node_id")]
        node: NodeId,
        /// The catalogue's version at which the preparation was requested.
        version: u64,
        /// If the table's primary changes, the node's replica and its last write that may have changed the table.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        decided: Option<(u16, u64)>,
    },
    /// Ends a preparation that its requester does not need any more.
    CallOff {
        /// The catalogue's version at which the preparation was requested.
        version: u64,
    },
    /// Carries out a prepared change. Refused unless every node is ready, and if the change would have another result by now.
    Prepared {
        /// The catalogue's version at which the preparation was asked for.
        version: u64,
        /// The prepared change.
        change: Box<Change>,
    },
    /// Invites one node, once.
    Invite {
        /// Hash of the invitation's token.
        token_hash: TokenHash,
        /// The region that the node will be in.
        region: String,
        /// The node's id; `None`: the lowest one that was never used.
        #[serde(with = "crate::node_id::perhaps", default)]
        node: Option<NodeId>,
        /// When the invitation expires, Unix ms.
        expires_ms: u64,
    },
    /// Invites the node of a new remote region, once.
    InviteRemote {
        /// Hash of the invitation's token.
        token_hash: TokenHash,
        /// The region's name.
        region: String,
        /// When the invitation expires, Unix ms.
        expires_ms: u64,
        /// The region's settings.
        remote: crate::Remote,
    },
    /// Admits a node that presents an invitation's token.
    ConsumeInvitation {
        /// Hash of the invitation's token.
        token_hash: TokenHash,
        /// Random number of the joining node: the same node may ask again, another one may not.
        instance: u64,
        /// The address at which other nodes will reach the node, `host:port`.
        address: String,
        /// The node's location.
        #[serde(default)]
        coordinates: Option<Coordinates>,
        /// Jurisdictions of that place.
        #[serde(default)]
        jurisdictions: BTreeSet<String>,
    },
    /// Revokes an unused invitation.
    RevokeInvitation {
        /// Hash of the invitation's token.
        token_hash: TokenHash,
    },
    /// Removes a region with all its nodes, for good.
    RemoveRegion {
        /// The region's name.
        region: String,
    },
    /// Removes a region that is lost. Tables that only it held do not prevent this: they are reinitialized in another region, without records.
    LoseRegion {
        /// The lost region's name.
        region: String,
        /// The region in which such tables are reinitialized.
        anew_in: String,
    },
    /// Removes a node for good. A region is removed with its last node.
    RemoveNode {
        /// The node's id.
        #[serde(with = "crate::node_id")]
        node: NodeId,
    },
    /// Replaces a region's jurisdictions.
    SetJurisdictions {
        /// The region's name.
        region: String,
        /// All its jurisdictions.
        jurisdictions: BTreeSet<String>,
    },
    /// Reinitializes a node: the next data directory that registers with its id gets it, as a new incarnation.
    RenewNode {
        /// The node's id.
        #[serde(with = "crate::node_id")]
        node: NodeId,
        /// The incarnation to be replaced. Of two concurrent requests, only one succeeds.
        replaces: u16,
    },
    /// Replaces the key that signs session tokens.
    RotateSessionKey {
        /// The new key, a random number from the proposer.
        secret: Secret,
        /// Id of the key to be replaced. Of two concurrent rotations, only one succeeds.
        replaces: u64,
    },
    /// Asks all other nodes to fence this one, so that another can become the primary. Proposed for an operator.
    Depose {
        /// The node to be replaced.
        #[serde(with = "crate::node_id")]
        of: NodeId,
    },
    /// A node takes no more entries of another one, and will not before this round is over. Proposed by the node itself.
    #[serde(rename = "Seal")]
    Fence {
        /// The node that takes no more.
        #[serde(with = "crate::node_id")]
        node: NodeId,
        /// The node whose entries they are.
        #[serde(with = "crate::node_id")]
        of: NodeId,
        /// The round.
        round: u64,
        /// The writes that the node has.
        #[serde(flatten)]
        has: FencedAt,
        /// The nodes that the proposer can reach, itself included. Once all of them have fenced the other node, this
        /// command promotes the successors too. Empty below [`Level::CONSENSUS`].
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        live: Vec<u16>,
    },
    /// Promotes successors of a node that enough other nodes have fenced.
    #[serde(rename = "TakeOver")]
    Promotion(Promotion),
    /// A fenced node is reachable again and stays the primary. Ends the round.
    Reopen {
        /// The fenced node.
        #[serde(with = "crate::node_id")]
        of: NodeId,
        /// The round that ends.
        round: u64,
    },
    /// A node reports on its peers, or hands tables over. Proposed by the node itself.
    Primary(PrimaryStep),
    /// Moves tables to another home region at one moment, without a preparation.
    MoveHomes {
        /// One `AlterTable` for each table, which changes only its home.
        changes: Vec<Change>,
    },
    /// Declares the tables of a backup in the cluster that was restored from it. Proposed by each restored node.
    Restore(Restore),
    /// Starts or advances an erasure.
    Erasure(crate::ErasureChange),
    /// Changes an aggregate report, or stores one of its results.
    Report(crate::ReportChange),
    /// Creates, changes or drops a SQL database.
    Database {
        /// Its name.
        name: String,
        /// Its [`crate::Database::oid`]; for a new database, a random one.
        oid: u32,
        /// The change.
        change: crate::DatabaseChange,
    },
    /// Changes a service, a weight, a drain, a canary or the latencies.
    Traffic(TrafficChange),
    /// Changes users, roles or the audit log's settings.
    Access(crate::AccessChange),
    /// Enables shards, or records what this shard has learned from the others.
    Shard(crate::ShardChange),
    /// Begins, advances or ends a split of this shard.
    Split(crate::SplitChange),
    /// Begins, advances or aborts a move of slots from or to this shard.
    SlotMove(lc_policy::MoveStep),
    /// Changes the spares, or an operation that adds, rebalances or removes shards.
    Growth(crate::growth::GrowthChange),
    /// Raises the format level, because every node can read a newer one. Has no effect if the level is reached already, or if there is an active node that is
    /// not in `nodes`.
    Level {
        /// The level that all nodes can read.
        level: u32,
        /// The nodes that are known to read it.
        #[serde(with = "crate::node_id::list")]
        nodes: Vec<NodeId>,
    },
}

impl Change {
    fn concerns_residency(&self) -> bool {
        match self {
            Change::CreateTable { name, .. } if parent_of(name).is_some() => true,
            Change::CreateTable { policy, .. } | Change::AlterTable { alteration: Alteration::Replace(policy), .. } => {
                !policy.residency.is_default()
            }
            Change::AlterTable { alteration: Alteration::Change(change), .. } => {
                change.residency != ResidencyChange::default()
            }
            other => matches!(other, Change::SetJurisdictions { .. }),
        }
    }

    /// The level of a cluster whose members can all read the change.
    pub fn level(&self) -> Level {
        let zoned = |is_zoned: bool| if is_zoned { Level::ZONES } else { Level::FIRST };
        match self {
            _ if self.needs_safe_defaults() => Level::SAFE_DEFAULTS,
            Change::Restore(restore) if restore.origin.is_some() || restore.merged.is_some() => Level::LIFECYCLE,
            _ if self.concerns_residency() => Level::CONSENSUS,
            Change::CreateTable { policy, .. } | Change::AlterTable { alteration: Alteration::Replace(policy), .. }
                if policy.rehome.window().is_some()
                    || policy.cache.bytes_max().is_some()
                    || matches!(policy.merge, Merge::Function(_))
                    || policy.consensus
                    || policy.ack == Ack::Leases =>
            {
                Level::CONSENSUS
            }
            Change::AlterTable { alteration: Alteration::Change(change), .. }
                if change.consensus
                    || change.rehome.is_some()
                    || change.cache.is_some()
                    || change.ack == Some(Ack::Leases)
                    || matches!(change.merge, Some(Merge::Function(_))) =>
            {
                Level::CONSENSUS
            }
            Change::MoveHomes { .. } | Change::Restore(_) | Change::Primary(PrimaryStep::Release { .. }) => {
                Level::CONSENSUS
            }
            Change::Database { change, .. } => change.level(),
            Change::Growth(_) | Change::SlotMove(_) => Level::LIFECYCLE,
            Change::Traffic(change) => change.level(),
            Change::Erasure(change) => change.level(),
            Change::Report(change) => change.level(),
            Change::Access(change) => change.level(),
            Change::Shard(crate::ShardChange::Access(access)) => access.level(),
            Change::Shard(crate::ShardChange::Restored(..)) => Level::LIFECYCLE,
            Change::Shard(crate::ShardChange::Copied(copied)) if copied.cluster.is_some() => Level::LIFECYCLE,
            Change::Shard(_) | Change::Split(_) | Change::InviteRemote { .. } => Level::CONSENSUS,
            Change::Fence { live, .. } if !live.is_empty() => Level::CONSENSUS,
            Change::Primary(_) => Level::HANDOVER,
            Change::CreateTable { policy, .. } | Change::AlterTable { alteration: Alteration::Replace(policy), .. }
                if policy.failback != Failback::Manual || policy.hash_tags =>
            {
                Level::HANDOVER
            }
            Change::AlterTable { alteration: Alteration::Change(change), .. }
                if change.failback.is_some() || change.hash_tags.is_some() =>
            {
                Level::HANDOVER
            }
            Change::Genesis { nodes, .. } => zoned(nodes.iter().any(|claim| claim.zone.is_some())),
            Change::RegisterNode(claim) => zoned(claim.zone.is_some()),
            Change::CreateTable { policy, .. } | Change::AlterTable { alteration: Alteration::Replace(policy), .. } => {
                level_of_dials(Some(&policy.writers), Some(&policy.ack), Some(&policy.failover))
            }
            Change::AlterTable { alteration: Alteration::Change(change), .. } => {
                level_of_dials(change.writers.as_ref(), change.ack.as_ref(), change.failover.as_ref())
            }
            Change::Prepare { change } | Change::Prepared { change, .. } => change.level(),
            Change::Arrived { node, .. } => zoned(node.is_some()),
            Change::Ready { decided: Some(_), .. } => Level::HOMES,
            Change::Depose { .. } | Change::Fence { .. } | Change::Promotion(_) | Change::Reopen { .. } => {
                Level::FAILOVER
            }
            _ => Level::FIRST,
        }
    }

    /// Whether the change has a field, step or dial that only level 16 knows.
    fn needs_safe_defaults(&self) -> bool {
        let is_new = |policy: &Policy| policy.durability == Durability::Auto || policy.ack == Ack::InSync;
        match self {
            Change::Genesis { founding: Some(_), .. } | Change::Primary(PrimaryStep::Count(_)) => true,
            Change::CreateTable { policy, .. } | Change::AlterTable { alteration: Alteration::Replace(policy), .. } => {
                is_new(policy)
            }
            Change::AlterTable { alteration: Alteration::Change(change), .. } => {
                change.durability.is_some() || change.ack == Some(Ack::InSync)
            }
            Change::Restore(restore) => {
                restore.access.level() >= Level::SAFE_DEFAULTS
                    || restore.tables.iter().any(|table| is_new(&table.policy))
            }
            _ => false,
        }
    }
}

/// The level that a table's `writers`, `ack` and `failover` need, if its other dials need none.
fn level_of_dials(writers: Option<&Writers>, ack: Option<&Ack>, failover: Option<&Failover>) -> Level {
    match (writers, ack) {
        _ if failover.is_some_and(Failover::is_auto) => Level::FAILOVER,
        (Some(Writers::Home(_)), _) => Level::HOMES,
        (_, Some(Ack::Zones(_))) => Level::ZONES,
        _ => Level::FIRST,
    }
}

/// The writes that a node has when it takes no more entries of another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FencedAt {
    /// The replica that the other node is, and its last entry here.
    pub last: (u16, u64),
    /// The version of the catalogue that it knew.
    pub version: u64,
}

/// The order to replace a primary.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Promotion {
    /// The node to be replaced.
    #[serde(with = "crate::node_id")]
    pub of: NodeId,
    /// The round in which the other nodes have fenced it.
    pub round: u64,
    /// The table that an operator names; `None`: every table that allows it without one.
    #[serde(default)]
    pub table: Option<String>,
    /// The new home region; `None`: the best one.
    #[serde(default)]
    pub to: Option<String>,
    /// Whether writes may be lost that had been acknowledged by other regions, too.
    #[serde(default)]
    pub accept_loss: bool,
}

/// A node's claim about itself, or a founding node's claim about its peers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeClaim {
    /// The node's id.
    #[serde(with = "crate::node_id")]
    pub node: NodeId,
    /// The node's region.
    pub region: String,
    /// The address at which other nodes reach the node, `host:port`.
    pub address: String,
    /// Random number of the node's data directory; `None` when another node makes the claim, which cannot know it.
    #[serde(default)]
    pub instance: Option<u64>,
    /// How often the node's data was reinitialized, by its data directory. The catalogue never goes back to a lower number.
    #[serde(default, skip_serializing_if = "crate::node::is_zero")]
    pub incarnation: u16,
    /// The node's location; `None`: unchanged.
    #[serde(default)]
    pub coordinates: Option<Coordinates>,
    /// Jurisdictions of that place; empty: unchanged.
    #[serde(default)]
    pub jurisdictions: BTreeSet<String>,
    /// The node's zone; empty: a zone of its own; `None`: unchanged. Claimed only from [`lc_core::Level::ZONES`] on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

impl NodeClaim {
    /// The claim of another node about this one, or of a node whose details are not known yet.
    pub fn new(node: NodeId, region: &str, address: &str) -> NodeClaim {
        NodeClaim {
            node,
            region: region.to_owned(),
            address: address.to_owned(),
            instance: None,
            incarnation: 0,
            coordinates: None,
            jurisdictions: BTreeSet::new(),
            zone: None,
        }
    }
}

/// A change of a table's dials.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Alteration {
    /// Changes some dials. The others keep the values that they have when the command is applied, whoever set them.
    Change(PolicyChange),
    /// Replaces all dials.
    Replace(Policy),
}

impl Alteration {
    /// Whether it sets the table's home or removes it, even if that changes nothing.
    pub(crate) fn names_writers(&self) -> bool {
        match self {
            Alteration::Change(change) => change.writers.as_ref().is_some_and(|to| *to != Writers::Home(Home::Unsaid)),
            Alteration::Replace(_) => true,
        }
    }
}
