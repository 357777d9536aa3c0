//! `/v1/invitations`, `/v1/join` and node certificates: how nodes are admitted.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::bundles::NewRemote;

/// The body of `POST /v1/invitations`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewInvitation {
    /// The region of the invited node.
    pub region: String,
    /// How long the token is valid.
    #[serde(default = "a_day")]
    pub expires_s: u64,
    /// Makes the region a remote one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote: Option<NewRemote>,
}

fn a_day() -> u64 {
    24 * 60 * 60
}

/// The one-time token, the invitation's id, and its expiry time.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Invitation {
    /// The token for `lightcone join`.
    pub token: String,
    /// A prefix of the token's hash.
    pub id: String,
    /// The cluster's name.
    pub cluster: String,
    /// The region of the invited node.
    pub region: String,
    /// The id that the invited node will have.
    pub node_id: u16,
    /// How long the token is valid.
    pub expires_s: u64,
    /// When the invitation expires, Unix ms.
    pub expires_ms: u64,
    /// The tables whose read and write quorums no longer overlap with one more region.
    #[serde(default)]
    pub overlap_lost: Vec<LostOverlap>,
}

/// A table whose read and write quorums no longer overlap with one more region.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LostOverlap {
    /// The table's name.
    pub table: String,
    /// N, with the new region.
    pub regions: usize,
    /// W: the regions that hold a write before it is acknowledged.
    pub write_acks: usize,
    /// R: the regions whose responses make a read.
    pub read_answers: usize,
    /// The `read` dial that restores the overlap.
    pub read: String,
}

/// The response of `GET /v1/invitations`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Invitations {
    /// All remembered invitations, the newest first.
    pub invitations: Vec<KnownInvitation>,
}

/// An invitation, without its token.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct KnownInvitation {
    /// A prefix of the token's hash.
    pub id: String,
    /// The region of the invited node.
    pub region: String,
    /// The id that the invited node has or will have.
    pub node_id: u16,
    /// Whether it can still be used.
    #[cfg_attr(test, schemars(extend("enum" = ["open", "used", "expired", "taken_back"])))]
    pub state: String,
    /// When the invitation was created, Unix ms.
    pub invited_ms: u64,
    /// When the invitation expires, Unix ms.
    pub expires_ms: u64,
    /// When the invitation was used or revoked, Unix ms.
    pub closed_ms: Option<u64>,
}

/// The one-time token and the node's request for a certificate.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The invitation's token.
    pub token: String,
    /// A PKCS #10 request in PEM, for an ECDSA P-256 key. Only its public key is used.
    pub csr: String,
    /// The address at which other nodes will reach the node.
    pub link_address: String,
    /// 1 to 32 random hexadecimal digits, with which the node may repeat its request.
    pub instance: String,
    /// Degrees north.
    pub latitude: Option<f64>,
    /// Degrees east.
    pub longitude: Option<f64>,
    /// The jurisdictions of the node's region.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub jurisdictions: BTreeSet<String>,
    /// Whether the machine becomes a spare.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spare: bool,
}

/// The node's certificate, the CA certificate, and the nodes to connect to.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Joined {
    /// The cluster's name.
    pub cluster: String,
    /// The node's id.
    pub node_id: u16,
    /// The node's region.
    pub region: String,
    /// PEM.
    pub certificate: String,
    /// The certificate of the signing CA, PEM.
    pub authority: String,
    /// The nodes to connect to.
    pub peers: Vec<Peer>,
    /// The tables that wait for a restore in this region. Absent for a spare.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tables_to_restore: Option<Vec<String>>,
    /// As in an invitation. Absent for a spare.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overlap_lost: Option<Vec<LostOverlap>>,
    /// Only for the node of a remote region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote: Option<JoinedRemote>,
}

/// A node that a new node connects to.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Peer {
    /// Its id.
    pub node_id: u16,
    /// Its region.
    pub region: String,
    /// Its current link address; its host name if the address is not known.
    pub address: String,
    /// The host name to look up, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// The settings of a remote region.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JoinedRemote {
    /// The one-way delay of its links; null if it replicates only through bundles.
    pub delay_ms: Option<u64>,
    /// The key of its bundles.
    pub key: String,
}

/// A request for a new certificate of an existing node.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SigningRequest {
    /// A PKCS #10 request in PEM, for an ECDSA P-256 key. Only its public key is used.
    pub csr: String,
    /// The node's region. Needed if several shards have a node with this id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The node's link address. Needed if these nodes are in the same region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link_address: Option<String>,
}

/// A node's new certificate.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeCertificate {
    /// The cluster's name.
    pub cluster: String,
    /// The node's id.
    pub node_id: u16,
    /// The node's region.
    pub region: String,
    /// PEM.
    pub certificate: String,
    /// The certificate of the signing CA, PEM.
    pub authority: String,
    /// Every CA that nodes currently trust, PEM. There are two while the CA is being replaced.
    #[serde(default)]
    pub trusted: String,
}
