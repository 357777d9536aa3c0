//! For `--check`: writes every row into the trial, reads it back and discards it. So the engine itself finds the rows that
//! it refuses, or stores differently. An import finds them when it copies and compares.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use serde::Deserialize;

use super::{Check, Problem};
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::report::{Phase, Report};
use crate::schema::{Column, Table};
use crate::trial::Trial;
use crate::{identifier, joined, source};

/// A row of `orphans.sql`.
#[derive(Deserialize)]
struct Orphans {
    id: String,
    query: String,
}

/// The columns of a table in the order in which the check reads them: the generated ones come last.
struct Layout<'a> {
    table: &'a Table,
    columns: Vec<&'a Column>,
    written: usize,
}

impl Check<'_> {
    pub(super) async fn rows(&mut self, trial: &mut Trial) -> Result<Vec<Problem>> {
        let (from, report) = (&self.import.from, &self.import.report);
        let tables = Vec::from_iter(self.schema.leaves().filter(|it| it.is_readable && !it.hides_rows));
        report.counts().rows_estimated = tables.iter().map(|table| table.rows).sum();
        report.counts().verified = 0;
        report.enter(Phase::Checking);
        let has_crypt = self.schema.objects.iter().any(|it| it.is("extension") && it.name == "pgcrypto");
        let (mut problems, mut hashed, mut reader) = (Vec::new(), BTreeSet::new(), source::connect(from).await?);
        trial.connection.execute("SET session_replication_role = replica").await?;
        for table in tables.iter().filter(|it| !trial.failed.contains_key(&it.id())) {
            let mut inspect = |row: &[u8]| {
                if has_crypt && fields(row).any(is_unsupported_hash) {
                    hashed.insert(&table.name);
                }
            };
            let layout = Layout::of(table);
            let tried = source::giving_way(from, &mut reader, async |reader| {
                layout.try_all(reader, &mut trial.connection, &mut inspect, report).await
            });
            match tried.await {
                Ok(()) => {}
                Err(error) if error.is_temporary => return Err(error),
                Err(error) => {
                    let remedy = format!(
                        "Change such rows or their definition at the source, or --exclude the index, the constraint or '{}'",
                        table.name
                    );
                    problems.push(Problem::new(format!("table {}", table.name), error.message, remedy));
                    trial.connection.execute("ROLLBACK").await?;
                    reader = source::connect(from).await?;
                }
            }
        }
        problems.extend(self.difference("password-hashes", hashed));
        if tables.len() == self.schema.leaves().count() {
            problems.extend(self.orphans(&mut reader, trial).await?);
        }
        Ok(problems)
    }

    async fn orphans(&self, reader: &mut Connection, trial: &Trial) -> Result<Vec<Problem>> {
        let mut problems = Vec::new();
        for Orphans { id, query } in reader.records(include_str!("orphans.sql")).await? {
            let key = self.schema.objects.iter().find(|it| it.id == id && !trial.failed.contains_key(&id));
            let Some(key) = key else { continue };
            let count = match source::giving_way(&self.import.from, reader, async |it| it.value(&query).await).await {
                // The user may read all partitions, but not their parent.
                Err(error) if error.lacks_right() => continue,
                count => count?,
            };
            if count != "0" {
                let remedy = format!("Correct those that this counts, or pass --exclude '{}': {query}", key.name);
                problems.push(Problem::new(key.label(), format!("rows without a parent: {count}"), remedy));
            }
        }
        Ok(problems)
    }
}

impl<'a> Layout<'a> {
    fn of(table: &'a Table) -> Layout<'a> {
        let mut columns = Vec::from_iter(table.columns.iter().filter(|it| !it.has_newer_stems));
        columns.sort_by_key(|it| it.is_generated);
        let written = columns.partition_point(|it| !it.is_generated);
        Layout { table, columns, written }
    }

    fn select(&self, prefix: &str) -> String {
        self.table.select(self.columns.iter().map(|it| &*it.name), prefix)
    }

    async fn try_all(
        &self,
        source: &mut Connection,
        trial: &mut Connection,
        inspect: &mut impl FnMut(&[u8]),
        report: &Report,
    ) -> Result<()> {
        if self.written == 0 {
            return Ok(());
        }
        let (mut rows, mut bytes) = (Vec::new(), 0);
        source.copy_out(&self.select("ONLY "))?;
        while let Some(row) = source.copied_row().await? {
            if bytes + row.len() > CHUNK_BYTES || rows.len() >= CHUNK_ROWS {
                self.try_chunk(trial, &std::mem::take(&mut rows)).await?;
                bytes = 0;
            }
            inspect(&row);
            bytes += row.len();
            rows.push(row);
            report.counts().verified += 1;
        }
        self.try_chunk(trial, &rows).await
    }

    async fn try_chunk(&self, trial: &mut Connection, rows: &[Bytes]) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let names = joined(self.columns[..self.written].iter().map(|it| identifier(&it.name)), ", ");
        let input = Vec::from_iter(rows.iter().flat_map(|row| [self.input(row), b"\n"])).concat();
        trial.execute("BEGIN").await?;
        trial.copy_in(&format!("COPY {} ({names}) FROM STDIN", self.table.ident), &input).await?;
        trial.execute("SET LOCAL TimeZone = 'UTC'; SET LOCAL search_path = ''").await?;
        trial.copy_out(&self.select(""))?;
        let mut stored = HashMap::new();
        while let Some(row) = trial.copied_row().await? {
            stored.insert(row.slice_ref(self.input(&row)), row);
        }
        trial.execute("ROLLBACK").await?;
        let Some(row) = rows.iter().find(|row| stored.get(self.input(row)) != Some(*row)) else { return Ok(()) };
        let ours = stored.get(self.input(row)).and_then(|ours| fields(ours).zip(fields(row)).position(|(a, b)| a != b));
        let column = ours.and_then(|at| self.columns.get(at)).map_or("a column", |it| &it.name);
        let beginning = String::from_utf8_lossy(&row[..row.len().min(SHOWN_BYTES)]).trim_end().replace('\t', ", ");
        Err(Error::fatal(format!(
            "{column} gets another value in Lightcone, in the row that begins with ({beginning})"
        )))
    }

    /// The beginning of a row, with the columns that take values.
    fn input<'r>(&self, row: &'r [u8]) -> &'r [u8] {
        &row[..fields(row).take(self.written).map(|field| field.len() + 1).sum::<usize>() - 1]
    }
}

/// The values of a row in the text format of `COPY`.
fn fields(row: &[u8]) -> impl Iterator<Item = &[u8]> {
    row.strip_suffix(b"\n").unwrap_or(row).split(|byte| *byte == b'\t')
}

/// A result of `crypt` with MD5 or SHA-2. One with DES has no prefix to recognise it by.
fn is_unsupported_hash(value: &[u8]) -> bool {
    let is_of_hash = |byte: &u8| byte.is_ascii_alphanumeric() || b"./$=".contains(byte);
    matches!(value, [b'$', b'1' | b'5' | b'6', b'$', ..]) && value.len() >= 26 && value.iter().all(is_of_hash)
}

const CHUNK_BYTES: usize = 1 << 20;
const CHUNK_ROWS: usize = 5000;
const SHOWN_BYTES: usize = 60;
