//! Turns a change of the source into a statement that changes exactly one row of the target.

use bytes::Bytes;

use crate::error::{Error, Result};
use crate::pgoutput::{Change, Datum, OldRow, Row};
use crate::target::{Destination, TargetColumn};
use crate::{identifier, joined};

/// Changes of one shape have the same text, so that it is prepared once.
#[derive(Default, Debug)]
pub(crate) struct Statement {
    pub sql: String,
    pub values: Vec<Option<Bytes>>,
}

/// `sent` has, for each column of the table, its position in the change's rows. `None` if nothing needs to change.
pub(crate) fn of_change(table: &Destination, sent: &[Option<usize>], change: Change) -> Result<Option<Statement>> {
    let widen = |row: &Row| {
        Row::from_iter(sent.iter().map(|at| at.and_then(|at| row.get(at)).map_or(Datum::Missing, Datum::clone)))
    };
    let known = |row: &Row, is_only_key: bool| {
        let pairs = widen(row).into_iter().zip(&table.source.columns);
        Row::from_iter(pairs.map(|(datum, column)| if is_only_key && !column.is_key { Datum::Missing } else { datum }))
    };
    let (mut it, ident) = (Statement::default(), &table.source.ident);
    it.sql = match &change {
        Change::Insert(_) if table.written().next().is_none() => format!("INSERT INTO {ident} DEFAULT VALUES"),
        Change::Insert(new) => {
            format!(
                "INSERT INTO {} OVERRIDING SYSTEM VALUE VALUES ({})",
                table.with_columns(),
                it.list(table, &widen(new))
            )
        }
        Change::Delete(OldRow { values, is_only_key }) => {
            format!("DELETE FROM {ident} WHERE {}", it.condition(table, &known(values, *is_only_key))?)
        }
        Change::Update(old, new) => {
            let old = old.as_ref().map_or_else(|| known(new, true), |old| known(&old.values, old.is_only_key));
            let Some(sql) = it.update(table, &old, &widen(new))? else { return Ok(None) };
            sql
        }
    };
    Ok(Some(it))
}

impl Statement {
    fn parameter(&mut self, column: &TargetColumn, value: &Option<Bytes>) -> String {
        self.values.push(value.clone());
        format!("${}::{}", self.values.len(), column.type_name)
    }

    /// The values of the written columns. A missing one is named by its column.
    fn list(&mut self, table: &Destination, row: &Row) -> String {
        let terms =
            table.columns.iter().zip(row).filter(|(column, _)| !column.is_generated).map(
                |(column, datum)| match datum {
                    Datum::Value(value) => self.parameter(column, value),
                    Datum::Missing => identifier(&column.name),
                },
            );
        joined(terms, ", ")
    }

    fn update(&mut self, table: &Destination, old: &Row, new: &Row) -> Result<Option<String>> {
        let (ident, condition) = (&table.source.ident, self.condition(table, old)?);
        let mut assigned = Vec::new();
        for (at, column) in table.columns.iter().enumerate() {
            let stays = (column.is_identity || table.source.columns[at].is_key) && old[at] == new[at];
            if let Datum::Value(value) = &new[at]
                && !(stays || column.is_generated)
            {
                assigned.push((column, value));
            }
        }
        if assigned.iter().any(|(column, _)| column.is_identity) {
            let (columns, values) = (table.with_columns(), self.list(table, new));
            let removal = format!("DELETE FROM {ident} WHERE {condition} RETURNING *");
            return Ok(Some(format!(
                "WITH gone AS ({removal}) INSERT INTO {columns} OVERRIDING SYSTEM VALUE SELECT {values} FROM gone"
            )));
        }
        let pairs = assigned
            .iter()
            .map(|(column, value)| format!("{} = {}", identifier(&column.name), self.parameter(column, value)));
        let pairs = joined(pairs, ", ");
        Ok((!pairs.is_empty()).then(|| format!("UPDATE {ident} SET {pairs} WHERE {condition}")))
    }

