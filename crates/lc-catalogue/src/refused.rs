//! Reasons for refusing a command, with the remedy. They travel as values, not as texts.

use lc_core::{Fault, NodeId};
use serde::{Deserialize, Serialize};

use crate::ClusterId;

/// The reason for a refusal. A refused command has no effect.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Refused {
    /// Bytes that cannot be decoded.
    #[error("malformed catalogue data: {why}")]
    Malformed {
        /// The expected content, and where the bytes deviate.
        why: String,
    },
    /// Bytes written by a later release.
    #[error("the {what} has format version {version}, and this node reads up to {known}: upgrade every node first")]
    Newer {
        /// Command, answer or snapshot.
        what: String,
        /// The version of the bytes.
        version: u8,
        /// The highest version that this release reads.
        known: u8,
    },
    /// An invalid name or text.
    #[error("invalid {what} {name:?}: expected {right}")]
    Name {
        /// The kind of name.
        what: String,
        /// The beginning of the invalid name.
        name: String,
        /// The rule for such names.
        right: String,
    },
    /// A number or list outside its bounds.
    #[error("{what}: {is}, but {right}")]
    Bounds {
        /// The kind of number or list.
        what: String,
        /// The actual value.
        is: String,
        /// The allowed range.
        right: String,
    },
    /// A command before the founding of the cluster.
    #[error("the cluster is not initialized yet: wait until its first nodes have connected to each other")]
    NotFounded,
    /// A second founding.
    #[error("the cluster is already initialized, as {cluster:?} with id {cluster_id}: join that cluster")]
    Founded {
        /// The cluster's name.
        cluster: String,
        /// The cluster's random id.
        cluster_id: ClusterId,
    },
    /// Two data directories with one node id.
    #[error(
        "node id {node} is claimed by two data directories: it belongs to {known:016x}, and {claimed:016x} also claims \
            it; stop one of them, or if the data of {known:016x} is lost, remove node {node} and join again with \
            another id"
    )]
    TwoDirectories {
        /// The node id.
        node: u16,
        /// Number of the data directory that has the id.
        known: u64,
        /// Number of the data directory that claims the id.
        claimed: u64,
    },
    /// A node that claims to be in another region than before.
    #[error(
        "node {node} is registered in region {known:?}, but is configured for {claimed:?}: a node cannot change its \
            region, so add a new node there"
    )]
    WrongRegion {
        /// The node's id.
        node: u16,
        /// The node's known region.
        known: String,
        /// The claimed region.
        claimed: String,
    },
    /// The id of a removed node.
    #[error("node {node} has left the cluster, and its id is never reused: join again with another id")]
    Left {
        /// The node id.
        node: u16,
    },
    /// The id of an existing node.
    #[error("node id {node} is taken: omit the id to get the lowest free one")]
    NodeTaken {
        /// The node id.
        node: u16,
    },
    /// An id that is reserved for another invited node.
    #[error(
        "node id {node} is reserved by an invitation to region {region:?}: choose another id, or join with that invitation"
    )]
    Reserved {
        /// The node id.
        node: u16,
        /// The region of the invited node.
        region: String,
    },
    /// All node ids are used.
    #[error("all node ids from 1 to {max} are used or reserved, and ids are never reused")]
    NoNodeIdLeft {
        /// The highest node id.
        max: u16,
    },
    /// An unknown node.
    #[error("no node has the id {node}")]
    NoSuchNode {
        /// The node id.
        node: u16,
    },
    /// An unknown region.
    #[error("region {region:?} does not exist; regions: {}", known.join(", "))]
    NoSuchRegion {
        /// The region's name.
        region: String,
        /// The known regions.
        known: Vec<String>,
    },
    /// The last node or region cannot be removed.
    #[error("{what} is the last one in the cluster: add another node first, or stop it and delete its data")]
    Last {
        /// The node or region.
        what: String,
    },
    /// A table's dials prevent a region's removal.
    #[error(
        "with region {region:?} {event}, the dials of table {table:?} would be invalid ({why}): change the table first"
    )]
    TableInTheWay {
        /// The region.
        region: String,
        /// `gone`; until format 2 of the catalogue also `there`.
        event: String,
        /// The table.
        table: String,
        /// The dial that could not be kept.
        why: String,
    },
    /// A table's dials prevent the removal of the last node of a zone.
    #[error(
        "without node {node}, the dials of table {table:?} would be invalid ({why}): change the table first with \
            `lightcone table alter {table} --ack ...`, or add a node in that zone"
    )]
    ZoneInTheWay {
        /// The node.
        node: u16,
        /// The table.
        table: String,
        /// The dial that could not be kept.
        why: String,
    },
    /// A table that is not declared.
    #[error("table {table:?} does not exist: create it first")]
    NoSuchTable {
        /// The table's name.
        table: String,
    },
    /// A table that is declared already.
    #[error("table {table:?} exists, with version {version}: alter it, or choose another name")]
    TableExists {
        /// The table's name.
        table: String,
        /// The table's version.
        version: u64,
    },
    /// Another change came first.
    #[error(
        "table {table:?} has version {version}, not {expected}: review the changes, then retry with version {version}"
    )]
    TableChanged {
        /// The table's name.
        table: String,
        /// The expected version.
        expected: u64,
        /// The actual version.
        version: u64,
    },
    /// The default table cannot be dropped.
    #[error("table {table:?} stores all keys that belong to no other table and cannot be dropped: alter it instead")]
    DefaultStays {
        /// The table's name.
        table: String,
    },
    /// Dials that cannot keep their promise.
    #[error("table {table:?}: {why}")]
    Policy {
        /// The table.
        table: String,
        /// The dial that cannot be kept, and the nearest possible one.
        why: String,
        /// Whether a later release will support the dial.
        not_yet: bool,
    },
    /// A change of merge rule that would hide values.
    #[error(
        "table {table:?}: changing merge from {from} to {to} collapses concurrent values into one: count them with a \
            dry run, then retry and confirm the collapse"
    )]
    NeedsCollapse {
        /// The table.
        table: String,
        /// The current merge rule.
        from: String,
        /// The requested merge rule.
        to: String,
    },
    /// Another placement change is being prepared.
    #[error("the placement or home of table {table:?} is being changed: retry when that change is complete")]
    Preparing {
        /// The table of the other change.
        table: String,
    },
    /// The situation changed while nodes got ready.
    #[error("the catalogue changed while the regions were preparing the new placement of table {table:?}: retry")]
    NotPrepared {
        /// The table.
        table: String,
    },
    /// The catalogue is full.
    #[error("the catalogue has no space for {what}: {right}")]
    Full {
        /// The kind of content that did not fit.
        what: String,
        /// The bound, and what to do.
        right: String,
    },
    /// An invitation that never existed, or was forgotten.
    #[error(
        "no such invitation: it was not issued by this cluster, was revoked when its region was removed, or expired \
            long ago; request a new one"
    )]
    NoInvitation,
    /// An expired invitation.
    #[error("the invitation expired {ago_s} s ago: request a new one")]
    InvitationExpired {
        /// Time since the expiry, s.
        ago_s: u64,
    },
    /// A revoked invitation.
    #[error("the invitation was revoked: request a new one")]
    InvitationRevoked,
    /// A used invitation, which cannot be revoked.
    #[error("the invitation was used by node {node}: it cannot be revoked, but node {node} can be removed")]
    InvitationSpent {
        /// The node that used the invitation.
        node: u16,
    },
    /// The address of another node.
    #[error(
        "link address {address} belongs to node {node} in region {region:?}: use another address, or remove node \
            {node} first if it no longer exists"
    )]
    AddressTaken {
        /// The address.
        address: String,
        /// The node that has the address.
        node: u16,
        /// The region of that node.
        region: String,
    },
    /// An invitation that another node used.
    #[error("the invitation was used already, by node {node}: request a new one")]
    InvitationUsed {
        /// The node that used the invitation.
        node: u16,
    },
    /// The token of an existing invitation.
    #[error("an invitation with this token exists, for node {node} in region {region:?}: generate a new token")]
    InvitationExists {
        /// The id reserved by the existing invitation.
        node: u16,
        /// The region of the existing invitation.
        region: String,
    },
    /// Another rotation came first.
    #[error("the session key is number {current}, not {replaces}: it was rotated concurrently; check the current key")]
    KeyChanged {
        /// Id of the key that signs.
        current: u64,
        /// Id of the key that was to be replaced.
        replaces: u64,
    },
    /// A session key that was used before.
    #[error("the new session key was used before: generate a new one")]
    KeyReused,
    /// An invalid change of users, roles or the audit log's settings.
    #[error("{why}")]
    Access {
        /// The problem, and the next step.
        why: String,
    },
    /// A change that the cluster's shards do not allow.
    #[error("{why}")]
    Shards {
        /// The problem, and the next step.
        why: String,
    },
    /// A change that a remote region does not allow.
    #[error("{why}")]
    Remote {
        /// The problem, and the next step.
        why: String,
    },
    /// A change that has to wait for the end of a split.
    #[error("the shard is being split; nothing was changed, retry in a few seconds")]
    Splitting,
    /// A change of routing that is invalid, or that the present state prevents.
    #[error("{why}")]
    Routing {
        /// The problem, and the next step.
        why: String,
        /// Whether the same change could succeed in another state.
        is_conflict: bool,
    },
}

