//! The numbered entries of one database, and the versions that readers hold.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use lc_core::{Dot, NodeId, VersionVector};
use lc_db::{MapAt, MapError, Versions};
use lc_policy::{Ack, DiscardedRange, Primary, SqlKey, Tables};

use super::Origin;
use super::images::Images;

#[derive(Default)]
pub(super) struct History {
    table: String,
    home: Home,
    /// The first version since the history was interrupted; `None` while it is.
    first: Option<u64>,
    /// The writes that the version `first` may include, until they are known to be committed.
    inherited: Vec<Dot>,
    /// The entries after `committed`.
    pending: VecDeque<Pending>,
    applied: u64,
    committed: u64,
    committed_dot: Option<Dot>,
    schema: u64,
    last_of_peer: u64,
    term: Arc<AtomicU64>,
    /// Held by the readers of `committed`.
    pin: Arc<()>,
    /// The earlier versions that have readers, in order.
    pins: Vec<(u64, Weak<()>)>,
    /// For each map that has changed without images, the first version at which it can be read.
    replaced: BTreeMap<Vec<u8>, u64>,
    pub images: Images,
}

/// What the catalogue says about the database's writers.
#[derive(Default, PartialEq)]
struct Home {
    primary: Option<NodeId>,
    floor: Option<VersionVector>,
    discards: Option<Vec<DiscardedRange>>,
    has_read_leases: bool,
}

struct Pending {
    number: u64,
    dot: Dot,
    changes_schema: bool,
    is_in_backlog: bool,
}

impl History {
    pub(super) fn new(table: &str, after: u64) -> History {
        History {
            table: table.to_owned(),
            applied: after,
            term: Arc::new(AtomicU64::new(after + 1)),
            ..History::default()
        }
    }

    pub(super) fn table(&self) -> &str {
        &self.table
    }

    pub(super) fn last_number(&self) -> u64 {
        self.applied.max(self.term.load(Ordering::Relaxed))
    }

    pub(super) fn bytes(&self) -> usize {
        self.images.bytes()
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.first.is_none()
    }

    pub(super) fn set_tables(&mut self, tables: &Tables) {
        let key = SqlKey::Database.in_table(&self.table);
        let home = Home {
            primary: if let Ok(Primary::Node(node, _)) = tables.primary(&key) { Some(node) } else { self.home.primary },
            floor: tables.floor(&key).cloned(),
            discards: tables.homes().discards.get(&self.table).cloned(),
            has_read_leases: tables.of_key(&key).policy.ack == Ack::Leases,
        };
        if home.discards != self.home.discards {
            self.interrupt();
        } else if home != self.home {
            self.end_term();
        }
        self.home = home;
    }

    fn end_term(&self) {
        self.term.fetch_add(1, Ordering::Relaxed);
    }

    /// Ends every version, because the rows have changed without an entry, or contain discarded ones.
    pub(super) fn interrupt(&mut self) {
        self.end_term();
        if self.first.take().is_some() {
            self.pending.clear();
            self.pins.clear();
            self.replaced.clear();
            (self.pin, self.images) = Default::default();
        }
    }

    /// Makes the present rows the first version. It is readable once these writes are committed.
    pub(super) fn restart(&mut self, inherited: Vec<Dot>) {
        self.applied += 1;
        (self.first, self.inherited) = (Some(self.applied), inherited);
        (self.committed, self.schema, self.committed_dot) = (self.applied, self.applied, None);
    }

    /// Called for each key of an entry.
    pub(super) fn add_entry(&mut self, dot: Dot, origin: Origin, changes_schema: bool) {
        if origin == Origin::PeerDuringTransfer || self.is_interrupted() {
            return self.interrupt();
        }
        if let Some(last) = self.pending.back_mut().filter(|last| last.dot == dot) {
            last.changes_schema |= changes_schema;
            return;
        }
        self.applied += 1;
        self.pending.push_back(Pending { number: self.applied, dot, changes_schema, is_in_backlog: false });
        if origin != Origin::Own {
            self.last_of_peer = self.applied;
            self.end_term();
        }
    }

