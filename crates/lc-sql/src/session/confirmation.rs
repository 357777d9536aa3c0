//! A transaction may read a hot row before that is committed. Its client learns nothing of the row until it is.

use lc_sql_txn::Transaction;
use lc_sql_types::Result;

use super::{Outcome, Output};

/// An output that waits for those commits.
pub(super) struct Confirmed<'a> {
    pub txn: &'a Transaction,
    pub out: &'a mut dyn Output,
}

impl Output for Confirmed<'_> {
    fn row(&mut self, count: usize, values: &[u8]) -> Result<()> {
        self.txn.confirm().and_then(|()| self.out.row(count, values))
    }

    fn begin_copy(&mut self, is_from_client: bool, is_binary: bool, column_count: usize) -> Result<()> {
        self.out.begin_copy(is_from_client, is_binary, column_count)
    }

    fn copy_data(&mut self, data: Option<&[u8]>) -> Result<()> {
        self.txn.confirm().and_then(|()| self.out.copy_data(data))
    }
}

/// Errors and row counts wait too, except the count of a write: its commit follows the earlier one.
pub(super) fn confirmed(txn: &Transaction, outcome: Result<Outcome>) -> Result<Outcome> {
    match &outcome {
        Ok(Outcome::Complete(tag)) if tag.ends_with(" 0") || tag.starts_with("MOVE") => txn.confirm()?,
        Ok(_) => {}
        Err(_) => txn.confirm()?,
    }
    outcome
}
