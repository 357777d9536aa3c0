//! Runs SQL without a protocol, for the simulator and for tests.

use lc_sql_types::{Error, Result};

use super::{Outcome, Output, Session};

/// Rows in text form; `None` is NULL.
#[derive(Default)]
struct Rows(Vec<Vec<Option<String>>>);

impl Session {
    /// Runs a simple query, and returns the rows of all its statements in text form.
    /// After an error, [`Session::take_primary_fault`] still has its cause.
    pub fn query(&mut self, text: &str) -> Result<Vec<Vec<Option<String>>>> {
        let mut rows = Rows::default();
        self.run_request(text, &mut rows).map(|_| rows.0)
    }

    /// Like [`Session::query`], but returns the tag of the last statement, such as `UPDATE 1`.
    pub fn command(&mut self, text: &str) -> Result<String> {
        self.run_request(text, &mut Rows::default())
    }

    fn run_request(&mut self, text: &str, rows: &mut Rows) -> Result<String> {
        self.begin_request();
        let outcome = self.run_all(text, rows).inspect_err(|_| self.fail());
        self.take_notices();
        self.end_request();
        outcome
    }

    fn run_all(&mut self, text: &str, rows: &mut Rows) -> Result<String> {
        let statements = self.begin_query(text)?;
        let (count, mut last) = (statements.len(), String::new());
        for (parsed, number) in statements.into_iter().zip(1..) {
            self.open(parsed, count == 1)?;
            if let Outcome::Complete(tag) = self.execute("", None, rows)? {
                last = tag;
            }
            if self.is_commit_due(number == count) {
                self.commit(None)?;
            }
        }
        Ok(last)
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
