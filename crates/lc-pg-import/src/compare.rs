//! Compares tables by the text of their rows. The sum of the rows' hashes needs no order, and no memory.

use futures_util::future::try_join;
use xxhash_rust::xxh3::xxh3_128;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::report::Report;
use crate::some_of;
use crate::target::{Destination, Target};

#[derive(PartialEq, Default)]
struct Digest {
    rows: u64,
    sum: u128,
}

/// The error that describes the differing tables, if there are any. `target` is a [reader](Target::reader).
pub(crate) async fn differences(
    source: &mut Connection,
    mut target: Target,
    tables: &[&Destination],
    report: &Report,
) -> Result<Option<Error>> {
    let mut differing = Vec::new();
    report.counts().verified = 0;
    for Destination { source: table, .. } in tables {
        let query = |prefix| table.select(table.columns.iter().map(|column| &*column.name), prefix);
        // The target may have partitioned a table that the source has not.
        let (theirs, ours) = (query("ONLY "), query(""));
        let found = target.retrying(async |connection| digest(connection, &ours, None).await);
        let both = try_join(digest(source, &theirs, Some(report)), found).await;
        let (expected, found) = both.map_err(|error| error.about(&table.name))?;
        if expected != found {
            differing.push(match expected.rows == found.rows {
                true => format!("{} (at least one of its {} rows)", table.name, found.rows),
                false => format!("{} ({} rows instead of {})", table.name, found.rows, expected.rows),
            });
        }
    }
    Ok((!differing.is_empty())
        .then(|| Error::fatal(format!("these tables differ from the source: {}", some_of(differing)))))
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
