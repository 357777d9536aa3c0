//! Finds the backups that still contain erased keys. The nodes do not know where their backups are.

use std::path::Path;

use lc_api::erasures::{Erasure, ErasureList};
use serde::Serialize;

use super::list;
use crate::Error;
use crate::archive::listing::{self, MARKER};
use crate::commands::backup::chain_keys;
use crate::commands::backup::manifest::{Backup, names, number};
use crate::server::config::ArchiveConfig;

/// What one directory of backups or one archive has of an erasure.
#[derive(Serialize)]
pub struct Remains {
    place: String,
    /// Whether a restore from there leaves the keys out.
    is_listed: bool,
    /// The backups and timelines that began before the purge ended, and can still be read.
    readable: Vec<String>,
}

/// Whether a place is an archive, and not a directory of backups.
pub fn is_archive(place: &str) -> bool {
    place.contains("://") || Path::new(place).join(MARKER).exists()
}

/// Looks at each place.
pub async fn find(erasure: &Erasure, places: &[String], keys: Option<&Path>) -> Result<Vec<Remains>, Error> {
    let purged_ms = erasure.ended_ms.filter(|_| erasure.state == "purged").unwrap_or(u64::MAX);
    let mut found = Vec::new();
    for place in places {
        let (list, readable) = match is_archive(place) {
            true => in_archive(place, purged_ms).await?,
            false => (list::read(Path::new(place))?, in_directory(Path::new(place), keys, purged_ms)?),
        };
        let is_listed = list.erased.iter().any(|keys| keys.id == erasure.id);
        found.push(Remains { place: place.clone(), is_listed, readable });
    }
    Ok(found)
}

/// An increment is as old as the full backup that it builds on.
fn in_directory(directory: &Path, keys: Option<&Path>, purged_ms: u64) -> Result<Vec<String>, Error> {
    let mut names: Vec<String> = names(directory)?.into_iter().filter(|name| number(name).is_some()).collect();
    names.sort_by_key(|name| number(name));
    let mut readable = Vec::new();
    for name in names {
        let manifest = Backup::open(&directory.join(&name))?.manifest;
        if manifest.key.is_some_and(|key| key.is_retired(&chain_keys::directory(keys, directory))) {
            continue;
        }
        if manifest.made_ms <= purged_ms || manifest.parent.is_some_and(|parent| readable.contains(&parent.name)) {
            readable.push(name);
        }
    }
    Ok(readable)
}

async fn in_archive(url: &str, purged_ms: u64) -> Result<(ErasureList, Vec<String>), Error> {
    let (store, timelines) = crate::commands::archive::open(Some(url), &ArchiveConfig::default(), Vec::new()).await?;
    let mut list = ErasureList::default();
    for cluster in timelines.iter().map(|timeline| &timeline.cluster).collect::<std::collections::BTreeSet<_>>() {
        list.merge(list::read_archive(&store, cluster).await?);
    }
    let older = listing::restorable(&store, &timelines).await?.into_iter().filter(|it| it.start_ms() <= purged_ms);
    Ok((list, older.map(|found| found.timeline.key("")).collect()))
}

/// One or two lines for each place.
pub fn text(remains: &[Remains]) -> String {
    let lines = |Remains { place, is_listed, readable }: &Remains| match (readable.join(", "), is_listed) {
        (older, _) if older.is_empty() => format!("{place}: no readable backup contains the keys\n"),
        (older, true) => format!("{place}: pending, still readable: {older}; restores leave the keys out\n"),
        (older, false) => format!(
            "{place}: pending, still readable: {older}; a restore would bring the keys back, because the list there \
             lacks this erasure; run `lightcone erase export --backups DIR`\n"
        ),
    };
    match remains {
        [] => "backups were not checked; pass --backups DIR\n".to_owned(),
        _ => remains.iter().map(lines).collect(),
    }
}
