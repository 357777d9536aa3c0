//! `COPY ... FROM STDIN`.

use std::sync::Arc;

use lc_sql_syntax::ast::{Copy, CopySource, Event, Name};
use lc_sql_txn::{LockMode, LockName, LockWait, Partition};
use lc_sql_types::{Result, Value, bail, utf8};

use super::options::{Format, Header, Options};
use super::records::{Fields, Records};
use crate::access::{self, Privileges};
use crate::context::Context;
use crate::expr::{Clause, Op, RowExpr};
use crate::lookup::find_relation;
use crate::memory::Reservation;
use crate::schema::{Column, ColumnDefault, Oid, Relation, Table, clip};
use crate::state::Attempt;
use crate::statement::Route;
use crate::table::{Writer, check_interrupts_at, fire_after_statement, locked_schema, nearest, row_count, rules};

/// How much of a bad value an error shows.
const SHOWN_BYTES_MAX: usize = 100;

/// The memory of the rows whose locks are requested together.
const BATCH_BYTES: usize = 2 << 20;

/// A running `COPY FROM`. It buffers the incomplete record at the end of a chunk, and at most one batch of rows.
pub(crate) struct CopyIn {
    records: Records,
    target: Target,
    memory: Reservation,
    reserved_bytes: usize,
}

/// Turns records into rows of a table.
struct Target {
    table: Arc<Table>,
    writer: Writer,
    /// The position in the row of each field.
    positions: Vec<usize>,
    /// The other positions that have a default.
    defaults: Vec<(usize, RowExpr)>,
    filter: Option<RowExpr>,
    is_binary: bool,
    header: Header,
    row: Vec<Value>,
    line: u64,
    count: u64,
    /// In a database with regions, the rows that are not inserted yet, with their lines.
    batch: Option<Vec<(u64, Vec<Value>)>>,
    batch_bytes: usize,
    batch_memory: Reservation,
}

fn find_table(cx: &Context, name: &Name) -> Result<Arc<Table>> {
    let Relation::Table(table) = find_relation(cx, name)? else {
        bail!(WRONG_OBJECT_TYPE, "\"{}\" is not a table", name.name);
    };
    if table.materialized.is_some() {
        bail!(WRONG_OBJECT_TYPE, "cannot copy to materialized view \"{}\"", name.name);
    } else if crate::policy::applicable(cx, table, None)?.is_some() {
        return Err(
            lc_sql_types::Error::unsupported("COPY FROM with row-level security").with_hint("Use INSERT instead.")
        );
    }
    access::require_columns(cx, table.oid, Privileges::INSERT, std::iter::empty()).map(|()| table.clone())
}

/// The filter sees a row before its generated columns are computed.
fn refuse_generated(filter: &RowExpr, table: &Table) -> Result<()> {
    let is_generated = |at: usize| matches!(table.columns[at].default, ColumnDefault::Generated(_));
    if filter.expr().find(&|part| matches!(part.op, Op::Column(at) if is_generated(at))).is_some() {
        bail!(INVALID_COLUMN_REFERENCE, "the WHERE condition of COPY FROM cannot read a generated column");
    }
    Ok(())
}

/// Finds a table, and locks it in one of its partitions.
fn open_table(cx: &mut Context, name: &Name) -> Result<Arc<Table>> {
    loop {
        cx.session.attempt = Attempt::default();
        let table = find_table(cx, name)?;
        cx.check_read_write("COPY FROM", table.oid)?;
        let partition = nearest(cx, cx.schema.placed_in(&table))?.unwrap_or(Partition::MAIN);
        cx.txn.lock_in(partition, LockName::Object(table.oid), LockMode::RowExclusive, LockWait::Wait)?;
        cx.schema = locked_schema(cx)?;
        if Arc::ptr_eq(&table, &find_table(cx, name)?) {
            return Ok(table);
        }
        cx.check_interrupts()?;
    }
}

