//! The audit log's proof of an erasure. It names the keys only by fingerprints, and outlasts the catalogue's record.

use lc_audit::{Event, fingerprint};
use lc_catalogue::{Catalogue, ErasureChange, ErasureStage};
use lc_core::Level;
use lc_db::erasure::ErasedKeys;
use lc_policy::GLOBAL_ERASURE_LIST;

use crate::Node;

/// Describes a change of erasures; `None` if it concerns no particular one.
pub(super) fn describe(change: &ErasureChange, after: &Catalogue) -> Option<String> {
    let (ids, step): (Vec<u64>, String) = match change {
        ErasureChange::Begin { id, .. } => (vec![*id], "requested".to_owned()),
        ErasureChange::Fail { id, .. } => (vec![*id], "failed".to_owned()),
        ErasureChange::Done { node, stage, ids, .. } => {
            (ids.iter().copied().collect(), format!("node {node} has {}", achievement(*stage)))
        }
        _ => return None,
    };
    let erasures = after.erasures().iter().filter(|erasure| ids.contains(&erasure.id)).map(|erasure| {
        let tables = erasure.tables.iter().map(String::as_str).filter(|table| *table != GLOBAL_ERASURE_LIST);
        let tables = Vec::from_iter(tables).join(", ");
        let end = if erasure.stage == ErasureStage::Complete { "; complete" } else { "" };
        format!("erasure {:016x} (tables: {tables}; keys: {}): {step}{end}", erasure.id, erasure.keys)
    });
    Some(Vec::from_iter(erasures).join(". ")).filter(|text| !text.is_empty())
}

fn achievement(stage: ErasureStage) -> &'static str {
    match stage {
        ErasureStage::Fencing => "blocked writes to the keys",
        ErasureStage::Deleting => "deleted the keys",
        _ => "purged the keys from its files",
    }
}

impl Node {
    /// Records the keys for which this node has finished a stage, and writes the log. Blocks.
    pub(crate) fn audit_erased(&self, stage: ErasureStage, lists: &[ErasedKeys]) {
        let catalogue = self.control_plane.catalogue();
        let is_wanted = stage != ErasureStage::Fencing && catalogue.level() >= Level::LIFECYCLE;
        let Some(settings) = catalogue.access().active_audit().filter(|_| is_wanted) else { return };
        for list in lists {
            let mut keys: Vec<String> =
                list.hashes.iter().map(|hash| fingerprint(settings.secret.bytes(), hash)).collect();
            // The order of the keys would tell something about them.
            keys.sort_unstable();
            let detail = format!("erasure {:016x}: node {} has {}", list.id, self.config.node_id, achievement(stage));
            let table = if list.table == GLOBAL_ERASURE_LIST { "(global fields)" } else { list.table.as_str() };
            self.audit.push_event(self.wall_ms(), Event { keys, ..Event::new("erasure", detail).table(table) });
        }
        self.write_audit(false);
    }
}
