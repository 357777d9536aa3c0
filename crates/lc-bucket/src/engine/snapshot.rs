//! Reads of the rows at one moment. They block the calling thread, and fail if the bucket does not answer in time.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_store::{Error, Frozen, Row, RowIter};
use slatedb::config::ScanOptions;
use slatedb::{DbIterator, DbSnapshot};

use super::purge::Reader;
use super::{bounds, failed, from_memory, scan_options};
use crate::background::Background;

#[derive(Clone)]
pub(super) struct Snapshot {
    pub rows: Arc<DbSnapshot>,
    pub background: Arc<Background>,
    pub _reader: Reader,
}

impl Snapshot {
    pub(super) fn rows(&self, from: &[u8], to: Option<&[u8]>, options: ScanOptions) -> RowIter<'static> {
        if to.is_some_and(|to| to <= from) {
            return Box::new(std::iter::empty());
        }
        let (rows, range) = (self.rows.clone(), bounds(from, to));
        match self.wait(async move { rows.scan_with_options(range, &options).await }) {
            Ok(rest) => {
                let batch = Vec::new().into_iter();
                Box::new(Scan { snapshot: self.clone(), rest: Some(rest), batch, batch_bytes: BATCH_BYTES_MIN })
            }
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }

    fn wait<T: Send + 'static>(
        &self,
        read: impl Future<Output = Result<T, slatedb::Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let outcome = self.background.wait(async { tokio::time::timeout(READ_TIMEOUT, read).await });
        outcome.map_err(|_| Error::Unreachable)?.map_err(failed("read rows"))
    }
}

impl Frozen for Snapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        if let Some(row) = from_memory(&self.background, self.rows.get(key)) {
            return row;
        }
        let (rows, key) = (self.rows.clone(), Bytes::copy_from_slice(key));
        self.wait(async move { rows.get(key).await })
    }

    fn scan(&self, after: &[u8], visit: &mut dyn FnMut(Bytes, Bytes) -> bool) -> Result<(), Error> {
        // A backup reads everything once, and must not displace the blocks that clients use.
        let options = scan_options(false).with_cache_blocks(false).with_read_ahead_bytes(256 << 10);
        for row in self.rows(&[after, &[0]].concat(), None, options) {
            let (key, value) = row?;
            if !visit(key, value) {
                break;
            }
        }
        Ok(())
    }

    fn range(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'_> {
        self.rows(from, to, scan_options(down))
    }
}

/// Takes rows from the background threads in growing batches.
struct Scan {
    snapshot: Snapshot,
    rest: Option<DbIterator>,
    batch: std::vec::IntoIter<Row>,
    batch_bytes: usize,
}

impl Iterator for Scan {
    type Item = Result<Row, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.batch.len() == 0 {
            match self.snapshot.wait(next_batch(self.rest.take()?, self.batch_bytes)) {
                Ok((batch, rest)) => (self.batch, self.rest) = (batch.into_iter(), rest),
                Err(error) => return Some(Err(error)),
            }
            self.batch_bytes = (self.batch_bytes * 2).min(BATCH_BYTES_MAX);
        }
        self.batch.next().map(Ok)
    }
}

async fn next_batch(mut rows: DbIterator, bytes_max: usize) -> Result<(Vec<Row>, Option<DbIterator>), slatedb::Error> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while bytes < bytes_max {
        let Some(row) = rows.next().await? else { return Ok((batch, None)) };
        bytes += row.key.len() + row.value.len() + size_of::<Row>();
        batch.push((row.key, row.value));
    }
    Ok((batch, Some(rows)))
}

const BATCH_BYTES_MIN: usize = 2 << 10;
const BATCH_BYTES_MAX: usize = 256 << 10;
const READ_TIMEOUT: Duration = Duration::from_secs(20);
