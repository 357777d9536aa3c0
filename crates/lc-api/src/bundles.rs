//! `/v1/remote-regions` and `/v1/bundles`: remote regions, and replication through files.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The part of `POST /v1/invitations` that makes the region a remote one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewRemote {
    /// The one-way delay of its links; absent if it replicates only through bundles.
    pub delay_ms: Option<u64>,
    /// How long journals keep the writes that it has not confirmed; 90 days if absent.
    pub absence_max_ms: Option<u64>,
}

/// The response of `GET /v1/remote-regions`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RemoteRegions {
    /// Whether the responding node is remote itself. It then lists all other nodes.
    pub is_remote: bool,
    /// The nodes at the other end of long links and bundles.
    pub nodes: Vec<DistantNode>,
    /// The writes of remote regions that only certain other regions may import.
    #[serde(default)]
    pub blocked: Vec<BlockedWrite>,
    /// Other problems that need an operator: those found here, and those that the latest bundles have reported.
    #[serde(default)]
    pub problems: Vec<RemoteProblem>,
}

/// A problem with a remote region's clock or records.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RemoteProblem {
    /// The remote region.
    pub region: String,
    /// What is wrong.
    pub text: String,
    /// What an operator can do.
    pub action: String,
}

/// The response of `POST /v1/bundles/accept-clock`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AcceptedClock {
    /// The node's time, Unix ms.
    pub now_ms: u64,
}

/// A write that a remote region made before it learned of a narrower placement. Its later writes wait for this one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BlockedWrite {
    /// The remote region.
    pub region: String,
    /// The write's tables that have a restricted placement.
    pub tables: Vec<String>,
    /// The regions that store all of these tables.
    pub stored_in: Vec<String>,
    /// How long the responding node has known of it.
    pub age_ms: u64,
}

impl BlockedWrite {
    /// What an operator can do.
    pub fn action(&self) -> String {
        match self.stored_in.first() {
            Some(other) => {
                format!("on {}, run `lightcone bundle export --for {other}`, and import the file there", self.region)
            }
            None => "change a placement, so that one region stores all of these tables".to_owned(),
        }
    }
}

impl fmt::Display for BlockedWrite {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (region, tables) = (&self.region, self.tables.join(", "));
        write!(
            out,
            "{region} wrote to {tables} before it learned of a narrower placement, and its later writes wait "
        )?;
        match self.stored_in.is_empty() {
            true => write!(out, "because no region may import that write"),
            false => write!(out, "until {} has that write", self.stored_in.join(" or ")),
        }
    }
}

/// A node at the other end of a long link or of bundles.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DistantNode {
    /// Its id.
    pub node: u16,
    /// Its region.
    pub region: String,
    /// The one-way delay of the link; absent if there are only bundles.
    pub delay_ms: Option<u64>,
    /// Whether the link is up.
    pub is_linked: bool,
    /// The age of its latest report; absent if unknown.
    pub report_age_ms: Option<u64>,
    /// Whether it has confirmed every write that the responding node has.
    pub has_all: bool,
    /// How long the remote region may stay without contact.
    pub absence_max_ms: u64,
}

/// The body of `POST /v1/bundles/exports`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewExport {
    /// The recipient.
    pub region: String,
    /// Leave out the writes of earlier exports, even if the recipient has not confirmed them.
    #[serde(default)]
    pub since_last: bool,
    /// Send all records.
    #[serde(default)]
    pub full: bool,
}

/// An export or an import that has begun.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "BundleTransfer"))]
pub struct Transfer {
    /// Its id.
    pub id: String,
    /// For an export, a name for the file.
    #[serde(default)]
    pub file_name: String,
    /// For an import, whether the node needs the chunks.
    #[serde(default)]
    pub needs_chunks: bool,
}

/// A finished export.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Exported {
    /// The recipient.
    pub region: String,
    /// The number of writes.
    pub writes: u64,
    /// The size of the file.
    pub bytes: u64,
    /// Why later writes were left for the next bundle.
    pub held_back: Option<String>,
}

/// The progress of an import, or its result.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Imported {
    /// The sender.
    pub region: String,
    /// When the bundle was written, Unix ms.
    pub created_ms: u64,
    /// Writes that were new here.
    pub applied: u64,
    /// Whether the bundle's records were merged.
    pub has_records: bool,
    /// Whether both nodes have the same records; absent unless they have applied the same writes.
    pub digests_agree: Option<bool>,
    /// Why the sender's later writes cannot be imported in this region.
    pub blocked: Option<String>,
    /// The regions of removed nodes whose lost writes this import has skipped.
    #[serde(default)]
    pub skipped_lost_writes_of: Vec<String>,
}
