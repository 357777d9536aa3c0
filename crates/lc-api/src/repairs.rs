//! `/v1/repairs`: state transfers, diverging regions and repairs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::values::ByteString;

/// The body of `POST /v1/repairs`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewRepair {
    /// The region to copy records from. Default: the nearest region that holds all of this region's tables.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

/// The response of `/v1/repairs`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Repairs {
    /// The running repair, or the last one since the node started.
    pub repair: Option<Repair>,
    /// The progress of the state transfer, as in /status.
    pub filling: Option<StateTransfer>,
    /// The regions whose records differ.
    pub diverged: Vec<Divergence>,
}

/// A repair.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Repair {
    /// The region that the records come from.
    pub from: String,
    /// `counting`: everything is replaced, and the digest is being recomputed.
    #[cfg_attr(test, schemars(extend("enum" = ["replacing", "counting", "done", "given_up"])))]
    pub state: String,
    /// Why the repair was abandoned. Records that were already replaced stay replaced.
    pub why: Option<String>,
    /// The duration so far, or until the end.
    pub seconds: u64,
    /// Bytes of records received.
    pub bytes: u64,
    /// The records that differed and were replaced.
    pub replaced: Differences,
}

/// A state transfer from another region.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StateTransfer {
    /// `catch_up`: no journal has the missing entries any more; `table`: a table arrives here; `repair`; `comparison`:
    /// differences are determined, and nothing is replaced; `mend`: unreadable records are restored.
    pub kind: String,
    /// The region that sends the records now.
    pub from: Option<String>,
    /// The arriving table, for the kind `table`.
    pub table: Option<String>,
    /// Seconds since the transfer began.
    pub seconds: u64,
    /// The share of this node's own records that was scanned; null if the scan is over or not needed.
    pub share_looked: Option<f64>,
    /// The estimated share of the differing records that is still missing; null until the differences are known.
    pub share_left: Option<f64>,
    /// Bytes of records received.
    pub bytes: u64,
    /// The mean rate since the differences are known; null if it is too early to say.
    pub bytes_per_second: Option<u64>,
    /// The estimated time until the end; null if it is too early to say.
    pub seconds_left: Option<u64>,
}

/// A region that has applied the same writes and has other records.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Divergence {
    /// The region.
    pub region: String,
    /// The region's node.
    pub node_id: u16,
    /// The writes that both nodes had applied when the difference was detected.
    pub at: String,
    /// The differences; null while unknown.
    pub found: Option<Differences>,
}

/// The differences from another region's records.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Differences {
    /// The ranges of about four records that contain a difference.
    #[serde(rename = "stretches")]
    pub ranges: u64,
    /// The number of differing keys.
    pub records: u64,
    /// The number of differing rows: strings and elements of collections.
    pub rows: u64,
    /// The differing keys by table.
    pub tables: BTreeMap<String, u64>,
    /// Some of the keys. Empty for a user who is not an admin.
    pub examples: Vec<ByteString>,
    /// Not everything was examined.
    pub more: bool,
}

impl Divergence {
    /// The divergence in words. It names no key, because it goes to the log, to alarms and to other regions.
    pub fn text(&self) -> String {
        let Divergence { region, .. } = self;
        let what = match &self.found {
            None => "has different records".to_owned(),
            Some(Differences { records, tables, more, .. }) => {
                let least = if *more { "at least " } else { "" };
                let tables: Vec<&str> = tables.keys().map(String::as_str).collect();
                let records = if *records == 1 {
                    "one different record".to_owned()
                } else {
                    format!("{records} different records")
                };
                format!("has {least}{records} in {}", tables.join(", "))
            }
        };
        format!(
            "{region} has applied the same writes but {what}; run `lightcone repair` in the region whose records \
            are wrong"
        )
    }
}
