//! The lists of erased keys outside the records: exported for restores, and imported by a restored node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_api::erasures::ErasureList;
use lc_backup::erasures::{exported, imported};
use lc_catalogue::ErasureChange;
use lc_core::Level;
use lc_db::Reply;
use lc_db::erasure::ErasedKeys;
use lc_env::{Random, RealRandom};
use lc_policy::erasure_list_key;

use super::RETRY;
use crate::Node;
use crate::admin::Refusal;

/// The file in which a restore leaves the erasures that it has applied. It stays until the backups are merged.
pub(crate) const RESTORED_ERASURES: &str = "restored-erasures";

impl Node {
    /// The tables with erased keys whose lists may be stored in the region `location`, because it stores the table or
    /// did so earlier. Each comes with a number that grows with its list.
    pub fn erasure_lists(&self, location: &str) -> Result<Vec<(String, u64)>, Refusal> {
        let (tables, catalogue) = (self.tables(), self.control_plane.catalogue());
        self.own_lists(|table| {
            tables.may_hold(location, &erasure_list_key(table)) || catalogue.has_stored(location, table)
        })
    }

    /// The hashes of the erased keys in [`Node::erasure_lists`]. Safe to cancel.
    pub async fn erased_keys(&self, location: &str) -> Result<ErasureList, Refusal> {
        self.read_lists(self.erasure_lists(location)?).await
    }

    /// The hashes of the erased keys that any backup of a region may have. Safe to cancel.
    pub async fn erased_keys_for_backups(&self, region: &str) -> Result<ErasureList, Refusal> {
        let catalogue = self.control_plane.catalogue();
        let lists = self.own_lists(|table| !catalogue.has_never_stored(region, table))?;
        let tables = self.tables();
        let elsewhere =
            tables.restricted().iter().filter(|it| it.is_held_in(region) && !it.is_held_in(&self.config.region));
        let not_stored = elsewhere.map(|table| table.name.clone()).collect();
        Ok(ErasureList { not_stored, ..self.read_lists(lists).await? })
    }

    /// The content of [`RESTORED_ERASURES`], if that file exists.
    fn restored_erasures(&self) -> Option<Result<Vec<ErasedKeys>, String>> {
        let bytes = std::fs::read(self.config.data_dir.join(RESTORED_ERASURES)).ok()?;
        Some(serde_json::from_slice(&bytes).map_err(|error| error.to_string()).and_then(|list| imported(&list)))
    }

