//! The progress of an import, in a table of the target. Each step commits with its new value, and so happens once.

use super::Target;
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::source::Lsn;
use crate::{joined, literal};

/// `docs/formats/sql-import.md` describes the rows.
#[derive(Default)]
pub(crate) struct State {
    pub id: u64,
    /// Whether the target had the tables before the import.
    pub is_prepared: bool,
    /// See `Schema::definitions` and `Schema::access_hash`.
    pub definitions: String,
    pub access_hash: String,
    /// How many of the schema's objects exist.
    pub created: usize,
    /// The target has exactly the source's commits before it. `None` until a copy with a slot is complete.
    pub position: Option<Lsn>,
    /// Whether the sequences were advanced after the copy, so that applications may have begun to use them.
    pub has_sequences: bool,
    /// Whether the last comparison has succeeded, so that only the removal of the slot and of this state is left.
    pub is_done: bool,
}

impl State {
    /// Waits for a commit whose outcome is still open.
    pub async fn read(target: &mut Connection) -> Result<Option<State>> {
        if target.value("SELECT to_regclass('lightcone_import.state')").await?.is_empty() {
            return Ok(None);
        }
        let rows = target.query("SELECT name, value FROM lightcone_import.state FOR SHARE").await?.rows;
        let value = |name: &str| rows.iter().find(|row| row[0] == name).map_or("", |row| &row[1]);
        let invalid = || Error::fatal("lightcone_import.state is from another release; drop the target database");
        Ok(Some(State {
            id: value("id").parse().ok().filter(|_| value("version") == VERSION).ok_or_else(invalid)?,
            is_prepared: value("prepared") == "true",
            definitions: value("definitions").to_owned(),
            access_hash: value("access").to_owned(),
            created: value("created").parse().map_err(|_| invalid())?,
            position: Some(value("position")).filter(|text| !text.is_empty()).map(Lsn::parse).transpose()?,
            has_sequences: value("sequences") == "true",
            is_done: value("done") == "true",
        }))
    }

    /// A retry finds the table, so this is not repeated here.
    pub async fn create(&self, target: &Target) -> Result<()> {
        let rows = [
            ("version", VERSION),
            ("id", &self.id.to_string()),
            ("prepared", &self.is_prepared.to_string()),
            ("definitions", &self.definitions),
            ("access", &self.access_hash),
            ("created", "0"),
        ];
        let table =
            "CREATE SCHEMA lightcone_import; CREATE TABLE lightcone_import.state (name text PRIMARY KEY, value text)";
        target.open().await?.execute(&format!("{table}; {}", State::assignment(&rows))).await
    }

    pub async fn remove(target: &mut Target) -> Result<()> {
        target.execute("DROP TABLE IF EXISTS lightcone_import.state; DROP SCHEMA IF EXISTS lightcone_import").await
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

    pub fn conflict() -> Error {
        Error::fatal("the progress that the target stores is not the one that this import has committed").with_remedy(
            "another import may write to this database, or it has lost commits in a restore or a manual failover; \
             run the import again",
        )
    }
}

impl Target {
    /// Runs `work` in one transaction with a change of the state, exactly once.
    pub async fn step(
        &mut self,
        (name, old, new): (&str, &str, &str),
        work: impl AsyncFn(&mut Connection) -> Result<()>,
    ) -> Result<()> {
        let read = format!("BEGIN; SELECT value FROM lightcone_import.state WHERE name = '{name}' FOR UPDATE");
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

const VERSION: &str = "1";
