//! `COPY ... FROM STDIN`.

use std::sync::Arc;

use lc_sql_syntax::ast::{Copy, CopySource};
use lc_sql_txn::LockMode;
use lc_sql_types::{Result, Value, bail, utf8};

use super::options::{Format, Header, Options};
use super::records::{Fields, Records};
use crate::bind::{Clause, RowExpr};
use crate::context::Context;
use crate::ddl::{clip, open_table};
use crate::memory::Reservation;
use crate::schema::{Column, Table};
use crate::table::{Writer, check_interrupts_at, rules};

/// How much of a bad value an error shows.
const SHOWN_BYTES_MAX: usize = 100;

/// A running `COPY FROM`. It buffers only the incomplete record at the end of a chunk.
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
}

impl CopyIn {
    pub fn start(cx: &mut Context, copy: &Copy) -> Result<Self> {
        let CopySource::Table { name, columns } = &copy.source else { bail!(SYNTAX_ERROR, "COPY FROM needs a table") };
        let table = Arc::new(open_table(cx, name, LockMode::Shared)?);
        let positions = super::positions(&table, columns)?;
        let names: Vec<_> = positions.iter().map(|at| &*table.columns[*at].name).collect();
        let options = Options::new(copy, Some(&table), &names)?;
        let defaults = rules(cx, &table)?.defaults.clone().into_iter().enumerate();
        let defaults = defaults
            .filter_map(|(at, default)| Some((at, default?)))
            .filter(|(at, _)| !positions.contains(at))
            .collect();
        let filter =
            copy.filter.as_ref().map(|it| RowExpr::bind(cx, it, Some(&table), Clause::Check, None)).transpose()?;
        let mut writer = Writer::new(cx, &table)?;
        writer.allow_bulk();
        let (is_binary, header, row) =
            (options.format == Format::Binary, options.header, vec![Value::Null; table.columns.len()]);
        let records = Records::new(options, positions.len());
        let target = Target { table, writer, positions, defaults, filter, is_binary, header, row, line: 1, count: 0 };
        Ok(Self { records, target, memory: cx.reserve(), reserved_bytes: 0 })
    }

    pub fn is_binary(&self) -> bool {
        self.target.is_binary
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
        self.target.writer.finish(cx)?;
        Ok(self.target.count)
    }

    fn load(&mut self, cx: &mut Context, is_last: bool) -> Result<()> {
        while let Some(fields) = self.records.next(is_last).transpose() {
            fields.and_then(|fields| self.target.add(cx, fields)).map_err(|mut error| {
                error.context.get_or_insert_with(|| self.target.place());
                error
            })?;
            self.target.line += 1;
        }
        Ok(())
    }
}

impl Target {
    fn place(&self) -> String {
        format!("COPY {}, line {}", self.table.name, self.line)
    }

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
        self.writer.insert(cx, &mut self.row)?;
        self.count += 1;
        Ok(())
    }

    fn value(&self, cx: &Context, column: &Column, field: &[u8]) -> Result<Value> {
        let place = || format!("{}, column {}", self.place(), column.name);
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
