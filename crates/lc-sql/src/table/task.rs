//! Work on one partition of a table. It runs at that partition's primary if the session may not read it.
//!
//! The encoding is described in `docs/formats/sql-schema.md`.

use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::{Error, Result, SqlState, Type, Value};

use super::children::find_children_in;
use super::{Backfill, RowCopy, build, readable, restored};
use crate::context::Context;
use crate::schema::encoding::{self, Stored, corrupt, records, variants};
use crate::schema::{ColumnId, Constraint, Index, Oid, Table};

/// The settings on which the value of an expression can depend.
const SETTINGS: [&str; 6] =
    ["TimeZone", "DateStyle", "IntervalStyle", "extra_float_digits", "bytea_output", "search_path"];

/// Work on all rows, under the coordinator's exclusive lock.
#[derive(Clone)]
pub(super) enum Work {
    BuildIndex(Index),
    /// Looks for keys that several partitions have.
    CompareKeys(Index),
    /// `changes` are expressions over the old row.
    Rewrite {
        into: Table,
        changes: Vec<(ColumnId, String)>,
    },
    NotNull(Vec<ColumnId>),
    Validate(Constraint),
    /// Looks for a value of the enum of regions.
    FindLabel {
        ty: Type,
        region: Partition,
    },
    FindRow,
    /// Looks for a row outside the bounds of a partition.
    FindMisplaced,
    /// Like `Rewrite`, but it skips the rows whose values cause an error, and tells whether there were any.
    Redo {
        into: Table,
        changes: Vec<(ColumnId, String)>,
    },
}

pub(super) enum Task {
    /// The table may differ from the stored one, because DDL stores it last.
    Rows {
        table: Box<Table>,
        work: Box<Work>,
    },
    Children {
        constraint: Oid,
        keys: Vec<Vec<Value>>,
    },
    Restore {
        database: String,
        time_ms: u64,
        copies: Vec<RowCopy>,
    },
    /// It is a transaction of its own, so the coordinator must have no locks in the partition.
    Backfill {
        index: Oid,
        position: Backfill,
    },
}

struct Request {
    partition: Partition,
    /// The start of the transaction and of the statement.
    times: (i64, i64),
    settings: Vec<String>,
    task: Task,
}

records! {
    Request { partition times settings task }
    RowCopy { from source into numbers }
}

variants! {
    Task { 1 Rows { table work }, 2 Children { constraint keys }, 3 Restore { database time_ms copies }, 4 Backfill { index position } }
    Work {
        1 BuildIndex(it), 2 CompareKeys(it), 3 Rewrite { into changes }, 4 NotNull(it), 5 Validate(it),
        6 FindLabel { ty region }, 7 FindRow, 8 Redo { into changes }, 9 FindMisplaced
    }
}

/// Does the work in each partition, until one finds what is looked for.
pub(super) fn in_partitions(cx: &mut Context, table: &Table, partitions: Partitions, work: &Work) -> Result<bool> {
    cx.session.attempt = Default::default();
    let local = readable(cx, partitions)?;
    for partition in partitions.iter() {
        let is_found = match local.contains(partition) {
            true => build::perform(cx, table, partition, work, false)?,
            false => send(cx, partition, Task::Rows { table: table.clone().into(), work: work.clone().into() })? == [1],
        };
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The position of the first parent key that has a child in a partition.
pub(super) fn find_children(
    cx: &Context,
    partition: Partition,
    constraint: Oid,
    keys: &[Vec<Value>],
) -> Result<Option<usize>> {
    let found: Option<u32> =
        encoding::decode(&send(cx, partition, Task::Children { constraint, keys: keys.to_vec() })?)?;
    Ok(found.map(|at| at as usize))
}

pub(super) fn send(cx: &Context, partition: Partition, task: Task) -> Result<Vec<u8>> {
    let settings =
        SETTINGS.iter().map(|name| cx.session.settings.get(name).map(str::to_owned)).collect::<Result<_>>()?;
    let times = (cx.session.transaction_micros, cx.session.statement_micros);
    cx.txn.run_task(partition, encoding::encode_for(cx.txn, &Request { partition, times, settings, task })?)
}

/// Executes a task of another node's transaction.
pub(crate) fn run_task(cx: &mut Context, request: &[u8]) -> Result<Vec<u8>> {
    let Request { partition, times, settings, task } = encoding::decode(request)?;
    (cx.session.transaction_micros, cx.session.statement_micros) = times;
    for (name, value) in SETTINGS.iter().zip(&settings) {
        cx.session.settings = cx.session.settings.with(name, Some(value), false)?;
    }
    cx.session.attempt = Default::default();
    cx.session.reads.begin_statement();
    cx.schema = cx.session.schemas.latest(cx.txn)?;
    let outcome = match task {
        Task::Rows { table, work } => build::perform(cx, &table, partition, &work, true).map(|it| vec![it.into()]),
        Task::Children { constraint, keys } => {
            find_children_in(cx, partition, constraint, &keys).map(|found| encoding::encode(&found.map(|at| at as u32)))
        }
        Task::Backfill { index, position } => position.run_task(cx, index, partition),
        Task::Restore { database, time_ms, copies } => {
            let past = restored::open_for_task(cx, &database, time_ms, &copies)?;
            restored::copy_rows(cx, &past, partition, &copies).map(|()| vec![past.is_complete.into()])
        }
    };
    outcome.map_err(without_values)
}

/// Violations have their values only in the detail. An expression that fails may have them in any field.
fn without_values(mut error: Error) -> Error {
    let class = &error.state.code()[..2];
    if !["08", "23", "40", "53", "57"].contains(&class) && error.state != SqlState::INSUFFICIENT_PRIVILEGE {
        error = Error::new(error.state, "the statement has failed on a restricted row");
    }
    error.context = None;
    error.with_detail("The values are not shown, because they may not leave their placement.")
}
