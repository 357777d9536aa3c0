//! What an import leaves at the source while it follows: a replication slot, and a publication of the same name.

use std::fmt;

use serde::Deserialize;

use super::{BEGIN_SNAPSHOT, Database};
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::schema::Schema;
use crate::{joined, literal};

/// A position in the source's write-ahead log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Lsn(pub u64);

impl Lsn {
    pub fn parse(text: &str) -> Result<Lsn> {
        let half = |hex| u32::from_str_radix(hex, 16).ok().map(u64::from);
        let number = text.split_once('/').and_then(|(high, low)| Some(half(high)? << 32 | half(low)?));
        number.map(Lsn).ok_or_else(|| Error::fatal(format!("\"{text}\" is no position in a write-ahead log")))
    }
}

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

#[derive(Clone, Deserialize)]
pub(crate) struct Slot {
    /// [`PREFIX`] and hexadecimal digits, so that it needs no quotes.
    pub name: String,
}

#[derive(Deserialize)]
pub(crate) struct Status {
    pub confirmed: String,
    pub retained_bytes: i64,
}

impl Slot {
    pub fn new(id: u64) -> Slot {
        Slot { name: format!("{PREFIX}{id:016x}") }
    }

    /// Those of all imports from this database, even if only the publication exists.
    pub async fn all(source: &mut Connection) -> Result<Vec<Slot>> {
        let names = "SELECT slot_name AS name FROM pg_replication_slots WHERE database = current_database() \
            UNION SELECT pubname FROM pg_publication";
        source.records(&format!("SELECT name FROM ({names}) n WHERE name ~ '^{PREFIX}[0-9a-f]{{16}}$'")).await
    }

    /// False if another process runs this import. Otherwise none can, until the connection ends.
    pub async fn claim(&self, source: &mut Connection) -> Result<bool> {
        Ok(source.value(&format!("SELECT pg_try_advisory_lock(hashtextextended('{}', 0))", self.name)).await? == "t")
    }

    /// `None` if the slot is missing, or the source has removed a part of the log that it needs.
    pub async fn status(&self, source: &mut Connection) -> Result<Option<Status>> {
        let query = format!(
            "SELECT confirmed_flush_lsn AS confirmed, (pg_current_wal_lsn() - restart_lsn)::int8 AS retained_bytes \
             FROM pg_replication_slots s WHERE slot_name = '{}' AND restart_lsn IS NOT NULL AND wal_status <> 'lost' \
             AND to_jsonb(s)->>'invalidation_reason' IS NULL AND NOT pg_is_in_recovery()",
            self.name
        );
        Ok(source.records(&query).await?.pop())
    }

    /// Publishes the tables. The publication's comment lists the replica identities that it has changed.
    pub async fn publish(&self, source: &mut Connection, database: &Database, schema: &Schema) -> Result<()> {
        let (name, keyless) = (&self.name, || schema.published().filter(|table| table.lacks_identity()));
        let mut sql = String::from(YIELD_TO_APPLICATIONS);
        sql.extend(keyless().map(|table| format!("ALTER TABLE ONLY {} REPLICA IDENTITY FULL;", table.ident)));
        let tables = joined(schema.published().map(|table| format!("ONLY {}", table.ident)), ", ");
        let tables = if tables.is_empty() { tables } else { format!("FOR TABLE {tables}") };
        // From version 18 on, a table refuses updates if its identity has a generated column that is not published.
        let options = if database.version >= 180_000 { "WITH (publish_generated_columns = stored)" } else { "" };
        let earlier = joined(keyless().map(|table| format!("{}{}", table.replica_identity, table.oid)), " ");
        let comment = literal(&format!("Created by lightcone import. Earlier replica identities: {earlier}"));
        sql += &format!("CREATE PUBLICATION {name} {tables} {options}; COMMENT ON PUBLICATION {name} IS {comment}");
        source.execute(&sql).await
    }

    /// Begins a transaction whose snapshot has exactly the commits before the returned position. The slot is temporary
    /// for now: a copy cannot be resumed, so an importer that dies during it should retain no log.
    pub async fn begin_snapshot(&self, replication: &mut Connection) -> Result<Lsn> {
        replication.execute(BEGIN_SNAPSHOT).await?;
        let create = format!("CREATE_REPLICATION_SLOT {} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT", self.temporary());
        // The backend of an earlier attempt may not have ended yet.
        let is_left = |error: Error| Error { is_temporary: error.is_temporary || error.code == "42710", ..error };
        Lsn::parse(replication.query(&create).await.map_err(is_left)?.rows.concat().get(1).map_or("", |it| it))
    }

    /// Ends that transaction, and makes the slot permanent.
    pub async fn keep(&self, replication: &mut Connection, database: &Database) -> Result<()> {
        let (name, temporary) = (&self.name, self.temporary());
        replication.execute("COMMIT").await?;
        replication
            .execute(&format!("SELECT pg_copy_logical_replication_slot('{temporary}', '{name}', false)"))
            .await?;
        if database.version >= 170_000 {
            replication.execute(&format!("ALTER_REPLICATION_SLOT {name} (FAILOVER true)")).await?;
        }
        replication.execute(&format!("DROP_REPLICATION_SLOT {temporary}")).await
    }

    fn temporary(&self) -> String {
        format!("{}_copy", self.name)
    }

    /// Removes whatever exists. A table that another publication has keeps its full identity, because it needs one.
    pub async fn remove(&self, source: &mut Connection) -> Result<()> {
        let name = &self.name;
        let drop =
            format!("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{name}'");
        source.execute(&drop).await?;
        let resets = format!(
            "SELECT format('ALTER TABLE ONLY %s REPLICA IDENTITY %s;', c.oid::regclass, \
                 CASE earlier[1] WHEN 'n' THEN 'NOTHING' ELSE 'DEFAULT' END) \
             FROM pg_publication p, regexp_matches(obj_description(p.oid, 'pg_publication'), ' ([dni])(\\d+)', 'g') earlier \
                 JOIN pg_class c ON c.oid = earlier[2]::oid JOIN pg_namespace n ON n.oid = relnamespace \
             WHERE pubname = '{name}' AND relreplident = 'f' AND (nspname, relname) NOT IN \
                 (SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname <> '{name}')"
        );
        let resets = source.column(&resets).await?.concat();
        let exists = source.value(&format!("SELECT true FROM pg_publication WHERE pubname = '{name}'")).await? == "t";
        if exists {
            source.execute(&format!("{YIELD_TO_APPLICATIONS} DROP PUBLICATION {name}; {resets}")).await
        } else {
            Ok(())
        }
    }
}

const PREFIX: &str = "lightcone_import_";
/// A statement that waits for a table's lock blocks all later ones. This is also below the usual `deadlock_timeout`.
const YIELD_TO_APPLICATIONS: &str = "SET LOCAL lock_timeout = 300;";
