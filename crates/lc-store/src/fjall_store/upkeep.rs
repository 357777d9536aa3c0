//! Two jobs that fjall leaves undone: syncing table files while they grow, and deleting the compacted ones soon.
//!
//! fjall syncs a table once, when it is complete, which delays the journal's syncs. It deletes the inputs of a
//! compaction only during the next compaction, so a store would often take twice its size.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;

use super::Open;
use super::table_list::table_files;
use crate::store::UNSYNCED_BYTES_MAX;

#[derive(Default)]
pub(super) struct Upkeep {
    /// The synced length of each table file that is not part of the keyspace.
    synced: BTreeMap<OsString, u64>,
    /// The version of the keyspace at which old tables were last deleted.
    cleaned_version: u64,
}

impl Open {
    /// Syncs the output of a running compaction, and puts that of a finished one in the place of its inputs.
    pub(super) fn follow_compaction(&self) {
        if self.database.active_compactions() > 0 {
            self.sync_growing_tables();
        }
        self.refresh();
        let version = self.tables().version;
        if std::mem::replace(&mut self.upkeep.lock().cleaned_version, version) != version {
            self.delete_compacted_tables();
        }
    }

    /// fjall deletes a table once nothing reads it any more. Holding the file open meanwhile lets it be freed in steps.
    fn delete_compacted_tables(&self) {
        let (folder, files) = (self.rows.path().join("tables"), table_files(&self.rows).unwrap_or_default());
        let open = |name| File::options().write(true).open(folder.join(name)).ok();
        let unlisted: Vec<File> =
            (&files - &self.tables().names()).into_iter().take(HELD_MAX).filter_map(open).collect();
        // Files that stay, after an error or for an open snapshot, are deleted after the next commit.
        drop(self.let_go_of_tables());
        unlisted.into_iter().for_each(lc_env::free_in_steps);
    }

    /// Errors are left to fjall's own sync, which reports them again.
    pub(super) fn sync_growing_tables(&self) {
        let Ok(files) = table_files(&self.rows) else { return };
        let (folder, synced) = (self.rows.path().join("tables"), &mut self.upkeep.lock().synced);
        synced.retain(|name, _| files.contains(name));
        for name in files.difference(&self.tables().names()) {
            let (path, synced) = (folder.join(name), synced.entry(name.clone()).or_default());
            let length = path.metadata().map_or(0, |file| file.len());
            if length >= *synced + UNSYNCED_BYTES_MAX / 2 && File::open(path).and_then(|it| it.sync_data()).is_ok() {
                *synced = length;
            }
        }
    }
}

/// Bounds the open files, and the time for which the next flush waits. Further tables are freed at once.
const HELD_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;

    use super::{UNSYNCED_BYTES_MAX, table_files};
    use crate::fjall_store::opened;
    use crate::{FjallOptions, FjallStore, Store};

    #[test]
    fn compacted_tables_are_deleted_without_another_commit() {
        let dir = tempfile::tempdir().unwrap();
        let store = FjallStore::open(dir.path(), &FjallOptions::default()).unwrap();
        let open = store.open.read_recursive();
        // The first table moves to the last level, and the other four start a compaction.
        for round in 0..5u8 {
            store.commit(&mut [("key".into(), Some(Bytes::from(vec![round])))].iter()).unwrap();
            while round == 0 && opened(&open).rows.l0_table_count() > 0 {
                lc_env::pause(Duration::from_millis(1));
            }
        }
        let has_one_file = (0..3000).any(|_| {
            lc_env::pause(Duration::from_millis(10));
            store.refresh();
            table_files(&opened(&open).rows).unwrap().len() == 1
        });
        assert!(has_one_file);
        assert_eq!(store.get(b"key").unwrap(), Some(Bytes::from(vec![4])));
    }

    #[test]
    fn a_large_commit_syncs_its_table_before_it_ends() {
        let dir = tempfile::tempdir().unwrap();
        let store = FjallStore::open(dir.path(), &FjallOptions::default()).unwrap();
        let mut state = 1u64;
        let mut incompressible = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 56) as u8
        };
        let value: Vec<u8> = (0..1 << 16).map(|_| incompressible()).collect();
        let rows = 4 * UNSYNCED_BYTES_MAX / value.len() as u64;
        store.commit_with(&mut |sink| (1..=rows).try_for_each(|row| sink(&row.to_be_bytes(), Some(&value)))).unwrap();
        let synced: u64 = opened(&store.open.read()).upkeep.lock().synced.values().sum();
        assert!(synced > 2 * UNSYNCED_BYTES_MAX, "{synced}");
    }
}
