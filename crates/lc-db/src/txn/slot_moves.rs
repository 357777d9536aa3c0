//! The entries that import or delete the records of moving slots.

use bytes::Bytes;
use lc_crdt::{Op, apply_op};

use super::Txn;
use crate::Error;

impl Txn<'_> {
    /// Adds the mark of [`lc_crdt::Entry::is_slot_move`], unless the entry is empty.
    pub fn mark_as_slot_move(&mut self) {
        if !self.ops.is_empty() {
            self.ops.insert(0, Op::Anchor { table: Bytes::new() });
        }
    }

    /// Deletes a key that has no other writer, and so needs no eviction marker. Its global copy is a key of its own.
    pub fn delete_moved(&mut self, key: &[u8]) -> Result<(), Error> {
        let (op, _) = self.plan_deletion(key)?;
        apply_op(self.rows, &self.stamp, &op)?;
        self.ops.push(op);
        Ok(())
    }
}
