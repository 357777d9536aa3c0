//! Checks, copies and verifies an RDB file.

use std::fs::File;
use std::io::{self, BufReader, Seek};

use futures_util::future::try_join_all;
use lc_rdb::{Item, Reader, Record};
use parking_lot::Mutex;

use super::import::Import;
use super::read_back::ReadBack;
use super::report::Phase;
use super::target::Lightcone;
use super::verification::difference;
use super::{BATCH_BYTES, BATCH_LENGTH, CONNECTIONS, Content, Key, VALUE_BYTES_MAX, fatal};

/// An RDB file that several tasks read in turns.
pub(super) struct Snapshot<'a> {
    import: &'a Import,
    reader: Mutex<Option<Reader<BufReader<&'a File>>>>,
    /// The number of the source in the report.
    number: usize,
}

/// Consecutive items of a file.
#[derive(Default)]
struct Page {
    keys: Vec<(Key, Content)>,
    libraries: Vec<Vec<u8>>,
}

fn reader(mut file: &File) -> io::Result<Reader<BufReader<&File>>> {
    file.rewind()?;
    Reader::new(BufReader::with_capacity(256 << 10, file), VALUE_BYTES_MAX).map_err(unreadable)
}

pub(super) fn unreadable(error: lc_rdb::FileError) -> io::Error {
    fatal(format!("the RDB data cannot be read {error}"))
}

/// Reads a whole file, so that nothing of a corrupt one is imported. Returns the database that a replication stream has
/// selected at the snapshot's moment.
pub(super) async fn check(file: &File) -> io::Result<u64> {
    let file = file.try_clone()?;
    let read = move || -> io::Result<u64> {
        let (mut reader, mut database) = (reader(&file)?, 0);
        while let Some(item) = reader.next_item().map_err(unreadable)? {
            if let Item::Property(name, value) = item
                && name == b"repl-stream-db"
            {
                database = String::from_utf8_lossy(&value).parse().unwrap_or(0);
            }
        }
        Ok(database)
    };
    tokio::task::spawn_blocking(read).await?
}

impl<'a> Snapshot<'a> {
    pub(super) fn open(import: &'a Import, file: &'a File, number: usize) -> io::Result<Snapshot<'a>> {
        let (reader, bytes) = (Some(reader(file)?).into(), file.metadata()?.len());
        import.report.counts().sources[number].snapshot = (0, bytes);
        Ok(Snapshot { import, reader, number })
    }

    /// Writes all keys, and reads those of a running source back.
    pub(super) async fn copy(self) -> io::Result<ReadBack> {
        self.import.report.counts().sources[self.number].phase = Phase::Copying;
        self.import.report.counts().snapshots += 1;
        let read_back = Mutex::new(ReadBack::new());
        try_join_all((0..CONNECTIONS).map(|_| self.copy_pages(&read_back))).await?;
        Ok(read_back.into_inner())
    }

    async fn copy_pages(&self, read_back: &Mutex<ReadBack>) -> io::Result<()> {
        let (mut target, report) = (Lightcone::at(&self.import.target), &self.import.report);
        while let Some(page) = self.next_page()? {
            for code in page.libraries {
                report.load_library(&mut target.connection, &code).await?;
            }
            let is_running = self.import.options.has_running_source();
            for (key, content) in page.keys.iter().filter(|_| is_running) {
                self.import.expiries.lock().copied(key, Some(content));
            }
            let keys = page.keys.into_iter().map(|(key, content)| (key, Some(content))).collect();
            for (key, outcome) in target.replace(keys, is_running).await? {
                match outcome {
                    Ok(None) if is_running => read_back.lock().was_equal(&key),
                    _ => read_back.lock().may_differ(&key),
                }
                report.counts().copied += u64::from(outcome.is_ok());
                report.record(&key, outcome.err())?;
            }
        }
        Ok(())
    }

    /// Compares every key of the file with the node's.
    pub(super) async fn verify(self) -> io::Result<()> {
        self.import.report.counts().sources[self.number].phase = Phase::Verifying;
        try_join_all((0..CONNECTIONS).map(|_| self.verify_pages())).await.map(drop)
    }

    async fn verify_pages(&self) -> io::Result<()> {
        let (mut target, report) = (Lightcone::at(&self.import.target), &self.import.report);
        while let Some(page) = self.next_page()? {
            let (keys, contents): (Vec<_>, Vec<_>) =
                page.keys.into_iter().filter(|it| !report.has_failed(&it.0)).unzip();
            for ((key, content), found) in keys.iter().zip(contents).zip(target.read(&keys).await?) {
                let failure = difference(Ok(Some(content)), found, true, self.import.target.now_ms());
                report.counts().verified += u64::from(failure.is_none());
                report.record(key, failure)?;
            }
        }
        Ok(())
    }

    fn next_page(&self) -> io::Result<Option<Page>> {
        let mut shared = self.reader.lock();
        let Some(mut reader) = shared.take() else { return Ok(None) };
        let (mut page, end) = (Page::default(), reader.offset() + PAGE_BYTES);
        while page.keys.len() < BATCH_LENGTH && reader.offset() < end {
            match reader.next_item().map_err(unreadable)? {
                None => return Ok(Some(page)),
                Some(Item::Record(record)) => page.keys.extend(self.accepted(record)?),
                Some(Item::Library(code)) => page.libraries.push(code),
                Some(Item::Property(..)) => {}
            }
        }
        self.import.report.counts().sources[self.number].snapshot.0 = reader.offset();
        *shared = Some(reader);
        Ok(Some(page))
    }

    fn accepted(&self, Record { database, key, expires_ms, value }: Record) -> io::Result<Option<(Key, Content)>> {
        let key = Key { database, name: key };
        let failure = match (value, self.import.problem(&key)) {
            _ if !self.import.selects(&key) => return Ok(None),
            (Ok(value), None) => return Ok(Some((key, Content { value, expires_ms }))),
            (_, Some(problem)) => problem.to_owned(),
            (Err(error), None) => error.to_string(),
        };
        self.import.report.record(&key, Some(failure)).map(|()| None)
    }
}

/// Bytes of the file, which may be compressed.
const PAGE_BYTES: u64 = BATCH_BYTES as u64 / 8;
