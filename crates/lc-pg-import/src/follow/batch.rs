//! One transaction in the target, which holds whole transactions of the source and the position after them.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::io;

use bytes::{BufMut, Bytes, BytesMut};
use postgres_protocol::IsNull;
use postgres_protocol::message::frontend;

use crate::connection::{Connection, Outcome};
use crate::error::{Error, Result};
use crate::some_of;
use crate::source::Lsn;
use crate::statements::{Statement, hash_of};
use crate::target::State;
use crate::versions::Verified;

/// Sends statements in pipelines. After an error it must be dropped, which rolls the transaction back.
pub(super) struct Batch<'a> {
    target: Connection,
    /// The name of each prepared statement, and the length of all their texts.
    prepared: HashMap<String, String>,
    prepared_bytes: usize,
    /// For each statement that has no reply yet, the table of which it must change one row.
    unanswered: Vec<Option<&'a str>>,
    unanswered_bytes: usize,
    /// The [`Statement::expected`] rows of those statements.
    expected: Vec<(u32, u64)>,
    verified: &'a RefCell<Verified>,
    is_open: bool,
    /// Whether the transaction has needed more than one pipeline, and should end soon.
    pub is_full: bool,
}

impl<'a> Batch<'a> {
    pub fn new(target: Connection, verified: &'a RefCell<Verified>) -> Batch<'a> {
        let (prepared, prepared_bytes, unanswered, unanswered_bytes, expected) = Default::default();
        let (is_open, is_full) = (false, false);
        Batch { target, prepared, prepared_bytes, unanswered, unanswered_bytes, expected, verified, is_open, is_full }
    }

    pub fn is_open(&self) -> bool {
        self.is_open
    }

    pub async fn add(&mut self, statement: Statement, table: Option<&'a str>) -> Result<()> {
        if !std::mem::replace(&mut self.is_open, true) {
            // A deferrable key may have had duplicates in the middle of the source's transaction.
            for sql in ["BEGIN", "SET CONSTRAINTS ALL DEFERRED"] {
                self.queue(Statement { sql: sql.to_owned(), ..Statement::default() }, None)?;
            }
        }
        self.queue(statement, table)?;
        if self.unanswered.len() >= PIPELINE_LENGTH || self.unanswered_bytes >= PIPELINE_BYTES {
            self.is_full = true;
            self.send().await?;
        }
        Ok(())
    }

    /// The commit is sent only after every statement has found its row.
    pub async fn commit(&mut self, old: Lsn, new: Lsn) -> Result<()> {
        let values = ["position".to_owned(), old.to_string(), new.to_string()].map(|text| Some(Bytes::from(text)));
        let advance = Statement { sql: State::ADVANCE.to_owned(), values: values.into(), expected: None };
        self.add(advance, Some(POSITION)).await?;
        self.send().await?;
        (self.is_open, self.is_full) = (false, false);
        self.target.execute("COMMIT").await
    }

    fn queue(&mut self, Statement { sql, values, expected }: Statement, table: Option<&'a str>) -> Result<()> {
        let (prepared, prepared_bytes) = (&mut self.prepared, &mut self.prepared_bytes);
        self.unanswered.push(table);
        self.expected.extend(expected);
        self.unanswered_bytes += sql.len() + values.iter().flatten().map(Bytes::len).sum::<usize>();
        self.target.queue(|out| {
            if !prepared.contains_key(&sql) {
                if *prepared_bytes > PREPARED_BYTES_MAX {
                    *prepared_bytes = 0;
                    prepared.drain().try_for_each(|(_, name)| frontend::close(b'S', &name, out))?;
                }
                let name = format!("s{}", prepared.len());
                frontend::parse(&name, &sql, [], out)?;
                *prepared_bytes += sql.len();
                prepared.insert(sql.clone(), name);
            }
            let write = |value: Option<Bytes>, out: &mut BytesMut| {
                Ok(value.map_or(IsNull::Yes, |text| (out.put(text), IsNull::No).1))
            };
            let bound = frontend::bind("", &prepared[&sql], [], values, write, [], out);
            bound.map_err(|_| io::Error::other("a row is too large"))?;
            frontend::execute("", 0, out)
        })
    }

    async fn send(&mut self) -> Result<()> {
        self.target.queue(|out| {
            frontend::sync(out);
            Ok(())
        })?;
        let tables = || some_of(BTreeSet::from_iter(self.unanswered.iter().flatten().filter(|it| **it != POSITION)));
        let explain = |error: Error| {
            let error = error.about(format_args!("applying changes of {}", tables()));
            if error.is_about_rows() { error.with_remedy(REFUSED_ROW_REMEDY) } else { error }
        };
        let Outcome { rows, counts } = self.target.outcome().await.map_err(explain)?;
        self.unanswered_bytes = 0;
        // Only a comparison of the table shows whether another text is another value.
        for ((table, hash), row) in self.expected.drain(..).zip(&rows) {
            if hash != hash_of(row.iter().map(String::as_bytes)) {
                self.verified.borrow_mut().suspect(table);
            }
        }
        let mut checked =
            self.unanswered.drain(..).enumerate().filter_map(|(at, table)| Some((table?, counts.get(at))));
        match checked.find(|(_, count)| *count != Some(&1)) {
            None => Ok(()),
            Some((POSITION, _)) => Err(State::conflict()),
            Some((table, _)) => Err(Error::fatal(format!("{table} lacks a row that the source has changed"))),
        }
    }
}

/// Stands for the table of the import's state.
const POSITION: &str = "";
/// The stream keeps the row, also after it is corrected.
const REFUSED_ROW_REMEDY: &str =
    "correct that row at the source, run --abandon, and repeat the import with --delete-extra";
const PIPELINE_LENGTH: usize = 2000;
const PIPELINE_BYTES: usize = 2 << 20;
/// A session can have 4 MiB.
const PREPARED_BYTES_MAX: usize = 1 << 20;
