//! Keeps the archive's list of erased keys current.

use lc_node::Node;

use super::refused;
use crate::Error;
use crate::archive::listing::Timeline;
use crate::commands::erase::list;
use crate::server::config::ArchiveTarget;

/// The state of the node's lists at the last upload.
#[derive(Default)]
pub struct Erasures(Vec<(String, u64)>);

impl Erasures {
    /// Uploads the node's list if it has changed.
    pub async fn upload(&mut self, node: &Node, target: &ArchiveTarget, timeline: &Timeline) -> Result<(), Error> {
        let lists = node.erasure_lists(&target.location).map_err(refused)?;
        if lists != self.0 {
            let list = node.erased_keys(&target.location).await.map_err(refused)?;
            // Node ids repeat between shards, and two writers of one object could undo each other's additions.
            let shard = timeline.shard.map(|folder| format!(".shard-{}", folder.number)).unwrap_or_default();
            list::update_archive(&target.store, &timeline.cluster, format!("{}{shard}", timeline.node), list).await?;
            self.0 = lists;
        }
        Ok(())
    }
}
