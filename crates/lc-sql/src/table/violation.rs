//! The errors of violated constraints, with PostgreSQL's messages and fields.

use lc_sql_syntax::quote_ident;
use lc_sql_types::{Error, Result, Type, Value, error};

use super::rules::IndexRules;
use crate::access::{self, Privileges};
use crate::context::Context;
use crate::schema::{Column, ColumnId, Index, KeySource, Table, clip};

/// The longest text of one value in "Failing row contains".
const VALUE_BYTES_MAX: usize = 64;

/// Adds the names of a table and of its namespace. Removes the values unless the user may read the whole table.
pub(super) fn in_table(cx: &Context, table: &Table, mut error: Error) -> Error {
    error.schema = cx.schema.namespace(table.namespace).map(|namespace| namespace.name.clone());
    error.detail.take_if(|_| {
        !access::holds(cx, table.oid, Privileges::SELECT)
            || !matches!(crate::policy::applicable(cx, table, None), Ok(None))
    });
    error.with_table(&table.name)
}

pub(super) fn not_null(cx: &Context, table: &Table, column: &Column, row: &[Value]) -> Error {
    let (name, relation) = (&column.name, &table.name);
    let error = error!(
        NOT_NULL_VIOLATION,
        "null value in column \"{name}\" of relation \"{relation}\" violates not-null constraint"
    );
    with_row(cx, table, row, error.with_column(name))
}

pub(super) fn check(cx: &Context, table: &Table, name: &str, row: &[Value]) -> Error {
    let error = error!(CHECK_VIOLATION, "new row for relation \"{}\" violates check constraint \"{name}\"", table.name);
    with_row(cx, table, row, error.with_constraint(name))
}

pub(super) fn unique(
    cx: &mut Context,
    table: &Table,
    index: &Index,
    rules: &IndexRules,
    row: &[Value],
) -> Result<Error> {
    let detail = format!("{} already exists.", index_key(cx, table, index, rules, row)?);
    let error = error!(UNIQUE_VIOLATION, "duplicate key value violates unique constraint \"{}\"", index.name);
    Ok(in_table(cx, table, error.with_constraint(&index.name).with_detail(detail)))
}

/// `Key (a, lower(b))=(1, x)`.
pub(super) fn index_key(
    cx: &mut Context,
    table: &Table,
    index: &Index,
    rules: &IndexRules,
    row: &[Value],
) -> Result<String> {
    let (mut names, mut texts) = (Vec::new(), Vec::new());
    for (at, key) in index.keys.iter().enumerate() {
        names.push(match &key.source {
            KeySource::Column(id) => quote_ident(&table.column(*id).name).to_string(),
            KeySource::Expression(expression) => expression.sql.clone(),
        });
        let value = rules.value(cx, at, row)?;
        texts.push(text(cx, &value, key.ty));
    }
    Ok(format!("Key ({})=({})", names.join(", "), texts.join(", ")))
}

/// `Key (a, b)=(1, 2)`, for one side of a foreign key.
pub(super) fn column_key(cx: &Context, table: &Table, columns: &[ColumnId], values: &[Value]) -> String {
    let columns = columns.iter().map(|id| table.column(*id)).zip(values);
    let (names, texts): (Vec<_>, Vec<_>) = columns.map(|(it, value)| (&*it.name, text(cx, value, it.ty))).unzip();
    format!("Key ({})=({})", names.join(", "), texts.join(", "))
}

pub(super) fn with_row(cx: &Context, table: &Table, row: &[Value], error: Error) -> Error {
    let texts = table.columns.iter().zip(row).map(|(column, value)| {
        let text = text(cx, value, column.ty);
        let shown = clip(&text, VALUE_BYTES_MAX);
        if shown.len() < text.len() { format!("{shown}...") } else { text }
    });
    in_table(cx, table, error.with_detail(format!("Failing row contains ({}).", texts.collect::<Vec<_>>().join(", "))))
}

pub(super) fn text(cx: &Context, value: &Value, ty: Type) -> String {
    if value.is_null() { "null".to_owned() } else { value.to_text(ty, cx).unwrap_or_default() }
}