impl Refused {
    /// No `_` arm: a new variant has to choose.
    pub fn fault(&self) -> Fault {
        match self {
            Refused::NotFounded | Refused::Preparing { .. } | Refused::NotPrepared { .. } => Fault::Retry,
            Refused::Newer { .. } => Fault::Unavailable,
            Refused::Founded { .. }
            | Refused::NodeTaken { .. }
            | Refused::Reserved { .. }
            | Refused::TableInTheWay { .. }
            | Refused::ZoneInTheWay { .. }
            | Refused::TableExists { .. }
            | Refused::TableChanged { .. }
            | Refused::NeedsCollapse { .. }
            | Refused::InvitationUsed { .. }
            | Refused::InvitationSpent { .. }
            | Refused::AddressTaken { .. }
            | Refused::InvitationExists { .. }
            | Refused::Routing { is_conflict: true, .. }
            | Refused::Splitting
            | Refused::KeyChanged { .. } => Fault::Conflict,
            Refused::Malformed { .. }
            | Refused::Access { .. }
            | Refused::Shards { .. }
            | Refused::Remote { .. }
            | Refused::Name { .. }
            | Refused::Bounds { .. }
            | Refused::TwoDirectories { .. }
            | Refused::WrongRegion { .. }
            | Refused::Left { .. }
            | Refused::NoNodeIdLeft { .. }
            | Refused::NoSuchNode { .. }
            | Refused::NoSuchRegion { .. }
            | Refused::Last { .. }
            | Refused::NoSuchTable { .. }
            | Refused::DefaultStays { .. }
            | Refused::Policy { .. }
            | Refused::Full { .. }
            | Refused::NoInvitation
            | Refused::InvitationExpired { .. }
            | Refused::InvitationRevoked
            | Refused::Routing { is_conflict: false, .. }
            | Refused::KeyReused => Fault::Caller,
        }
    }

