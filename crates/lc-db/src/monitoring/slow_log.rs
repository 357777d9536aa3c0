//! The latest slow commands.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use super::Excerpt;
use crate::Reply;

/// One slow command.
pub struct SlowEntry {
    /// When it ended, Unix ms.
    pub at_ms: u64,
    /// How long it took.
    pub took: Duration,
    /// Its words.
    pub excerpt: Excerpt,
    /// The client's address.
    pub address: String,
    /// The client's name.
    pub name: Bytes,
}

#[derive(Default)]
pub(crate) struct SlowLog(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// With their ids, the newest first.
    all: VecDeque<(i64, SlowEntry)>,
    bytes: usize,
    next_id: i64,
}

impl SlowLog {
    pub(super) fn push(&self, entry: SlowEntry, length_max: usize) {
        let mut entries = self.0.lock();
        let id = entries.next_id;
        (entries.next_id, entries.bytes) = (id + 1, entries.bytes + entry.bytes());
        entries.all.push_front((id, entry));
        entries.truncate(length_max);
    }

    pub(crate) fn truncate(&self, length_max: usize) {
        self.0.lock().truncate(length_max);
    }

    /// The newest visible entries, as `SLOWLOG GET` shows them.
    pub(crate) fn newest(&self, count: usize, is_visible: impl Fn(&Excerpt) -> bool) -> Vec<Reply> {
        let entries = self.0.lock();
        let visible = entries.all.iter().filter(|(_, entry)| is_visible(&entry.excerpt));
        visible.take(count).map(|(id, entry)| entry.reply(*id)).collect()
    }

    pub(crate) fn count(&self, is_visible: impl Fn(&Excerpt) -> bool) -> usize {
        self.0.lock().all.iter().filter(|(_, entry)| is_visible(&entry.excerpt)).count()
    }
}

impl Entries {
    fn truncate(&mut self, length_max: usize) {
        while (self.all.len() > length_max || self.bytes > BYTES_MAX)
            && let Some((_, oldest)) = self.all.pop_back()
        {
            self.bytes -= oldest.bytes();
        }
    }
}

impl SlowEntry {
    fn bytes(&self) -> usize {
        size_of::<SlowEntry>() + self.excerpt.bytes() + self.address.len() + self.name.len()
    }

    fn reply(&self, id: i64) -> Reply {
        Reply::Array(vec![
            Reply::Int(id),
            Reply::Int((self.at_ms / 1000) as i64),
            Reply::Int(self.took.as_micros() as i64),
            Reply::Array(self.excerpt.words.iter().cloned().map(Reply::Bulk).collect()),
            Reply::bulk(&self.address),
            Reply::Bulk(self.name.clone()),
        ])
    }
}

/// Holds whatever `slowlog-max-len` is.
const BYTES_MAX: usize = 8 << 20;
