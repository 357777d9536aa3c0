//! Advances the target's sequences. Logical replication does not carry them.

use serde::Deserialize;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::schema::Schema;
use crate::target::{State, Target};
use crate::{joined, literal};

#[derive(Deserialize)]
pub(crate) struct Sequence {
    pub name: String,
    pub ident: String,
    pub is_readable: bool,
    is_ascending: bool,
    /// The table and the column that own it.
    table: Option<String>,
    column: Option<String>,
}

/// Those that are imported.
pub(crate) async fn list(source: &mut Connection, schema: &Schema) -> Result<Vec<Sequence>> {
    let ids = joined(schema.objects.iter().filter(|it| it.is("sequence")).map(|it| &it.id), ",");
    source.records(&format!("{SEQUENCES} WHERE 'pg_class/' || c.oid = ANY ('{{{ids}}}')")).await
}

/// Never moves a used sequence back. One that is ahead is set too, so that other regions drop the values that they have
/// borrowed. If applications have switched in an earlier import, they may use one that no table owns. That one is not set,
/// because they could take a value between the read and the write.
pub(crate) async fn advance(source: &mut Connection, target: &mut Target, sequences: &[Sequence]) -> Result<()> {
    let has_users = !target.retrying(async |connection| State::switched_tables(connection).await).await?.is_empty();
    for sequences in sequences.chunks(AT_ONCE) {
        let reads = sequences.iter().map(|it| format!("SELECT last_value, is_called FROM {};", it.ident));
        let values = source.query(&reads.collect::<String>()).await?.rows;
        let names = counterparts(target, sequences).await?;
        let set = |((sequence, name), value): ((&Sequence, &String), &Vec<String>)| {
            let (last, is_called, sign) = (&value[0], value[1] == "t", if sequence.is_ascending { '<' } else { '>' });
            let is_behind = format!("NOT is_called OR last_value {sign} {last}");
            let set = format!("SELECT pg_catalog.setval({}", literal(name));
            let renewal = format!("{set}, last_value) FROM {name} WHERE NOT ({is_behind});");
            let renewal = if has_users && sequence.table.is_none() { "" } else { &renewal };
            format!("{renewal}{set}, '{last}', {is_called}) FROM {name} WHERE {is_behind};")
        };
        target.execute(&sequences.iter().zip(&names).zip(&values).map(set).collect::<String>()).await?;
    }
    Ok(())
}

/// The names in the target. A prepared schema may have another one for the sequence of a column.
pub(crate) async fn counterparts(target: &mut Target, sequences: &[Sequence]) -> Result<Vec<String>> {
    let query = |Sequence { ident, table, column, .. }: &Sequence| {
        let owned = table
            .as_deref()
            .zip(column.as_deref())
            .map(|(table, column)| format!("pg_get_serial_sequence({}, {}), ", literal(table), literal(column)));
        format!("SELECT coalesce({}to_regclass({})::text);", owned.unwrap_or_default(), literal(ident))
    };
    let queries: String = sequences.iter().map(query).collect();
    let names = target.retrying(async |connection| connection.column(&queries).await).await?;
    match sequences.iter().zip(&names).find(|(_, name)| name.is_empty()) {
        Some((Sequence { name, .. }, _)) => Err(Error::fatal(format!("the target lacks the sequence {name}"))
            .with_remedy(format!("create it, or pass --exclude '{name}'"))),
        None => Ok(names),
    }
}

const SEQUENCES: &str = "
    SELECT nspname || '.' || relname AS name, c.oid::regclass::text AS ident, seqincrement > 0 AS is_ascending,
        has_sequence_privilege(seqrelid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE') AS is_readable,
        attrelid::regclass::text AS table, attname AS column
    FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid JOIN pg_namespace n ON n.oid = relnamespace
        LEFT JOIN pg_depend ON classid = c.tableoid AND objid = c.oid AND refclassid = classid AND deptype IN ('a', 'i')
        LEFT JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid";
const AT_ONCE: usize = 500;
