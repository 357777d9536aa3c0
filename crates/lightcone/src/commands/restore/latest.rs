//! Finds the latest users and tables of a cluster among its backups, or in its archive.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use lc_backup::{Definitions, Latest};
use lc_catalogue::{Access, Provenance};
use lc_keys::Provider;

use super::timeline_choice::Choice;
use crate::Error;
use crate::archive::listing::Timeline;
use crate::archive::store::Store;
use crate::cli::RestoreOptions;
use crate::commands::backup::manifest::{Backup, names, number};
use crate::commands::backup::options::RollBack;
use crate::commands::backup::{chain_keys, shards, users};

/// The backups and archives that may have later users and restrictions, but cannot be read. Each has its cause.
pub type Unreadable = Vec<String>;

/// The state in the newest readable backup beside `restored`, whose users are `access`. The backups of shards count too.
pub async fn of_backups(
    restored: &Backup,
    access: &Access,
    (keys, providers): (Option<&Path>, &[Provider]),
    unreadable: &mut Unreadable,
) -> Result<Latest, Error> {
    let provenance = restored.manifest.provenance.clone().unwrap_or_default();
    let setup = restored.manifest.setup.clone().unwrap_or_default();
    let (tables, access) = (restored.manifest.table_list()?, access.clone());
    let mut later = later_backups(restored, unreadable)?;
    let mut latest = Latest { tables, access, setup, provenance, is_after_records: !later.is_empty() };
    for Backup { manifest, .. } in &later {
        if let Some(setup) = &manifest.setup {
            latest.advance_databases(&manifest.table_list()?, setup);
        }
    }
    let edition = |backup: &Backup| backup.manifest.provenance.as_ref().map(|it| it.edition);
    later.retain(|backup| edition(backup).is_none() || edition(backup) > edition(restored));
    later.sort_by_key(edition);
    for backup in later.into_iter().rev() {
        let unlocked = chain_keys::unlock(&backup, &chain_keys::directory(keys, &backup.dir), providers).await;
        match unlocked.and_then(|keys| users::read(&backup, keys.as_ref())) {
            Ok(access) => {
                let (tables, setup) = (backup.manifest.table_list()?, backup.manifest.setup.unwrap_or_default());
                latest.advance(&tables, access, setup, backup.manifest.provenance.as_ref());
                break;
            }
            Err(error) => unreadable.push(format!("{}: {error}", backup.dir.display())),
        }
    }
    Ok(latest)
}

/// The later backups of the same cluster, or of one that was restored from it, oldest first.
fn later_backups(restored: &Backup, unreadable: &mut Unreadable) -> Result<Vec<Backup>, Error> {
    let Some(parent) = restored.dir.parent().filter(|_| number(&restored.name()).is_some()) else {
        return Ok(Vec::new());
    };
    let (own_directory, parent) = (parent, shards::cluster_directory(parent));
    let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
    let (own, mut later) = (&restored.manifest, Vec::new());
    let is_later = |other: &Backup| match (&own.provenance, &other.manifest.provenance) {
        (Some(earlier), Some(later)) => {
            let is_other_shard = own.shard.is_some() && own.shard != other.manifest.shard;
            let is_related = earlier.clusters.first().is_some_and(|id| later.clusters.contains(id))
                || is_other_shard && later.edition.generation == earlier.edition.generation;
            is_related && (later.edition > earlier.edition || other.manifest.made_ms > own.made_ms)
        }
        _ => other.manifest.cluster == own.cluster && other.manifest.made_ms > own.made_ms,
    };
    for directory in shards::directories(&parent.display().to_string()).into_iter().map(PathBuf::from) {
        for name in names(&directory)?.into_iter().filter(|name| number(name).is_some()) {
            match Backup::open(&directory.join(&name)) {
                Ok(backup) => later.extend(Some(backup).filter(is_later)),
                Err(_) if directory == own_directory && number(&name) < number(&restored.name()) => {}
                Err(error) => unreadable.push(format!("{}: {error}", directory.join(&name).display())),
            }
        }
    }
    later.sort_by_key(|backup| backup.manifest.made_ms);
    Ok(later)
}

/// The latest definitions of the chosen timeline's shard. A primary that was cut off may never have learned of its
/// failover, so the archives of all its nodes are consulted. Replica ids repeat between shards.
pub async fn of_shard(
    store: &Store,
    timelines: &[Timeline],
    choice: &Choice,
    unreadable: &mut Unreadable,
) -> Result<Option<Definitions>, Error> {
    let own = &choice.found.timeline;
    let is_of_shard = |other: &&Timeline| {
        let is_own_node = (&other.region, other.node) == (&own.region, own.node);
        (&other.cluster, &other.shard) == (&own.cluster, &own.shard) && (is_own_node || !choice.is_folder_shared)
    };
    newest(store, timelines.iter().filter(is_of_shard).collect(), &own.region, unreadable).await
}

