//! A table of the source.

use serde::Deserialize;

use crate::{identifier, joined};

/// A row of `tables.sql`.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Table {
    pub oid: u32,
    /// With its schema, and without quotes.
    pub name: String,
    /// The same for statements.
    pub ident: String,
    pub partition_key: Option<String>,
    pub is_unlogged: bool,
    /// `relreplident`.
    pub replica_identity: char,
    /// Estimates.
    pub bytes: u64,
    pub rows: u64,
    pub is_readable: bool,
    /// Whether policies apply to the import's user.
    pub hides_rows: bool,
    pub is_owned: bool,
    pub owner: String,
    /// Whether the import's user has the privileges to lock it and to give it triggers.
    pub may_block: bool,
    pub columns: Vec<Column>,
}

#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Column {
    pub name: String,
    pub definition: String,
    pub is_generated: bool,
    pub is_virtual: bool,
    /// A generated `tsvector` of PostgreSQL 18. It needs Lightcone's stems to match Lightcone's queries, so it is not compared.
    pub has_newer_stems: bool,
    /// Whether it is in the primary key, or in the index that is the table's replica identity. A deferrable key does not count.
    pub is_key: bool,
}

impl Table {
    pub fn id(&self) -> String {
        format!("pg_class/{}", self.oid)
    }

    pub fn definition(&self) -> String {
        let key = self.partition_key.iter().map(|key| format!(" PARTITION BY {key}")).collect::<String>();
        format!("CREATE TABLE {} ({}){key}", self.ident, joined(self.columns.iter().map(|it| &it.definition), ", "))
    }

    /// Whether a key identifies the row of each change. PostgreSQL sends generated columns only from version 18 on.
    pub fn has_key(&self) -> bool {
        let mut key = self.columns.iter().filter(|column| column.is_key).peekable();
        key.peek().is_some() && key.all(|column| !column.is_generated)
    }

    /// Whether the source would refuse updates of the published table without `REPLICA IDENTITY FULL`.
    pub fn lacks_identity(&self) -> bool {
        self.replica_identity != 'f' && (self.replica_identity == 'n' || !self.has_key())
    }

    /// A query for these columns of all rows.
    pub fn select<'a>(&self, columns: impl Iterator<Item = &'a str>, prefix: &str) -> String {
        format!("SELECT {} FROM {prefix}{}", joined(columns.map(identifier), ", "), self.ident)
    }
}