impl CopyIn {
    /// The first load of a table may be large, and only the main primary can make new storage for it.
    pub fn route(cx: &mut Context, copy: &Copy) -> Result<Route> {
        let (CopySource::Table { name, .. }, Some(regions)) = (&copy.source, cx.schema.regions()) else {
            return Ok(Route { home: None });
        };
        let table = find_table(cx, name)?;
        let partitions = cx.schema.placed_in(&table);
        if !table.is_partitioned()
            && partitions.iter().all(|partition| regions.placement_of(partition).is_none())
            && row_count(cx.txn, table.storage, table.partitions)? == 0
        {
            return Ok(Route { home: Some(Partition::MAIN) });
        }
        cx.session.attempt = Attempt::default();
        Ok(Route { home: nearest(cx, partitions)? })
    }

    pub fn start(cx: &mut Context, copy: &Copy) -> Result<Self> {
        let CopySource::Table { name, columns } = &copy.source else { bail!(SYNTAX_ERROR, "COPY FROM needs a table") };
        let table = open_table(cx, name)?;
        let positions = super::positions(&table, columns)?;
        let names: Vec<_> = positions.iter().map(|at| &*table.columns[*at].name).collect();
        let options = Options::new(copy, Some(&table), &names, cx.session.style().encoding)?;
        let defaults = rules(cx, &table)?.defaults.clone().into_iter().enumerate();
        let defaults: Vec<_> = defaults
            .filter_map(|(at, default)| Some((at, default?)))
            .filter(|(at, _)| !positions.contains(at))
            .collect();
        let filter =
            copy.filter.as_ref().map(|it| RowExpr::bind(cx, it, Some(&table), Clause::Check, None)).transpose()?;
        filter.iter().try_for_each(|filter| refuse_generated(filter, &table))?;
        let mut writer = Writer::new(cx, &table)?;
        let mut runs_code = false;
        for table in cx.schema.clone().with_partitions(table.oid) {
            runs_code |= rules(cx, table)?.runs_code;
        }
        if !runs_code {
            writer.allow_bulk();
        }
        access::require_columns(cx, table.oid, Privileges::INSERT, positions.iter().map(|at| table.columns[*at].id))?;
        writer.begin(cx, Event::Insert, std::iter::empty())?;
        let random = defaults.iter().filter(|(_, default)| default.expr().is_random_uuid() && !runs_code);
        writer.random.inserted = random.map(|(at, _)| table.columns[*at].id).collect();
        let (is_binary, header, row) =
            (options.format == Format::Binary, options.header, vec![Value::Null; table.columns.len()]);
        let records = Records::new(options, positions.len());
        let target = Target {
            table,
            writer,
            positions,
            defaults,
            filter,
            is_binary,
            header,
            row,
            line: 1,
            count: 0,
            batch: cx.schema.regions().filter(|_| !runs_code).map(|_| Vec::new()),
            batch_bytes: 0,
            batch_memory: cx.reserve(),
        };
        Ok(Self { records, target, memory: cx.reserve(), reserved_bytes: 0 })
    }

    pub fn is_binary(&self) -> bool {
        self.target.is_binary
    }

    pub fn table(&self) -> Oid {
        self.target.table.oid
    }

    /// The rows so far.
    pub fn count(&self) -> u64 {
        self.target.count
    }

    pub fn column_count(&self) -> usize {
        self.target.positions.len()
    }

    pub fn feed(&mut self, cx: &mut Context, chunk: &[u8]) -> Result<()> {
        self.records.push(chunk)?;
        self.memory.grow(self.records.memory_bytes() - self.reserved_bytes)?;
        self.reserved_bytes = self.records.memory_bytes();
        self.load(cx, false)
    }

    /// Ends the statement, and returns the number of inserted rows.
    pub fn finish(mut self, cx: &mut Context) -> Result<u64> {
        self.load(cx, true)?;
        self.target.flush(cx)?;
        self.target.writer.finish(cx)?;
        fire_after_statement(cx)?;
        Ok(self.target.count)
    }

