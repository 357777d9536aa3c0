//! Reclaiming the space of removed rows. The engine merges tables when there are several, and keeps the old ones until a later change shows that
//! nobody reads them; with few changes both take for ever.

use fjall::{AbstractTree, Keyspace};

use super::{FjallStore, Open, failed, row, rows_of};
use crate::Error;

impl FjallStore {
    pub(super) fn reclaim_now(&self, spare_bytes: u64) -> Result<Option<u64>, Error> {
        let open = self.now(DOING)?;
        let rows = rows_of(&open);
        let open = open.as_ref().expect("now() has looked");
        // Tables that wait to be dropped count, too.
        let before = bytes_in(rows);
        // The first step needs no space: the engine keeps the old tables of its own compactions.
        open.let_go_of_tables()?;
        let Some(count) = count_within(rows, spare_bytes)? else {
            let given_back = before.saturating_sub(bytes_in(rows));
            return Ok((given_back > 0).then_some(given_back));
        };
        let stored = rows.approximate_len() as u64;
        if stored > count + count / WORTH_PART {
            // Versions of rows that nobody reads any more may be left out.
            open.look_who_reads();
            rows.major_compact().map_err(failed(DOING))?;
        }
        open.let_go_of_tables()?;
        Ok(Some(before.saturating_sub(bytes_in(rows))))
    }
}

impl Open {
    /// Removes the files of tables that nobody reads any more.
    pub(super) fn let_go_of_tables(&self) -> Result<(), Error> {
        self.refresh();
        let supervisor = &self.database.supervisor;
        {
            // Published like an empty change: from now on all new readers use the newest list of tables. Nobody else changes
            // that list meanwhile.
            let _versions = self.rows.tree.get_version_history_lock();
            supervisor.snapshot_tracker.publish(supervisor.seqno.next());
        }
        self.look_who_reads();
        let unread = supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        let mut versions = self.rows.tree.get_version_history_lock();
        versions.maintenance(self.rows.path(), unread).map_err(|error| failed(DOING)(error.into()))
    }

    /// Makes the engine find out which versions are still read. It does so whenever this many snapshots have ended, which takes a millisecond.
    fn look_who_reads(&self) {
        for _ in 0..SNAPSHOTS_BETWEEN_LOOKS {
            drop(self.database.snapshot());
        }
    }
}

/// How many rows there are, if they have no more than `bytes_max` bytes.
fn count_within(rows: &Keyspace, bytes_max: u64) -> Result<Option<u64>, Error> {
    let (mut count, mut bytes) = (0, 0);
    for guard in rows.iter() {
        let (key, value) = row(guard)?;
        count += 1;
        bytes += (key.len() + value.len()) as u64;
        if bytes > bytes_max {
            return Ok(None);
        }
    }
    Ok(Some(count))
}

/// Bytes of all table files, also of those that are in no list any more.
fn bytes_in(rows: &Keyspace) -> u64 {
    let files = std::fs::read_dir(rows.path().join("tables")).into_iter().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
}

const DOING: &str = "reclaim the space of deleted rows";
/// If fewer than this part of the rows can go, rewriting all others is not worth it.
const WORTH_PART: u64 = 16;
const SNAPSHOTS_BETWEEN_LOOKS: u32 = 10_000;