/// The state in `definitions`, unless another shard or a successor of the cluster has archived a later one. A successor
/// was restored from the cluster after its end, unlike a copy for tests.
pub async fn of_archive(
    store: &Store,
    timelines: &[Timeline],
    choice: &Choice,
    definitions: Definitions,
    is_after_records: bool,
    unreadable: &mut Unreadable,
) -> Latest {
    let own = &choice.found.timeline;
    let (name, id) = own.cluster.rsplit_once('.').unwrap_or_default();
    let of_folder = || Provenance { clusters: vec![id.to_owned()], ..Provenance::default() };
    let provenance = definitions.provenance.unwrap_or_else(of_folder);
    let mut latest = Latest {
        tables: definitions.tables,
        access: definitions.access,
        setup: definitions.setup,
        provenance,
        is_after_records,
    };
    let began_later = |cluster: &str| {
        let mut its_timelines = timelines.iter().filter(|it| it.cluster == cluster);
        cluster.starts_with(&format!("{name}.")) && its_timelines.all(|it| it.began_ms > choice.cluster_until_ms)
    };
    let mut folders = BTreeMap::<String, Vec<&Timeline>>::new();
    for timeline in timelines.iter().filter(|it| it.cluster == own.cluster || began_later(&it.cluster)) {
        folders.entry(timeline.shard_folder()).or_default().push(timeline);
    }
    if folders.len() == 1 {
        return latest;
    }
    let mut states = Vec::new();
    for (folder, timelines) in folders {
        let is_own_cluster = timelines[0].cluster == own.cluster;
        let is_related = |it: &Provenance| is_own_cluster || it.clusters.iter().any(|other| other == id);
        let state = async {
            let end_ms = end_of(store, &timelines).await?;
            Ok::<_, Error>((end_ms, newest(store, timelines.clone(), &own.region, unreadable).await?))
        };
        match state.await {
            Ok((end_ms, Some(found))) if found.provenance.as_ref().is_some_and(is_related) => {
                states.push((end_ms, found))
            }
            Ok(_) => {}
            Err(error) => unreadable.push(format!("{folder}: {error}")),
        }
    }
    states.sort_by_key(|(end_ms, _)| *end_ms);
    for (_, found) in states {
        latest.advance_databases(&found.tables, &found.setup);
        if found.provenance.as_ref().is_some_and(|it| it.edition > latest.provenance.edition) {
            latest.advance(&found.tables, found.access, found.setup, found.provenance.as_ref());
        }
    }
    latest
}

/// When the last of these timelines ends, Unix ms.
async fn end_of(store: &Store, timelines: &[&Timeline]) -> Result<u64, Error> {
    let mut end_ms = 0;
    for timeline in timelines {
        end_ms = end_ms.max(timeline.restorable(store).await?.map_or(timeline.began_ms, |it| it.end_ms()));
    }
    Ok(end_ms)
}

/// The newest definitions in timelines of one catalogue. Another region's archive may be encrypted with a key that this
/// region lacks, and is then left out.
async fn newest(
    store: &Store,
    timelines: Vec<&Timeline>,
    region: &str,
    unreadable: &mut Unreadable,
) -> Result<Option<Definitions>, Error> {
    let mut latest = Vec::new();
    for timeline in timelines {
        latest.extend(timeline.catalogue_version(store).await?.map(|version| (version, timeline)));
    }
    latest.sort_by_key(|(version, timeline)| (*version, timeline.region == region));
    for (version, timeline) in latest.into_iter().rev() {
        match store.read(&timeline.tables_key(version)).await {
            Err(error @ Error::Key(_)) if timeline.region != region => unreadable.push(format!(
                "the archive of {}: {error}; pass its key with --key-config if you have it",
                timeline.region
            )),
            read => return Ok(Some(read?.0)),
        }
    }
    Ok(None)
}

/// Refuses a restore that could bring back a revoked right or lift a restriction, unless `options` accept that.
pub fn check_readable(mut unreadable: Unreadable, options: &RestoreOptions) -> Result<(), Error> {
    let rolls_back = [RollBack::Users, RollBack::Restrictions].iter().all(|it| options.roll_back.contains(it));
    if unreadable.is_empty() || options.ignore_unreadable || rolls_back {
        return Ok(());
    }
    unreadable.sort();
    unreadable.dedup();
    Err(Error::Usage(format!(
        "nothing was restored, because these may have later users, restrictions or failovers, and cannot be read:\n  {}\n\
         To go on without them, add --ignore-unreadable, and then repeat the latest revocations and restrictions",
        unreadable.join("\n  ")
    )))
}
