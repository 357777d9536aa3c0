//! What the target's tables have only while the import follows: a trigger that refuses the writes of others, so that a
//! table that was equal stays equal, and an index for the rows of a table without a key.

use super::{Destination, Target};
use crate::error::Result;
use crate::joined;

impl Target {
    /// The import's own sessions act as a replica, for which these triggers do not fire.
    pub async fn protect(&mut self, tables: &[&str]) -> Result<()> {
        let trigger = |table: &&str| {
            format!(
                "DROP TRIGGER IF EXISTS lightcone_import ON {table}; CREATE TRIGGER lightcone_import BEFORE INSERT OR \
                 UPDATE OR DELETE OR TRUNCATE ON {table} EXECUTE FUNCTION lightcone_import.refuse_write();"
            )
        };
        self.execute(REFUSE_WRITE).await?;
        for tables in tables.chunks(AT_ONCE) {
            self.execute(&tables.iter().map(trigger).collect::<String>()).await?;
        }
        Ok(())
    }

    pub async fn unprotect(&mut self) -> Result<()> {
        let drops = "SELECT format('DROP TRIGGER IF EXISTS lightcone_import ON %s;', tgrelid::regclass) FROM pg_trigger \
            WHERE tgname = 'lightcone_import'";
        self.drop_all(drops).await?;
        self.execute("DROP FUNCTION IF EXISTS lightcone_import.refuse_write()").await
    }

    /// Without these, each update or delete of such a table would scan it.
    pub async fn create_lookup_indexes(&mut self, tables: &[Destination]) -> Result<()> {
        for table in tables.iter().filter(|it| !it.source.has_key() && !it.source.is_unlogged) {
            let (oid, ident) = (table.source.oid, &table.source.ident);
            let keys = joined(table.lookup_keys().map(|key| format!("({key})")), ", ");
            if !keys.is_empty() {
                self.execute(&format!("CREATE INDEX IF NOT EXISTS lightcone_import_{oid} ON {ident} ({keys})")).await?;
            }
        }
        Ok(())
    }

    pub async fn drop_lookup_indexes(&mut self) -> Result<()> {
        let drops = "SELECT format('DROP INDEX IF EXISTS %s;', oid::regclass) FROM pg_class \
            WHERE relname ~ '^lightcone_import_[0-9]+$'";
        self.drop_all(drops).await
    }

    /// Runs the statements that the query returns. One that waits for a reader would hold up all others.
    async fn drop_all(&mut self, query: &str) -> Result<()> {
        for drops in self.retrying(async |connection| connection.column(query).await).await?.chunks(AT_ONCE) {
            let dropped = self.retrying(async |connection| {
                connection.execute("SET lock_timeout = 1000").await?;
                connection.execute(&drops.concat()).await?;
                connection.execute("SET lock_timeout = 0").await
            });
            dropped.await.map_err(|error| error.about("removing the import's triggers and indexes from the target"))?;
        }
        Ok(())
    }
}

/// Tables in one transaction, whose changes of definitions have a size limit.
const AT_ONCE: usize = 200;
const REFUSE_WRITE: &str = "CREATE OR REPLACE FUNCTION lightcone_import.refuse_write() RETURNS trigger \
    LANGUAGE plpgsql AS $$BEGIN \
    RAISE 'table %.% is being imported; the write was not applied', TG_TABLE_SCHEMA, TG_TABLE_NAME \
    USING ERRCODE = 'read_only_sql_transaction', HINT = 'Write to the source until the cut-over.'; END$$";