    fn own_lists(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<(String, u64)>, Refusal> {
        let catalogue = self.control_plane.catalogue();
        let mut lists =
            self.read_records(|member| member.erasure_lists(catalogue.table_names())).map_err(Refusal::unavailable)?;
        let tables = self.tables();
        lists.retain(|(table, _)| is_wanted(table) && tables.may_hold(&self.config.region, &erasure_list_key(table)));
        Ok(lists)
    }

    async fn read_lists(&self, lists: Vec<(String, u64)>) -> Result<ErasureList, Refusal> {
        let mut erased = Vec::new();
        for (table, _) in lists {
            let (mut found, mut next) = (BTreeMap::new(), Some(0));
            while let Some(cursor) = next {
                let page = self.read_list_page(&table, cursor, &mut found);
                next = page.map_err(Refusal::unavailable)?;
                tokio::task::yield_now().await;
            }
            erased.extend(found.values().filter(|keys| !keys.hashes.is_empty()).map(exported));
        }
        Ok(ErasureList { erased, ..ErasureList::default() })
    }

    /// [`ErasedKeys::read_page`] on this node's records.
    pub(super) fn read_list_page(
        &self,
        table: &str,
        cursor: u32,
        found: &mut BTreeMap<u64, ErasedKeys>,
    ) -> Result<Option<u32>, lc_db::Error> {
        let mut next = None;
        let (outcome, _) = self.read_records(|member| {
            member.read(self.wall_ms(), 0, &[], &mut |view| {
                next = ErasedKeys::read_page(view, table, cursor, found)?;
                Ok(Reply::OK)
            })
        });
        outcome.map(|_| next)
    }
}

/// Adds the erasures that a restore has applied to the tables' lists, as finished. Later backups then carry them, and
/// a key that is written again survives the next restore.
pub(super) async fn import_restored(node: Arc<Node>) {
    let path = node.config.data_dir.join(RESTORED_ERASURES);
    let Some(lists) = node.restored_erasures() else { return };
    let mut lists = match lists {
        Ok(lists) => lists,
        Err(error) => return tracing::error!(error, file = RESTORED_ERASURES, "cannot read the restored erasures"),
    };
    let tables: BTreeSet<String> = lists.iter().map(|keys| keys.table.clone()).collect();
    while let Some(keys) = lists.last() {
        let me = node.config.node_id;
        let import =
            |keys: &ErasedKeys, txn: &mut lc_db::Txn<'_>| keys.add_to_list(txn).and(keys.mark_deleted(txn, me));
        let is_elsewhere = !node.control_plane.restored.is_pending()
            && !node.tables().may_hold(&node.config.region, &erasure_list_key(&keys.table));
        if is_elsewhere || node.change_erasure_lists(std::slice::from_ref(keys), import).await.is_ok() {
            lists.pop();
        } else {
            tokio::time::sleep(RETRY / 20).await;
        }
    }
    // The catalogue does not know the tables that were dropped before the restore.
    index_lists(&node, &tables).await;
    let id = RealRandom.u64();
    while let Err(why) = purge_merged(&node, id).await {
        tracing::debug!(why, "cannot purge the merged backups yet");
        tokio::time::sleep(RETRY / 4).await;
    }
    if let Err(error) = std::fs::remove_file(&path) {
        tracing::warn!(%error, file = RESTORED_ERASURES, "cannot remove a file that is no longer needed");
    }
}

/// One backup may have keys that were erased before another. The merge deletes them, but leaves them in the files, so
/// this starts an erasure without keys. The error says what it waits for.
async fn purge_merged(node: &Node, id: u64) -> Result<(), String> {
    if node.control_plane.restored.is_pending() {
        return Err("the catalogue has not accepted the backup".to_owned());
    }
    let applied = node.member.read().backup_moment().vector;
    match node.control_plane.catalogue().has_merged_backups(&applied) {
        None => return Ok(()),
        Some(false) => return Err("this node lacks writes of another backup".to_owned()),
        Some(true) => {}
    }
    let own = node.own_lists(|_| true).map_err(|refusal| refusal.text)?;
    let tables: BTreeSet<String> = own.into_iter().map(|(table, _)| table).collect();
    if tables.is_empty() {
        return Ok(());
    }
    let requested_ms = node.right_ms();
    let empty = |table: &String| ErasedKeys { id, table: table.clone(), requested_ms, ..ErasedKeys::default() };
    let lists: Vec<ErasedKeys> = tables.iter().map(empty).collect();
    // A node that has applied this write has merged the backups too.
    node.change_erasure_lists(&lists, ErasedKeys::add_to_list).await?;
    let last = node.member.read().last_dot();
    let begin = ErasureChange::Begin { id, tables, keys: 0, listed: (last.replica.0, last.seq), purge_now: true };
    node.change_erasures(begin).await.map_err(|refusal| refusal.text)
}

/// Adds the lists that were written before level 14 to the index of lists.
pub(super) async fn index_older_lists(node: Arc<Node>) {
    index_lists(&node, &BTreeSet::new()).await;
}

/// Waits for level 14, and indexes the lists of the catalogue's tables and of `others`.
async fn index_lists(node: &Node, others: &BTreeSet<String>) {
    loop {
        if node.tables().level() >= Level::LIFECYCLE
            && let Ok(lists) = unindexed_lists(node, others)
            && (lists.is_empty() || node.change_erasure_lists(&lists, ErasedKeys::add_to_index).await.is_ok())
        {
            return;
        }
        tokio::time::sleep(RETRY / 4).await;
    }
}

fn unindexed_lists(node: &Node, others: &BTreeSet<String>) -> Result<Vec<ErasedKeys>, lc_db::Error> {
    let catalogue = node.control_plane.catalogue();
    let tables: Vec<&str> = catalogue.table_names().chain(others.iter().map(String::as_str)).collect();
    let unindexed = node.read_records(|member| member.unindexed_lists(&tables))?;
    Ok(unindexed.into_iter().map(|table| ErasedKeys { table, ..ErasedKeys::default() }).collect())
}
