//! The partition keys of a table as expressions. `table/router.rs` binds them, and routes rows by them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::RowExpr;
use crate::schema::{Bounds, Oid, Table};

/// The keys and bounds above and below one table. All keys read rows in the order of that table's columns.
pub(crate) struct Router {
    pub table: Arc<Table>,
    /// Each ancestor, with its partition that contains the table.
    pub above: Vec<(Level, Oid)>,
    pub levels: BTreeMap<Oid, Level>,
    pub leaves: BTreeMap<Oid, Arc<Table>>,
    /// The positions of the columns that choose the leaf.
    pub columns: BTreeSet<usize>,
}

/// One partitioned table.
pub(crate) struct Level {
    pub table: Arc<Table>,
    pub keys: Vec<RowExpr>,
    pub bounds: Arc<Bounds>,
    /// Whether its rows are placed by the `hashtext` from before level 16.
    pub has_md5_hashes: bool,
}

impl std::fmt::Debug for Router {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str(&self.table.name)
    }
}

impl PartialEq for Router {
    fn eq(&self, other: &Router) -> bool {
        self.table.oid == other.table.oid
    }
}
