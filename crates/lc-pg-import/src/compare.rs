//! Compares tables by the text of their rows. The sum of the rows' hashes needs no order, and no memory.

use std::cell::RefCell;

use futures_util::future::try_join;
use xxhash_rust::xxh3::xxh3_128;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::report::Report;
use crate::schema::Table;
use crate::some_of;
use crate::target::{Destination, Target};
use crate::versions::{Verified, Version};

#[derive(PartialEq, Default)]
struct Digest {
    rows: u64,
    sum: u128,
}

/// Fails if tables differ. Nobody may write to them in the target, so that a retry finds the same rows.
pub(crate) async fn at_rest(
    source: &mut Connection,
    target: &Target,
    tables: &[&Destination],
    report: &Report,
) -> Result<()> {
    let (mut reader, mut differing) = (target.reader(), Vec::new());
    for Destination { source: table, .. } in tables {
        let query = query(table, "");
        let found = reader.retrying(async |connection| digest(connection, &query, None).await);
        differing.extend(difference(source, table, found, report).await?);
    }
    let remedy = "their columns must have the same types and expressions, and nobody else may write. --check names a \
        column that Lightcone computes differently";
    error_about(differing).map_or(Ok(()), |error| Err(error.with_remedy(remedy)))
}

/// Compares two snapshots that have the same commits, and records the equal tables. Returns the error that describes the
/// others. It locks one table of the source at a time, and skips one that was truncated before: the snapshot lacks its rows.
pub(crate) async fn snapshots(
    source: &mut Connection,
    mut target: Connection,
    tables: &[(Table, &Version)],
    verified: &RefCell<Verified>,
    report: &Report,
) -> Result<Option<Error>> {
    let mut differing = Vec::new();
    for (table, version) in tables {
        let lock = format!(
            "SAVEPOINT locked; LOCK TABLE ONLY {} IN ACCESS SHARE MODE; \
             SELECT relfilenode = pg_relation_filenode({}) FROM pg_class WHERE oid = {}",
            table.ident,
            crate::literal(&table.ident),
            table.oid
        );
        if source.value(&lock).await? == "t" {
            match difference(source, table, digest(&mut target, &query(table, ""), None), report).await? {
                None => verified.borrow_mut().record(version),
                Some(text) => differing.push(text),
            }
        }
        source.execute("ROLLBACK TO locked; RELEASE locked").await?;
    }
    Ok(error_about(differing))
}

/// The target may have partitioned a table that the source has not, so only the source gets the prefix `ONLY`.
fn query(table: &Table, prefix: &str) -> String {
    table.select(table.columns.iter().filter(|it| !it.has_newer_stems).map(|it| &*it.name), prefix)
}

async fn difference(
    source: &mut Connection,
    table: &Table,
    found: impl Future<Output = Result<Digest>>,
    report: &Report,
) -> Result<Option<String>> {
    let both = try_join(digest(source, &query(table, "ONLY "), Some(report)), found).await;
    let (expected, found) = both.map_err(|error| error.about(&table.name))?;
    Ok((expected != found).then(|| match expected.rows == found.rows {
        true => format!("{} (at least one of its {} rows)", table.name, found.rows),
        false => format!("{} ({} rows instead of {})", table.name, found.rows, expected.rows),
    }))
}

fn error_about(differing: Vec<String>) -> Option<Error> {
    (!differing.is_empty())
        .then(|| Error::fatal(format!("these tables differ from the source: {}", some_of(differing))))
}

async fn digest(connection: &mut Connection, query: &str, report: Option<&Report>) -> Result<Digest> {
    let mut digest = Digest::default();
    connection.copy_out(query)?;
    while let Some(row) = connection.copied_row().await? {
        digest = Digest { rows: digest.rows + 1, sum: digest.sum.wrapping_add(xxh3_128(&row)) };
        report.iter().for_each(|report| report.counts().verified += 1);
    }
    Ok(digest)
}
