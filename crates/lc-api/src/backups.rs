//! `/v1/latest-backups`: the newest backup of each region, and each node's archive.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/latest-backups`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LatestBackups {
    /// The node's time, Unix ms.
    pub now_ms: u64,
    /// Every region, also if it has no backup.
    pub regions: Vec<RegionBackups>,
    /// Every node.
    pub nodes: Vec<NodeArchive>,
}

/// The newest backups that `lightcone backup` has reported for a region.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RegionBackups {
    /// The region's name.
    pub region: String,
    /// The newest backup of either kind.
    pub latest: Option<FinishedBackup>,
    /// When the newest full backup was finished, Unix ms.
    pub full_ms: Option<u64>,
}

/// A complete backup. Backups are ordered by their time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FinishedBackup {
    /// When it was reported, Unix ms.
    pub finished_ms: u64,
    /// False for an increment.
    pub full: bool,
    /// The size of its data files.
    pub bytes: u64,
    /// Its directory, on the machine that ran `lightcone backup`.
    pub location: String,
}

/// The body of `POST /v1/latest-backups`: a backup of the node's region that has just been stored.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BackupReport {
    /// False for an increment.
    pub full: bool,
    /// The size of its data files.
    pub bytes: u64,
    /// Its directory.
    pub location: String,
}

/// The continuous backup of one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeArchive {
    /// The node's id.
    pub node: u16,
    /// The node's region.
    pub region: String,
    /// If false, it is unknown whether the node has an archive.
    pub responded: bool,
    /// `None` if the node has no archive or did not respond.
    pub archive: Option<ArchiveStatus>,
}

/// The state of continuous backup.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ArchiveStatus {
    /// Where the archive is stored.
    pub url: String,
    /// The age of the latest state that can be restored; null if there has been none since the node started.
    pub lag_ms: Option<u64>,
    /// When the newest snapshot was taken, Unix ms.
    pub snapshot_ms: Option<u64>,
    /// Tables that the archive lacks because of their placements.
    pub left_out: Vec<String>,
    /// Why the last attempt failed; null if it succeeded.
    pub error: Option<String>,
}
