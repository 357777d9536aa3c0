//! Why a node does not start, or cannot carry out an operator's request.

/// An error at start or from an operator's request.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file about remote regions cannot be read.
    #[error("cannot read the file {file} in the data directory: {why}")]
    RemoteFile {
        /// Its name.
        file: &'static str,
        /// The problem.
        why: String,
    },
    /// The data directory cannot be used.
    #[error("data directory {directory}: {source}")]
    DataDirectory {
        /// Path of the directory.
        directory: String,
        /// The cause.
        source: lc_env::Error,
    },
    /// The member does not open.
    #[error(transparent)]
    Member(#[from] lc_member::Error),
    /// The record store does not open.
    #[error("record store: {0}")]
    Store(#[from] lc_store::Error),
    /// Links do not start.
    #[error("links: {0}")]
    Links(#[from] lc_net::Error),
    /// The control plane's group does not start.
    #[error("control plane: {0}")]
    Group(lc_raft::Error),
    /// The log of the control plane's group is corrupt, and this node has no other copy of it.
    #[error(
        "control plane: {0}. Move the data directory away, start with an empty one, and reinitialize the node \
         with `lightcone region reinitialize-node`; in a single-region cluster, restore a backup"
    )]
    CorruptGroup(lc_raft::Error),
    /// A file of the data directory cannot be read or written.
    #[error("data directory: {0}")]
    Disk(#[from] lc_env::Error),
    /// The file `instance` cannot be parsed.
    #[error("data directory: the file 'instance' contains {0:?}, not 16 hexadecimal digits")]
    Instance(String),
    /// The data directory cannot be converted to an encrypted one.
    #[error("encryption: {0}")]
    Encryption(String),
    /// The records in a bucket cannot be opened.
    #[error("bucket: {0}")]
    Bucket(String),
    /// A backup cannot be restored to a data directory.
    #[error("restore: {0}")]
    Restore(String),
    /// The configuration founds a shard that does not own the node's records.
    #[error(
        "shard.slots = \"{slots}\": the data directory has keys in other slots. Split an existing cluster with \
         `lightcone shard split`; after a restore, use the slots in the backup's manifest"
    )]
    ForeignKeys {
        /// The configured slots.
        slots: crate::SlotSet,
    },
    /// Link shaping was requested on a node that does not allow it.
    #[error("network emulation is available only in a dev cluster (emulation_allowed = true)")]
    NoEmulation,
    /// A node that the configuration does not name.
    #[error("node {0} is not among the configured peers")]
    UnknownPeer(u16),
}

impl From<lc_backup::Error> for Error {
    fn from(error: lc_backup::Error) -> Error {
        match error {
            lc_backup::Error::Records(error) => Error::Member(error),
            error => Error::Restore(error.to_string()),
        }
    }
}

impl From<lc_raft::Error> for Error {
    fn from(error: lc_raft::Error) -> Error {
        use lc_journal::Error::{Corrupt, Gap};
        match error {
            lc_raft::Error::Journal(Corrupt { .. } | Gap { .. }) => Error::CorruptGroup(error),
            _ => Error::Group(error),
        }
    }
}
