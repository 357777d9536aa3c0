//! The events of a SQL database's feed, and the interface to the code that knows descriptors and rows.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::Dot;

/// Returns the permanent tables among the stored descriptors of a database.
pub type DecodeTables = fn(&[&Bytes]) -> Result<Vec<SqlTable>, String>;

/// Turns a stored row into a JSON object: with `true`, only its primary key.
type RowToJson = dyn Fn(&[u8], bool) -> Result<String, String> + Send + Sync;

/// One version of a SQL table.
pub struct SqlTable {
    /// Stays the same when the table is renamed or rewritten.
    pub oid: u32,
    /// The map of its rows.
    pub map: u64,
    /// The name of its schema.
    pub schema: String,
    /// Its own name.
    pub name: String,
    /// The oid of the primary key's index.
    pub key: Option<u32>,
    /// A JSON array that describes the columns.
    pub columns: String,
    /// Decodes its rows.
    pub to_json: Box<RowToJson>,
}

/// What has happened to a SQL table.
#[derive(Clone, PartialEq, Debug)]
pub enum SqlEvent {
    /// It is new to the consumer, or has another name or other columns.
    Defined,
    /// It no longer exists.
    Dropped,
    /// The rows up to [`SqlEvent::SnapshotEnds`] replace all its earlier ones.
    SnapshotBegins,
    /// Its snapshot is complete.
    SnapshotEnds,
    /// A row of a snapshot.
    Record(SqlRow),
    /// A row was inserted or updated.
    Set(SqlRow, Arc<SqlCommit>),
    /// A row was deleted, or has lost this primary key. It has no other columns.
    Deleted(SqlRow, Arc<SqlCommit>),
}

/// A row in its stored form.
#[derive(Clone, PartialEq, Debug)]
pub struct SqlRow {
    /// Its hidden key, which is unique in the database.
    pub id: u64,
    /// The input of [`SqlTable::to_json`].
    pub stored: Bytes,
}

/// The transaction that has changed a row.
#[derive(PartialEq, Debug)]
pub struct SqlCommit {
    /// Its entry.
    pub dot: Dot,
    /// Its timestamp, Unix ms.
    pub time_ms: u64,
    /// The region that executed it.
    pub region: String,
}

impl SqlTable {
    /// Whether a consumer's copy of the rows is valid for both versions.
    pub(super) fn has_rows_of(&self, other: &SqlTable) -> bool {
        self.map == other.map && self.key == other.key
    }
}

/// Compares the definitions that a consumer sees.
impl PartialEq for SqlTable {
    fn eq(&self, other: &SqlTable) -> bool {
        (self.oid, &self.schema, &self.name, &self.columns) == (other.oid, &other.schema, &other.name, &other.columns)
    }
}

impl fmt::Debug for SqlTable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.schema, self.name)
    }
}
