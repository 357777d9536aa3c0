//! Turns a change of the source into a statement that changes exactly one row of the target.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::error::{Error, Result};
use crate::pgoutput::{Change, Datum, OldRow, Row};
use crate::target::{Destination, TargetColumn};
use crate::{identifier, joined};

/// Changes of one shape have the same text, so that it is prepared once.
#[derive(Default, Debug)]
pub(crate) struct Statement {
    pub sql: String,
    pub values: Vec<Option<Bytes>>,
    /// If it returns the row that it has written: the table's oid, and the [hash](hash_of) of the source's values.
    pub expected: Option<(u32, u64)>,
}

/// NULL counts as empty.
pub(crate) fn hash_of<'a>(values: impl Iterator<Item = &'a [u8]>) -> u64 {
    values.fold(0, |hash, value| xxh3_64_with_seed(value, hash))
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
    if let Change::Insert(new) | Change::Update(_, new) = &change {
        it.expect(table, &widen(new));
    }
    Ok(Some(it))
}

impl Statement {
    fn parameter(&mut self, column: &TargetColumn, value: &Option<Bytes>) -> String {
        self.values.push(value.clone());
        format!("${}::{}", self.values.len(), column.type_name)
    }

    /// Makes it return the columns that the source has sent. The text of a `regclass` depends on the search path.
    fn expect(&mut self, table: &Destination, row: &Row) {
        let all = table.columns.iter().zip(&table.source.columns).zip(row);
        let sent = Vec::from_iter(all.filter_map(|((column, source), datum)| match datum {
            Datum::Value(value) if !source.has_newer_stems && !column.type_name.starts_with("reg") => {
                Some((identifier(&column.name), value.as_deref().unwrap_or_default()))
            }
            _ => None,
        }));
        if !sent.is_empty() {
            self.sql += &format!(" RETURNING {}", joined(sent.iter().map(|it| &it.0), ", "));
            self.expected = Some((table.source.oid, hash_of(sent.iter().map(|it| it.1))));
        }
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
                Datum::Value(None) => {
                    terms.push(format!("{} IS NULL", column.lookup_key(&name).unwrap_or(format!("{name}::text"))));
                }
                Datum::Value(value) if has_key => terms.push(format!("{name} = {}", self.parameter(column, value))),
                Datum::Value(value) => {
                    let value = self.parameter(column, value);
                    let keys = column.lookup_key(&name).zip(column.lookup_key(&value));
                    // The first term is for the import's index, the second for one of the table's own.
                    terms.extend(keys.iter().filter(|(key, _)| *key != name).map(|(a, b)| format!("{a} = {b}")));
                    terms.extend(keys.map(|_| format!("{name} = {value}")));
                    terms.push(format!("{name}::text COLLATE \"C\" = {value}::text"));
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
        assert_eq!(sql.as_deref(), Some("UPDATE t SET body = $2::json WHERE id = $1::bigint RETURNING id, body"));
        assert_eq!(statement(true, true, Change::Update(None, vec![text("1"), Datum::Missing])), None);
    }

    #[test]
    fn a_new_identity_moves_the_row_with_its_unchanged_values() {
        let old = OldRow { values: vec![text("1"), Datum::Value(None)], is_only_key: true };
        let sql =
            statement(true, true, Change::Update(Some(old), vec![text("2"), Datum::Missing])).expect("a statement");
        assert!(
            sql.ends_with(
                "INSERT INTO t (id, body) OVERRIDING SYSTEM VALUE SELECT $2::bigint, body FROM gone RETURNING id"
            ),
            "{sql}"
        );
    }

    #[test]
    fn without_a_key_only_one_of_several_equal_rows_is_deleted() {
        let old = OldRow { values: vec![Datum::Value(None), text("{}")], is_only_key: false };
        let same = "id IS NULL AND body::text COLLATE C = $1::json::text";
        let expected = format!("DELETE FROM t WHERE {same} AND ctid = (SELECT ctid FROM t WHERE {same} LIMIT 1)");
        assert_eq!(statement(false, false, Change::Delete(old)), Some(expected));
    }
}
