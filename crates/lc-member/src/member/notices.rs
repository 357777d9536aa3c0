//! Keyspace notifications of what this member applies: its own writes, and those that other regions send one by one. Records that come as a whole, after a long
//! absence, are told to nobody.

mod overdue;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::{Entry, Op, Rows, head_row};
use lc_db::{Event, Keys, Message, Notices};
use lc_policy::Tables;

use super::Member;
use super::storage::records::{Records, life_of};
use crate::Settings;
use crate::unsynced::key_hash;

#[derive(Default)]
pub(super) struct Notifier {
    notices: Notices,
    messages: Vec<Message>,
    bytes: usize,
    /// Messages dropped for lack of space since this count was last read.
    dropped: u64,
    /// Whether the write that is being executed removes expired keys.
    pub removes_ended: bool,
    /// The events of the commands of the own entry that is being appended.
    pub events: Option<Vec<Event>>,
    overdue: overdue::Overdue,
}

/// The state of keys once an entry is applied.
struct After<'a> {
    records: &'a Records,
    ended: &'a [Bytes],
    all_ended: bool,
    announced: BTreeSet<u64>,
    created: BTreeSet<Bytes>,
}

impl Keys for After<'_> {
    fn exists(&self, key: &[u8]) -> bool {
        // A row that cannot be read is no reason to say that the key is gone.
        self.records.get(&head_row(key)).map_or(true, |row| life_of(row.as_ref()).0)
    }

    fn has_ended(&self, key: &[u8]) -> bool {
        self.all_ended || self.ended.iter().any(|ended| ended == key)
    }

    fn is_announced(&self, key: &[u8]) -> bool {
        self.announced.contains(&key_hash(key))
    }

    fn is_new(&self, key: &[u8]) -> bool {
        self.created.contains(key)
    }
}

impl Notifier {
    /// Which changes of keys are told.
    pub(super) fn notices(&self) -> Notices {
        self.notices
    }

    /// Whether entries must name their events. Any other node may have subscribers, whatever this node's setting is.
    pub(super) fn stores_events(&self, settings: &Settings, tables: &Tables) -> bool {
        let may_be_announced = !settings.peers.is_empty() || self.notices.tell_anything();
        may_be_announced && tables.has_primaries() && tables.level() >= Level::SAFE_DEFAULTS
    }

    /// The key that an op deletes, if notifications have to say that it had expired. Call before the op is applied.
    pub(super) fn expired_key(&self, records: &Records, entry: &Entry, op: &Op) -> Option<Bytes> {
        let Op::Delete { key, .. } = op else { return None };
        if !self.notices.tell_anything() {
            return None;
        }
        let head = records.get(&head_row(key)).ok().flatten();
        life_of(head.as_ref()).1.is_some_and(|end_ms| end_ms <= entry.hlc.ms()).then(|| key.clone())
    }

    /// Like [`Notifier::expired_key`], for all ops of this node's current write, which has already changed the rows.
    pub(super) fn expired_before_own(&self, records: &Records, entry: &Entry) -> Vec<Bytes> {
        if !self.notices.tell_anything() || self.removes_ended {
            return Vec::new();
        }
        let deleted = entry.ops.iter().filter_map(|op| if let Op::Delete { key, .. } = op { Some(key) } else { None });
        let mut deleted: BTreeMap<Vec<u8>, &Bytes> = deleted.map(|key| (head_row(key), key)).collect();
        let expired = records.replaced_rows().filter_map(|(row, old)| {
            deleted.remove(row).filter(|_| life_of(old).1.is_some_and(|end_ms| end_ms <= entry.hlc.ms())).cloned()
        });
        expired.collect()
    }

    /// Counts messages that were dropped for lack of space.
    pub(super) fn count_dropped(&mut self, messages: usize) {
        self.dropped += messages as u64;
    }

    /// Hands notifications to [`Member::take_notices`].
    pub(super) fn notify(&mut self, messages: Vec<Message>) {
        for message in messages {
            if self.bytes > NOTICES_BYTES_MAX {
                self.dropped += 1;
                continue;
            }
            self.bytes += message.channel.len() + message.payload.len() + MESSAGE_BYTES;
            self.messages.push(message);
        }
    }
}

impl Member {
    /// Chooses which changes of keys are told.
    pub fn set_notices(&mut self, notices: Notices) {
        self.exchange.notifier.notices = notices;
        self.records.created = notices.tell_new().then(Vec::new);
    }

    /// Takes the messages about changed keys since the last call, and how many more there would have been.
    pub fn take_notices(&mut self) -> (Vec<Message>, u64) {
        let notifier = &mut self.exchange.notifier;
        notifier.bytes = 0;
        (std::mem::take(&mut notifier.messages), std::mem::take(&mut notifier.dropped))
    }

    /// Notes what is to be told of an entry that has been applied.
    pub(super) fn note_notices(&mut self, entry: &Entry, ended: &[Bytes]) {
        let notifier = &mut self.exchange.notifier;
        if !notifier.notices.tell_anything() {
            return;
        }
        let created = self.records.created.iter_mut().flat_map(std::mem::take).collect();
        let announced = notifier.overdue.take_announced(entry);
        if entry.is_slot_move() {
            return;
        }
        let after = After { records: &self.records, ended, all_ended: notifier.removes_ended, announced, created };
        let messages = notifier.notices.of_entry(entry, notifier.events.take(), &after);
        self.notify_after(self.commits.dependency_on_entry(&self.tables, entry), messages);
    }
}

/// The most that may wait until the node tells its clients, which it does after each frame and tick.
const NOTICES_BYTES_MAX: usize = 8 << 20;
/// About what a message takes beside its texts.
const MESSAGE_BYTES: usize = 64;
