//! The backup of a cluster with shards: one chain of backups for each shard, in the subdirectory `shard-N`.

use std::path::Path;

use lc_api::shards::Shards;
use lc_node::Shard;

use super::manifest::{Backup, Manifest, names, number};
use super::{take_next, together};
use crate::Error;
use crate::cli::BackupOptions;
use crate::client::endpoint::NodeEndpoint;
use crate::output::shown::printable;
use crate::output::terminal;

/// Backs up the cluster, or the shard that is named.
pub(super) async fn take_all(options: BackupOptions) -> Result<(), Error> {
    let (node, only) = (NodeEndpoint::open(&options.endpoint)?, options.endpoint.shard);
    let shards = shards_of(&node, only).await?;
    if shards.is_empty() {
        return terminal::print(&take_next(&options).await?);
    }
    let each: Vec<BackupOptions> = shards.iter().map(|shard| options_of(&options, shard, shards.len())).collect();
    let results = together::take_all(&node, only, &shards, &each).await?;
    if options.endpoint.json {
        let results: Vec<&str> = results.iter().map(|result| result.trim_end()).collect();
        return terminal::print(&format!("{{\"shards\":[{}]}}\n", results.join(",")));
    }
    for (shard, result) in shards.iter().zip(&results) {
        terminal::print(&format!("shard {}, slots {}: {result}", shard.number, shard.slots))?;
    }
    Ok(())
}

/// The options for one of `count` shards, which share the rate limit.
fn options_of(options: &BackupOptions, shard: &Shard, count: usize) -> BackupOptions {
    let (name, mut endpoint) = (format!("{PREFIX}{}", shard.number), options.endpoint.clone());
    endpoint.shard = Some(shard.number);
    BackupOptions {
        action: None,
        endpoint,
        region: options.region.clone(),
        to: options.to.join(&name),
        keys: options.keys.as_ref().map(|keys| keys.join(&name)),
        incremental: options.incremental,
        allow_stale: options.allow_stale,
        limit_mb_per_s: options.limit_mb_per_s.map(|limit| (limit / count as f64).max(super::options::RATE_MIN)),
        of_shard: Some(shard.clone()),
    }
}

/// All shards, or the one that is named. Empty unless the cluster has several.
pub(super) async fn shards_of(node: &NodeEndpoint, only: Option<u16>) -> Result<Vec<Shard>, Error> {
    let Some(body) = node.ask_if_found("GET", "/v1/shards").await? else { return Ok(Vec::new()) };
    let listed = body.parse::<Shards>()?.shards.into_iter();
    let mut shards: Vec<Shard> =
        listed.filter_map(|it| Some(Shard { number: it.shard, slots: it.slots.parse().ok()? })).collect();
    if shards.is_empty() || shards == [Shard::whole()] {
        return Ok(Vec::new());
    }
    let slots: usize = shards.iter().map(|shard| usize::from(shard.slots.count())).sum();
    shards.retain(|shard| only.is_none_or(|number| number == shard.number));
    match only {
        Some(number) if shards.is_empty() => Err(Error::Usage(format!("--shard {number}: there is no such shard"))),
        None if slots != usize::from(lc_core::Slot::COUNT) => {
            Err(Error::Asked("the known shards do not cover every slot once; see `lightcone shard list`".to_owned()))
        }
        _ => Ok(shards),
    }
}

/// A place of backups, followed by the subdirectories of its shards.
pub fn directories(place: &str) -> Vec<String> {
    let mut names = if place.contains("://") { Vec::new() } else { names(Path::new(place)).unwrap_or_default() };
    names.retain(|name| name.strip_prefix(PREFIX).is_some_and(|number| number.parse::<u16>().is_ok()));
    names.sort();
    let below = names.iter().map(|name| Path::new(place).join(name).display().to_string());
    [place.to_owned()].into_iter().chain(below).collect()
}

/// The directory that has the backups of all shards, given one that has a chain of backups.
pub fn cluster_directory(chain: &Path) -> &Path {
    let is_shard = chain.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX));
    chain.parent().filter(|_| is_shard).unwrap_or(chain)
}

/// Refuses a directory with the backups of several shards, even if it also has older ones from before the first split.
pub fn check_is_of_one_shard(from: &Path) -> Result<(), Error> {
    match directories(&from.display().to_string()).as_slice() {
        [_, shards @ ..] if !shards.is_empty() => Err(Error::Usage(format!(
            "{} has the backups of shards; restore each of {} to its own nodes",
            from.display(),
            printable(&shards.join(", "))
        ))),
        _ => Ok(()),
    }
}

/// Whether the other shards have no backups of the same time: this one was taken by itself, or its run was interrupted.
/// A run cannot be checked if the other shards' directories are elsewhere.
pub fn lacks_other_shards(backup: &Backup) -> bool {
    let Some(run) = backup.manifest.run else { return backup.manifest.shard.is_some() };
    let root = Path::new(".").join(cluster_directory(backup.dir.parent().unwrap_or(&backup.dir)));
    let slots_in = |chain: &Path| {
        let complete = names(chain).ok()?.into_iter().filter(|name| number(name).is_some());
        let mut all = complete.filter_map(|name| Backup::open(&chain.join(name)).ok());
        let found = all.find(|it| it.manifest.run.is_some_and(|its| its.began_ms == run.began_ms))?;
        Some(usize::from(found.manifest.shard?.slots.count()))
    };
    let chains = directories(&root.display().to_string()).split_off(1);
    let slots: usize = chains.iter().filter_map(|chain| slots_in(Path::new(chain))).sum();
    chains.len() > 1 && slots < usize::from(lc_core::Slot::COUNT)
}

/// Refuses to restore a shard's backup to a node that would claim other slots than the backup has.
pub fn check_target(manifest: &Manifest, node: &lc_node::Config) -> Result<(), Error> {
    match &manifest.shard {
        Some(shard) if node.shard.founds.as_ref() != Some(shard) => Err(Error::Usage(format!(
            "this is the backup of one shard; add a section [shard] with number = {}, slots = \"{}\" and seeds to the \
             node's configuration",
            shard.number, shard.slots
        ))),
        None if node.shard.founds.as_ref().is_some_and(|shard| *shard != Shard::whole()) => Err(Error::Usage(
            "this backup has all slots, and the node is configured as one of several shards; remove the section [shard]"
                .to_owned(),
        )),
        _ => Ok(()),
    }
}

const PREFIX: &str = "shard-";
