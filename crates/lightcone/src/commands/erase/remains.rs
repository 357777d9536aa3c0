//! Finds the backups that still contain erased keys. The nodes do not know where their backups are.

use std::collections::BTreeSet;
use std::path::Path;

use lc_api::erasures::{Erasure, ErasureList};
use serde::Serialize;

use super::list;
use super::places::{Content, Place};
use crate::Error;
use crate::archive::listing::{self, Timeline};
use crate::archive::store::Store;
use crate::commands::backup::chain_keys;
use crate::commands::backup::manifest::Backup;

/// What one directory of backups or one archive has of an erasure.
#[derive(Serialize)]
pub struct Remains {
    place: String,
    /// Whether a restore from there leaves the keys out.
    is_listed: bool,
    /// The backups and timelines that began before the purge ended, and can still be read.
    readable: Vec<String>,
    /// Whether the place has no backups, so that nothing was examined.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_empty: bool,
    /// Whether all its backups are of regions that have never stored the keys' tables.
    #[serde(skip)]
    is_unrelated: bool,
}

/// Looks at each place.
pub async fn find(erasure: &Erasure, places: &[Place], keys: Option<&Path>) -> Result<Vec<Remains>, Error> {
    let purged_ms = erasure.ended_ms.filter(|_| erasure.state == "purged").unwrap_or(u64::MAX);
    let may_have = |region: &str| erasure.never_in.iter().all(|other| other != region);
    let mut found = Vec::new();
    for place in places {
        let (list, readable) = match &place.content {
            Content::Archive(store, timelines) => {
                let timelines: Vec<Timeline> = timelines.iter().filter(|it| may_have(&it.region)).cloned().collect();
                in_archive(store, &timelines, purged_ms).await?
            }
            Content::Backups(backups) => {
                let (directory, backups) = (Path::new(&place.name), backups.iter());
                let backups = backups.filter(|backup| may_have(&backup.manifest.region));
                (list::read(directory)?, in_directory(backups, &chain_keys::directory(keys, directory), purged_ms))
            }
        };
        let sources = place.sources();
        found.push(Remains {
            place: place.name.clone(),
            is_listed: list.erased.iter().any(|keys| keys.id == erasure.id),
            readable,
            is_empty: sources.is_empty(),
            is_unrelated: !sources.iter().any(|(_, region)| may_have(region)),
        });
    }
    Ok(found)
}

/// An increment is as old as the full backup that it builds on.
fn in_directory<'a>(backups: impl Iterator<Item = &'a Backup>, keys: &Path, purged_ms: u64) -> Vec<String> {
    let mut readable = Vec::new();
    for backup in backups.filter(|backup| !backup.manifest.key.as_ref().is_some_and(|key| key.is_retired(keys))) {
        let has_older_parent = backup.manifest.parent.as_ref().is_some_and(|parent| readable.contains(&parent.name));
        if backup.manifest.made_ms <= purged_ms || has_older_parent {
            readable.push(backup.name());
        }
    }
    readable
}

async fn in_archive(
    store: &Store,
    timelines: &[Timeline],
    purged_ms: u64,
) -> Result<(ErasureList, Vec<String>), Error> {
    let mut list = ErasureList::default();
    for cluster in timelines.iter().map(|timeline| &timeline.cluster).collect::<BTreeSet<_>>() {
        list.merge(list::read_archive(store, cluster).await?);
    }
    let older = listing::restorable(store, timelines).await?.into_iter().filter(|it| it.start_ms() <= purged_ms);
    Ok((list, older.map(|found| found.timeline.key("")).collect()))
}

/// One line for each place. `has_keys` is false for the purge of narrowed placements, which no restore looks at.
pub fn text(remains: &[Remains], has_keys: bool) -> String {
    let line = |remains: &Remains| {
        let (place, older) = (&remains.place, remains.readable.join(", "));
        match () {
            () if remains.is_empty => format!("{place}: nothing was examined, because there are no backups\n"),
            () if remains.is_unrelated => format!("{place}: its regions have never stored these tables\n"),
            () if older.is_empty() => format!("{place}: no readable backup contains the keys\n"),
            () if !has_keys => format!("{place}: older than the purge, and still readable: {older}\n"),
            () if remains.is_listed => {
                format!("{place}: pending, still readable: {older}; restores leave the keys out\n")
            }
            () => format!(
                "{place}: pending, still readable: {older}; a restore would bring the keys back, because the list there \
                 lacks this erasure; run `lightcone erase export --backups DIR` in a region that stores the tables\n"
            ),
        }
    };
    match remains {
        [] => "backups were not checked; pass --backups DIR\n".to_owned(),
        _ => remains.iter().map(line).collect(),
    }
}
