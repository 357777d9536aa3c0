//! The list of erased keys beside backups and in archives. A restore of an older backup leaves these keys out.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use lc_api::erasures::ErasureList;

use crate::Error;
use crate::archive::store::Store;
use crate::client::endpoint::NodeEndpoint;
use crate::client::http::segment;
use crate::output::shown::printable;

/// The route that returns a node's list.
pub const ROUTE: &str = "/v1/erased-keys";
/// The list in a directory of backups.
pub const FILE: &str = "erasures.json";

/// Reads a list that `erase export` has printed.
pub fn read_file(path: &Path) -> Result<ErasureList, Error> {
    let text = lc_env::read_text(path).map_err(Error::system(format!("read {}", path.display())))?;
    parse(text.as_bytes(), &path.display().to_string())
}

fn parse(bytes: &[u8], place: &str) -> Result<ErasureList, Error> {
    let invalid = |error| Error::Usage(format!("{place} is not a list of erased keys ({error}); export it again"));
    serde_json::from_slice(bytes).map_err(invalid)
}

/// The object is plain JSON: a restore needs the lists of all nodes, but has the keys of only one region.
async fn read_object(store: &Store, key: &str) -> Result<ErasureList, Error> {
    let bytes = store.get(key).await?;
    bytes.map_or(Ok(ErasureList::default()), |bytes| parse(&bytes, &format!("{}/{key}", store.url())))
}

/// The list in a directory of backups; empty if it has none.
pub fn read(directory: &Path) -> Result<ErasureList, Error> {
    let path = directory.join(FILE);
    match path.try_exists().map_err(Error::system(format!("read {}", path.display())))? {
        true => read_file(&path),
        false => Ok(ErasureList::default()),
    }
}

/// Adds a node's list to that of a directory of backups.
pub async fn update(node: &NodeEndpoint, directory: &Path) -> Result<(), Error> {
    add(node.ask("GET", ROUTE, None, &[]).await?.parse()?, directory)
}

/// The part of a node's list that the backups of a region need.
pub async fn for_region(node: &NodeEndpoint, region: &str) -> Result<ErasureList, Error> {
    let mut list: ErasureList = match node.ask("GET", &format!("{ROUTE}?for={}", segment(region)), None, &[]).await {
        // Release 7458f05 has one list for all regions.
        Err(error) if error.has_code("invalid_request") => node.ask("GET", ROUTE, None, &[]).await?.parse()?,
        answer => answer?.parse()?,
    };
    let not_stored = std::mem::take(&mut list.not_stored).join(", ");
    if !not_stored.is_empty() {
        let (region, tables) = (printable(region), printable(&not_stored));
        eprintln!(
            "warning: the backups of {region} do not get the erased keys of {tables}, which this node does not store; \
             run `lightcone erase export --backups` at a node in {region}"
        );
    }
    Ok(list)
}

/// Adds to the list of a directory of backups.
pub fn add(new: ErasureList, directory: &Path) -> Result<(), Error> {
    let failed = || Error::system(format!("write {}", directory.join(FILE).display()));
    // Without the lock, one of two concurrent commands would lose its erasure.
    let lock = File::open(directory).and_then(|file| file.lock().map(|()| file)).map_err(failed())?;
    let old = read(directory)?;
    let mut list = old.clone();
    list.merge(new);
    if list == old {
        return Ok(());
    }
    let replace = || -> io::Result<()> {
        let draft = directory.join(format!("{FILE}.new"));
        let mut file = File::create(&draft)?;
        file.write_all(&serde_json::to_vec(&list)?)?;
        file.sync_all()?;
        fs::rename(draft, directory.join(FILE))?;
        lock.sync_all()
    };
    replace().map_err(failed())
}

/// The lists of all nodes in an archive, of the cluster with this folder and of others with its name: a restored
/// cluster has a new folder, and its erasures apply to the old one too.
pub async fn read_archive(store: &Store, cluster_folder: &str) -> Result<ErasureList, Error> {
    let name = |folder: &str| folder.split('.').next().map(str::to_owned);
    let mut list = ErasureList::default();
    for folder in store.folders("").await?.iter().filter(|folder| name(folder) == name(cluster_folder)) {
        for node in store.objects(&format!("{folder}/erasures"), "").await? {
            list.merge(read_object(store, &format!("{folder}/erasures/{node}")).await?);
        }
    }
    Ok(list)
}

/// Adds to one node's list in an archive.
pub async fn update_archive(
    store: &Store,
    cluster_folder: &str,
    node: impl Display,
    new: ErasureList,
) -> Result<(), Error> {
    let key = format!("{cluster_folder}/erasures/{node}");
    let old = read_object(store, &key).await?;
    let mut list = old.clone();
    list.merge(new);
    if list == old {
        return Ok(());
    }
    store.put(&key, lc_api::to_json(&list).to_string().into_bytes()).await
}
