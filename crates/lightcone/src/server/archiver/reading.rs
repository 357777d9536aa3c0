//! Reads one SQL database from the node's own archive, for `RESTORE`.

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use lc_backup::Replay;
use lc_env::encryption::Keys;
use lc_keys::{Keyring, Secret};
use lc_node::archive::State;
use lc_node::{Node, Shard};
use lc_pg_server::{Archive, Archived};
use lc_policy::sql_table;

use super::{Archiver, refused};
use crate::Error;
use crate::archive::listing::{self, Timeline};
use crate::archive::periods::covered_periods;
use crate::commands::erase::list;
use crate::commands::restore::from_archive::Selection;
use crate::commands::restore::timeline_choice::Wanted;
use crate::output::utc::utc;

/// The folder in the data directory that has the records of running restores.
const FOLDER: &str = "restoring";
/// After this time, an upload knows that it has the earlier writes of all reachable nodes.
const SETTLING_MS: u64 = 1000;
/// More than the interval between the uploads of an idle node.
const RECENT_MS: u64 = 15_000;
const UPLOAD_TIMEOUT_MS: u64 = 10_000;
const POLL: Duration = Duration::from_millis(50);

/// Removes what a crash has left. Its keys were only in memory.
pub fn remove_files(node: &Node) {
    _ = std::fs::remove_dir_all(folder(node));
}

fn folder(node: &Node) -> PathBuf {
    node.config().data_dir.join(FOLDER)
}

impl Archive for Archiver {
    fn read<'a>(
        &'a self,
        database: &'a str,
        time_ms: u64,
    ) -> Pin<Box<dyn Future<Output = Result<Archived, String>> + 'a>> {
        Box::pin(async move { self.read_database(database, time_ms).await.map_err(|error| error.to_string()) })
    }
}

impl Archiver {
    async fn read_database(&self, database: &str, time_ms: u64) -> Result<Archived, Error> {
        self.await_upload(time_ms).await;
        let (store, location) = (&self.target.store, &self.target.location);
        let (state, timelines) =
            (self.node.archive_state(location).map_err(refused)?, listing::timelines(store).await?);
        let (cluster, shard) = self.locate(&state, &timelines, database, time_ms).await?;
        let (region, before_ms) = (&self.node.config().region, Some(time_ms));
        let wanted = Wanted { cluster: Some(&cluster), region, timeline: None, is_planned: false, shard, before_ms };
        let selection = Selection::make(store.clone(), &timelines, &wanted, None).await?;
        let create = |parent| std::fs::create_dir_all(&parent).and_then(|()| tempfile::tempdir_in(parent));
        let files = create(folder(&self.node)).map_err(Error::system("create a folder for the restore"))?;
        let keys: Arc<dyn Keys> = Arc::new(Keyring::new(Secret::random()));
        let (source, records) =
            (selection.source(), lc_node::create_store(&files.path().join("records"), Some(&keys))?);
        let mut replay = Replay::new(records, &source, &selection.definitions.tables)?;
        replay.restoring.keep_only(format!("{}:", sql_table(database)).into_bytes());
        tracing::info!(database, timeline = selection.timeline.key(""), "reading the archive for RESTORE");
        let is_complete = selection.fill(&mut replay, None).await? >= before_ms;
        // The archive lacks the last moments.
        let mut erasures = list::read_archive(store, &cluster).await?;
        erasures.merge(self.node.erased_keys(region).await.map_err(refused)?);
        let now = self.node.archive_state(location).map_err(refused)?.definitions();
        let Selection { definitions, mut latest, .. } = selection;
        latest.advance_databases(&now.tables, &now.setup);
        Ok(Archived { replay, source, definitions, latest, erasures, is_complete, files: Box::new(files) })
    }

    /// Waits until the archive has a recent time, unless uploads fail.
    async fn await_upload(&self, time_ms: u64) {
        let (settled_ms, now_ms) = (time_ms + SETTLING_MS, self.node.right_ms());
        if settled_ms + RECENT_MS + self.target.interval_ms < now_ms {
            return;
        }
        {
            let mut progress = self.progress.lock();
            progress.awaited_ms = progress.awaited_ms.max(Some(settled_ms));
        }
        let deadline_ms = now_ms + UPLOAD_TIMEOUT_MS + self.target.interval_ms;
        while self.progress.lock().awaited_ms.is_some() && self.node.right_ms() < deadline_ms {
            tokio::time::sleep(POLL).await;
        }
    }

    /// The cluster's folder and the shard that had the database. A restored cluster also reads its predecessors' folders.
    async fn locate(
        &self,
        state: &State,
        timelines: &[Timeline],
        database: &str,
        time_ms: u64,
    ) -> Result<(String, Shard), Error> {
        let earlier = state.definitions().provenance.map(|it| it.clusters).unwrap_or_default();
        let (region, mut known) = (&self.node.config().region, Vec::new());
        for id in [&state.cluster_id].into_iter().chain(earlier.iter().filter(|id| **id != state.cluster_id)) {
            let is_own =
                |it: &&Timeline| it.region == *region && it.cluster.rsplit_once('.').is_some_and(|it| it.1 == id);
            let own = Vec::from_iter(timelines.iter().filter(is_own).cloned());
            let found = listing::restorable(&self.target.store, &own).await?;
            let shards = found
                .iter()
                .filter(|it| it.includes(time_ms))
                .map(|it| (it, it.shard_at(Some(time_ms)).unwrap_or_else(Shard::whole)));
            let owners = shards.filter(|(_, shard)| lc_backup::is_in_shard(shard, database));
            if let Some((it, shard)) = owners.max_by_key(|(it, _)| (it.timeline.shard, it.last.until_ms)) {
                return Ok((it.timeline.cluster.clone(), shard));
            }
            known.extend(covered_periods(&found));
        }
        let ranges = Vec::from_iter(known.iter().map(|it| format!("{} to {}", utc(it.start_ms), utc(it.end_ms))));
        let ranges = if ranges.is_empty() { "no time yet".to_owned() } else { ranges.join(", ") };
        Err(Error::Usage(format!("{} UTC is outside the archive of {region}, which covers {ranges}", utc(time_ms))))
    }
}
