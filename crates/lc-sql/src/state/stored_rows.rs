//! Rows that outlive the execution of their statement: those of cursors, functions and transition tables.

use lc_sql_txn::TemporaryFiles;
use lc_sql_types::{Result, Value};

use super::Engine;
use crate::memory::Reservation;
use crate::rows::{Space, Spool};

/// A spool with its own reservation of memory.
#[derive(Default)]
pub(crate) struct StoredRows {
    pub rows: Spool,
    memory: Option<Reservation>,
}

impl StoredRows {
    pub fn push(&mut self, engine: &Engine, row: &[Value]) -> Result<()> {
        self.rows.push(row, &[], &mut OwnSpace { engine, memory: &mut self.memory })
    }

    /// For a few rows, whose memory is not counted.
    pub fn of(rows: Vec<Vec<Value>>) -> StoredRows {
        StoredRows { rows: Spool::of(rows), memory: None }
    }
}

struct OwnSpace<'a> {
    engine: &'a Engine,
    memory: &'a mut Option<Reservation>,
}

impl Space for OwnSpace<'_> {
    fn memory(&mut self) -> &mut Reservation {
        self.memory.get_or_insert_with(|| Reservation::new(&self.engine.memory))
    }

    fn free_bytes(&self) -> usize {
        self.engine.memory.free_bytes()
    }

    fn files(&self) -> Option<&dyn TemporaryFiles> {
        self.engine.files()
    }

    fn slots(&self) -> &[Value] {
        &[]
    }
}
