//! Finds the directories of backups and the archives that `--backups` stands for.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::list;
use crate::Error;
use crate::archive::listing::{MARKER, Timeline};
use crate::archive::store::Store;
use crate::client::endpoint::NodeEndpoint;
use crate::commands::backup::manifest::{Backup, MANIFEST, names, number};
use crate::output::shown::printable;
use crate::server::config::ArchiveConfig;

/// A directory of backups or an archive. A restore from there reads its list of erased keys.
pub struct Place {
    /// Its path or URL.
    pub name: String,
    /// What it had when the command began.
    pub content: Content,
}

/// The backups in a place.
pub enum Content {
    /// In the order in which they were made.
    Backups(Vec<Backup>),
    /// An archive with its timelines.
    Archive(Store, Vec<Timeline>),
}

/// The places at or below `at`. If they have backups of several clusters, only those of `cluster` count.
pub async fn find(at: &str, access: &ArchiveConfig, cluster: Option<&str>) -> Result<Vec<Place>, Error> {
    let refused = |why: &str| Error::Usage(format!("--backups {at}: {why}"));
    let mut places = Vec::new();
    match Path::new(at) {
        _ if at.contains("://") && access.access.key.is_none() && !access.access.uses_environment => {
            return Err(refused("a bucket needs credentials; pass --config FILE with an [archive] section"));
        }
        _ if at.contains("://") => places.push(open_archive(at, access).await?),
        path if !path.is_dir() => return Err(refused("there is no such directory")),
        path if path.join(MANIFEST).exists() => return Err(refused("this is one backup; pass the directory above it")),
        path => {
            for name in directories(path, &mut BTreeSet::new())? {
                let is_archive = Path::new(&name).join(MARKER).exists();
                places.push(if is_archive { open_archive(&name, access).await? } else { open_backups(&name)? });
            }
        }
    }
    // A restored cluster may have another name than its backups.
    let clusters: BTreeSet<String> = places.iter().flat_map(Place::sources).map(|(name, _)| name.to_owned()).collect();
    if clusters.len() > 1 {
        let several = || refused("it has the backups of several clusters; pass the place of this cluster's backups");
        let own = cluster.filter(|name| clusters.contains(*name)).ok_or_else(several)?;
        let others: Vec<&str> = clusters.iter().map(String::as_str).filter(|name| *name != own).collect();
        eprintln!("warning: {at} also has backups of {}, which are not examined", printable(&others.join(", ")));
        places.retain_mut(|place| place.keep_cluster(own));
    }
    Ok(places)
}

impl Place {
    /// A directory that has no backups.
    pub fn empty(name: &str) -> Place {
        Place { name: name.to_owned(), content: Content::Backups(Vec::new()) }
    }

    /// The cluster and the region of each backup or timeline.
    pub fn sources(&self) -> BTreeSet<(&str, &str)> {
        match &self.content {
            Content::Backups(all) => all.iter().map(|it| (&*it.manifest.cluster, &*it.manifest.region)).collect(),
            Content::Archive(_, timelines) => timelines.iter().map(|it| (cluster_of(it), &*it.region)).collect(),
        }
    }

    /// Adds the node's erased keys to the list here, as far as the regions of these backups may have had them.
    pub async fn update_list(&self, node: &NodeEndpoint) -> Result<(), Error> {
        match &self.content {
            Content::Backups(all) if all.is_empty() => list::update(node, Path::new(&self.name)).await?,
            Content::Backups(_) => {
                for (_, region) in self.sources() {
                    list::add(list::for_region(node, region).await?, Path::new(&self.name))?;
                }
            }
            Content::Archive(store, timelines) => {
                let sources: BTreeSet<(&str, &str)> = timelines.iter().map(|it| (&*it.cluster, &*it.region)).collect();
                for (folder, region) in sources {
                    let erased = list::for_region(node, region).await?;
                    list::update_archive(store, folder, OPERATOR, erased).await?;
                }
            }
        }
        Ok(())
    }

    /// Forgets the backups of other clusters. Returns whether any are left.
    fn keep_cluster(&mut self, cluster: &str) -> bool {
        match &mut self.content {
            Content::Backups(all) => all.retain(|backup| backup.manifest.cluster == cluster),
            Content::Archive(_, timelines) => timelines.retain(|timeline| cluster_of(timeline) == cluster),
        }
        !self.sources().is_empty()
    }
}

fn cluster_of(timeline: &Timeline) -> &str {
    timeline.cluster.split('.').next().unwrap_or_default()
}

/// The archives, and the directories that have backups, at or below `path`. `seen` ends loops of symbolic links.
fn directories(path: &Path, seen: &mut BTreeSet<PathBuf>) -> Result<Vec<String>, Error> {
    let real = path.canonicalize().map_err(|error| Error::Usage(format!("--backups {}: {error}", path.display())))?;
    if !seen.insert(real) {
        return Ok(Vec::new());
    }
    if path.join(MARKER).exists() {
        return Ok(vec![path.display().to_string()]);
    }
    let mut below = names(path)?;
    below.retain(|name| name != "lost+found" && path.join(name).is_dir());
    below.sort();
    let (backups, others): (Vec<_>, Vec<_>) = below.iter().partition(|name| path.join(name).join(MANIFEST).exists());
    let mut found: Vec<String> = backups.first().map(|_| path.display().to_string()).into_iter().collect();
    for name in others {
        found.extend(directories(&path.join(name), seen)?);
    }
    Ok(found)
}

fn open_backups(name: &str) -> Result<Place, Error> {
    let directory = Path::new(name);
    let mut below = names(directory)?;
    below.retain(|name| directory.join(name).join(MANIFEST).exists());
    below.sort_by_key(|name| (number(name), name.clone()));
    let backups = below.iter().map(|name| Backup::open(&directory.join(name))).collect::<Result<_, _>>()?;
    Ok(Place { name: name.to_owned(), content: Content::Backups(backups) })
}

async fn open_archive(url: &str, access: &ArchiveConfig) -> Result<Place, Error> {
    let (store, timelines) = crate::commands::archive::open(Some(url), access, Vec::new()).await?;
    Ok(Place { name: url.to_owned(), content: Content::Archive(store, timelines) })
}

/// Stands for the command in the name of an archive's list. No node has this id.
const OPERATOR: u16 = 0;
