//! A backup's manifest: its origin, content and requirements. It is written last, so a directory without it is no complete backup.

use std::fs;
use std::path::{Path, PathBuf};

use lc_backup::TableList;
use lc_core::Level;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::chain_keys::KeyName;
use crate::Error;

/// The file `manifest.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Manifest {
    /// Format of the backup: 1; 2 if releases of format 1 cannot read the records; 3 if it is encrypted.
    pub format: u32,
    /// Version of the program that made the backup.
    pub lightcone: String,
    /// `full` or `increment`.
    pub kind: String,
    /// The backup that an increment follows.
    pub parent: Option<Parent>,
    /// The node's cluster.
    pub cluster: String,
    /// The node's region.
    pub region: String,
    /// The node's id.
    pub node: u16,
    /// When the backup ended, Unix ms.
    pub made_ms: u64,
    /// The state before the first entry: for a full backup that of its rows, for an increment the end of its parent.
    pub begin: Value,
    /// The state after the last entry.
    pub end: Value,
    /// The catalogue's version whose placements determined which tables were here.
    pub placement_version: u64,
    /// All tables as the node has listed them, with the fields that this program does not know.
    pub tables: Value,
    /// Number of rows.
    pub rows: u64,
    /// Number of entries.
    pub entries: u64,
    /// The data files, in order.
    pub files: Vec<DataFile>,
    /// The file of users, if the cluster has any or has an audit log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users: Option<DataFile>,
    /// The services, DNS records and reports; absent if there are none, and below format level 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup: Option<lc_catalogue::Setup>,
    /// The key of an encrypted backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<KeyName>,
    /// The node's shard, if the cluster has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<lc_node::Shard>,
    /// The node's cluster; absent below format level 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provenance: Option<lc_catalogue::Provenance>,
    /// Set if all shards were backed up together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<Run>,
}

/// What the backups of all shards from one command share.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Run {
    /// When it began, Unix ms.
    pub began_ms: u64,
    /// A restore leaves out the entries from this time on, because some rely on entries that another backup lacks.
    pub before_ms: Option<u64>,
}

/// The backup that an increment follows, in the same directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parent {
    /// Name of the parent's directory.
    pub name: String,
    /// SHA-256 of the parent's manifest, hexadecimal.
    pub manifest_sha256: String,
}

/// A file of records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFile {
    /// The file's name.
    pub name: String,
    /// The file's length.
    pub bytes: u64,
    /// SHA-256 of the file, hexadecimal.
    pub sha256: String,
}

/// A complete backup on disk.
#[derive(Clone, Debug)]
pub struct Backup {
    /// The backup's directory.
    pub dir: PathBuf,
    /// The backup's manifest.
    pub manifest: Manifest,
    /// SHA-256 of the manifest, hexadecimal.
    pub sha256: String,
}

/// The format for a backup with this end.
pub fn format_of(end: &Value) -> u32 {
    let level = end["level"].as_u64().unwrap_or(0);
    if level > u64::from(Level::FIRST.0) { FORMAT_ABOVE_FIRST_LEVEL } else { FORMAT }
}

impl Manifest {
    /// Parses the tables.
    pub fn table_list(&self) -> Result<TableList, Error> {
        let invalid = |error| lc_backup::Error::Invalid(format!("invalid tables in the backup: {error}"));
        Ok(TableList::deserialize(&self.tables).map_err(invalid)?)
    }
}

impl Backup {
    /// Reads the manifest of a backup's directory.
    pub fn open(dir: &Path) -> Result<Backup, Error> {
        let path = dir.join(MANIFEST);
        let bytes = fs::read(&path).map_err(|error| {
            Error::Usage(format!(
                "{}: {error}; a backup without a manifest was interrupted and cannot be restored",
                path.display()
            ))
        })?;
        let wrong = |why: String| Error::Usage(format!("{}: {why}", path.display()));
        let value: Value = serde_json::from_slice(&bytes).map_err(|error| wrong(error.to_string()))?;
        if !value["format"].as_u64().is_some_and(|format| (1..=u64::from(FORMAT_MAX)).contains(&format)) {
            let format = &value["format"];
            return Err(wrong(format!("format {format} is not supported; this program reads up to {FORMAT_MAX}")));
        }
        let manifest = serde_json::from_value(value).map_err(|error| wrong(error.to_string()))?;
        Ok(Backup { dir: dir.to_owned(), manifest, sha256: hex(&Sha256::digest(&bytes)) })
    }

    /// Name of the backup's directory.
    pub fn name(&self) -> String {
        self.dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// This backup and all its predecessors, from the full backup on.
    pub fn chain(self) -> Result<Vec<Backup>, Error> {
        let mut chain = vec![self];
        while let Some(parent) = chain.last().and_then(|last| last.manifest.parent.clone()) {
            let last = chain.last().expect("it has a parent");
            let found = Backup::open(&last.dir.with_file_name(&parent.name))?;
            if found.sha256 != parent.manifest_sha256 || chain.len() > CHAIN_MAX {
                return Err(Error::Usage(format!(
                    "{} is based on a different {} than the one in this directory",
                    last.dir.display(),
                    parent.name
                )));
            }
            chain.push(found);
        }
        chain.reverse();
        Ok(chain)
    }
}

/// The newest complete backup in a directory of backups, or the directory itself if it is a backup.
pub fn newest(from: &Path) -> Result<Option<Backup>, Error> {
    if from.join(MANIFEST).exists() {
        return Backup::open(from).map(Some);
    }
    let last = names(from)?.into_iter().filter(|name| number(name).is_some()).max_by_key(|name| number(name));
    last.map(|name| Backup::open(&from.join(name))).transpose()
}

/// Names of the directory's entries; empty if the directory does not exist.
pub fn names(dir: &Path) -> Result<Vec<String>, Error> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(Error::system(format!("read {}", dir.display())))?,
    };
    // Fail on any unreadable entry: it could be the newest backup.
    let entries: Result<Vec<_>, _> = entries.collect();
    let entries = entries.map_err(Error::system(format!("read {}", dir.display())))?;
    Ok(entries.into_iter().filter_map(|entry| entry.file_name().into_string().ok()).collect())
}

/// The number in the name of a complete backup's directory.
pub fn number(name: &str) -> Option<u32> {
    if name.len() >= 4 { name.parse().ok() } else { None }
}

/// Lower-case hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The format that is written by default.
pub const FORMAT: u32 = 1;
/// Format 2 differs from 1 only in its number, which keeps earlier releases from restoring records that they cannot read.
const FORMAT_ABOVE_FIRST_LEVEL: u32 = 2;
/// The format of an encrypted backup.
pub const FORMAT_ENCRYPTED: u32 = 3;
const FORMAT_MAX: u32 = FORMAT_ENCRYPTED;
/// Name of the manifest's file.
pub const MANIFEST: &str = "manifest.json";
/// Longer chains are impractical, because each restore applies all of them.
const CHAIN_MAX: usize = 10_000;
