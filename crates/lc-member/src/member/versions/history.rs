//! The numbered entries of one partition, and the versions that readers hold.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use lc_core::{Dot, NodeId, ReplicaId, VersionVector};
use lc_crdt::Entry;
use lc_db::{MapAt, MapError, MapVersion, PinnedVersion, Versions};
use lc_policy::{Ack, DiscardedRange, Primary, SqlKey, Tables};

use super::Origin;
use super::frozen::Frozen;
use super::images::Images;

#[derive(Default)]
pub(super) struct History {
    table: String,
    home: Home,
    /// The first version since the history was interrupted; `None` while it is.
    first: Option<u64>,
    /// The writes that the version `first` may include, until they are known to be committed. Each has the table whose
    /// rule commits it.
    inherited: Vec<(Arc<str>, Dot)>,
    /// During an interruption, the origins of the applied entries that may be uncommitted; `None` if they are unknown.
    unsettled: Option<BTreeSet<ReplicaId>>,
    /// The entries after `committed`.
    pending: VecDeque<Pending>,
    applied: u64,
    committed: u64,
    committed_dot: Option<Dot>,
    schema: u64,
    last_of_peer: u64,
    /// [`Versions::anchored`], and the last such entry that changes the schema.
    last_anchored: (u64, u64),
    /// The last entry that keeps [`Versions::has_plain_tail`] false until it is committed.
    last_not_plain: u64,
    term: Arc<AtomicU64>,
    /// The last entry that has begun or ended an overlay, and [`Versions::overlay_changed`].
    last_of_overlay: u64,
    overlay_changed: Arc<AtomicU64>,
    /// Held by the readers of `committed`.
    pin: Arc<()>,
    /// The earlier versions that have readers, in order.
    pins: Vec<(u64, Weak<()>)>,
    /// For each map that has changed without images, the first version at which it can be read.
    replaced: BTreeMap<Vec<u8>, u64>,
    pub images: Images,
    /// The versions that have left `pins`, in order.
    frozen: Vec<Frozen>,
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
    anchor: Option<Box<str>>,
    pin: Arc<()>,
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
        self.images.bytes() + self.frozen.iter().map(|frozen| frozen.images.bytes()).sum::<usize>()
    }

    pub(super) fn frozen_count(&self) -> usize {
        self.frozen.len()
    }

    /// Whether readers of earlier versions keep this many bytes of images from being pruned.
    pub(super) fn is_held_back(&self, bytes: usize) -> bool {
        self.images.bytes() > bytes && !self.pins.is_empty() && !self.images.can_prune(self.oldest_unfrozen())
    }

    /// Whether a version before the latest has a reader, and is not frozen.
    pub(super) fn has_earlier_readers(&self) -> bool {
        self.oldest_unfrozen() < self.committed
    }

    pub(super) fn has_readers_of_earlier_schema(&self) -> bool {
        self.oldest() < self.schema
    }

    /// Moves the readers of earlier versions to the present rows and images.
    pub(super) fn freeze(&mut self, rows: lc_store::Snapshot) {
        let later = self.images.after(self.committed);
        let (pins, images) = (std::mem::take(&mut self.pins), std::mem::replace(&mut self.images, later));
        self.frozen.push(Frozen { pins, rows, images, changed: BTreeSet::new(), replaced: self.replaced.clone() });
    }

    /// Takes the frozen versions away from their readers, so that the store can delete their files.
    pub(super) fn expire_frozen(&mut self) {
        self.frozen.clear();
    }

    pub(super) fn frozen_with(&self, version: u64) -> Option<&Frozen> {
        self.frozen.iter().find(|frozen| frozen.has(version))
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
        self.overlay_changed.store(u64::MAX, Ordering::Relaxed);
        if self.first.take().is_some() {
            let dots = self.pending.drain(..).map(|it| it.dot).chain(self.inherited.iter().map(|it| it.1));
            self.unsettled = Some(dots.map(|dot| dot.replica).collect());
            self.pins.clear();
            self.frozen.clear();
            self.replaced.clear();
            (self.pin, self.images) = Default::default();
        }
    }

    /// Makes the present rows the first version. It is readable once these writes are committed.
    pub(super) fn restart(&mut self, number: u64, me: ReplicaId, mut inherited: Vec<(Arc<str>, Dot)>) {
        // A new primary's last entry can be a write to another table, which this table's rule may never commit.
        // Only other nodes' writes can arrive without their entries.
        if self.unsettled.take().is_some_and(|origins| !origins.contains(&me)) {
            inherited.retain(|(_, dot)| dot.replica != me);
        }
        self.applied = number;
        self.note_overlay_change();
        (self.first, self.inherited) = (Some(self.applied), inherited);
        (self.committed, self.schema, self.committed_dot) = (self.applied, self.applied, None);
    }

    /// Called for each key of an entry.
    pub(super) fn add_entry(&mut self, number: u64, entry: &Entry, origin: Origin, changes_schema: bool) {
        if self.is_interrupted() {
            if let Some(origins) = &mut self.unsettled {
                origins.insert(entry.dot.replica);
            }
            return self.interrupt();
        }
        let (dot, anchor) = (entry.dot, entry.anchor());
        match self.pending.back_mut().filter(|last| last.number == number) {
            Some(last) => last.changes_schema |= changes_schema,
            None => {
                let (anchor, pin) = (anchor.map(Box::from), Arc::default());
                self.pending.push_back(Pending { number, dot, anchor, pin, changes_schema, is_in_backlog: false });
            }
        }
        self.applied = number;
        let is_of_primary = anchor.is_none_or(|anchor| anchor == self.table);
        if is_of_primary && origin != Origin::Own {
            self.last_of_peer = number;
            self.end_term();
        }
        if anchor.is_some() && !(is_of_primary && origin == Origin::Own) {
            self.last_anchored = (number, if changes_schema { number } else { self.last_anchored.1 });
        }
        if anchor.is_some() || changes_schema || origin != Origin::Own {
            self.last_not_plain = number;
        }
    }

    /// The last entry begins or ends an overlay.
    pub(super) fn note_overlay_change(&mut self) {
        self.last_of_overlay = self.applied;
        self.overlay_changed.store(u64::MAX, Ordering::Relaxed);
    }

    /// The last entry changes a map without keeping its earlier values.
    pub(super) fn replace_map(&mut self, key: &[u8]) {
        self.frozen.iter_mut().for_each(|frozen| _ = frozen.changed.insert(key.to_vec()));
        self.replaced.insert(key.to_vec(), self.applied);
    }

    pub(super) fn set_in_backlog(&mut self, dot: Dot, is_in_backlog: bool) {
        if let Some(pending) = self.pending.iter_mut().rfind(|pending| pending.dot == dot) {
            pending.is_in_backlog = is_in_backlog;
            self.last_not_plain = self.last_not_plain.max(pending.number);
        }
    }

    pub(super) fn element_changed(&mut self, writer: Option<Dot>, (key, row): (&[u8], &[u8]), old: Option<&Bytes>) {
        // The writer is the newest entry, or one in the backlog, which is near the front.
        let mut candidates = self.pending.back().into_iter().chain(&self.pending);
        let Some(&Pending { number, .. }) = candidates.find(|pending| Some(pending.dot) == writer) else {
            return self.interrupt();
        };
        for frozen in self.frozen.iter_mut().filter(|frozen| !frozen.changed.contains(key)) {
            frozen.changed.insert(key.to_vec());
        }
        if self.replaced.get(key).is_none_or(|&replaced| replaced < number) {
            self.images.add(row, number, old, |versions| {
                let next_pin = self.pins.get(self.pins.partition_point(|&(pinned, _)| pinned < versions.start));
                versions.end > self.committed || next_pin.is_some_and(|(pinned, _)| versions.contains(pinned))
            });
        }
    }

    pub(super) fn advance(&mut self, is_committed: impl Fn(&str, Dot) -> bool) {
        self.inherited.retain(|(table, dot)| !is_committed(table, *dot));
        let is_due =
            |it: &&Pending| !it.is_in_backlog && is_committed(it.anchor.as_deref().unwrap_or(&self.table), it.dot);
        while let Some(next) = self.pending.front().filter(is_due) {
            let earlier = std::mem::replace(&mut self.pin, next.pin.clone());
            if Arc::strong_count(&earlier) > 1 {
                self.pins.push((self.committed, Arc::downgrade(&earlier)));
            }
            (self.committed, self.committed_dot) = (next.number, Some(next.dot));
            if next.changes_schema {
                self.schema = next.number;
            }
            self.pending.pop_front();
        }
        if self.committed >= self.last_of_overlay && self.first_readable().is_ok() {
            self.overlay_changed.store(self.last_of_overlay, Ordering::Relaxed);
        }
        self.pins.retain(|(_, pin)| pin.strong_count() > 0);
        self.frozen.retain_mut(|frozen| {
            frozen.pins.retain(|(_, pin)| pin.strong_count() > 0);
            !frozen.pins.is_empty()
        });
        let oldest = self.oldest();
        self.replaced.retain(|_, number| *number > oldest);
        self.images.prune(self.oldest_unfrozen());
    }

    /// Takes the oldest version away from its readers, unless memory is about to be freed anyway.
    pub(super) fn expire_oldest(&mut self) {
        if self.is_held_back(0) {
            self.pins.remove(0);
        }
    }

    fn oldest(&self) -> u64 {
        let mut frozen = self.frozen.iter().flat_map(|frozen| &frozen.pins);
        frozen.find(|(_, pin)| pin.strong_count() > 0).map_or_else(|| self.oldest_unfrozen(), |&(number, _)| number)
    }

    fn oldest_unfrozen(&self) -> u64 {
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
            oldest: self.oldest(),
            schema: self.schema.max(self.last_anchored.1),
            anchored: self.last_anchored.0,
            has_plain_tail: self.last_not_plain <= self.committed,
            shown_elsewhere: if self.home.has_read_leases { self.applied } else { self.last_of_peer },
            term: &self.term,
            overlay_changed: &self.overlay_changed,
        })
    }

    pub(super) fn pin(&self, number: u64) -> Result<PinnedVersion<'_>, MapError> {
        self.first_readable()?;
        let committed = PinnedVersion { number: self.committed, schema: self.schema, pin: &self.pin };
        Ok(self.pending.iter().take_while(|it| it.number <= number).fold(committed, |before, it| PinnedVersion {
            number: it.number,
            schema: if it.changes_schema { it.number } else { before.schema },
            pin: &it.pin,
        }))
    }

    /// Fails until the entries are committed whose locks may have been released already.
    fn check_anchored(&self, map: MapAt<'_>) -> Result<(), MapError> {
        let is_behind = !map.has_waited && self.committed < self.last_anchored.0;
        if is_behind { Err(MapError::Behind(self.last_anchored.0)) } else { Ok(()) }
    }

    /// Fails while such an entry is in the backlog, where its changes have no images yet.
    pub(super) fn check_images(&self, map: MapAt<'_>) -> Result<(), MapError> {
        let is_incomplete = |pending: &Pending| pending.is_in_backlog && pending.anchor.is_some();
        self.check_anchored(map)
            .or_else(|error| if self.pending.iter().any(is_incomplete) { Err(error) } else { Ok(()) })
    }

    /// The number of a read's version, if the map can be read at it.
    pub(super) fn resolve(&self, map: MapAt<'_>) -> Result<u64, MapError> {
        let version = match map.version {
            MapVersion::Exactly(number) => number,
            MapVersion::AtLeast(number) => self.check_anchored(map).map(|()| number.max(self.committed))?,
        };
        let frozen = self.frozen_with(version);
        let replaced = frozen.map_or(&self.replaced, |frozen| &frozen.replaced);
        if version < self.first_readable()? || replaced.get(map.key).is_some_and(|&first| version < first) {
            return Err(MapError::Replaced);
        }
        let is_kept = version >= self.oldest_unfrozen() || frozen.is_some();
        if is_kept { Ok(version) } else { Err(MapError::TooOld) }
    }
}

