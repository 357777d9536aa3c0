//! What one run of a statement has found out and begun so far. `table/attempt.rs` and `table/triggers.rs` use it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use lc_sql_syntax::ast::Event;
use lc_sql_txn::{Partition, Partitions, Place};

use super::{Overview, StoredRows};
use crate::schema::{ColumnId, Table};

/// Reset when a statement starts, and when it runs again.
#[derive(Default)]
pub(crate) struct Attempt {
    /// The partitions that the next snapshot needs in addition.
    pub missing: Partitions,
    /// The changes of tables with triggers, in the order in which they began.
    pub events: Vec<Rc<StatementEvent>>,
    pub must_rerun: bool,
    pub is_batching: bool,
    pub caught_up: Partitions,
    /// The partitions that the following fields cover.
    pub located: Partitions,
    pub local: Partitions,
    pub readable: Partitions,
    pub places: BTreeMap<Partition, Place>,
    /// The last result of [`State::overview`](super::State::overview), and when it arrived.
    pub overview: RefCell<Option<(Rc<Overview>, Duration)>>,
}

/// One kind of change that a statement makes to a table with triggers, itself or through cascades.
pub(crate) struct StatementEvent {
    pub table: Arc<Table>,
    pub event: Event,
    pub assigned: RefCell<Vec<ColumnId>>,
    /// The old and the new rows, if a trigger has that transition table.
    pub rows: [RefCell<StoredRows>; 2],
    /// Where these rows are stored.
    pub partitions: RefCell<Partitions>,
}
