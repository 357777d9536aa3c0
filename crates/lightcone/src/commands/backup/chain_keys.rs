//! The keys of backups, in a directory apart from their data: `CHAIN/BACKUP.key`. A chain is a full backup and its
//! increments. Destroying a chain's keys makes every copy of its backups unreadable.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use lc_api::keys::BackupKey;
use lc_env::{Clock, Random, RealClock, RealRandom};
use lc_keys::{Keyring, Provider, Secret, WrappedKey};
use serde::{Deserialize, Serialize};

use super::manifest::{Backup, MANIFEST, Manifest, names};
use crate::Error;
use crate::cli::BackupOptions;
use crate::client::endpoint::NodeEndpoint;
use crate::commands::keys::unwrap_with;

/// The file of one backup's key.
#[derive(Serialize, Deserialize)]
struct StoredKey {
    format: u32,
    cluster: String,
    region: String,
    /// When the backup began, Unix ms.
    started_ms: u64,
    /// The key, if the node has a region key.
    wrapped: Option<WrappedKey>,
    /// Otherwise the key itself, in hexadecimal.
    key: Option<String>,
}

/// The key of a backup that is being taken.
pub struct NewKey {
    secret: Secret,
    wrapped: Option<WrappedKey>,
    directory: PathBuf,
    started_ms: u64,
}

/// Where a manifest's key is.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyName {
    /// The chain's folder in the directory of keys.
    pub chain: String,
    /// The file in that folder.
    pub file: String,
}

/// A chain whose keys exist.
#[derive(Clone, Debug, Serialize)]
pub struct Chain {
    /// The name of its folder.
    pub id: String,
    /// The cluster that was backed up.
    pub cluster: String,
    /// The region that was backed up.
    pub region: String,
    /// When its full backup began, Unix ms.
    pub started_ms: u64,
    /// When its last backup began, Unix ms.
    pub last_ms: u64,
    /// The number of its backups.
    pub backups: usize,
}

/// The directory of keys: the given one, or else `keys` beside the backups. `backups` may also be a single backup.
pub fn directory(given: Option<&Path>, backups: &Path) -> PathBuf {
    let beside = if backups.join(MANIFEST).exists() { "../keys" } else { "keys" };
    given.map_or_else(|| backups.join(beside), Path::to_owned)
}

impl NewKey {
    /// Gets a key from an encrypted node, or creates one if `--keys` is given; otherwise `None`.
    pub async fn create(endpoint: &NodeEndpoint, options: &BackupOptions) -> Result<Option<NewKey>, Error> {
        let (secret, wrapped) = match endpoint.ask_if_found("POST", "/v1/keys/backup").await? {
            Some(body) => {
                let BackupKey { key, wrapped } = body.parse()?;
                let parsed = Secret::from_hex(&key).zip(serde_json::from_value::<WrappedKey>(wrapped).ok());
                let (secret, wrapped) = parsed.ok_or_else(|| super::broken("the backup's key cannot be parsed"))?;
                (secret, Some(wrapped))
            }
            None if options.keys.is_some() => (Secret::random(), None),
            None => return Ok(None),
        };
        let directory = directory(options.keys.as_deref(), &options.to);
        // Created now, so that a wrong path is reported before the download.
        create_private(&directory).map_err(Error::system(format!("create {}", directory.display())))?;
        Ok(Some(NewKey { secret, wrapped, directory, started_ms: RealClock::default().wall_ms() }))
    }

    /// Encrypts the data files.
    pub fn keyring(&self) -> Keyring {
        Keyring::new(self.secret.clone())
    }

    /// Stores the key durably, in the chain of `parent` or in a new one, and records that in the manifest.
    pub fn store(&self, parent: Option<&Backup>, manifest: &mut Manifest) -> Result<(), Error> {
        let (started_ms, suffix) = (self.started_ms, RealRandom.u64() as u32);
        let continued = parent.filter(|_| manifest.parent.is_some()).and_then(|parent| parent.manifest.key.as_ref());
        let chain =
            continued.map_or_else(|| format!("{}-{started_ms}-{suffix:08x}", manifest.region), |it| it.chain.clone());
        let name = KeyName { chain, file: format!("{started_ms}-{suffix:08x}.key") };
        let stored = StoredKey {
            format: FORMAT,
            cluster: manifest.cluster.clone(),
            region: manifest.region.clone(),
            started_ms,
            wrapped: self.wrapped.clone(),
            key: self.wrapped.is_none().then(|| self.secret.to_hex()),
        };
        let (folder, path) = (self.directory.join(&name.chain), name.path(&self.directory));
        let write = || -> io::Result<()> {
            if folder.join(RETIRED).exists() {
                return Err(io::Error::other("the chain was retired meanwhile; take a full backup"));
            }
            create_private(&folder)?;
            let draft = path.with_extension("draft");
            let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&draft)?;
            file.write_all(&serde_json::to_vec_pretty(&stored)?)?;
            file.sync_all()?;
            fs::rename(draft, &path)?;
            File::open(&folder)?.sync_all()?;
            File::open(&self.directory)?.sync_all()
        };
        write().map_err(Error::system(format!("write {}", path.display())))?;
        (manifest.format, manifest.key) = (super::manifest::FORMAT_ENCRYPTED, Some(name));
        Ok(())
    }
}

