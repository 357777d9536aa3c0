//! `COPY ... TO STDOUT`.

use std::sync::Arc;

use lc_sql_syntax::ast::{Copy, CopySource, Name};
use lc_sql_syntax::{parse_query, quote_ident};
use lc_sql_types::{Result, Type, VALUE_BYTES_MAX, Value, bail, error};

use super::options::{Format, Header, Options};
use super::{ESCAPES, SIGNATURE};
use crate::context::Context;
use crate::lookup::find_relation;
use crate::schema::{Oid, Relation, Table};
use crate::statement::{Execution, Plan};

/// A running `COPY TO`.
pub(crate) struct CopyOut {
    /// 0 for a query.
    pub table: Oid,
    /// None after the last row.
    execution: Option<Execution>,
    types: Vec<Type>,
    options: Options,
    /// The header, until it is sent.
    header: Vec<u8>,
    message: Vec<u8>,
    field: Vec<u8>,
    count: u64,
}

impl CopyOut {
    pub fn start(cx: &mut Context, copy: &Copy) -> Result<Self> {
        let (plan, table) = match &copy.source {
            CopySource::Statement(statement) => (Plan::prepare(cx, statement, &[], false)?, None),
            CopySource::Table { name, columns } => {
                plan_table(cx, name, columns).map(|(plan, table)| (plan, Some(table)))?
            }
        };
        let Some(columns) = &plan.columns else {
            bail!(FEATURE_NOT_SUPPORTED, "COPY query must have a RETURNING clause")
        };
        let (names, types): (Vec<_>, Vec<_>) = columns.iter().map(|column| (&*column.name, column.ty)).unzip();
        let (options, mut header) =
            (Options::new(copy, table.as_deref(), &names, cx.session.style().encoding)?, Vec::new());
        if options.format == Format::Binary {
            header.extend(SIGNATURE.iter().chain(&[0; 8]));
        } else if options.header != Header::Absent {
            for (at, name) in names.iter().enumerate() {
                header.extend((at > 0).then_some(options.delimiter));
                write_field(&options, name.as_bytes(), false, &mut header);
            }
            header.push(b'\n');
            options.encoding.encode_from(0, &mut header)?;
        }
        let execution = Some(Execution::start(cx, &plan, Vec::new())?);
        Ok(Self {
            table: table.map_or(0, |table| table.oid),
            execution,
            types,
            options,
            header,
            message: Vec::new(),
            field: Vec::new(),
            count: 0,
        })
    }

    pub fn is_binary(&self) -> bool {
        self.options.format == Format::Binary
    }

    pub fn column_count(&self) -> usize {
        self.types.len()
    }

    /// The number of rows so far.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The content of the next `CopyData` message. Drivers expect one row in each, and the binary header in the first.
    pub fn next(&mut self, cx: &mut Context) -> Result<Option<&[u8]>> {
        let is_binary = self.is_binary();
        let Self { execution: Some(execution), options, message, field, .. } = self else { return Ok(None) };
        message.clear();
        message.append(&mut self.header);
        if !is_binary && !message.is_empty() {
            return Ok(Some(&self.message));
        }
        let Some(row) = execution.next(cx)? else {
            message.extend((-1i16).to_be_bytes());
            self.execution = None;
            return Ok(is_binary.then_some(&self.message));
        };
        if is_binary {
            message.extend((self.types.len() as i16).to_be_bytes());
        }
        for (at, (value, ty)) in row.iter().zip(&self.types).enumerate() {
            field.clear();
            message.extend((at > 0 && !is_binary).then_some(options.delimiter));
            match (value, is_binary) {
                (Value::Null, true) => message.extend((-1i32).to_be_bytes()),
                (Value::Null, false) => message.extend(&options.null),
                (_, true) => {
                    value.write_binary(*ty, cx, field)?;
                    message.extend((field.len() as i32).to_be_bytes());
                    message.append(field);
                }
                (_, false) => {
                    value.write_text(*ty, cx, field)?;
                    let looks_like_end = self.types.len() == 1 && field == b"\\.";
                    write_field(options, field, looks_like_end || options.force_quote.contains(&at), message);
                }
            }
            if message.len() > VALUE_BYTES_MAX {
                bail!(PROGRAM_LIMIT_EXCEEDED, "a row of COPY data exceeds the limit of {} MiB", VALUE_BYTES_MAX >> 20);
            }
        }
        if !is_binary {
            message.push(b'\n');
            options.encoding.encode_from(0, message)?;
        }
        self.count += 1;
        Ok(Some(&self.message))
    }
}

fn plan_table(cx: &mut Context, name: &Name, columns: &[String]) -> Result<(Arc<Plan>, Arc<Table>)> {
    let table = match find_relation(cx, name)? {
        Relation::Table(table) if table.materialized.is_none() && !table.is_partitioned() => table.clone(),
        other => {
            let is_partitioned = matches!(other, Relation::Table(table) if table.is_partitioned());
            let kind = if is_partitioned { "partitioned table" } else { "non-table relation" };
            let error = error!(WRONG_OBJECT_TYPE, "cannot copy from {kind} \"{}\"", name.name);
            return Err(error.with_hint("Try the COPY (SELECT ...) TO variant."));
        }
    };
    let names: Vec<_> =
        super::positions(&table, columns)?.iter().map(|at| quote_ident(&table.columns[*at].name)).collect();
    let query = parse_query(&format!("SELECT {} FROM {name}", names.join(", ")))?;
    Ok((Plan::of_query(cx, &query)?, table))
}

/// Writes a field in the text or CSV format.
fn write_field(options: &Options, text: &[u8], force_quote: bool, out: &mut Vec<u8>) {
    let Options { delimiter, quote, escape, .. } = *options;
    if options.format == Format::Text {
        for &byte in text {
            match ESCAPES.iter().find(|(control, _)| *control == byte) {
                Some((_, letter)) => out.extend([b'\\', *letter]),
                None if byte == b'\\' || byte == delimiter => out.extend([b'\\', byte]),
                None => out.push(byte),
            }
        }
    } else if force_quote
        || text == options.null
        || text.iter().any(|byte| [delimiter, quote, b'\n', b'\r'].contains(byte))
    {
        out.push(quote);
        for &byte in text {
            out.extend((byte == quote || byte == escape).then_some(escape));
            out.push(byte);
        }
        out.push(quote);
    } else {
        out.extend_from_slice(text);
    }
}
