//! Copies rows from the archive into the new storage of restored tables.

use std::collections::BTreeMap;

use lc_sql_txn::Partition;
use lc_sql_types::{Result, Type, Value, error};

use super::reader::for_each_stored;
use super::task::{self, Task};
use super::writer::encode;
use super::{check_interrupts_at, readable};
use crate::context::Context;
use crate::schema::{ColumnId, Table};
use crate::state::Past;

/// One partition of one table.
pub(crate) struct RowCopy {
    pub from: Table,
    pub source: Partition,
    /// It has the same columns.
    pub into: Table,
    /// The old and new numbers in the columns of enums, of `regclass` and of composite types.
    pub numbers: Vec<(ColumnId, Vec<(i64, i64)>)>,
}

/// Fills one partition. If the session may not read it or the archive here lacks it, its primary reads its own archive,
/// so restricted rows stay in their placement. Returns whether that archive had the writes of all nodes.
pub(crate) fn copy_partition(cx: &mut Context, past: &Past, target: Partition, copies: Vec<RowCopy>) -> Result<bool> {
    if copies.iter().all(|copy| past.stored.contains(copy.source)) && !readable(cx, target.into())?.is_empty() {
        return copy_rows(cx, past, target, &copies).map(|()| past.is_complete);
    }
    let task = Task::Restore { database: past.database.name.clone(), time_ms: past.time_ms, copies };
    Ok(task::send(cx, target, task)? == [1])
}

/// The part of a task that can fail without having seen a row.
pub(super) fn open_for_task(cx: &Context, database: &str, time_ms: u64, copies: &[RowCopy]) -> Result<Past> {
    let past = cx.session.host.past(database, time_ms, &|| cx.check_interrupts())?;
    match copies.iter().find(|copy| !past.stored.contains(copy.source)) {
        Some(RowCopy { from, .. }) => {
            let what = format!("the archive of its primary lacks restricted rows of table \"{}\"", from.name);
            Err(error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "{what}").with_hint(
                "An archive has only the rows that its region stored then, and that archive.location may have.",
            ))
        }
        None => Ok(past),
    }
}

/// The rows get new ids, because the database may have used or may yet use the old ones.
pub(super) fn copy_rows(cx: &mut Context, past: &Past, target: Partition, copies: &[RowCopy]) -> Result<()> {
    let (mut buffer, mut count) = (Vec::new(), 0);
    for RowCopy { from, source, into, numbers } in copies {
        let numbers = numbers.iter().map(|(id, pairs)| (from.position(*id), pairs.iter().copied().collect()));
        let (numbers, storage) = (numbers.collect::<Vec<_>>(), into.storage.in_partition(target));
        for_each_stored(&*past.maps, from, (*source).into(), |_, row| {
            count += 1;
            check_interrupts_at(cx, count)?;
            for (position, numbers) in &numbers {
                row[*position] = renumbered(&row[*position], numbers)?;
            }
            cx.txn.put(storage, &target.row(cx.txn.next_row_id()?).to_be_bytes(), encode(into, row, &mut buffer))
        })?;
    }
    Ok(())
}

fn renumbered(value: &Value, numbers: &BTreeMap<i64, i64>) -> Result<Value> {
    if let Value::Record(record) = value {
        let new = |ty: Type| {
            ty.definition().and_then(|old| numbers.get(&old.into())).map_or(ty, |new| ty.with_definition(*new as u32))
        };
        let fields = record.fields.iter().map(|(name, ty)| (name.clone(), new(*ty))).collect();
        let values = record.fields.iter().zip(&record.values).map(|((_, ty), value)| {
            if ty.base().is_row() || ty.base().is_reg() { renumbered(value, numbers) } else { Ok(value.clone()) }
        });
        return Value::record(fields, values.collect::<Result<_>>()?);
    }
    if let Ok(array) = value.as_array() {
        let mut array = array.clone();
        array.items = array.items.iter().map(|item| renumbered(item, numbers)).collect::<Result<_>>()?;
        return Ok(Value::Array(array.into()));
    }
    Ok(value.as_int().ok().and_then(|old| numbers.get(&old)).map_or_else(|| value.clone(), |new| (*new).into()))
}
