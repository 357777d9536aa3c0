//! What edges need of erasures: a number that tells them to empty their caches, and the check of their queued writes.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::ErasureStage;
use lc_db::Error;
use lc_db::erasure::{KeyHash, hash_of};

use super::lists::RESTORED_ERASURES;
use crate::Node;

/// The lists of erased keys, by key.
pub(super) struct Index {
    /// When each key was last erased, Unix ms.
    erased_ms: Arc<HashMap<KeyHash, u64>>,
    /// The lists that were read, with their lengths.
    lists: Vec<(String, u64)>,
    /// [`Node::erasures_version`] and the time when the lengths were last compared.
    checked: (u64, Duration),
}

impl Node {
    /// Changes when an erasure begins, and after each of its stages that deletes keys here.
    pub(crate) fn erasures_version(&self) -> u64 {
        let (catalogue, mut hasher) = (self.control_plane.catalogue(), DefaultHasher::new());
        for erasure in catalogue.erasures().iter().filter(|erasure| erasure.keys > 0) {
            let is_first = erasure.stage == ErasureStage::Fencing;
            let has_reported = is_first && erasure.done.contains_key(&self.config.node_id);
            (erasure.id, erasure.is_fenced(), is_first, has_reported).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// When a stored key was last erased, Unix ms.
    pub(crate) fn last_erased_ms(&self, key: &[u8]) -> Result<Option<u64>, Error> {
        let (version, now) = (self.erasures_version(), self.now());
        let known = self.erasing.index.lock().clone();
        let index = match known {
            Some(index) if index.checked.0 == version && now < index.checked.1 + CHECK_EVERY => index,
            outdated => {
                let index = Arc::new(crate::run_blocking(|| self.index_erased(outdated.as_deref(), (version, now)))?);
                *self.erasing.index.lock() = Some(index.clone());
                index
            }
        };
        Ok(index.erased_ms.get(&hash_of(key)).copied())
    }

    /// Reads the lists, unless they are those of `earlier`.
    fn index_erased(&self, earlier: Option<&Index>, checked: (u64, Duration)) -> Result<Index, Error> {
        if self.config.data_dir.join(RESTORED_ERASURES).exists() {
            return Err(Error::Unavailable(IMPORTING.to_owned()));
        }
        let catalogue = self.control_plane.catalogue();
        let lists = self.read_records(|member| member.erasure_lists(catalogue.table_names()))?;
        if let Some(earlier) = earlier.filter(|earlier| earlier.lists == lists) {
            return Ok(Index { erased_ms: earlier.erased_ms.clone(), lists, checked });
        }
        let mut erased_ms = HashMap::<KeyHash, u64>::new();
        for (table, _) in &lists {
            let (mut found, mut next) = (BTreeMap::new(), Some(0));
            while let Some(cursor) = next {
                next = self.read_list_page(table, cursor, &mut found)?;
            }
            for keys in found.values() {
                // Until the keys are deleted, the fence refuses later writes.
                let at_ms = keys.deleted_ms.unwrap_or(keys.requested_ms);
                for hash in &keys.hashes {
                    let latest_ms = erased_ms.entry(*hash).or_default();
                    *latest_ms = at_ms.max(*latest_ms);
                }
            }
        }
        Ok(Index { erased_ms: Arc::new(erased_ms), lists, checked })
    }
}

/// A state transfer adds to the lists without a change of the catalogue.
const CHECK_EVERY: Duration = Duration::from_secs(1);
const IMPORTING: &str = "this restored node has not imported its erasures yet; the write was not applied, retry";
