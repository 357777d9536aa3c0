//! Runs SQL without a protocol, for the simulator and for tests.

use lc_sql_types::{Error, Result};

use super::{Output, Session};

/// Rows in text form; `None` is NULL.
#[derive(Default)]
struct Rows(Vec<Vec<Option<String>>>);

impl Session {
    /// Runs a simple query, and returns the rows of all its statements in text form.
    /// After an error, [`Session::take_primary_fault`] still has its cause.
    pub fn query(&mut self, text: &str) -> Result<Vec<Vec<Option<String>>>> {
        let mut rows = Rows::default();
        self.begin_request();
        let outcome = self.run_all(text, &mut rows).inspect_err(|_| self.fail());
        self.take_notices();
        self.end_request();
        outcome.map(|()| rows.0)
    }

    fn run_all(&mut self, text: &str, rows: &mut Rows) -> Result<()> {
        let statements = self.begin_query(text)?;
        let count = statements.len();
        for (parsed, number) in statements.into_iter().zip(1..) {
            self.open(parsed, count == 1)?;
            self.execute("", None, rows)?;
            if self.is_commit_due(number == count) {
                self.commit(None)?;
            }
        }
        Ok(())
    }
}

impl Output for Rows {
    fn row(&mut self, _: usize, mut values: &[u8]) -> Result<()> {
        let mut row = Vec::new();
        while let Some((length, rest)) = values.split_first_chunk() {
            let length = usize::try_from(i32::from_be_bytes(*length)).ok();
            row.push(length.map(|length| String::from_utf8_lossy(&rest[..length]).into_owned()));
            values = &rest[length.unwrap_or(0)..];
        }
        self.0.push(row);
        Ok(())
    }

    fn begin_copy(&mut self, _: bool, _: bool, _: usize) -> Result<()> {
        self.copy_data(None)
    }

    fn copy_data(&mut self, _: Option<&[u8]>) -> Result<()> {
        Err(Error::unsupported("COPY without a client"))
    }
}
