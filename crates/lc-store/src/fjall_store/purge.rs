//! Removes the bytes of deleted and overwritten rows from the disk, by a compaction of all tables.

use super::table_list::table_files;
use super::{FjallStore, TableList, failed, opened};
use crate::Error;

impl FjallStore {
    pub(super) fn purge_now(&self) -> Result<bool, Error> {
        let open = self.now(DOING)?;
        let open = opened(&open);
        let supervisor = &open.database.supervisor;
        let committed = supervisor.seqno.get();
        open.let_go_of_tables()?;
        // A compaction keeps the versions that an open snapshot can read.
        if supervisor.snapshot_tracker.get_seqno_safe_to_gc() < committed {
            return Ok(false);
        }
        open.rows.major_compact().map_err(failed(DOING))?;
        *self.files_at_purge.lock() = table_files(&open.rows)?;
        Ok(true)
    }

    /// Every current table was written by the compaction or after it. Any other file from that time may have old rows.
    pub(super) fn is_purged_now(&self) -> Result<bool, Error> {
        let open = self.now(DOING)?;
        let open = opened(&open);
        open.let_go_of_tables()?;
        let current = TableList::of(&open.rows).names();
        let files = table_files(&open.rows)?;
        Ok(self.files_at_purge.lock().intersection(&files).all(|file| current.contains(file)))
    }
}

const DOING: &str = "purge deleted rows";

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bytes::Bytes;

    use crate::{FjallOptions, FjallStore, Store};

    fn contains(path: &Path, text: &[u8]) -> bool {
        match std::fs::read_dir(path) {
            Ok(files) => files.flatten().any(|file| contains(&file.path(), text)),
            // The engine's own journal is large, and has only zeros.
            Err(_) if path.extension().is_some_and(|extension| extension == "jnl") => false,
            Err(_) => std::fs::read(path).is_ok_and(|bytes| bytes.windows(text.len()).any(|part| part == text)),
        }
    }

    #[test]
    fn a_purge_waits_for_older_snapshots_and_then_leaves_no_deleted_key_or_value() {
        let (key, value) = (Bytes::from_static(b"q7Zk2Wm9Xp"), Bytes::from_static(b"J4vB8nR1tY"));
        let dir = tempfile::tempdir().unwrap();
        let store = FjallStore::open(dir.path(), &FjallOptions::default()).unwrap();
        store.commit(&mut [("kept".into(), Some("1".into())), (key.clone(), Some(value.clone()))].iter()).unwrap();
        let older = store.freeze().unwrap();
        store.commit(&mut [(key.clone(), None)].iter()).unwrap();
        assert!(!store.purge().unwrap() && contains(dir.path(), &value));
        assert_eq!(older.get(&key).unwrap(), Some(value.clone()));
        drop(older);
        assert!(store.purge().unwrap());
        assert!((0..100).any(|_| store.is_purged().unwrap()));
        assert!(!contains(dir.path(), &key) && !contains(dir.path(), &value));
        assert_eq!(store.get(b"kept").unwrap(), Some("1".into()));
    }
}
