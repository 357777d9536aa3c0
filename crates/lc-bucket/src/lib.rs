//! A node's records in S3-compatible object storage, through SlateDB.
//!
//! In:    a prefix in a bucket, the node's identity, its data directory.
//! Out:   an `lc_store::Store`, or the reason why this node must not use the prefix.
//! Never: what a row means; the journal; where credentials come from.
//! Proof: the unit tests of ownership.rs and engine.rs; tests/bucket, on SeaweedFS.
//! Start: [`open`], then ownership.rs and engine.rs.
//!
//! docs/internals/object-storage.md gives the reasons for the design.

mod background;
mod deletion;
mod encryption;
#[cfg(feature = "slatedb")]
mod engine;
mod lease;
mod ownership;
mod probe;
mod restore;

use std::path::PathBuf;
use std::sync::Arc;

use lc_env::Disk;
use lc_store::Store;
use object_store::ObjectStore;
use object_store::path::Path;

use background::Background;
pub use deletion::{Deletion, Sharing};
pub use encryption::{Encryption, KeyUsage, Unlock};
pub use ownership::{CLAIM_FILE, Identity, is_encrypted};
pub use probe::warn_if_versioned;
pub use restore::Restore;

/// Whether this program was built with support for buckets.
pub const IS_SUPPORTED: bool = cfg!(feature = "slatedb");

/// The location of a node's records.
#[derive(Clone)]
pub struct Bucket {
    /// The client of the bucket.
    pub client: Arc<dyn ObjectStore>,
    /// The bucket's name.
    pub name: String,
    /// The prefix that belongs to this node alone.
    pub prefix: Path,
    /// The prefix of another node of the region, whose records a new data directory starts with.
    pub clone_from: Option<Path>,
    /// The limit of the cache on the local disk; 0 turns it off.
    pub disk_cache_bytes: u64,
    /// Set if the node is encrypted.
    pub encryption: Option<Arc<Encryption>>,
}

impl Bucket {
    /// The location, for messages.
    pub fn url(&self) -> String {
        format!("s3://{}/{}", self.name, self.prefix)
    }
}

/// Leaves out the client, which has the credentials.
impl std::fmt::Debug for Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Bucket").field("url", &self.url()).finish_non_exhaustive()
    }
}

/// How a node opens its prefix.
#[derive(Clone, Debug)]
pub struct Options {
    /// The node.
    pub identity: Identity,
    /// The operator has declared that the data directory has no other copy.
    pub only_copy: bool,
    /// Whether the data directory has no records yet, so that [`Bucket::clone_from`] applies.
    pub is_new: bool,
    /// Set by [`Restore`] while the prefix is incomplete.
    pub is_restore: bool,
    /// The directory of the disk cache.
    pub cache_dir: PathBuf,
    /// The memory for blocks, indexes, filters and fetched ranges together.
    pub memory_bytes: usize,
}

/// Why a prefix cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The service did not answer, or has a problem of its own.
    #[error("{0}")]
    Unavailable(String),
    /// Another attempt would fail too.
    #[error("{0}")]
    Refused(String),
}

impl From<object_store::Error> for Error {
    fn from(error: object_store::Error) -> Error {
        use object_store::Error::{PermissionDenied, Unauthenticated};
        let cause = cause(&error);
        match error {
            PermissionDenied { .. } | Unauthenticated { .. } => {
                Error::Refused(format!("access was denied; check the credentials in [bucket]: {cause}"))
            }
            _ if cause.contains("NoSuchBucket") => Error::Refused("the bucket does not exist; create it".to_owned()),
            _ => Error::Unavailable(format!("a request failed: {cause}")),
        }
    }
}

impl From<lc_env::Error> for Error {
    fn from(error: lc_env::Error) -> Error {
        Error::Refused(format!("data directory: {error}"))
    }
}

/// Checks the bucket, takes ownership of the prefix, and opens the records in it. Blocks the thread.
pub fn open(bucket: &Bucket, options: &Options, disk: Arc<dyn Disk>) -> Result<Arc<dyn Store>, Error> {
    if !IS_SUPPORTED {
        return Err(Error::Refused(UNSUPPORTED.to_owned()));
    }
    let background = Arc::new(Background::start()?);
    let (claimed, claimant, directory) = (bucket.clone(), options.clone(), disk.clone());
    background.wait(async move { ownership::claim_with_retries(&claimed, &claimant, directory.as_ref()).await })?;
    engine::open(bucket, options, disk, background)
}

/// Deletes a prefix that [`open`] has just cloned and that the node cannot use. Blocks the thread.
pub fn discard_clone(bucket: &Bucket, disk: &dyn Disk) -> Result<(), Error> {
    Background::start()?.wait(engine::delete_prefix(bucket.clone()))?;
    Ok(disk.remove(CLAIM_FILE)?)
}

#[cfg(not(feature = "slatedb"))]
mod engine {
    use super::{Arc, Background, Bucket, Disk, Error, Options, Sharing, Store, UNSUPPORTED};

    pub(crate) fn open(_: &Bucket, _: &Options, _: Arc<dyn Disk>, _: Arc<Background>) -> Result<Arc<dyn Store>, Error> {
        Err(Error::Refused(UNSUPPORTED.to_owned()))
    }

    pub(crate) async fn sharing(_: &Bucket) -> Result<Sharing, Error> {
        Err(Error::Refused(UNSUPPORTED.to_owned()))
    }

    pub(crate) async fn delete_prefix(_: Bucket) -> Result<(), Error> {
        Err(Error::Refused(UNSUPPORTED.to_owned()))
    }
}

/// The innermost cause, on one line. The outer ones only say that a request failed.
fn cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string().split_whitespace().collect::<Vec<_>>().join(" ").chars().take(CAUSE_CHARS_MAX).collect()
}

/// The message of a program without [`IS_SUPPORTED`].
pub const UNSUPPORTED: &str =
    "this program was built without support for buckets; install a package, or build it with `--features bucket`";
/// A server's error can be a whole web page.
const CAUSE_CHARS_MAX: usize = 400;
