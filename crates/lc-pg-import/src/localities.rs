//! Suggests localities from the foreign keys, and from the source's counts of reads and writes.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::connection::Connection;
use crate::error::Result;
use crate::schema::Schema;

#[derive(Serialize)]
pub(crate) struct Suggestion {
    pub statement: String,
    pub reason: String,
}

/// A table, including its partitions.
#[derive(Default, Deserialize)]
struct Usage {
    ident: String,
    rows: u64,
    reads: u64,
    inserts: u64,
    /// Updated and deleted rows.
    changes: u64,
    /// The other tables that its foreign keys refer to.
    parents: Vec<String>,
}

pub(crate) async fn suggest(source: &mut Connection, schema: &Schema) -> Result<Vec<Suggestion>> {
    let mut tables: Vec<Usage> = source.records(USAGE).await?;
    tables.retain(|usage| schema.tables.iter().any(|table| table.ident == usage.ident));
    Ok(choose(&tables))
}

fn choose(tables: &[Usage]) -> Vec<Suggestion> {
    let is_parent = |table: &Usage| tables.iter().any(|child| child.parents.contains(&table.ident));
    let is_shared = |table: &Usage, global: &BTreeSet<&str>| {
        let is_rarely_written = (table.changes + table.inserts) * READS_PER_WRITE <= table.reads;
        // The inserts that have filled a small table say nothing about its use.
        let is_lookup =
            is_parent(table) && table.rows <= LOOKUP_ROWS_MAX && table.changes * READS_PER_WRITE <= table.reads;
        (is_lookup || is_rarely_written && table.reads >= READS_MIN)
            && !names_people(table)
            && table.parents.iter().all(|parent| global.contains(&**parent))
    };
    let global = closure(tables, BTreeSet::new(), is_shared);
    let candidates = || tables.iter().filter(|table| is_parent(table) && !global.contains(&*table.ident));
    let mut owners = BTreeSet::from_iter(candidates().filter(|table| names_people(table)).map(|table| &*table.ident));
    if owners.is_empty() {
        let tops = candidates().filter(|table| table.parents.iter().all(|parent| global.contains(&**parent)));
        owners.extend(tops.max_by_key(|table| table.rows).map(|table| &*table.ident));
    }
    let regional = closure(tables, owners, |table, found| table.parents.iter().any(|parent| found.contains(&**parent)));
    let suggestion = |table: &Usage| {
        let Usage { ident, rows, reads, inserts, changes, parents } = table;
        let (locality, reason) = match parents.iter().find(|parent| regional.contains(&***parent)) {
            _ if global.contains(&**ident) => {
                ("GLOBAL", format!("{rows} rows, {reads} reads, {} writes", inserts + changes))
            }
            Some(parent) => ("REGIONAL BY ROW", format!("its rows belong to those of {parent}")),
            None if regional.contains(&**ident) => {
                ("REGIONAL BY ROW", format!("other tables' rows belong to its {rows} rows"))
            }
            None => return None,
        };
        Some(Suggestion { statement: format!("ALTER TABLE {ident} SET LOCALITY {locality};"), reason })
    };
    tables.iter().filter_map(suggestion).collect()
}

/// Adds tables to a set until no other one belongs to it.
fn closure<'a>(
    tables: &'a [Usage],
    mut found: BTreeSet<&'a str>,
    belongs: impl Fn(&Usage, &BTreeSet<&str>) -> bool,
) -> BTreeSet<&'a str> {
    loop {
        let more = Vec::from_iter(tables.iter().filter(|it| !found.contains(&*it.ident) && belongs(it, &found)));
        if more.is_empty() {
            return found;
        }
        found.extend(more.iter().map(|table| &*table.ident));
    }
}

/// Statistics cannot tell users from products: both are read often, and changed rarely.
fn names_people(table: &Usage) -> bool {
    let name = table.ident.to_lowercase();
    PEOPLE.iter().any(|word| name.trim_end_matches(['"', 's']).ends_with(word))
}

const PEOPLE: &[&str] =
    &["user", "account", "customer", "tenant", "member", "subscriber", "organization", "client", "person", "people"];
const READS_PER_WRITE: u64 = 20;
const READS_MIN: u64 = 1000;
const LOOKUP_ROWS_MAX: u64 = 10_000;

const USAGE: &str = "
    SELECT root::regclass::text AS ident, sum(n_live_tup)::int8 AS rows, sum(n_tup_ins)::int8 AS inserts,
        sum(coalesce(seq_scan, 0) + coalesce(idx_scan, 0))::int8 AS reads, sum(n_tup_upd + n_tup_del)::int8 AS changes,
        ARRAY(SELECT DISTINCT confrelid::regclass::text FROM pg_constraint
            WHERE conrelid = root AND confrelid NOT IN (0, root) AND conparentid = 0) AS parents
    FROM pg_stat_user_tables, coalesce(pg_partition_root(relid)::oid, relid) root GROUP BY root ORDER BY 1";

#[cfg(test)]
mod tests {
    use super::{Usage, choose};

    fn suggested(tables: &[(&str, u64, u64, &str)]) -> Vec<String> {
        let usage = |&(ident, rows, changes, parents): &(&str, u64, u64, &str)| Usage {
            ident: ident.to_owned(),
            rows,
            reads: 5000,
            inserts: rows,
            changes,
            parents: parents.split_whitespace().map(str::to_owned).collect(),
        };
        let chosen = choose(&Vec::from_iter(tables.iter().map(usage)));
        chosen.iter().map(|it| it.statement.replace("ALTER TABLE ", "").replace("SET LOCALITY ", "")).collect()
    }

    #[test]
    fn catalogues_are_global_and_the_rows_of_users_regional() {
        let shop = [
            ("countries", 200, 0, ""),
            ("products", 5000, 10, "countries"),
            ("stock", 5000, 9000, "products"),
            ("users", 5000, 10, "countries"),
            ("orders", 9000, 10, "users"),
            ("lines", 90_000, 0, "orders products"),
        ];
        let expected = [
            "countries GLOBAL;",
            "products GLOBAL;",
            "users REGIONAL BY ROW;",
            "orders REGIONAL BY ROW;",
            "lines REGIONAL BY ROW;",
        ];
        assert_eq!(suggested(&shop), expected);
    }

    #[test]
    fn without_a_telling_name_the_largest_written_parent_is_regional() {
        let fleet = [
            ("trucks", 800, 9000, ""),
            ("depots", 80, 9000, ""),
            ("trips", 9000, 0, "trucks depots"),
            ("log", 9000, 0, ""),
        ];
        assert_eq!(suggested(&fleet), ["trucks REGIONAL BY ROW;", "trips REGIONAL BY ROW;"]);
    }
}
