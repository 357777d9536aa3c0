//! Invitations: the catalogue's record of one-time tokens.

use lc_core::NodeId;
use serde::{Deserialize, Serialize};

use crate::TokenHash;

/// An invitation for one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Invitation {
    /// Hash of the token.
    pub token_hash: TokenHash,
    /// The region that the node will be in.
    pub region: String,
    /// The id that the node will have; reserved until the invitation expires.
    #[serde(with = "crate::node_id")]
    pub node: NodeId,
    /// When the invitation expires, Unix ms.
    pub expires_ms: u64,
    /// When the invitation was made, Unix ms.
    pub invited_ms: u64,
    /// The use of the invitation, if it was used.
    pub used: Option<Used>,
    /// When the invitation was revoked, Unix ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked_ms: Option<u64>,
    /// Set if the node will be a remote one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote: Option<crate::Remote>,
}

/// The use of an invitation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Used {
    /// Random number of the joined node, so that the same node may ask again after a lost reply.
    pub instance: u64,
    /// When the invitation was used, Unix ms.
    pub at_ms: u64,
}

impl Invitation {
    /// Whether the invitation can be used at this time.
    pub fn is_open(&self, at_ms: u64) -> bool {
        self.used.is_none() && self.revoked_ms.is_none() && at_ms < self.expires_ms
    }

    /// The invitation's id, for people.
    pub fn id(&self) -> String {
        self.token_hash.id()
    }
}
