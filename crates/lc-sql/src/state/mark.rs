//! What a rollback to a savepoint restores.

use lc_sql_txn::Transaction;

use super::State;
use super::deferred::DeferredMark;
use super::settings::Layers;

/// The state of a transaction at a savepoint, or at the start of a block with handlers.
pub(crate) struct Mark {
    rows: lc_sql_txn::Savepoint,
    deferred: DeferredMark,
    pub settings: Layers,
    user_edits: usize,
}

impl Mark {
    pub fn new(txn: &Transaction, state: &State) -> Mark {
        let (rows, deferred, settings) = (txn.savepoint(), state.deferred.mark(), state.settings.layers().clone());
        Mark { rows, deferred, settings, user_edits: state.user_edits.len() }
    }

    /// The mark stays usable.
    pub fn return_to(&self, txn: &Transaction, state: &mut State) {
        txn.rollback_to(self.rows);
        state.deferred.rollback_to(&self.deferred);
        state.truncate_user_edits(self.user_edits);
        state.settings.restore(self.settings.clone());
        state.add_temporary_to_path();
    }

    pub fn roll_back(self, txn: &Transaction, state: &mut State) {
        self.return_to(txn, state);
        self.release(txn);
    }

    pub fn release(&self, txn: &Transaction) {
        txn.release(self.rows);
    }
}
