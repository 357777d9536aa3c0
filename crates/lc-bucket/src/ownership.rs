//! Ties a prefix to one data directory.
//!
//! The records name a position in one journal, and opening them fences their previous writer. So no other directory may
//! open them, not even a copy. Each start stores a new random token in the directory, and then in the object `owner`.

use std::time::Duration;

use futures_util::TryStreamExt;
use lc_env::{Disk, Random, RealRandom};
use object_store::path::Path;
use object_store::{ObjectStoreExt, PutMode, UpdateVersion};
use serde::{Deserialize, Serialize};

use crate::deletion::delete_all_but;
use crate::encryption::{KEYS, load_keys, publish_keys};
use crate::{Bucket, Error, Options, probe};

/// The node and the data directory that use a prefix.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster's name.
    pub cluster: String,
    /// The node's region.
    pub region: String,
    /// The node's id.
    pub node_id: u16,
    /// The number of the data directory. A copy of its files gets another one. 0 until a restored node starts.
    pub directory: u64,
}

/// The object `owner`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Owner {
    format: u32,
    pub identity: Identity,
    token: u64,
    #[serde(default)]
    pub encrypted: bool,
    /// Set while a restore fills the prefix.
    #[serde(default)]
    pub incomplete: bool,
}

/// The file [`CLAIM_FILE`].
#[derive(Serialize, Deserialize)]
struct Claim {
    url: String,
    /// The token that the prefix is known to have had; `None` until the first start has stored one.
    token: Option<u64>,
    /// The token that a start may have stored since.
    next: Option<u64>,
    #[serde(default)]
    encrypted: bool,
}

/// Whether a data directory has its records in an encrypted prefix. [`crate::open`] reports an unreadable file.
pub fn is_encrypted(data_dir: &std::path::Path) -> bool {
    let file = std::fs::read(data_dir.join(CLAIM_FILE)).unwrap_or_default();
    serde_json::from_slice::<Claim>(&file).is_ok_and(|claim| claim.encrypted)
}

impl Claim {
    fn read(disk: &dyn Disk) -> Result<Option<Claim>, Error> {
        if !disk.list()?.iter().any(|name| name == CLAIM_FILE) {
            return Ok(None);
        }
        let invalid =
            |error| Error::Refused(format!("the file `{CLAIM_FILE}` in the data directory is invalid: {error}"));
        serde_json::from_slice(&disk.read(CLAIM_FILE)?).map(Some).map_err(invalid)
    }

    fn write(&self, disk: &dyn Disk) -> Result<(), Error> {
        Ok(disk.write_atomic(CLAIM_FILE, json(self).as_bytes())?)
    }
}

