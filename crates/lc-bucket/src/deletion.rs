//! Deletes the prefix of a node that will never run again, and releases the objects that it shares with its sources.

use futures_util::TryStreamExt;
use object_store::ObjectStoreExt;

use crate::encryption::{KEYS, load_keys};
use crate::ownership::{OWNER_OBJECT, read_owner};
use crate::{Bucket, Error, Identity, engine, lease, probe};

/// A prefix that contains one node's records and nothing else.
#[derive(Debug)]
pub struct Deletion {
    bucket: Bucket,
    /// Set after an interrupted deletion or restore: the object that says so. The manifests may be unreadable then.
    marker: Option<&'static str>,
    /// The node; `None` if an interrupted deletion has removed its name.
    pub owner: Option<Identity>,
    /// The prefixes that it shares objects with.
    pub sharing: Sharing,
}

/// The relations that cloning has created between a prefix and others.
#[derive(Debug, Default)]
pub struct Sharing {
    /// The prefixes that keep objects for this one.
    pub sources: Vec<String>,
    /// The number of prefixes for which this one keeps objects.
    pub clones: usize,
}

impl Deletion {
    /// Reads a prefix, and changes nothing. Safe to cancel.
    pub async fn prepare(mut bucket: Bucket) -> Result<Deletion, Error> {
        let listed = bucket.client.list_with_delimiter(Some(&bucket.prefix)).await?;
        let owner = read_owner(&bucket, &bucket.prefix).await?.map(|(owner, _)| owner);
        let objects = || listed.objects.iter().map(|object| &object.location);
        let marker = objects().any(|object| object.filename() == Some(INTERRUPTED)).then_some(INTERRUPTED);
        let marker = marker.or(owner.as_ref().is_some_and(|owner| owner.incomplete).then_some(OWNER_OBJECT));
        if owner.is_none() && marker.is_none() {
            return Err(Error::Refused("it is not the prefix of a node".to_owned()));
        }
        for path in objects().chain(&listed.common_prefixes) {
            if !probe::is_leftover(path) && !path.filename().is_some_and(|name| OWN_NAMES.contains(&name)) {
                return Err(Error::Refused(format!("it contains {path}, which does not belong to the node")));
            }
        }
        // SlateDB would retry for ever with the wrong region key.
        match owner.as_ref().is_some_and(|owner| owner.encrypted) && marker.is_none() {
            true => drop(load_keys(&bucket, &bucket.prefix).await?),
            false => bucket.encryption = None,
        }
        let sharing = if marker.is_some() { Sharing::default() } else { engine::sharing(&bucket).await? };
        Ok(Deletion { bucket, marker, owner: owner.map(|owner| owner.identity), sharing })
    }

    /// Deletes the objects, also those that clones need. If it is cancelled, another deletion continues it.
    pub async fn run(self) -> Result<(), Error> {
        // SlateDB would retry for ever if the credentials may only read.
        probe::check(self.bucket.client.as_ref(), &self.bucket.prefix).await?;
        let Some(marker) = self.marker else { return engine::delete_prefix(self.bucket).await };
        delete_all_but(&self.bucket, marker).await?;
        match self.bucket.client.delete(&lease::path(&self.bucket)).await {
            Err(object_store::Error::NotFound { .. }) => {}
            deleted => deleted?,
        }
        Ok(self.bucket.client.delete(&self.bucket.prefix.clone().join(marker)).await?)
    }
}

/// Deletes the node's objects, except a restore's lease and the one with the name `kept`.
pub(crate) async fn delete_all_but(bucket: &Bucket, kept: &str) -> Result<(), Error> {
    for object in bucket.client.list(Some(&bucket.prefix)).try_collect::<Vec<_>>().await? {
        let name = object.location.prefix_match(&bucket.prefix).and_then(|mut parts| parts.next());
        let is_own = name.is_some_and(|name| name.as_ref() != kept && OWN_NAMES.contains(&name.as_ref()));
        if is_own || probe::is_leftover(&object.location) && object.location != lease::path(bucket) {
            bucket.client.delete(&object.location).await?;
        }
    }
    Ok(())
}

/// SlateDB writes this object before a deletion, and deletes it last.
const INTERRUPTED: &str = ".deleting";
/// Asks the clones of a prefix to rewrite the files that they share with it.
pub(crate) const PURGE_OBJECT: &str = "purge";
const OWN_NAMES: [&str; 9] =
    [OWNER_OBJECT, KEYS, PURGE_OBJECT, INTERRUPTED, "compacted", "compactions", "gc", "manifest", "wal"];