    /// The last entry changes a map without keeping its earlier values.
    pub(super) fn replace_map(&mut self, key: &[u8]) {
        self.replaced.insert(key.to_vec(), self.applied);
    }

    pub(super) fn set_in_backlog(&mut self, dot: Dot, is_in_backlog: bool) {
        if let Some(pending) = self.pending.iter_mut().rfind(|pending| pending.dot == dot) {
            pending.is_in_backlog = is_in_backlog;
        }
    }

    pub(super) fn element_changed(&mut self, writer: Option<Dot>, (key, row): (&[u8], &[u8]), old: Option<&Bytes>) {
        // The writer is the newest entry, or one in the backlog, which is near the front.
        let mut candidates = self.pending.back().into_iter().chain(&self.pending);
        let Some(&Pending { number, .. }) = candidates.find(|pending| Some(pending.dot) == writer) else {
            return self.interrupt();
        };
        if self.replaced.get(key).is_none_or(|&replaced| replaced < number) {
            self.images.add(row, number, old, |versions| {
                let next_pin = self.pins.get(self.pins.partition_point(|&(pinned, _)| pinned < versions.start));
                versions.end > self.committed || next_pin.is_some_and(|(pinned, _)| versions.contains(pinned))
            });
        }
    }

    pub(super) fn advance(&mut self, is_committed: impl Fn(&str, Dot) -> bool) {
        self.inherited.retain(|&dot| !is_committed(&self.table, dot));
        while let Some(next) = self.pending.front().filter(|it| !it.is_in_backlog && is_committed(&self.table, it.dot))
        {
            if Arc::strong_count(&self.pin) > 1 {
                self.pins.push((self.committed, Arc::downgrade(&std::mem::take(&mut self.pin))));
            }
            (self.committed, self.committed_dot) = (next.number, Some(next.dot));
            if next.changes_schema {
                self.schema = next.number;
            }
            self.pending.pop_front();
        }
        self.pins.retain(|(_, pin)| pin.strong_count() > 0);
        let oldest = self.oldest();
        self.replaced.retain(|_, number| *number > oldest);
        self.images.prune(oldest);
    }

    /// Takes the oldest version away from its readers, unless memory is about to be freed anyway.
    pub(super) fn expire_oldest(&mut self) {
        if !self.pins.is_empty() && !self.images.can_prune(self.oldest()) {
            self.pins.remove(0);
        }
    }

    fn oldest(&self) -> u64 {
        self.pins.iter().find(|(_, pin)| pin.strong_count() > 0).map_or(self.committed, |&(number, _)| number)
    }

    fn first_readable(&self) -> Result<u64, MapError> {
        self.first.filter(|_| self.inherited.is_empty()).ok_or(MapError::NotReady)
    }

    pub(super) fn is_pending(&self, dot: Dot) -> Result<bool, MapError> {
        self.first_readable()?;
        Ok(self.pending.iter().find(|it| it.dot.replica == dot.replica).is_some_and(|first| first.dot.seq <= dot.seq))
    }

    pub(super) fn versions(&self) -> Result<Versions<'_>, MapError> {
        self.first_readable()?;
        Ok(Versions {
            applied: self.applied,
            committed: self.committed,
            committed_dot: self.committed_dot,
            pin: &self.pin,
            oldest: self.oldest(),
            schema: self.schema,
            shown_elsewhere: if self.home.has_read_leases { self.applied } else { self.last_of_peer },
            term: &self.term,
        })
    }

    /// The number of a read's version, if the map can be read at it.
    pub(super) fn resolve(&self, map: MapAt<'_>) -> Result<u64, MapError> {
        let version = map.version.unwrap_or(self.committed);
        if version < self.first_readable()? || self.replaced.get(map.key).is_some_and(|&first| version < first) {
            return Err(MapError::Replaced);
        }
        if version < self.oldest() { Err(MapError::TooOld) } else { Ok(version) }
    }
}
