//! Copies rows in chunks. Each chunk commits once, so the copy survives a failover of the target.

use futures_util::future::{try_join, try_join_all};
use lc_env::{Random, RealRandom};
use tokio::sync::{Mutex, mpsc};

use crate::connection::Connection;
use crate::error::Result;
use crate::report::Report;
use crate::target::{Destination, State, Target};

/// Whole rows of one table, in the text format of `COPY`.
struct Chunk<'a> {
    table: &'a Destination,
    text: Vec<u8>,
    rows: u64,
}

/// Replaces the rows of these tables with those in the source's snapshot.
pub(crate) async fn copy(
    source: &mut Connection,
    target: &mut Target,
    tables: &[&Destination],
    report: &Report,
) -> Result<()> {
    if tables.is_empty() {
        return Ok(());
    }
    // This waits for the last chunks of an earlier attempt, and makes any later ones fail.
    let (attempt, names) = (RealRandom.u64(), Vec::from_iter((0..LOADERS).map(|number| format!("loader {number}"))));
    let first = format!("{attempt}:0");
    target.execute(&State::assignment(&Vec::from_iter(names.iter().map(|name| (&**name, &*first))))).await?;
    for table in tables {
        let any = format!("SELECT true FROM {} LIMIT 1", table.source.ident);
        if target.retrying(async |connection| connection.value(&any).await).await? == "t" {
            target.execute(&table.removal_of_rows()).await?;
        }
    }
    let (sender, receiver) = mpsc::channel(1);
    let receiver = Mutex::new(receiver);
    let loaders = names.iter().map(|name| load(target.writer(), (name, attempt), &receiver, report));
    try_join(read(source, tables, sender), try_join_all(loaders)).await.map(drop)
}

async fn read<'a>(source: &mut Connection, tables: &[&'a Destination], chunks: mpsc::Sender<Chunk<'a>>) -> Result<()> {
    for table in tables {
        source.copy_out(&table.source.select(table.written(), "ONLY "))?;
        let mut has_more = true;
        while has_more {
            let mut chunk = Chunk { table, text: Vec::new(), rows: 0 };
            while has_more && chunk.text.len() < CHUNK_BYTES && chunk.rows < CHUNK_ROWS {
                let row = source.copied_row().await.map_err(|error| error.about(&table.source.name))?;
                chunk.text.extend_from_slice(row.as_deref().unwrap_or_default());
                (has_more, chunk.rows) = (row.is_some(), chunk.rows + u64::from(row.is_some()));
            }
            // The receiver outlives this function.
            _ = chunks.send(chunk).await;
        }
    }
    Ok(())
}

async fn load(
    mut target: Target,
    (name, attempt): (&str, u64),
    chunks: &Mutex<mpsc::Receiver<Chunk<'_>>>,
    report: &Report,
) -> Result<()> {
    let mut loaded = 0;
    while let Some(chunk) = async { chunks.lock().await.recv().await }.await {
        if chunk.rows == 0 {
            continue;
        }
        let statement = format!("COPY {} FROM STDIN", chunk.table.with_columns());
        let [old, new] = [loaded, loaded + 1].map(|count| format!("{attempt}:{count}"));
        let copied = target
            .step("BEGIN", (name, &old, &new), async |connection| connection.copy_in(&statement, &chunk.text).await);
        copied.await.map_err(|error| error.about(&chunk.table.source.name))?;
        report.counts().copied += chunk.rows;
        loaded += 1;
    }
    Ok(())
}

/// While one chunk waits for its majority, others are parsed.
const LOADERS: usize = 4;
/// Most chunks stay below the 8 MiB from which a transaction is written to temporary files.
const CHUNK_BYTES: usize = 2 << 20;
const CHUNK_ROWS: u64 = 20_000;
