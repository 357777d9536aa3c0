//! Lets the node's change feeds decode descriptors and rows.

use bytes::Bytes;
use lc_node::changes::SqlTable;
use lc_sql::FeedTable;
use lc_sql_types::Result;

/// The tables among the stored descriptors of a database.
pub(crate) fn decode_tables(descriptors: &[&Bytes]) -> Result<Vec<SqlTable>, String> {
    let tables = FeedTable::all(descriptors.iter().copied());
    tables.and_then(|tables| tables.into_iter().map(describe).collect()).map_err(|error| error.to_string())
}

fn describe(table: FeedTable) -> Result<SqlTable> {
    Ok(SqlTable {
        oid: table.oid,
        map: table.storage.0,
        schema: table.namespace.clone(),
        name: table.name.clone(),
        key: table.key,
        columns: table.columns()?,
        to_json: Box::new(move |row, only_key| table.to_json(row, only_key).map_err(|error| error.to_string())),
    })
}
