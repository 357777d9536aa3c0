//! The node's audit log: collects events and counts in memory, and writes them from a background task.

mod changes;
mod erasures;
mod fetches;
mod flows;
mod reporting;
mod witness;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use lc_audit::{Content, Event, Log};
use lc_catalogue::Catalogue;
use lc_db::{AccessNotes, Caller, SCRIPT_ACCESS};
use parking_lot::{Mutex, RwLock};

pub(crate) use changes::{Primaries, note_change};
pub(crate) use reporting::{is_audit_topic, respond};
pub(crate) use writer::run;

use crate::{Node, SqlNode};

/// The state of the audit log. The control plane shares it, because it applies changes before the node exists.
#[derive(Default)]
pub(crate) struct Audit {
    is_on: AtomicBool,
    /// Set when the node stops, so that the log is not opened again.
    is_closed: AtomicBool,
    /// The region of each node in another region, and whether a border lies between.
    destinations: RwLock<BTreeMap<u16, (Arc<str>, bool)>>,
    events: Mutex<Events>,
    totals: Mutex<Totals>,
    /// Open from the first record on. Only blocking threads take this lock.
    log: Mutex<Option<Log>>,
    /// Why the last write failed.
    failure: Mutex<Option<String>>,
    /// When the log last got a `fetch` event, by region and table. The lock is held while one is written.
    fetch_events: tokio::sync::Mutex<BTreeMap<(String, String), std::time::Duration>>,
    /// Serializes the rounds in which this node fetches its peers' heads.
    witnessing: tokio::sync::Mutex<()>,
    /// Heads that this process has reported, so that it need not look them up in the files.
    reported: Mutex<BTreeSet<lc_audit::Checkpoint>>,
}

/// Records that wait for the disk.
#[derive(Default)]
struct Events {
    waiting: Vec<(u64, Content)>,
    bytes: usize,
    /// Records for which there was no space.
    lost: u64,
}

/// Counts since the last totals were written. Their size is bounded by the numbers of users, tables and regions.
#[derive(Default)]
struct Totals {
    /// By user and table: keys read, written and refused, and the keys to record.
    access: BTreeMap<(String, String), ([u64; 3], BTreeSet<Bytes>)>,
    keys_bytes: usize,
    keys_lost: u64,
    /// By user, action and error code.
    refusals: BTreeMap<(String, String, &'static str), u64>,
    /// Frames and bytes.
    flows: BTreeMap<flows::Route, (u64, u64)>,
}

impl Audit {
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Takes the switch and the borders from the catalogue.
    pub(crate) fn follow(&self, catalogue: &Catalogue, region: &str) {
        let is_on = catalogue.access().active_audit().is_some();
        if is_on {
            *self.destinations.write() = flows::destinations(catalogue, region);
        }
        self.is_on.store(is_on, Ordering::Relaxed);
        SCRIPT_ACCESS.configure(is_on, catalogue.access().active_audit().is_some_and(|audit| audit.keys));
    }

    fn push(&self, at_ms: u64, content: Content, bytes: usize) {
        let mut events = self.events.lock();
        if events.bytes + bytes > EVENTS_BYTES_MAX {
            events.lost += 1;
        } else {
            events.bytes += bytes + size_of::<Content>();
            events.waiting.push((at_ms, content));
        }
    }

    fn push_event(&self, at_ms: u64, event: Event) {
        let bytes = event.detail.len() + event.keys.len() * FINGERPRINT_BYTES;
        self.push(at_ms, Content::Event(event), bytes);
    }

    /// Takes over what a connection has noted.
    pub(crate) fn collect(&self, caller: &mut Caller) {
        if let Some(notes) = caller.take_access_notes() {
            self.add(notes);
        }
    }

    fn add(&self, notes: AccessNotes) {
        let AccessNotes { tables, refusals, keys_lost, .. } = notes;
        let totals = &mut *self.totals.lock();
        totals.keys_lost += keys_lost;
        for access in tables {
            let (counts, keys) = totals.access.entry((access.user, access.table)).or_default();
            counts.iter_mut().zip(access.counts).for_each(|(sum, count)| *sum += count);
            for key in access.keys {
                let bytes = key.len() + KEY_OVERHEAD_BYTES;
                if totals.keys_bytes + bytes > KEYS_BYTES_MAX {
                    totals.keys_lost += u64::from(!keys.contains(&key));
                } else if keys.insert(key) {
                    totals.keys_bytes += bytes;
                }
            }
        }
        for (user, action, code) in refusals {
            *totals.refusals.entry((user, action.to_owned(), code)).or_default() += 1;
        }
    }
}

impl Node {
    /// Records an event, if the audit log is on. It is durable within a second. Never waits.
    pub fn audit(&self, event: Event) {
        if self.audit.is_on() {
            self.audit.push_event(self.wall_ms(), event);
        }
    }

    /// Counts a request that has shown keys or values of any table, if the audit log is on.
    pub fn audit_listing(&self, user: &str) {
        if self.audit.is_on() {
            self.audit.totals.lock().access.entry((user.to_owned(), "*".to_owned())).or_default().0[0] += 1;
        }
    }

    /// Counts a refusal, if the audit log is on. `action` must come from a fixed set, not from the request.
    pub fn audit_refusal(&self, user: &str, action: &str, code: &'static str) {
        if self.audit.is_on() {
            *self.audit.totals.lock().refusals.entry((user.to_owned(), action.to_owned(), code)).or_default() += 1;
        }
    }
}

impl SqlNode {
    /// Records a sign-in or a statement, if the audit log is on. `detail` must have no values.
    pub fn audit_event(&self, kind: &str, user: &str, table: &str, detail: &str) {
        if self.0.audit.is_on() {
            self.0.audit(Event::new(kind, detail).user(user).table(table));
        }
    }

    /// Counts the reads, writes and refusals of a SQL table, if their partition is restricted.
    pub fn audit_statement(&self, user: &str, partition: &str, table: &str, counts: [u64; 3]) {
        if self.0.audit.is_on() && self.0.tables().restricted().iter().any(|it| it.name == partition) {
            let mut totals = self.0.audit.totals.lock();
            let (sums, _) = totals.access.entry((user.to_owned(), format!("{partition}/{table}"))).or_default();
            sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
        }
    }
}

/// Records that wait for a slow or full disk. Further ones are counted in a `gap` event.
const EVENTS_BYTES_MAX: usize = 32 << 20;
/// Keys that wait for their fingerprints. The totals are written early once a quarter of this is used.
const KEYS_BYTES_MAX: usize = 64 << 20;
const KEY_OVERHEAD_BYTES: usize = 64;
/// The memory of a fingerprint that waits for the disk.
const FINGERPRINT_BYTES: usize = 40;
