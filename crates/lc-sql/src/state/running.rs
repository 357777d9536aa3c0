//! The stored code that a session is running, and what that code has left open.

use std::any::Any;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use lc_sql_syntax::ast::plpgsql::Conflict;
use lc_sql_txn::Partitions;
use lc_sql_types::{Fields, Type, Value};

use super::{ResultColumn, StatementEvent, StoredRows};
use crate::schema::{Column, Oid, Schema};

/// The part of a session's stack that nested calls may fill. The rest is for the innermost statement.
pub(crate) const NESTING_BYTES_MAX: usize = 16 << 20;

/// A session's state of stored code.
#[derive(Default)]
pub(crate) struct Running {
    /// The plans of functions. `code/compiled.rs` has their type.
    pub compiled: Option<Box<dyn Any>>,
    pub depth: usize,
    /// An address in the stack frame of the outermost call.
    pub stack_base: usize,
    pub trigger_depth: usize,
    /// The owner of the innermost `SECURITY DEFINER` function.
    pub definer: Option<String>,
    /// Whether [`as_owner`](crate::stored::as_owner) is running.
    pub is_maintaining: bool,
    /// Whether a partition key is being computed by the `hashtext` from before level 16.
    pub routes_by_md5: bool,
    /// The running statements that run stored code, outermost first.
    pub plans: Vec<Arc<dyn RunningPlan>>,
    /// The number of updates and deletes of each table that stored code has begun in this transaction.
    changes: BTreeMap<Oid, u64>,
    /// The transition tables of the innermost trigger.
    pub statement: Option<Rc<StatementEvent>>,
    /// The variables for the query of a `CREATE TABLE AS`.
    pub ddl_variables: Option<(Arc<Names>, Vec<Type>, Vec<Value>)>,
    pub cursors: BTreeMap<String, CodeCursor>,
    pub cursor_count: u64,
}

impl Running {
    #[inline]
    pub fn is_running(&self) -> bool {
        self.depth > 0
    }

    pub fn count_change(&mut self, table: Oid) {
        *self.changes.entry(table).or_default() += 1;
    }

    #[inline]
    pub fn changes_of(&self, table: Oid) -> u64 {
        self.changes.get(&table).copied().unwrap_or(0)
    }

    pub fn end_transaction(&mut self) {
        self.changes.clear();
        self.cursors.clear();
    }
}

/// The plan of a statement that waits for stored code.
pub(crate) trait RunningPlan {
    /// Whether it reads or changes a relation, also through a view.
    fn uses(&self, schema: &Schema, relation: Oid) -> bool;
}

/// A cursor that stored code has opened. The client can fetch from it too.
pub(crate) struct CodeCursor {
    pub columns: Arc<[ResultColumn]>,
    pub fields: Fields,
    pub rows: StoredRows,
    /// Where the rows may come from. A later statement can fetch them.
    pub sources: Partitions,
    /// 0 before the first row.
    pub position: i64,
    /// `NO SCROLL`.
    pub is_forward_only: bool,
}

/// The names that a statement in stored code sees besides its columns.
#[derive(Default)]
pub(crate) struct Names {
    /// Innermost first.
    pub variables: Vec<Variable>,
    /// The present fields of the variables of type `record`, by slot.
    pub fields: BTreeMap<usize, Fields>,
    pub conflict: Conflict,
    /// The names of the old and the new transition table, and the columns of both.
    pub transitions: ([Option<String>; 2], Vec<Column>),
    /// The `tableoid` of a trigger's `NEW` and `OLD`, by slot.
    pub table_oids: BTreeMap<usize, Oid>,
}

pub(crate) struct Variable {
    /// That of its block, or the function's name.
    pub label: String,
    pub name: String,
    pub slot: usize,
}
