//! The backup of a cluster with shards: one chain of backups for each shard, in the subdirectory `shard-N`.

use std::path::Path;

use lc_api::shards::Shards;
use lc_node::Shard;

use super::manifest::{Manifest, names};
use super::take_next;
use crate::Error;
use crate::cli::BackupOptions;
use crate::client::endpoint::NodeEndpoint;
use crate::output::shown::printable;
use crate::output::terminal;

/// Backs up the cluster, or its shards one after another.
pub(super) async fn take_all(mut options: BackupOptions) -> Result<(), Error> {
    let (node, only) = (NodeEndpoint::open(&options.endpoint)?, options.endpoint.shard);
    let shards = shards_of(&node, only).await?;
    if shards.is_empty() {
        return terminal::print(&take_next(&options).await?);
    }
    let (to, keys, mut results) = (options.to.clone(), options.keys.clone(), Vec::new());
    for shard in &shards {
        let name = format!("{PREFIX}{}", shard.number);
        (options.to, options.keys) = (to.join(&name), keys.as_ref().map(|keys| keys.join(&name)));
        (options.endpoint.shard, options.of_shard) = (Some(shard.number), Some(shard.clone()));
        let result = take_next(&options).await?;
        if options.endpoint.json {
            results.push(result.trim_end().to_owned());
        } else {
            terminal::print(&format!("shard {}, slots {}: {result}", shard.number, shard.slots))?;
        }
    }
    if shards_of(&node, only).await? != shards {
        return Err(Error::Asked("slots have moved during the backup, so some may be missing; repeat it".to_owned()));
    }
    if options.endpoint.json { terminal::print(&format!("{{\"shards\":[{}]}}\n", results.join(","))) } else { Ok(()) }
}

/// All shards, or the one that is named. Empty unless the cluster has several.
async fn shards_of(node: &NodeEndpoint, only: Option<u16>) -> Result<Vec<Shard>, Error> {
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