#[cfg(test)]
mod tests {
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
    use lc_crdt::{Entry, Op};
    use lc_db::{MapAt, MapError, MapVersion};

    use super::{History, Origin};

    #[test]
    fn a_restart_waits_for_own_entries_only_if_they_may_have_changed_the_partition() {
        let (mut history, dot) = (History::new("sql@shop:2", 0), Dot::new(ReplicaId(1), 1));
        let entry = Entry { dot, prev_seq: 0, hlc: Hlc::default(), deps: VersionVector::new(), ops: Vec::new() };
        let waits = |history: &mut History| {
            history.interrupt();
            history.restart(1, dot.replica, vec![("sql@shop:2".into(), dot)]);
            let is_waiting = history.versions().is_err();
            history.advance(|_, _| true);
            is_waiting
        };
        assert!(waits(&mut history));
        assert!(!waits(&mut history));
        history.add_entry(2, &entry, Origin::Own, false);
        assert!(waits(&mut history));
        history.interrupt();
        history.add_entry(2, &entry, Origin::Own, false);
        assert!(waits(&mut history));
    }

    #[test]
    fn reads_under_locks_wait_for_an_anchored_entry_and_checks_for_changes_wait_for_its_images() {
        let (mut history, dot) = (History::new("sql@shop:2", 0), Dot::new(ReplicaId(1), 1));
        let ops = vec![Op::Anchor { table: "sql@shop:3".into() }];
        history.restart(1, ReplicaId(2), Vec::new());
        history.add_entry(
            5,
            &Entry { dot, prev_seq: 0, hlc: Hlc::default(), deps: VersionVector::new(), ops },
            Origin::Peer,
            false,
        );
        let map = MapAt { table: "sql@shop:2", key: b"map", version: MapVersion::AtLeast(1), has_waited: false };
        assert_eq!((history.resolve(map), history.check_images(map)), (Err(MapError::Behind(5)), Ok(())));
        history.set_in_backlog(dot, true);
        assert_eq!(history.check_images(map), Err(MapError::Behind(5)));
        history.set_in_backlog(dot, false);
        history.advance(|table, _| table == "sql@shop:2");
        assert_eq!(history.resolve(map), Err(MapError::Behind(5)));
        history.advance(|table, _| table == "sql@shop:3");
        assert_eq!(history.resolve(map), Ok(5));
    }
}