    /// The refusal of a number outside its bounds.
    pub(crate) fn bounds(what: &str, is: impl ToString, right: impl ToString) -> Refused {
        Refused::Bounds { what: what.to_owned(), is: is.to_string(), right: right.to_string() }
    }

    /// Checks the bounds of a node id.
    pub(crate) fn check_node_id(node: NodeId) -> Result<(), Refused> {
        if (1..=NodeId::MAX).contains(&node.0) {
            return Ok(());
        }
        Err(Refused::bounds("node id", node.0, format!("node ids are 1 to {}", NodeId::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::Refused;

    #[test]
    fn a_refusal_says_what_is_wrong_and_what_would_be_right() {
        let refused = Refused::TwoDirectories { node: 2, known: 0xab, claimed: 0xcd };
        assert_eq!(
            refused.to_string(),
            "node id 2 is claimed by two data directories: it belongs to 00000000000000ab, and 00000000000000cd also \
                claims it; stop one of them, or if the data of 00000000000000ab is lost, remove node 2 and join again \
                with another id"
        );
        let refused =
            Refused::NoSuchRegion { region: "mars".to_owned(), known: vec!["oslo".to_owned(), "kyiv".to_owned()] };
        assert_eq!(refused.to_string(), "region \"mars\" does not exist; regions: oslo, kyiv");
    }
}