impl KeyName {
    /// Whether this directory records that the key was destroyed. A key that is only absent may be elsewhere.
    pub fn is_retired(&self, directory: &Path) -> bool {
        directory.join(&self.chain).join(RETIRED).exists() && !self.path(directory).exists()
    }

    fn path(&self, directory: &Path) -> PathBuf {
        directory.join(&self.chain).join(&self.file)
    }
}

/// The reason for a full backup if an increment with this key cannot follow `parent`.
pub fn why_not_after(parent: &Backup, key: Option<&NewKey>) -> Result<Option<&'static str>, Error> {
    match (&parent.manifest.key, key) {
        (None, None) => Ok(None),
        (None, Some(_)) => Ok(Some("the last backup is not encrypted")),
        (Some(_), None) => Err(Error::Usage(format!("{} is encrypted; pass its --keys", parent.dir.display()))),
        (Some(name), Some(key)) if name.path(&key.directory).exists() => Ok(None),
        (Some(_), Some(_)) => Ok(Some("the last backup's key was retired, or is in another directory")),
    }
}

/// The key of a backup; `None` if it is not encrypted. The future is safe to drop.
pub async fn unlock(backup: &Backup, directory: &Path, providers: &[Provider]) -> Result<Option<Keyring>, Error> {
    let Some(name) = &backup.manifest.key else { return Ok(None) };
    let path = name.path(directory);
    if !path.exists() {
        return Err(Error::Usage(format!(
            "{} cannot be decrypted: its key {} does not exist; either its chain was retired, or --keys must name \
             another directory",
            backup.dir.display(),
            path.display()
        )));
    }
    let stored = read(&path)?;
    let secret = match &stored.wrapped {
        Some(wrapped) => Some(unwrap_with(providers, wrapped).await?),
        None => stored.key.as_deref().and_then(Secret::from_hex),
    };
    secret.map(|secret| Some(Keyring::new(secret))).ok_or_else(|| corrupt(&path))
}

/// The chains that have keys in a directory, oldest first.
pub fn list(directory: &Path) -> Result<Vec<Chain>, Error> {
    let mut chains = Vec::new();
    for id in names(directory)?.into_iter().filter(|id| directory.join(id).is_dir()) {
        let files = names(&directory.join(&id))?.into_iter().filter(|file| file.ends_with(".key"));
        let keys = files.map(|file| read(&directory.join(&id).join(file))).collect::<Result<Vec<_>, _>>()?;
        let Some(first) = keys.iter().min_by_key(|key| key.started_ms) else { continue };
        let last_ms = keys.iter().map(|key| key.started_ms).max().unwrap_or_default();
        let (cluster, region) = (first.cluster.clone(), first.region.clone());
        chains.push(Chain { id, cluster, region, started_ms: first.started_ms, last_ms, backups: keys.len() });
    }
    chains.sort_by_key(|chain| chain.started_ms);
    Ok(chains)
}

/// Removes and overwrites a chain's keys, newest first, so that an interrupted call leaves a shorter chain.
pub fn destroy(directory: &Path, chain: &Chain) -> Result<(), Error> {
    let folder = directory.join(&chain.id);
    let mut files = names(&folder)?;
    files.retain(|file| file.ends_with(".key") || file.ends_with(".draft"));
    files.sort();
    let destroy_all = || -> io::Result<()> {
        File::create(folder.join(RETIRED))?;
        for path in files.iter().rev().map(|file| folder.join(file)) {
            let mut file = OpenOptions::new().write(true).open(&path)?;
            fs::remove_file(&path)?;
            let zeros = vec![0; file.metadata()?.len() as usize];
            file.write_all(&zeros)?;
            file.sync_all()?;
        }
        File::open(&folder)?.sync_all()
    };
    destroy_all().map_err(Error::system(format!("destroy the keys in {}", folder.display())))
}

fn read(path: &Path) -> Result<StoredKey, Error> {
    let bytes = fs::read(path).map_err(Error::system(format!("read {}", path.display())))?;
    serde_json::from_slice::<StoredKey>(&bytes).ok().filter(|key| key.format == FORMAT).ok_or_else(|| corrupt(path))
}

fn corrupt(path: &Path) -> Error {
    Error::Usage(format!("{} is corrupt, or is not a backup key that this release can read", path.display()))
}

fn create_private(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

const FORMAT: u32 = 1;
/// An empty file in the folder of a retired chain.
const RETIRED: &str = "retired";