/// Like [`claim`], but outlasts a short outage.
pub(crate) async fn claim_with_retries(bucket: &Bucket, options: &Options, disk: &dyn Disk) -> Result<(), Error> {
    for _ in 1..ATTEMPTS {
        match claim(bucket, options, disk).await {
            Err(Error::Unavailable(why)) => {
                tracing::warn!(url = bucket.url(), why, "cannot open the bucket; will retry")
            }
            outcome => return outcome,
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
    claim(bucket, options, disk).await
}

/// Makes this data directory the owner of the prefix. A refusal changes neither of them.
async fn claim(bucket: &Bucket, options: &Options, disk: &dyn Disk) -> Result<(), Error> {
    let (claim, owner) = (Claim::read(disk)?, read_owner(bucket, &bucket.prefix).await?);
    match &owner {
        Some((owner, _)) => check_owner(owner, claim.as_ref(), options)?,
        None => check_unused(bucket, claim.as_ref().filter(|_| !options.is_restore)).await?,
    }
    if let Some(source) = bucket.clone_from.as_ref().filter(|_| options.is_new) {
        check_source(bucket, source, &options.identity).await?;
    }
    probe::check(bucket.client.as_ref(), &bucket.prefix).await?;
    let (url, next) = (bucket.url(), RealRandom.u64());
    let (encrypted, incomplete) = (bucket.encryption.is_some(), options.is_restore);
    Claim { url: url.clone(), token: owner.as_ref().map(|(owner, _)| owner.token), next: Some(next), encrypted }
        .write(disk)?;
    let mode = owner.map_or(PutMode::Create, |(_, version)| PutMode::Update(version));
    // Release 7458f05 can still open an ordinary prefix.
    let format = if encrypted || incomplete { FORMAT } else { 1 };
    let owner = json(&Owner { format, identity: options.identity.clone(), token: next, encrypted, incomplete });
    let written = probe::put(bucket.client.as_ref(), &bucket.prefix.clone().join(OWNER_OBJECT), &owner, mode).await?;
    // The other writer may be a repetition of this request, which the next attempt finds out.
    let written = written.ok_or_else(|| Error::Unavailable("another process is opening the prefix".to_owned()))?;
    probe::warn_if_versioned(&url, &written);
    Claim { url, token: Some(next), next: None, encrypted }.write(disk)?;
    match (incomplete, encrypted) {
        (true, _) => delete_all_but(bucket, OWNER_OBJECT).await,
        (false, true) => publish_keys(bucket, disk.read(KEYS)?).await,
        (false, false) => Ok(()),
    }
}

/// Deletes the records of a failed restore and then its claim, unless another attempt has taken the prefix.
pub(crate) async fn clear_incomplete(bucket: &Bucket, disk: &dyn Disk) -> Result<(), Error> {
    match Claim::read(disk)?.zip(read_owner(bucket, &bucket.prefix).await?) {
        Some((claim, (owner, _))) if owner.incomplete && claim.token == Some(owner.token) => {
            delete_all_but(bucket, OWNER_OBJECT).await?;
            Ok(disk.remove(CLAIM_FILE)?)
        }
        _ => Ok(()),
    }
}

pub(crate) async fn read_owner(bucket: &Bucket, prefix: &Path) -> Result<Option<(Owner, UpdateVersion)>, Error> {
    let found = match bucket.client.get(&prefix.clone().join(OWNER_OBJECT)).await {
        Err(object_store::Error::NotFound { .. }) => return Ok(None),
        found => found?,
    };
    let version = UpdateVersion { e_tag: found.meta.e_tag.clone(), version: found.meta.version.clone() };
    let owner = serde_json::from_slice::<Owner>(&found.bytes().await?)
        .ok()
        .filter(|owner| (1..=FORMAT).contains(&owner.format));
    let unknown =
        || Error::Refused(format!("{prefix}/{OWNER_OBJECT} was written by a later release or another program"));
    Ok(Some((owner.ok_or_else(unknown)?, version)))
}

fn check_owner(owner: &Owner, claim: Option<&Claim>, options: &Options) -> Result<(), Error> {
    let (theirs, ours) = (&owner.identity, &options.identity);
    let is_same_node = theirs.cluster == ours.cluster && theirs.node_id == ours.node_id;
    if owner.incomplete && options.is_restore && is_same_node && theirs.region == ours.region {
        return Ok(());
    }
    if owner.incomplete && (claim.is_none() || options.is_restore) {
        return Err(Error::Refused(format!(
            "a restore of node {} of cluster {:?} into this prefix has not finished. Repeat it, or delete the prefix \
             with `lightcone bucket delete`",
            theirs.node_id, theirs.cluster
        )));
    }
    let Some(claim) = claim.filter(|_| is_same_node) else {
        return Err(Error::Refused(format!(
            "the prefix is in use by node {} of cluster {:?} in {}, with another data directory. Give this node an \
             empty prefix; to start with the records of that node, set bucket.clone_from",
            theirs.node_id, theirs.cluster, theirs.region
        )));
    };
    if ![claim.token, claim.next].contains(&Some(owner.token)) {
        return Err(Error::Refused(
            "this data directory is an outdated copy: another copy has opened the prefix since. Start that copy, or \
             replace the node with an empty data directory and a new prefix"
                .to_owned(),
        ));
    }
    if ![0, ours.directory].contains(&theirs.directory) && !options.only_copy {
        return Err(Error::Refused(
            "this data directory is a copy of the one that owns the prefix. If the original will never run again, \
             start the node once with `lightcone server --only-copy`"
                .to_owned(),
        ));
    }
    Ok(())
}

async fn check_unused(bucket: &Bucket, claim: Option<&Claim>) -> Result<(), Error> {
    let mut objects = bucket.client.list(Some(&bucket.prefix));
    while let Some(object) = objects.try_next().await? {
        if !probe::is_leftover(&object.location) {
            let why = format!("the prefix is in use: it contains {}. Give this node an empty prefix", object.location);
            return Err(Error::Refused(why));
        }
    }
    claim.filter(|claim| claim.token.is_some()).map_or(Ok(()), |claim| {
        Err(Error::Refused(format!(
            "the prefix is empty, but this data directory has stored its records in {}. Correct bucket.url; if the \
             objects are lost, replace the node or restore a backup",
            claim.url
        )))
    })
}

/// Only a node of the same region has exactly the tables that this node needs and may have.
async fn check_source(bucket: &Bucket, source: &Path, ours: &Identity) -> Result<(), Error> {
    let refused = |why: String| Error::Refused(format!("cannot clone s3://{}/{source}: {why}", bucket.name));
    let owner = read_owner(bucket, source).await?.filter(|(owner, _)| !owner.incomplete);
    let (owner, _) = owner.ok_or_else(|| refused("it has no records".to_owned()))?;
    let theirs = owner.identity;
    if (&theirs.cluster, &theirs.region) != (&ours.cluster, &ours.region) {
        return Err(refused(format!(
            "it belongs to region {} of cluster {:?}, and this node to region {} of cluster {:?}",
            theirs.region, theirs.cluster, ours.region, ours.cluster
        )));
    }
    match (owner.encrypted, &bucket.encryption) {
        (true, _) => load_keys(bucket, source).await.map(drop),
        (false, Some(_)) => Err(refused("it is not encrypted; remove bucket.clone_from".to_owned())),
        (false, None) => Ok(()),
    }
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("strings and numbers can be serialized") + "\n"
}

/// The file that marks a data directory whose records are in a bucket.
pub const CLAIM_FILE: &str = "bucket";
pub(crate) const OWNER_OBJECT: &str = "owner";
const FORMAT: u32 = 2;
pub(crate) const ATTEMPTS: u32 = 8;
const RETRY_AFTER: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_env::{Disk, MemoryDisk};
    use object_store::ObjectStoreExt;
    use object_store::memory::InMemory;

    use super::{Bucket, CLAIM_FILE, Claim, Identity, Options, claim};

    fn bucket() -> Bucket {
        let (client, name) = (Arc::new(InMemory::new()), "b".to_owned());
        Bucket { client, name, prefix: "one".into(), clone_from: None, disk_cache_bytes: 0, encryption: None }
    }

    fn options(directory: u64) -> Options {
        let identity = Identity { cluster: "shop".to_owned(), region: "oslo".to_owned(), node_id: 1, directory };
        Options {
            identity,
            only_copy: false,
            is_new: true,
            is_restore: false,
            cache_dir: "cache".into(),
            memory_bytes: 0,
        }
    }

    async fn refusal(bucket: &Bucket, options: &Options, disk: &MemoryDisk) -> String {
        claim(bucket, options, disk).await.expect_err("refused").to_string()
    }

    #[tokio::test]
    async fn only_the_latest_copy_of_a_data_directory_opens_its_prefix() {
        let (bucket, original, copy) = (bucket(), MemoryDisk::new(), MemoryDisk::new());
        claim(&bucket, &options(1), &original).await.unwrap();
        assert!(refusal(&bucket, &options(2), &copy).await.contains("in use by node 1"));
        copy.write_atomic(CLAIM_FILE, &original.read(CLAIM_FILE).unwrap()).unwrap();
        assert!(refusal(&bucket, &options(2), &copy).await.contains("--only-copy"));
        claim(&bucket, &Options { only_copy: true, ..options(2) }, &copy).await.unwrap();
        claim(&bucket, &options(2), &copy).await.unwrap();
        assert!(refusal(&bucket, &Options { only_copy: true, ..options(1) }, &original).await.contains("outdated"));
    }

    #[tokio::test]
    async fn a_start_may_crash_before_or_after_it_has_written_the_owner() {
        let (bucket, disk) = (bucket(), MemoryDisk::new());
        Claim { url: bucket.url(), token: None, next: Some(7), encrypted: false }.write(&disk).unwrap();
        claim(&bucket, &options(1), &disk).await.unwrap();
        for has_written in [false, true] {
            let stored = Claim::read(&disk).unwrap().unwrap().token;
            let (token, next) = if has_written { (Some(7), stored) } else { (stored, Some(7)) };
            Claim { url: bucket.url(), token, next, encrypted: false }.write(&disk).unwrap();
            claim(&bucket, &options(1), &disk).await.unwrap();
        }
    }

    #[tokio::test]
    async fn foreign_objects_lost_objects_and_foreign_sources_are_refused() {
        let (bucket, disk, new) = (bucket(), MemoryDisk::new(), MemoryDisk::new());
        claim(&bucket, &options(1), &disk).await.unwrap();
        let other = Bucket { prefix: "two".into(), clone_from: Some("one".into()), ..bucket };
        assert!(refusal(&other, &options(1), &disk).await.contains("stored its records in s3://b/one"));
        let mut abroad = options(2);
        abroad.identity.region = "lima".to_owned();
        assert!(refusal(&other, &abroad, &new).await.contains("belongs to region oslo"));
        other.client.put(&"two/photo".into(), "x".into()).await.unwrap();
        assert!(refusal(&other, &options(2), &new).await.contains("contains two/photo"));
        assert!(new.list().unwrap().is_empty());
    }
}
