//! The jurisdictions of regions, and moves of records between partitions.

use serde::{Deserialize, Serialize};

/// The body of `PUT /v1/regions/{region}/jurisdictions`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewJurisdictions {
    /// All jurisdictions of the region.
    pub jurisdictions: Vec<String>,
}

/// The response to `PUT /v1/regions/{region}/jurisdictions`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RegionJurisdictions {
    /// The region.
    pub region: String,
    /// Its jurisdictions, sorted.
    pub jurisdictions: Vec<String>,
}

/// The body of `POST /v1/record-moves`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewRecordMove {
    /// The record's key.
    pub key: String,
    /// The partition to move it to.
    pub to: String,
    /// Whether to overwrite a different record under the new key.
    #[serde(default)]
    pub replace: bool,
}

/// The response to `POST /v1/record-moves`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecordMove {
    /// The old key.
    pub from: String,
    /// The new key.
    pub to: String,
    /// Whether one write moved the record, instead of a copy and a deletion.
    pub atomic: bool,
}
