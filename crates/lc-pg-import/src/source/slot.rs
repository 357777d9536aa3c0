//! What an import leaves at the source while it follows: a replication slot, and a publication of the same name.

use std::fmt;
use std::time::Duration;

use serde::Deserialize;

use super::locks::{self, TABLES_AT_ONCE};
use super::{BEGIN_SNAPSHOT, Database};
use crate::connection::Connection;
use crate::endpoint::Endpoint;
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
    /// It matches [`Slot::NAME_PATTERN`], and so needs no quotes.
    pub name: String,
}

#[derive(Deserialize)]
pub(crate) struct Status {
    pub confirmed: String,
    pub retained_bytes: i64,
}

impl Slot {
    pub const NAME_PATTERN: &str = "^lightcone_import_[0-9a-f]{16}$";

    pub fn new(id: u64) -> Slot {
        Slot { name: format!("lightcone_import_{id:016x}") }
    }

    /// Those of all imports from this database, even if only the publication exists.
    pub async fn all(source: &mut Connection) -> Result<Vec<Slot>> {
        let names = "SELECT slot_name AS name FROM pg_replication_slots WHERE database = current_database() \
            UNION SELECT pubname FROM pg_publication";
        source.records(&format!("SELECT name FROM ({names}) n WHERE name ~ '{}'", Slot::NAME_PATTERN)).await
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

    /// Ends the stream of an earlier attempt, which the source may not know to be dead. The caller has the claim.
    pub async fn release(&self, source: &mut Connection) -> Result<()> {
        let name = &self.name;
        let end =
            format!("SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = '{name}'");
        source.execute(&end).await.or_else(|error| if error.lacks_right() { Ok(()) } else { Err(error) })
    }

    /// Publishes the tables. The publication's comment lists the replica identities that it changes.
    pub async fn publish(
        &self,
        source: &mut Connection,
        database: &Database,
        schema: &Schema,
        retry_for: Duration,
    ) -> Result<()> {
        let name = &self.name;
        let (keyless, others): (Vec<_>, Vec<_>) = schema.published().partition(|table| table.lacks_identity());
        // From version 18 on, a table refuses updates if its identity has a generated column that is not published.
        let options = if database.version >= 180_000 { "WITH (publish_generated_columns = stored)" } else { "" };
        let earlier = joined(keyless.iter().map(|table| format!("{}{}", table.replica_identity, table.oid)), " ");
        let comment = literal(&format!("Created by lightcone import. Earlier replica identities: {earlier}"));
        source
            .execute(&format!("CREATE PUBLICATION {name} {options}; COMMENT ON PUBLICATION {name} IS {comment}"))
            .await?;
        let add = |table: &&str| format!("ALTER PUBLICATION {name} ADD TABLE ONLY {table};");
        for tables in Vec::from_iter(others.iter().map(|table| &*table.ident)).chunks(TABLES_AT_ONCE) {
            locks::alter(source, tables, &tables.iter().map(add).collect::<String>(), retry_for).await?;
        }
        // This needs an exclusive lock, so each table has a transaction of its own.
        for table in keyless.iter().map(|table| &*table.ident) {
            let sql = format!("ALTER TABLE ONLY {table} REPLICA IDENTITY FULL; {}", add(&table));
            locks::alter(source, &[table], &sql, retry_for).await?;
        }
        Ok(())
    }

    /// Begins a transaction whose snapshot has exactly the commits before the returned position. The slot is temporary
    /// for now: a copy cannot be resumed, so an importer that dies during it should retain no log.
    pub async fn begin_snapshot(&self, replication: &mut Connection) -> Result<Lsn> {
        replication.execute(BEGIN_SNAPSHOT).await?;
        Ok(self.create_temporary(replication, "USE_SNAPSHOT").await?.0)
    }

    /// A new connection with such a snapshot, which keeps no slot.
    pub async fn snapshot(&self, endpoint: &Endpoint) -> Result<(Connection, Lsn)> {
        let (mut replication, mut reader) =
            (super::connect_to_replicate(endpoint).await?, super::connect(endpoint).await?);
        let (position, snapshot) = self.create_temporary(&mut replication, "EXPORT_SNAPSHOT").await?;
        reader.execute(&format!("{BEGIN_SNAPSHOT}; SET TRANSACTION SNAPSHOT {}", literal(&snapshot))).await?;
        replication.execute(&format!("DROP_REPLICATION_SLOT {}", self.temporary())).await?;
        Ok((reader, position))
    }

    /// Waits for the server's open transactions. Returns the slot's position, and the name of an exported snapshot.
    async fn create_temporary(&self, replication: &mut Connection, option: &str) -> Result<(Lsn, String)> {
        let create = format!("CREATE_REPLICATION_SLOT {} TEMPORARY LOGICAL pgoutput {option}", self.temporary());
        // The backend of an earlier attempt may not have ended yet.
        let is_left = |error: Error| Error { is_temporary: error.is_temporary || error.code == "42710", ..error };
        match &replication.query(&create).await.map_err(is_left)?.rows.concat()[..] {
            [_, position, snapshot, ..] => Ok((Lsn::parse(position)?, snapshot.clone())),
            _ => Err(Error::fatal("the source has not described the new replication slot")),
        }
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
    pub async fn remove(&self, source: &mut Connection, retry_for: Duration) -> Result<()> {
        let name = &self.name;
        let drop =
            format!("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{name}'");
        self.release(source).await?;
        source.execute(&drop).await?;
        // A published table without an identity refuses updates, so it leaves the publication in the same transaction.
        let resets = format!(
            "SELECT c.oid::regclass, concat( \
                 (SELECT 'ALTER PUBLICATION {name} DROP TABLE ONLY ' || c.oid::regclass || ';' \
                     FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = c.oid), \
                 'ALTER TABLE ONLY ', c.oid::regclass, ' REPLICA IDENTITY ', \
                 CASE earlier[1] WHEN 'n' THEN 'NOTHING' ELSE 'DEFAULT' END) \
             FROM pg_publication p, regexp_matches(obj_description(p.oid, 'pg_publication'), ' ([dni])(\\d+)', 'g') earlier \
                 JOIN pg_class c ON c.oid = earlier[2]::oid JOIN pg_namespace n ON n.oid = relnamespace \
             WHERE pubname = '{name}' AND relreplident = 'f' AND (nspname, relname) NOT IN \
                 (SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname <> '{name}')"
        );
        for row in source.query(&resets).await?.rows {
            locks::alter(source, &[&row[0]], &row[1], retry_for).await?;
        }
        let exists = source.value(&format!("SELECT true FROM pg_publication WHERE pubname = '{name}'")).await? == "t";
        if exists { source.execute(&format!("DROP PUBLICATION {name}")).await } else { Ok(()) }
    }
}
