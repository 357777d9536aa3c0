//! One transaction in the target, which holds whole transactions of the source and the position after them.

use std::collections::{BTreeSet, HashMap};
use std::io;

use bytes::{BufMut, Bytes, BytesMut};
use postgres_protocol::IsNull;
use postgres_protocol::message::frontend;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::some_of;
use crate::source::Lsn;
use crate::statements::Statement;
use crate::target::State;

/// Sends statements in pipelines. After an error it must be dropped, which rolls the transaction back.
pub(super) struct Batch<'a> {
    target: Connection,
    /// The name of each prepared statement, and the length of all their texts.
    prepared: HashMap<String, String>,
    prepared_bytes: usize,
    /// For each statement that has no reply yet, the table of which it must change one row.
    unanswered: Vec<Option<&'a str>>,
    unanswered_bytes: usize,
    is_open: bool,
    /// Whether the transaction has needed more than one pipeline, and should end soon.
    pub is_full: bool,
}

impl<'a> Batch<'a> {
    pub fn new(target: Connection) -> Batch<'a> {
        let (prepared, unanswered) = Default::default();
        Batch { target, prepared, prepared_bytes: 0, unanswered, unanswered_bytes: 0, is_open: false, is_full: false }
    }

    pub fn is_open(&self) -> bool {
        self.is_open
    }

    pub async fn add(&mut self, statement: Statement, table: Option<&'a str>) -> Result<()> {
        if !std::mem::replace(&mut self.is_open, true) {
            // A deferrable key may have had duplicates in the middle of the source's transaction.
            for sql in ["BEGIN", "SET CONSTRAINTS ALL DEFERRED"] {
                self.queue(Statement { sql: sql.to_owned(), values: Vec::new() }, None)?;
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
        self.add(Statement { sql: State::ADVANCE.to_owned(), values: values.into() }, Some(POSITION)).await?;
        self.send().await?;
        (self.is_open, self.is_full) = (false, false);
        self.target.execute("COMMIT").await
    }

    fn queue(&mut self, Statement { sql, values }: Statement, table: Option<&'a str>) -> Result<()> {
        let (prepared, prepared_bytes) = (&mut self.prepared, &mut self.prepared_bytes);
        self.unanswered.push(table);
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
        let explain = |error: Error| error.about(format_args!("applying changes of {}", tables()));
        let counts = self.target.outcome().await.map_err(explain)?.counts;
        self.unanswered_bytes = 0;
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
const PIPELINE_LENGTH: usize = 2000;
const PIPELINE_BYTES: usize = 2 << 20;
/// A session can have 4 MiB.
const PREPARED_BYTES_MAX: usize = 1 << 20;
