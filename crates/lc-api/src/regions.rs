//! `/v1/regions` and `/v1/nodes`: listing, removing and reinitializing them.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/regions`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Regions {
    /// Every region.
    pub regions: Vec<Region>,
    /// The names of the remote regions; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remote_regions: Vec<String>,
}

/// A region with its nodes.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Region {
    /// Its name.
    pub name: String,
    /// Degrees north, if they are configured.
    pub latitude: Option<f64>,
    /// Degrees east, if they are configured.
    pub longitude: Option<f64>,
    /// Its jurisdictions, sorted.
    #[serde(default)]
    pub jurisdictions: Vec<String>,
    /// Its nodes, including those that have left.
    pub nodes: Vec<RegionNode>,
}

/// A node in the catalogue.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RegionNode {
    /// Its id.
    pub node_id: u16,
    /// Its link address.
    pub address: String,
    /// `active`; `joining` until it has the data; `behind` while it may lack commits; or `left`.
    pub state: String,
    /// Whether it ever started. Nodes of early releases do not say.
    pub started: Option<bool>,
    /// Its zone; null while it is not known.
    pub zone: Option<String>,
}

/// The response of `DELETE /v1/regions/{region}`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RemovedRegion {
    /// The region's name.
    pub region: String,
    /// The ids of its nodes.
    pub nodes: Vec<u16>,
    /// The removed nodes whose vote is still needed; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub still_voting: Vec<u16>,
}

/// The response of `DELETE /v1/nodes/{node}`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Node"))]
pub struct RemovedNode {
    /// The node's id.
    pub node_id: u16,
    /// The region that the node belonged to.
    pub region: String,
    /// The removed nodes whose vote is still needed; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub still_voting: Vec<u16>,
}

/// A node whose data may be reinitialized.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Renewed {
    /// The node's id.
    pub node_id: u16,
    /// The node's region.
    pub region: String,
    /// How many times the node's data has been reinitialized.
    pub incarnation: u16,
}

/// The response of `POST /v1/continue-alone`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ContinuedAlone {
    /// The cluster's name.
    pub cluster: String,
    /// The ids of the unreachable nodes, which count again once they have caught up.
    pub left_behind: Vec<u16>,
    /// The tables whose primary is still one of these nodes.
    pub without_primary: Vec<String>,
}

/// The body of `POST /v1/regions/{region}/loss`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Loss {
    /// The cluster's name, as confirmation. Without it nothing is changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The region in which to reinitialize, empty, the tables that only the failed region held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anew_in: Option<String>,
    /// Only this node of the region has failed. If absent, the whole region has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u16>,
}

/// The removal of a failed region without a majority, or its preview.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LostRegion {
    /// The region's name.
    pub region: String,
    /// The cluster's name.
    pub cluster: String,
    /// Descriptions of what may be lost.
    pub may_be_lost: Vec<String>,
    /// Whether the region has been removed.
    pub removed: bool,
    /// Why the region cannot be removed yet, although the control plane has been or would be reinitialized.
    pub in_the_way: Option<String>,
    /// The ids of the removed nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<Vec<u16>>,
}
