//! Appends records, and removes expired files.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_env::{Disk, Result};
use serde::{Deserialize, Serialize};

use crate::reader::{file_name, files, lines};
use crate::record::{Record, hash};
use crate::{Checkpoint, Content, Event, LogId};

/// The writing end of one node's log.
pub struct Log {
    disk: Arc<dyn Disk>,
    state: State,
    /// The file that takes new records, and when it was begun. Each process begins its own.
    file: Option<(String, u64)>,
    /// A file, and its length before an append that failed.
    torn: Option<(String, u64)>,
}

/// The file `state.json`, which is replaced after each append.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct State {
    pub log: LogId,
    pub region: String,
    /// The log continues from here even if its last records were removed, so that the removal stays visible.
    pub head: Checkpoint,
    /// The last change of the catalogue that is in the log. A restart applies earlier ones again.
    catalogue_version: u64,
    /// Whether a process has the log open.
    is_open: bool,
    /// The latest head of each other node, by its id.
    pub witnessed: BTreeMap<u16, (LogId, Checkpoint)>,
}

impl State {
    pub(crate) fn read(disk: &dyn Disk) -> Result<Option<State>> {
        if !disk.list()?.iter().any(|name| name == STATE_FILE) {
            return Ok(None);
        }
        Ok(serde_json::from_slice(&disk.read(STATE_FILE)?).ok())
    }

    fn note(&mut self, record: &Record, line: &[u8]) {
        self.head = Checkpoint { seq: record.seq, hash: hash(line) };
        match &record.content {
            Content::Event(Event { version: Some(version), .. }) => self.catalogue_version = *version,
            Content::Witness { heads } => self.witnessed.extend(heads.iter().map(|head| (head.0.node, head.clone()))),
            _ => {}
        }
    }
}

impl Log {
    /// Opens or creates a log. Records a gap if the previous process did not close it.
    pub fn open(disk: Arc<dyn Disk>, log: LogId, region: &str, now_ms: u64) -> Result<Log> {
        let (stored, files) = (State::read(disk.as_ref())?, files(disk.as_ref())?);
        let gap = match &stored {
            Some(state) if state.is_open => Some("the node stopped abruptly; totals of its last minute may be missing"),
            None if !files.is_empty() => Some("the file state.json was missing or unreadable"),
            _ => None,
        };
        let mut state = State { log, region: region.to_owned(), is_open: true, ..stored.unwrap_or_default() };
        if let Some((first_seq, name)) = files.last() {
            let bytes = disk.read(name)?;
            // A crash can leave records, or a part of one, that `state.json` does not count yet.
            let mut is_intact = *first_seq > state.head.seq;
            let mut length = 0;
            for line in lines(&bytes) {
                let Ok(record) = serde_json::from_slice::<Record>(line) else { break };
                if record.seq > state.head.seq {
                    state.note(&record, line);
                }
                is_intact = record.seq == state.head.seq;
                length += line.len() + 1;
            }
            if is_intact && length < bytes.len() && gap.is_some() {
                let file = disk.open(name)?;
                file.truncate(length as u64)?;
                file.sync()?;
            }
        }
        let mut log = Log { disk, state, file: None, torn: None };
        log.save()?;
        log.append(now_ms, gap.map(|why| (now_ms, Content::Event(Event::new("gap", why)))).as_slice())?;
        Ok(log)
    }

    /// The last durable record.
    pub fn head(&self) -> &Checkpoint {
        &self.state.head
    }

    /// The latest head that this log holds of another node's log.
    pub fn witnessed(&self, node: u16) -> Option<&(LogId, Checkpoint)> {
        self.state.witnessed.get(&node)
    }

    /// The log's directory.
    pub fn disk(&self) -> Arc<dyn Disk> {
        self.disk.clone()
    }

    /// Appends records with their times, and syncs them. After an error none of them counts, and a retry is safe.
    pub fn append(&mut self, now_ms: u64, contents: &[(u64, Content)]) -> Result<()> {
        let (mut after, mut bytes) = (self.state.clone(), Vec::new());
        for (at_ms, content) in contents {
            if let Content::Event(Event { version: Some(version), .. }) = content
                && *version <= after.catalogue_version
            {
                continue;
            }
            let (seq, prev) = (after.head.seq + 1, after.head.hash.clone());
            let record = Record { seq, at_ms: *at_ms, prev, content: content.clone() };
            let line = serde_json::to_vec(&record).expect("records are plain data");
            after.note(&record, &line);
            bytes.extend(line.iter().chain(b"\n"));
        }
        if bytes.is_empty() {
            return Ok(());
        }
        if let Some((name, length)) = &self.torn {
            self.disk.open(name)?.truncate(*length)?;
        }
        self.file.take_if(|(_, begun_ms)| now_ms.abs_diff(*begun_ms) >= FILE_MS);
        let name = self.file.get_or_insert_with(|| (file_name(self.state.head.seq + 1), now_ms)).0.clone();
        // Opened by name each time, so that records never go to a file that somebody has replaced.
        let file = self.disk.open(&name)?;
        let length = file.len()?;
        self.torn = Some((name, length));
        file.write_at(length, &bytes)?;
        file.sync()?;
        save(self.disk.as_ref(), &after)?;
        (self.state, self.torn) = (after, None);
        self.file.take_if(|_| length + bytes.len() as u64 >= FILE_BYTES);
        Ok(())
    }

    /// Removes the files whose records are all older than `before_ms`, and records that.
    pub fn prune(&mut self, now_ms: u64, before_ms: u64) -> Result<()> {
        let files = files(self.disk.as_ref())?;
        let mut expired = 0;
        for (_, name) in &files[..files.len().saturating_sub(1)] {
            let is_old = |line| serde_json::from_slice::<Record>(line).is_ok_and(|record| record.at_ms < before_ms);
            let bytes = self.disk.read(name)?;
            if !lines(&bytes).all(is_old) {
                break;
            }
            expired += 1;
        }
        if expired > 0 {
            self.append(now_ms, &[(now_ms, Content::Pruned { first_seq: files[expired].0 })])?;
            files[..expired].iter().try_for_each(|(_, name)| self.disk.remove(name))?;
        }
        Ok(())
    }

    /// Marks the log as complete up to now.
    pub fn close(mut self) -> Result<()> {
        self.state.is_open = false;
        self.save()
    }

    fn save(&self) -> Result<()> {
        save(self.disk.as_ref(), &self.state)
    }
}

fn save(disk: &dyn Disk, state: &State) -> Result<()> {
    disk.write_atomic(STATE_FILE, &serde_json::to_vec(state).expect("the state is plain data"))
}

const STATE_FILE: &str = "state.json";
/// Readers load one file at a time.
const FILE_BYTES: u64 = 8 << 20;
/// Retention removes whole files, so a file covers at most a day.
const FILE_MS: u64 = 86_400_000;
