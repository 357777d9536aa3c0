//! What the target has, and how its tables correspond to those of the source.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::{State, Target};
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::schema::{Schema, Table};
use crate::{identifier, joined};

/// A database that exists.
pub(crate) struct Survey {
    pub state: Option<State>,
    /// The tables that applications have switched to, in any import.
    pub switched: BTreeSet<String>,
    pub collation: String,
    has_regions: bool,
    tables: BTreeMap<String, TargetTable>,
}

/// A row of `tables.sql`.
#[derive(Deserialize)]
struct TargetTable {
    name: String,
    ident: String,
    may_truncate: bool,
    replica_triggers: Vec<String>,
    is_protected: bool,
    columns: Vec<TargetColumn>,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct TargetColumn {
    pub name: String,
    /// Without a length.
    pub type_name: String,
    pub is_generated: bool,
    /// `GENERATED ALWAYS AS IDENTITY`, which no `UPDATE` can set.
    pub is_identity: bool,
}

impl TargetColumn {
    /// If an index can find rows by this column: the key for one of its values. An index limits the size of its keys.
    pub fn lookup_key(&self, value: &str) -> Option<String> {
        match &*self.type_name {
            "text" | "character varying" => Some(format!("pg_catalog.left({value}, 64) COLLATE \"C\"")),
            name => SMALL_TYPES.contains(&name).then(|| value.to_owned()),
        }
    }
}

const SMALL_TYPES: [&str; 7] =
    ["smallint", "integer", "bigint", "uuid", "date", "timestamp without time zone", "timestamp with time zone"];
const LOOKUP_KEYS_MAX: usize = 16;

/// A table of the source with its counterpart.
#[derive(Default)]
pub(crate) struct Destination {
    pub source: Table,
    /// In the order of the source's columns.
    pub columns: Vec<TargetColumn>,
    /// `TRUNCATE` is refused if other tables refer to this one, and beside changes of restricted rows.
    pub may_truncate: bool,
}

impl Destination {
    /// The names of the columns that take values.
    pub fn written(&self) -> impl Iterator<Item = &str> {
        self.columns.iter().filter(|column| !column.is_generated).map(|column| &*column.name)
    }

    /// The table with the list of those columns.
    pub fn with_columns(&self) -> String {
        match joined(self.written().map(identifier), ", ") {
            none if none.is_empty() => self.source.ident.clone(),
            columns => format!("{} ({columns})", self.source.ident),
        }
    }

    /// The keys of an index that finds a row by its values.
    pub fn lookup_keys(&self) -> impl Iterator<Item = String> {
        let written = self.columns.iter().filter(|column| !column.is_generated);
        written.filter_map(|column| column.lookup_key(&identifier(&column.name))).take(LOOKUP_KEYS_MAX)
    }

    pub fn removal_of_rows(&self) -> String {
        format!("{} {}", if self.may_truncate { "TRUNCATE" } else { "DELETE FROM" }, self.source.ident)
    }
}

impl Target {
    /// `None` if the database is missing. From now on, each connection checks the placements of the schema's tables.
    pub async fn survey(&mut self, schema: &Schema) -> Result<Option<Survey>> {
        let survey = match self.retrying(async |connection| Survey::take(connection).await).await {
            Err(error) if error.code == "3D000" => return Ok(None),
            // A node tells only its users whether a database exists.
            Err(error) if error.lacks_right() && self.guarded.is_empty() => {
                return Err(
                    error.with_remedy("import as a superuser, or create the database with this user as its owner")
                );
            }
            survey => survey?,
        };
        let present = schema.leaves().filter(|table| survey.has_regions && survey.tables.contains_key(&table.name));
        self.guard(present.map(|table| table.ident.clone()).collect());
        Ok(Some(survey))
    }
}

impl Survey {
    async fn take(target: &mut Connection) -> Result<Survey> {
        let tables: Vec<TargetTable> = target.records(include_str!("tables.sql")).await?;
        let collation = "SELECT coalesce(daticulocale, datcollate) FROM pg_database WHERE datname = current_database()";
        Ok(Survey {
            state: State::read(target).await?,
            switched: State::switched_tables(target).await?,
            collation: target.value(collation).await?,
            has_regions: !target.value("SELECT primary_region FROM lightcone_database").await?.is_empty(),
            tables: tables.into_iter().map(|table| (table.name.clone(), table)).collect(),
        })
    }

    /// Whether somebody has created the tables already.
    pub fn is_prepared(&self, schema: &Schema) -> bool {
        let has_any = || schema.tables.iter().any(|table| self.tables.contains_key(&table.name));
        self.state.as_ref().map_or_else(has_any, |state| state.is_prepared)
    }

    /// Those of the schema's tables that have rows, and with `all` the other ones too.
    pub async fn filled(&self, target: &mut Target, schema: &Schema, all: bool) -> Result<Vec<String>> {
        let mut filled = Vec::new();
        for table in self.tables.values().filter(|it| all || schema.leaves().any(|own| own.name == it.name)) {
            let query = format!("SELECT true FROM {} LIMIT 1", table.ident);
            if target.retrying(async |connection| connection.value(&query).await).await? == "t" {
                filled.push(table.name.clone());
            }
        }
        Ok(filled)
    }

    pub fn destination(&self, source: &Table) -> Result<Destination> {
        let (name, ident) = (&source.name, &source.ident);
        let missing =
            || Error::fatal("the target lacks it").with_remedy(format!("create it, or pass --exclude '{name}'"));
        let table = self.tables.get(name).ok_or_else(missing)?;
        let mut columns = Vec::new();
        for column in &source.columns {
            let why = match table.columns.iter().find(|it| it.name == column.name) {
                None => "the target lacks its column",
                Some(found) if column.is_generated && !found.is_generated => "the target must also generate its column",
                Some(found) => {
                    columns.push(found.clone());
                    continue;
                }
            };
            let remedy = format!("ALTER TABLE {ident} ADD {}", column.definition);
            return Err(Error::fatal(format!("{why} {}", column.name)).with_remedy(remedy));
        }
        Ok(Destination { source: source.clone(), columns, may_truncate: table.may_truncate })
    }

    /// Those of the schema's tables to which others can write.
    pub fn unprotected(&self, schema: &Schema) -> Vec<&str> {
        let present = schema.tables.iter().filter_map(|table| self.tables.get(&table.name));
        present.filter(|it| !it.is_protected).map(|it| &*it.ident).collect()
    }

    /// The triggers of a table that would fire although the import acts as a replica.
    pub fn replica_triggers(&self, table: &Table) -> &[String] {
        self.tables.get(&table.name).map_or(&[], |it| &it.replica_triggers)
    }
}
