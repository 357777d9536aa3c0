//! The lists of erased keys outside the records: exported for restores, and imported by a restored node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use lc_api::erasures::{self as api, ErasureList};
use lc_db::Reply;
use lc_db::erasure::ErasedKeys;

use super::RETRY;
use crate::Node;
use crate::admin::Refusal;

/// The file in which a restore leaves the erasures that it has applied.
pub(crate) const RESTORED_ERASURES: &str = "restored-erasures";

impl Node {
    /// The tables with erased keys whose lists may be stored in the region `location`, each with a number that grows
    /// with its list.
    pub fn erasure_lists(&self, location: &str) -> Result<Vec<(String, u64)>, Refusal> {
        let mut lists = self
            .read_records(|member| member.erasure_lists())
            .map_err(|error| Refusal::unavailable(error.to_string()))?;
        let tables = self.tables();
        let may_hold = |region: &str, table: &str| tables.may_hold(region, &lc_policy::erasure_list_key(table));
        lists.retain(|(table, _)| may_hold(location, table) && may_hold(&self.config.region, table));
        Ok(lists)
    }

    /// The hashes of all erased keys that this node knows, and that may be stored in the region `location`. Safe to
    /// cancel.
    pub async fn erased_keys(&self, location: &str) -> Result<ErasureList, Refusal> {
        let mut erased = Vec::new();
        for (table, _) in self.erasure_lists(location)? {
            let (mut found, mut next) = (BTreeMap::new(), Some(0));
            while let Some(cursor) = next {
                let (outcome, _) = self.read_records(|member| {
                    member.read(self.wall_ms(), 0, &[], &mut |view| {
                        next = ErasedKeys::read_page(view, &table, cursor, &mut found)?;
                        Ok(Reply::OK)
                    })
                });
                outcome.map_err(|error| Refusal::unavailable(error.to_string()))?;
                tokio::task::yield_now().await;
            }
            erased.extend(found.values().filter(|keys| !keys.hashes.is_empty()).map(exported));
        }
        Ok(ErasureList { erased })
    }
}

pub(crate) fn exported(keys: &ErasedKeys) -> api::ErasedKeys {
    api::ErasedKeys {
        id: format!("{:016x}", keys.id),
        table: keys.table.clone(),
        requested_ms: keys.requested_ms,
        deleted_ms: keys.deleted_ms,
        hashes: keys.hashes.iter().map(|hash| format!("{:032x}", u128::from_be_bytes(*hash))).collect(),
    }
}

pub(crate) fn imported(list: &ErasureList) -> Result<Vec<ErasedKeys>, String> {
    let parse = |keys: &api::ErasedKeys| {
        let hash = |text: &String| u128::from_str_radix(text, 16).ok().filter(|_| text.len() == 32);
        Some(ErasedKeys {
            id: u64::from_str_radix(&keys.id, 16).ok()?,
            table: keys.table.clone(),
            requested_ms: keys.requested_ms,
            deleted_ms: keys.deleted_ms,
            hashes: keys.hashes.iter().map(|text| hash(text).map(u128::to_be_bytes)).collect::<Option<_>>()?,
        })
    };
    list.erased.iter().map(|keys| parse(keys).ok_or_else(|| format!("erasure {:?} is corrupt", keys.id))).collect()
}

/// Adds the erasures that a restore has applied to the tables' lists, as finished. Later backups then carry them, and
/// a key that is written again survives the next restore.
pub(super) async fn import_restored(node: Arc<Node>) {
    let path = node.config.data_dir.join(RESTORED_ERASURES);
    let Ok(bytes) = std::fs::read(&path) else { return };
    let list = serde_json::from_slice(&bytes).map_err(|error| error.to_string());
    let mut lists = match list.and_then(|list| imported(&list)) {
        Ok(lists) => lists,
        Err(error) => return tracing::error!(error, file = RESTORED_ERASURES, "cannot read the restored erasures"),
    };
    while let Some(keys) = lists.last_mut() {
        let (tables, me) = (node.tables(), node.config.node_id);
        let table = tables.of_key(&lc_policy::erasure_list_key(&keys.table));
        keys.table.clone_from(&table.name);
        let import =
            |keys: &ErasedKeys, txn: &mut lc_db::Txn<'_>| keys.add_to_list(txn).and(keys.mark_deleted(txn, me));
        let is_elsewhere = !node.control_plane.restored.is_pending() && !table.is_held_in(&node.config.region);
        if is_elsewhere || node.change_erasure_lists(std::slice::from_ref(keys), import).await.is_ok() {
            lists.pop();
        } else if node.stopping.load(Ordering::Relaxed) {
            return;
        } else {
            tokio::time::sleep(RETRY / 20).await;
        }
    }
    if let Err(error) = std::fs::remove_file(&path) {
        tracing::warn!(%error, file = RESTORED_ERASURES, "cannot remove a file that is no longer needed");
    }
}