    fn load(&mut self, cx: &mut Context, is_last: bool) -> Result<()> {
        while let Some(fields) = self.records.next(is_last).transpose() {
            fields.and_then(|fields| self.target.add(cx, fields)).map_err(|mut error| {
                error.context.get_or_insert_with(|| place(&self.target.table, self.target.line));
                error
            })?;
            self.target.line += 1;
        }
        Ok(())
    }
}

fn place(table: &Table, line: u64) -> String {
    format!("COPY {}, line {line}", table.name)
}

impl Target {
    fn add(&mut self, cx: &mut Context, fields: &Fields) -> Result<()> {
        check_interrupts_at(cx, self.line)?;
        if self.line == 1 && self.header != Header::Absent {
            let names = self.positions.iter().map(|at| Some(self.table.columns[*at].name.as_bytes()));
            if self.header == Header::Match && !fields.iter().eq(names) {
                bail!(BAD_COPY_FILE_FORMAT, "the header line does not have the names of the copied columns");
            }
            return Ok(());
        }
        let mut fields = fields.iter();
        if fields.len() > self.positions.len() {
            bail!(BAD_COPY_FILE_FORMAT, "extra data after last expected column");
        }
        if !self.table.triggers.is_empty() || self.table.is_partitioned() {
            self.row.fill(Value::Null);
        }
        for &at in &self.positions {
            let column = &self.table.columns[at];
            let Some(field) = fields.next() else {
                bail!(BAD_COPY_FILE_FORMAT, "missing data for column \"{}\"", column.name)
            };
            self.row[at] = field.map_or(Ok(Value::Null), |field| self.value(cx, column, field))?;
        }
        for (at, default) in &self.defaults {
            self.row[*at] = default.eval(cx, &[])?;
        }
        if let Some(filter) = &self.filter
            && !matches!(filter.eval(cx, &self.row)?, Value::Bool(true))
        {
            return Ok(());
        }
        if !self.writer.before_row(cx, None, Some(&mut self.row))? {
            return Ok(());
        }
        self.count += 1;
        let Some(batch) = &mut self.batch else { return self.writer.insert(cx, &mut self.row).map(drop) };
        let bytes = size_of::<(u64, Vec<Value>)>() + self.row.iter().map(Value::memory_bytes).sum::<usize>();
        self.batch_memory.grow(bytes)?;
        self.batch_bytes += bytes;
        batch.push((self.line, self.row.clone()));
        if self.batch_bytes < BATCH_BYTES { Ok(()) } else { self.flush(cx) }
    }

    fn flush(&mut self, cx: &mut Context) -> Result<()> {
        let Some(batch) = &mut self.batch else { return Ok(()) };
        self.writer.in_batch(cx, |cx, writer| {
            batch.iter_mut().try_for_each(|(line, row)| {
                check_interrupts_at(cx, *line)?;
                writer.insert(cx, row).map(drop).map_err(|error| error.with_context(place(&self.table, *line)))
            })
        })?;
        batch.clear();
        self.batch_memory.shrink(std::mem::take(&mut self.batch_bytes));
        Ok(())
    }

    fn value(&self, cx: &Context, column: &Column, field: &[u8]) -> Result<Value> {
        let place = || format!("{}, column {}", place(&self.table, self.line), column.name);
        if self.is_binary {
            let value = Value::from_binary(field, column.ty, cx)
                .and_then(|it| it.apply_typmod(column.ty, column.typmod, false));
            return value.map_err(|error| error.with_context(place()));
        }
        let text = utf8(field)?;
        let value = Value::from_text_with(text, column.ty, column.typmod, cx);
        value.map_err(|error| error.with_context(format!("{}: \"{}\"", place(), clip(text, SHOWN_BYTES_MAX))))
    }
}