    /// Without a key, it finds one of the rows with the same text. `=` would take 1.0 for 1.00, and `json` has none.
    fn condition(&mut self, table: &Destination, old: &Row) -> Result<String> {
        let (has_key, mut terms) = (table.source.has_key(), Vec::new());
        for ((column, source), datum) in table.columns.iter().zip(&table.source.columns).zip(old) {
            let name = identifier(&column.name);
            match datum {
                _ if has_key && !source.is_key || source.is_generated => {}
                Datum::Missing => return Err(Error::fatal("the source has changed its replica identity")),
                Datum::Value(None) => terms.push(format!("{name}::text IS NULL")),
                Datum::Value(value) => {
                    if has_key || INDEXED_TYPES.contains(&&*column.type_name) {
                        terms.push(format!("{name} = {}", self.parameter(column, value)));
                    }
                    if !has_key {
                        terms.push(format!("{name}::text COLLATE \"C\" = {}::text", self.parameter(column, value)));
                    }
                }
            }
        }
        let all = if terms.is_empty() { "true".to_owned() } else { terms.join(" AND ") };
        Ok(if has_key {
            all
        } else {
            format!("{all} AND ctid = (SELECT ctid FROM {} WHERE {all} LIMIT 1)", table.source.ident)
        })
    }
}

/// A table without a key may still have an index on such a column.
const INDEXED_TYPES: &[&str] = &[
    "smallint",
    "integer",
    "bigint",
    "uuid",
    "text",
    "character varying",
    "date",
    "timestamp without time zone",
    "timestamp with time zone",
];

#[cfg(test)]
mod tests {
    use super::{Change, Datum, Destination, OldRow, TargetColumn, of_change};
    use crate::schema::{Column, Table};

    /// The columns are `id bigint`, `body json`, and a generated one that is not sent.
    fn statement(has_key: bool, is_identity: bool, change: Change) -> Option<String> {
        let names = ["id", "body", "size"];
        let column =
            |name| Column { is_key: has_key && name == "id", is_generated: name == "size", ..Column::default() };
        let counterpart = |name: &str| TargetColumn {
            name: name.to_owned(),
            type_name: if name == "id" { "bigint" } else { "json" }.to_owned(),
            is_generated: name == "size",
            is_identity: is_identity && name == "id",
        };
        let source = Table { ident: "t".to_owned(), columns: names.map(column).into(), ..Table::default() };
        let table = Destination { source, columns: names.map(counterpart).into(), may_truncate: true };
        of_change(&table, &[Some(0), Some(1), None], change).expect("valid").map(|it| it.sql.replace('"', ""))
    }

    fn text(text: &'static str) -> Datum {
        Datum::Value(Some(text.into()))
    }

    #[test]
    fn an_update_leaves_out_the_key_and_unchanged_large_values() {
        let sql = statement(true, true, Change::Update(None, vec![text("1"), text("{}")]));
        assert_eq!(sql.as_deref(), Some("UPDATE t SET body = $2::json WHERE id = $1::bigint"));
        assert_eq!(statement(true, true, Change::Update(None, vec![text("1"), Datum::Missing])), None);
    }

    #[test]
    fn a_new_identity_moves_the_row_with_its_unchanged_values() {
        let old = OldRow { values: vec![text("1"), Datum::Value(None)], is_only_key: true };
        let sql =
            statement(true, true, Change::Update(Some(old), vec![text("2"), Datum::Missing])).expect("a statement");
        assert!(
            sql.ends_with("INSERT INTO t (id, body) OVERRIDING SYSTEM VALUE SELECT $2::bigint, body FROM gone"),
            "{sql}"
        );
    }

    #[test]
    fn without_a_key_only_one_of_several_equal_rows_is_deleted() {
        let old = OldRow { values: vec![Datum::Value(None), text("{}")], is_only_key: false };
        let same = "id::text IS NULL AND body::text COLLATE C = $1::json::text";
        let expected = format!("DELETE FROM t WHERE {same} AND ctid = (SELECT ctid FROM t WHERE {same} LIMIT 1)");
        assert_eq!(statement(false, false, Change::Delete(old)), Some(expected));
    }
}
