//! The triggers with which the source refuses writes from the cut-over on.
//!
//! A setting would not reach open sessions, and a revoked privilege would not stop owners and superusers. Row triggers on
//! the leaves also fire for writes through a parent or a view, for cascades, and for the source's own subscriptions.

use std::time::Duration;

use super::Slot;
use super::locks::{self, TABLES_AT_ONCE};
use crate::connection::Connection;
use crate::error::Result;
use crate::schema::Schema;

/// The block of one import.
#[derive(Clone)]
pub(crate) struct Block {
    /// That of the import's slot. It names the triggers, and the schema of their function.
    pub name: String,
}

impl Block {
    pub fn of(slot: &Slot) -> Block {
        Block { name: slot.name.clone() }
    }

    /// Those of all imports from this database.
    pub async fn all(source: &mut Connection) -> Result<Vec<Block>> {
        let query = format!("SELECT nspname FROM pg_namespace WHERE nspname ~ '{}'", Slot::NAME_PATTERN);
        Ok(source.column(&query).await?.into_iter().map(|name| Block { name }).collect())
    }

    /// When this returns, all transactions that have written to the tables have ended, and no other can.
    pub async fn place(&self, source: &mut Connection, schema: &Schema, retry_for: Duration) -> Result<()> {
        let name = &self.name;
        source.execute(&format!("CREATE SCHEMA {name}; {}", self.function(REFUSAL))).await?;
        let triggers = |table: &&str| {
            format!(
                "CREATE TRIGGER {name} BEFORE INSERT OR UPDATE OR DELETE ON {table} FOR EACH ROW \
                 EXECUTE FUNCTION {name}.block();\
                 CREATE TRIGGER {name}_truncate BEFORE TRUNCATE ON {table} EXECUTE FUNCTION {name}.block();\
                 ALTER TABLE ONLY {table} ENABLE ALWAYS TRIGGER {name}, ENABLE ALWAYS TRIGGER {name}_truncate;"
            )
        };
        for tables in Vec::from_iter(schema.leaves().map(|table| &*table.ident)).chunks(TABLES_AT_ONCE) {
            locks::alter(source, tables, &tables.iter().map(triggers).collect::<String>(), retry_for).await?;
        }
        Ok(())
    }

    /// False once [`Block::lift`] has begun.
    pub async fn is_in_force(&self, source: &mut Connection) -> Result<bool> {
        Ok(self.body(source).await?.contains("RAISE"))
    }

    /// Writes work again after the first statement, which needs no lock. Dropping the triggers must wait for readers.
    pub async fn lift(&self, source: &mut Connection, retry_for: Duration) -> Result<()> {
        let name = &self.name;
        if !self.body(source).await?.is_empty() {
            source.execute(&self.function(PERMISSION)).await?;
        }
        let drops = format!(
            "SELECT tgrelid::regclass, string_agg(format('DROP TRIGGER %I ON %s;', tgname, tgrelid::regclass), '') \
             FROM pg_trigger WHERE tgname IN ('{name}', '{name}_truncate') GROUP BY tgrelid"
        );
        for row in source.query(&drops).await?.rows {
            locks::alter(source, &[&row[0]], &row[1], retry_for).await?;
        }
        source.execute(&format!("DROP SCHEMA IF EXISTS {name} CASCADE")).await
    }

    fn function(&self, body: &str) -> String {
        let name = &self.name;
        format!("CREATE OR REPLACE FUNCTION {name}.block() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {body} END$$")
    }

    /// Empty if the function is missing.
    async fn body(&self, source: &mut Connection) -> Result<String> {
        let name = &self.name;
        source.value(&format!("SELECT prosrc FROM pg_proc WHERE pronamespace = to_regnamespace('{name}')")).await
    }
}

const REFUSAL: &str = "RAISE 'table %.% has moved to Lightcone; the write was not applied', TG_TABLE_SCHEMA, TG_TABLE_NAME \
    USING ERRCODE = 'read_only_sql_transaction', HINT = 'Write to Lightcone. lightcone import --abandon lifts this block.';";
const PERMISSION: &str = "IF TG_OP = 'DELETE' THEN RETURN OLD; END IF; RETURN NEW;";
