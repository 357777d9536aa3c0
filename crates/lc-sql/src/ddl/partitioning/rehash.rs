//! Changes the partitioned tables whose keys call `hashtext` to its results of level 16. See `table/text_hashes.rs`.

use std::sync::Arc;

use lc_sql_txn::LockMode;
use lc_sql_types::{Error, Result};

use super::super::{locality, lookup, save};
use super::lock_tree;
use crate::context::Context;
use crate::schema::{Oid, Table};
use crate::table::{move_misplaced_rows, router};

/// The partitioned tables in the tree below `root` that still place their rows by the old results.
pub(crate) fn tables_with_md5_hashes(cx: &mut Context, root: &Table) -> Result<Vec<Oid>> {
    let tree = router(cx, &cx.schema.clone(), root)?;
    let levels = tree.iter().flat_map(|tree| tree.levels.values());
    Ok(levels.filter(|level| level.has_md5_hashes).map(|level| level.table.oid).collect())
}

/// Changes a whole tree, unless it was dropped or attached to another before it is locked.
pub(crate) fn rehash(cx: &mut Context, root: Oid) -> Result<()> {
    lookup::refresh(cx)?;
    lookup::with_locks(cx, LockMode::AccessExclusive, |_| Ok(((), vec![root])))?;
    let mut tree = lock_tree(cx, root, LockMode::AccessExclusive)?;
    let Some(table) = cx.schema.table(root).filter(|it| it.parent().is_none()).cloned() else { return Ok(()) };
    if cx.schema.regions().is_some() {
        tree.push(root);
        locality::lock_with_relatives(cx, &tree)?;
    }
    for oid in tables_with_md5_hashes(cx, &table)? {
        let mut changed = lookup::table(cx, oid)?;
        changed.partitioning.iter_mut().for_each(|it| it.has_postgresql_hashes = true);
        save(cx, changed)?;
    }
    let table: Arc<Table> = cx.schema.table(root).ok_or_else(|| Error::internal("a locked table is missing"))?.clone();
    move_misplaced_rows(cx, &table)
}
