//! The progress of an import, in a table of the target. Each step commits with its new value, and so happens once.

use std::collections::BTreeSet;

use super::Target;
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::schema::Schema;
use crate::source::Lsn;
use crate::{joined, literal};

/// `docs/formats/sql-import.md` describes the rows.
#[derive(Default)]
pub(crate) struct State {
    pub id: u64,
    /// Whether the target had the tables before the import.
    pub is_prepared: bool,
    /// See `Schema::definitions` and `Roles::access`.
    pub definitions: String,
    pub access: String,
    /// How many of the schema's objects exist.
    pub created: usize,
    /// The target has exactly the source's commits before it. `None` until a copy with a slot is complete.
    pub position: Option<Lsn>,
    /// Whether an import without a cut-over is complete, so that only the removal of this state is left.
    pub is_done: bool,
    /// Whether applications may have been told to switch. From then on, the import writes no row and no sequence.
    pub has_switched: bool,
}

impl State {
    /// Waits for a commit whose outcome is still open.
    pub async fn read(target: &mut Connection) -> Result<Option<State>> {
        if target.value("SELECT to_regclass('lightcone_import.state')").await?.is_empty() {
            return Ok(None);
        }
        let rows = target.query("SELECT name, value FROM lightcone_import.state FOR SHARE").await?.rows;
        let value = |name: &str| rows.iter().find(|row| row[0] == name).map_or("", |row| &row[1]);
        let invalid = || {
            Error::fatal("another release has begun an import into this database")
                .with_remedy("finish it with that release, or run --abandon, drop the database and start again")
        };
        Ok(Some(State {
            id: value("id").parse().ok().filter(|_| value("version") == VERSION).ok_or_else(invalid)?,
            is_prepared: value("prepared") == "true",
            definitions: value("definitions").to_owned(),
            access: value("access").to_owned(),
            created: value("created").parse().map_err(|_| invalid())?,
            position: Some(value("position")).filter(|text| !text.is_empty()).map(Lsn::parse).transpose()?,
            is_done: value("done") == "true",
            has_switched: value("switched") == "true",
        }))
    }

    /// A retry finds the table, so this is not repeated here.
    pub async fn create(&self, target: &Target) -> Result<()> {
        let rows = [
            ("version", VERSION),
            ("id", &self.id.to_string()),
            ("prepared", &self.is_prepared.to_string()),
            ("definitions", &self.definitions),
            ("access", &self.access),
            ("created", "0"),
            ("switched", "false"),
        ];
        let table = "CREATE SCHEMA IF NOT EXISTS lightcone_import; \
            CREATE TABLE lightcone_import.state (name text PRIMARY KEY, value text)";
        target.open().await?.execute(&format!("{table}; {}", State::assignment(&rows))).await
    }

    /// The schema stays if it has the record of a switch.
    pub async fn remove(target: &mut Target) -> Result<()> {
        let has_record = !target.retrying(async |connection| connection.value(RECORD).await).await?.is_empty();
        let schema = if has_record { "" } else { "DROP SCHEMA IF EXISTS lightcone_import" };
        target.execute(&format!("DROP TABLE IF EXISTS lightcone_import.state; {schema}")).await
    }

    /// The statement that adds the tables to the record which outlives the import. That is a comment, so that
    /// applications do not take it for data.
    pub async fn switch_record(target: &mut Connection, schema: &Schema) -> Result<String> {
        let mut tables = State::switched_tables(target).await?;
        tables.extend(schema.tables.iter().map(|table| table.name.clone()));
        let record = format!("Applications have switched to these imported tables:\n{}", serde_json::json!(tables));
        Ok(format!("COMMENT ON SCHEMA lightcone_import IS {}", literal(&record)))
    }

    pub async fn switched_tables(target: &mut Connection) -> Result<BTreeSet<String>> {
        let record = target.value(RECORD).await?;
        let list = if record.is_empty() { "[]" } else { record.split_once('\n').unwrap_or_default().1 };
        serde_json::from_str(list).map_err(|_| {
            Error::fatal("the comment on the schema lightcone_import no longer says which tables applications use")
                .with_remedy("import into another database")
        })
    }

    /// The statement that sets values.
    pub fn assignment(rows: &[(&str, &str)]) -> String {
        let rows = joined(rows.iter().map(|(name, value)| format!("('{name}', {})", literal(value))), ", ");
        format!(
            "INSERT INTO lightcone_import.state VALUES {rows} ON CONFLICT (name) DO UPDATE SET value = excluded.value"
        )
    }

    /// Takes the name, the old value and the new one. It changes no row if the value is another.
    pub const ADVANCE: &str = "UPDATE lightcone_import.state SET value = $3 WHERE name = $1 AND value = $2";

    /// Opens a step that creates objects. With regions, a transaction must begin with DDL to run any.
    pub const BEGIN_DDL: &str = "BEGIN; COMMENT ON TABLE lightcone_import.state IS NULL";

    pub fn conflict() -> Error {
        Error::fatal("the progress that the target stores is not the one that this import has committed").with_remedy(
            "another import may write to this database, or it has lost commits in a restore or a manual failover; \
             run the import again",
        )
    }
}

impl Target {
    /// Runs `work` in one transaction with a change of the state, exactly once. `begin` opens the transaction.
    pub async fn step(
        &mut self,
        begin: &str,
        (name, old, new): (&str, &str, &str),
        work: impl AsyncFn(&mut Connection) -> Result<()>,
    ) -> Result<()> {
        let read = format!("{begin}; SELECT value FROM lightcone_import.state WHERE name = '{name}' FOR UPDATE");
        let commit = format!("{}; COMMIT", State::assignment(&[(name, new)]));
        let attempt = async |connection: &mut Connection| match connection.value(&read).await? {
            value if value == new => connection.execute("ROLLBACK").await,
            value if value == old => {
                work(connection).await?;
                connection.execute(&commit).await
            }
            _ => Err(State::conflict()),
        };
        self.retrying(attempt).await
    }
}

const VERSION: &str = "2";
const RECORD: &str = "SELECT obj_description(oid, 'pg_namespace') FROM pg_namespace WHERE nspname = 'lightcone_import'";
