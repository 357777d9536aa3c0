//! Removes expired hash fields, under the rule for keys: only once no region can have renewed them.

use bytes::Bytes;
use lc_crdt::Head;
use lc_db::{Removable, Reply};

use super::{Bounds, Due, DuePart, Member, ROWS_OF_A_KEY, Search};
use crate::Write;

impl Search<'_> {
    /// A hash whose field timer is due; `None` if another replica removes its fields.
    pub(super) fn due_hash(&self, key: &[u8], head: &Head) -> Option<Due> {
        let (at_ms, dot) = head.field_timer()?;
        let is_ours = dot.replica == self.me || at_ms <= self.bounds.others_ms;
        let due = || Due { key: Bytes::copy_from_slice(key), early: false, rows: ROWS_OF_A_KEY, part: DuePart::Fields };
        (is_ours && (self.may_write)(key)).then(due)
    }
}

impl Member {
    /// Returns whether more fields may be removed right away.
    pub(super) fn remove_expired_fields(&mut self, wall_ms: u64, hashes: &[Due], bounds: Bounds) -> bool {
        if hashes.is_empty() || self.health.writable().is_err() {
            return false;
        }
        let known = self.records.ended.settled.known.clone();
        let is_final = |at_ms: u64, dot| at_ms <= bounds.anyway_ms || known.covers(dot);
        let (removable, mut has_more) = (Removable { until_ms: bounds.own_ms, is_final: &is_final }, false);
        let remove = &mut |txn: &mut lc_db::Txn<'_>| {
            let mut left = FIELDS_AT_ONCE;
            for hash in hashes {
                if left > 0 {
                    left -= txn.remove_due_fields(&hash.key, &removable, left)?;
                }
            }
            has_more = left == 0 && txn.op_count() > 0;
            Ok(Reply::OK)
        };
        // A refused removal is tried again later; readers do not see the fields meanwhile.
        self.run_write(Write::bounded(wall_ms, 0), remove).result().is_ok() && has_more
    }
}

/// Each field takes three ops, and about as long as three expired keys.
const FIELDS_AT_ONCE: usize = 256;
