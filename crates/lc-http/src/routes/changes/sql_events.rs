//! The events of a SQL database's feed.

use lc_node::changes::{SqlCommit, SqlEvent, SqlRow, SqlTable};
use serde_json::json;

/// The members of an object as JSON text. Parsing a row would round its numbers.
type Fields = Vec<(&'static str, String)>;

/// An event's name and fields, with its `shard` in a feed over all shards. Fails if its row cannot be decoded.
pub(super) fn fields_of(
    table: &SqlTable,
    event: &SqlEvent,
    shard: Option<u16>,
) -> Result<(&'static str, Fields), String> {
    let (name, fields) = match event {
        SqlEvent::Defined => ("table", vec![("columns", one_line(&table.columns))]),
        SqlEvent::Dropped => ("table_dropped", Vec::new()),
        SqlEvent::SnapshotBegins => ("snapshot_begin", Vec::new()),
        SqlEvent::SnapshotEnds => ("snapshot_end", Vec::new()),
        SqlEvent::Record(row) => ("record", of_row(table, row, true)?),
        SqlEvent::Set(row, commit) => ("change", of_change(table, row, true, commit, shard)?),
        SqlEvent::Deleted(row, commit) => ("change", of_change(table, row, false, commit, shard)?),
    };
    let names = [("schema", quoted(&table.schema)), ("table", quoted(&table.name)), ("oid", table.oid.to_string())];
    Ok((name, names.into_iter().chain(fields).chain(shard.map(|it| ("shard", it.to_string()))).collect()))
}

fn of_change(
    table: &SqlTable,
    row: &SqlRow,
    exists: bool,
    commit: &SqlCommit,
    shard: Option<u16>,
) -> Result<Fields, String> {
    let shard = shard.map(|number| format!("{number}-")).unwrap_or_default();
    // A position in the entry would differ between regions that store different partitions.
    let id = format!("{shard}{}-{}-{}", commit.dot.replica.0, commit.dot.seq, row.id << 1 | u64::from(exists));
    let mut fields = vec![("id", quoted(&id)), ("op", quoted(if exists { "set" } else { "delete" }))];
    fields.extend(of_row(table, row, exists)?);
    fields.extend([("region", quoted(&commit.region)), ("time_ms", commit.time_ms.to_string())]);
    Ok(fields)
}

fn of_row(table: &SqlTable, row: &SqlRow, exists: bool) -> Result<Fields, String> {
    let to_json = |only_key| (table.to_json)(&row.stored, only_key).map(|text| one_line(&text));
    let key = if table.key.is_none() { quoted(&row.id.to_string()) } else { to_json(true)? };
    Ok(if exists { vec![("key", key), ("row", to_json(false)?)] } else { vec![("key", key)] })
}

fn quoted(text: &str) -> String {
    json!(text).to_string()
}

/// A value of type `json` keeps its white space, but a line break would end the event.
fn one_line(json: &str) -> String {
    json.replace(['\n', '\r'], " ")
}
