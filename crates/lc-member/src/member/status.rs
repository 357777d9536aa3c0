//! A member's state for operators, and whether it takes writes.

use std::ops::ControlFlow;

use bytes::Bytes;
use lc_core::{Dot, Hlc, NodeId, ReplicaId, VersionVector};
use lc_crdt::{Entry, Rows};
use lc_repl::{Alarm, PeerView};

use super::Member;

/// Things counted since the member opened.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// Entries executed here.
    pub entries_decided: u64,
    /// Bytes of these entries.
    pub entry_bytes_decided: u64,
    /// Other replicas' entries applied here.
    pub entries_applied: u64,
    /// Entries applied from the journal at start.
    pub entries_replayed: u64,
    /// Bytes of a torn tail that was cut at start.
    pub journal_cut_bytes: u64,
    /// Entries refused because their stamp lies too far ahead.
    pub entries_from_the_future: u64,
    /// Writes refused because the disk was full.
    pub writes_without_space: u64,
    /// Times that the oldest journal segments were dropped.
    pub truncations: u64,
    /// Failed reads of the journal, at the start or for peers.
    pub journal_read_errors: u64,
    /// Entries of replicas that the configuration does not name.
    pub entries_of_strangers: u64,
    /// Entries not taken now because the journal is behind; they are sent again.
    pub entries_put_off: u64,
    /// Writes of nodes that left, taken without records that no region has any more.
    pub entries_incomplete: u64,
    /// Keys removed after their expiry.
    pub keys_expired: u64,
    /// Keys removed, or replaced by a write, after their expiry although another region may have prolonged them in time.
    pub keys_removed_early: u64,
    /// Journal syncs.
    pub syncs: u64,
    /// Flushes to the store.
    pub flushes: u64,
    /// Broken invariants noticed.
    pub alarms: u64,
    /// Times that this node found its clock apart from those of its peers.
    pub clock_apart: u64,
    /// Regions that a quorum read found behind and that were sent the missing entries.
    pub laggards_helped: u64,
    /// Rows removed because their table must not be in this region any more.
    pub rows_removed_elsewhere: u64,
    /// Times that this node took records in place of entries that could not be had any more.
    pub catch_ups: u64,
    /// Times that received records were merged with those here, because neither side could get the other's entries any more.
    pub merges: u64,
    /// Repairs that ended well.
    pub repairs: u64,
    /// Ranges of records that differed from a peer's and were replaced by a repair.
    pub repaired_stretches: u64,
    /// Times that a peer turned out to have the same entries but other records.
    pub divergences: u64,
    /// The number of scrubs, each of which hashes all records again.
    pub recounts: u64,
    /// How many of these scrubs found other records than had been written.
    pub recounts_differed: u64,
    /// Ranges of rows that the disk did not give back.
    pub unreadable_stretches: u64,
    /// Times that the record store was rebuilt from what could be read.
    pub rebuilds: u64,
    /// Files of the record store that could not be opened at the start and were put aside.
    pub files_put_aside: u64,
    /// Bytes of these files.
    pub bytes_put_aside: u64,
    /// Times that all lost records had come back from another region.
    pub disk_repairs: u64,
    /// Lost keys that came back.
    pub mended_keys: u64,
    /// Bytes of records that came in place of lost ones.
    pub mended_bytes: u64,
    /// Writes that were rolled back because their primary was replaced in a failover.
    pub writes_stranded: u64,
    /// Writes that lost against a concurrent one, as far as this node noticed since it opened.
    pub conflicts: u64,
}

/// Whether the member can be trusted with writes.
#[derive(Clone, Debug, Default)]
pub struct Health {
    failed: Option<String>,
    /// The cluster's refusal of this node. It is also the reason in `failed`, unless the disk failed first.
    refusal: Option<String>,
    /// Whether the cluster has removed this node. Its records, users and erasures are then no longer updated.
    pub(crate) is_removed: bool,
    /// Why this node's data counts as older than what it had acknowledged.
    stale_data: Option<String>,
    /// Whether that counts as a violated invariant.
    pub(super) is_stale_data_counted: bool,
    /// Why no write is executed yet; peers' entries are still applied.
    waiting: Option<String>,
    /// Whether reads wait as long as writes do.
    reads_wait: bool,
    last_alarm: Option<Alarm>,
    /// Which part of the journal cannot be read.
    damage: Option<String>,
    clock_ahead: Option<(ReplicaId, u64)>,
    /// Why records on the disk are known to be wrong or unreadable.
    corruption: Option<String>,
    /// Why this node's clock is not to be trusted with a write.
    clock_apart: Option<String>,
    /// Why writes that other regions have do not come.
    pub(super) stranded: Option<&'static str>,
    /// Whether the first records of a new node are still on their way.
    pub(super) awaits_records: bool,
    /// Why no client is answered for now, though all records are here.
    pub(super) refuses_clients: Option<String>,
    /// Whether the writes that this node missed while it was away are still on their way.
    pub(super) awaits_missed: bool,
    /// A write that only this node's lost data directory had whole, and what the operator can do.
    pub(super) lost_writes: Option<(Dot, String)>,
    /// Whether peers have writes of the lost data directory, which may have changed tables that only this node stores.
    pub(super) awaits_own_writes: bool,
}

impl Health {
    /// Why no write is taken, if so.
    pub fn writable(&self) -> Result<(), String> {
        self.failed.as_ref().map_or(Ok(()), |why| Err(format!("this node refuses writes: {why}")))
    }

    /// Why no client's write is taken here, if so; peers' entries may be taken all the same.
    pub fn executes_writes(&self) -> Result<(), String> {
        self.may_execute()?;
        self.caught_up()
    }

    /// Why this node executes no writes, if so. A restarted node executes forwarded writes, because no other node could.
    pub(super) fn may_execute(&self) -> Result<(), String> {
        // Comes first, because peers also turn away a directory that is too old, and that refusal tells less.
        self.stale_data.as_ref().map_or(Ok(()), |why| Err(format!("this node refuses writes: {why}")))?;
        self.writable()?;
        self.clock_apart.as_ref().map_or(Ok(()), |why| Err(format!("this node temporarily refuses writes: {why}")))?;
        self.complete()?;
        self.waiting.as_ref().map_or(Ok(()), |why| Err(format!("this node does not accept writes yet: {why}")))
    }

    /// Why no client is answered at all yet, if so.
    pub(super) fn complete(&self) -> Result<(), String> {
        self.answers_clients()?;
        match &self.waiting {
            _ if !self.awaits_records && !self.reads_wait => Ok(()),
            Some(why) => Err(format!("this node does not serve clients yet: {why}")),
            None => Err(INCOMPLETE.to_owned()),
        }
    }

    /// Why no client is answered for now, if so, though everything is here.
    pub(super) fn answers_clients(&self) -> Result<(), String> {
        if let Some((_, why)) = &self.lost_writes {
            return Err(format!("this node does not serve clients: {why}"));
        }
        let why = self.refuses_clients.as_deref().or(self.awaits_own_writes.then_some(AWAITS_OWN_WRITES));
        why.map_or(Ok(()), |why| Err(format!("this node temporarily does not serve clients: {why}")))
    }

    /// Why no client is answered until missed writes are here, if so.
    pub(super) fn caught_up(&self) -> Result<(), String> {
        if self.awaits_missed { Err(BEHIND.to_owned()) } else { Ok(()) }
    }

    /// Whether records of other regions may be taken: not while this node's data is older than what it had acknowledged.
    pub(super) fn may_be_filled(&self) -> bool {
        self.failed.is_none() && self.stale_data.is_none()
    }

    /// Makes the member wait with its first write for this reason; `None`: it may go on.
    pub(super) fn wait(&mut self, why: Option<String>) {
        self.reads_wait &= why.is_some();
        self.waiting = why;
    }

    pub(super) fn wait_with_reads(&mut self) {
        self.reads_wait = self.waiting.is_some();
    }

    /// The last broken invariant.
    pub fn last_alarm(&self) -> Option<&Alarm> {
        self.last_alarm.as_ref()
    }

    /// The last replica whose stamp lay too far ahead, and how far in ms.
    pub fn clock_is_ahead(&self) -> Option<(ReplicaId, u64)> {
        self.clock_ahead
    }

    /// Why this node's clock is not to be trusted with a write, if so. It heals by itself.
    pub fn clock_apart(&self) -> Option<&str> {
        self.clock_apart.as_deref()
    }

    /// Notes why this node's clock is not to be trusted, or that it is; returns whether it has just become untrusted.
    pub(super) fn clock(&mut self, why: Option<String>) -> bool {
        let news = why.is_some() && self.clock_apart.is_none();
        self.clock_apart = why;
        news
    }

    /// Takes no more writes. The first reason stays: later ones are its consequences.
    pub(super) fn fail(&mut self, why: String) {
        self.failed.get_or_insert(why);
    }

    /// Takes no more writes, for a reason other than the disk.
    pub(super) fn refuse_writes(&mut self, why: String) {
        self.refusal.get_or_insert_with(|| why.clone());
        self.fail(why);
    }

    /// Fails after [`Health::refuse_writes`], as on a removed node. A node whose disk has failed can still forward.
    pub(super) fn may_forward(&self) -> Result<(), String> {
        self.refusal.as_ref().map_or(Ok(()), |why| Err(format!("this node refuses writes: {why}")))
    }

    /// The error after which this node takes no more writes until it is restarted.
    pub fn disk_failure(&self) -> Option<&str> {
        self.failed.as_deref().filter(|_| self.failed != self.refusal)
    }

    /// True if the cluster has not accepted this node's data directory.
    pub(super) fn is_unconfirmed(&self) -> bool {
        self.refusal.is_some() || self.stale_data.is_some() || self.waiting.is_some()
    }

    /// Returns whether it was counted as a violated invariant.
    pub(super) fn forget_stale_data(&mut self) -> bool {
        self.stale_data = None;
        self.last_alarm.take_if(|alarm| matches!(alarm, Alarm::StaleData { .. }));
        std::mem::take(&mut self.is_stale_data_counted)
    }

    /// Notes an alarm; returns whether it is new, because a peer repeats it with each of its messages.
    pub(super) fn alarm(&mut self, alarm: Alarm) -> bool {
        let mut news = self.last_alarm.as_ref() != Some(&alarm);
        if let Alarm::StaleData { theirs, ours, peer } = &alarm {
            news = self.stale_data.is_none();
            self.stale_data.get_or_insert(format!(
                "peer {peer} has {theirs} of this node's writes, but the data directory has only {ours}: the directory \
                    is outdated and lacks acknowledged writes"
            ));
        }
        self.last_alarm = Some(alarm);
        news
    }

    /// Which part of the journal cannot be read, as found last. Reads and writes go on.
    pub fn journal_damage(&self) -> Option<&str> {
        self.damage.as_deref()
    }

    /// Notes damage of the journal; returns whether it is new.
    pub(super) fn damage(&mut self, why: String) -> bool {
        let news = self.damage.as_ref() != Some(&why);
        self.damage = Some(why);
        news
    }

    /// Why records on the disk are known to be wrong or unreadable, if they are.
    pub fn corruption(&self) -> Option<&str> {
        self.corruption.as_deref()
    }

    /// Notes that records are wrong or unreadable; returns whether none were known to be so.
    pub(super) fn note_corruption(&mut self, what: String) -> bool {
        self.corruption.replace(what).is_none()
    }

    /// Why writes that other regions have do not come here, if that has lasted for a while. Reads and new writes go on.
    pub fn stranded(&self) -> Option<&str> {
        self.stranded
    }

    pub(super) fn forget_corruption(&mut self) {
        self.corruption = None;
    }

    /// A peer has the same records again.
    pub(super) fn agreed(&mut self, with: NodeId) {
        self.last_alarm.take_if(|alarm| matches!(alarm, Alarm::Diverged { peer, .. } if *peer == with));
    }

    pub(super) fn clock_ahead(&mut self, replica: ReplicaId, ahead_ms: u64) {
        self.clock_ahead = Some((replica, ahead_ms));
    }
}

/// A member at one moment.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The replica that executes writes here.
    pub replica: ReplicaId,
    /// The applied vector.
    pub applied: VersionVector,
    /// The durable vector.
    pub durable: VersionVector,
    /// Digest of the records at `applied`.
    pub digest: u128,
    /// True while `digest` still includes the rows of a bulk removal.
    pub digest_pending: bool,
    /// Keys that exist.
    pub keys: u64,
    /// Keys that have ended and are not removed yet.
    pub keys_ended: u64,
    /// Highest stamp given or seen.
    pub hlc: Hlc,
    /// Peers, as far as this node has heard from them.
    pub peers: Vec<(NodeId, PeerView)>,
    /// Bytes of entries that wait for earlier ones.
    pub inbox_bytes: usize,
    /// Entries applied but not durable.
    pub unsynced_entries: usize,
    /// Changed rows not yet in the store.
    pub dirty_bytes: usize,
    /// Bytes in the journal's segments.
    pub journal_bytes: u64,
    /// Bytes of the journal that are not durable yet.
    pub journal_pending_bytes: usize,
    /// Bytes of clean rows in memory.
    pub cached_bytes: usize,
    /// Which part of the journal is kept, and why.
    pub journal: super::JournalView,
    /// Peers' clocks compared with this node's.
    pub clocks: Vec<super::PeerClock>,
    /// Disk space.
    pub space: super::DiskSpace,
    /// Things counted.
    pub counters: Counters,
    /// Whether it takes writes.
    pub health: Health,
}

impl Member {
    /// The member as it is now.
    pub fn snapshot(&self) -> Snapshot {
        let refuses_clients = self.health.refuses_clients.clone().or_else(|| self.check_merged().err());
        Snapshot {
            replica: self.me,
            applied: self.replicator.applied().clone(),
            durable: self.replicator.durable().clone(),
            digest: self.records.digest.0,
            digest_pending: self.is_digest_pending(),
            keys: self.key_count(),
            keys_ended: self.records.ended.keys,
            hlc: self.write_path.clock.last(),
            peers: self.replicator.peers().collect(),
            inbox_bytes: self.replicator.inbox_bytes(),
            unsynced_entries: self.write_path.unsynced.len(),
            dirty_bytes: self.dirty_bytes(),
            journal_bytes: self.write_path.journal.appended().0 - self.write_path.journal.first().0,
            journal_pending_bytes: self.write_path.journal.pending_bytes(),
            cached_bytes: self.records.table.cached_bytes(),
            journal: self.journal_view(),
            clocks: self.clocks.peers(),
            space: self.upkeep.space.clone(),
            counters: self.counters.clone(),
            health: Health { refuses_clients, ..self.health.clone() },
        }
    }

    /// Keys that exist; those that ended less than a moment ago may be among them.
    pub fn key_count(&self) -> u64 {
        // Monitoring must not wait for a bucket. A hidden hash counts as a key until its head has been fetched.
        lc_store::without_waiting_if(self.records.is_remote, || self.records.living_keys()).0
    }

    /// The number of keys in each database; `None` while they are being counted.
    pub fn keys_by_database(&self) -> Option<[u64; 16]> {
        lc_store::without_waiting_if(self.records.is_remote, || self.records.keys_by_database()).0
    }

    /// The same, but also `None` while the numbers include only a part of a long write.
    pub fn settled_keys_by_database(&self) -> Option<[u64; 16]> {
        self.keys_by_database().filter(|_| self.records.locked.is_empty())
    }

    /// For each database, the number of keys with an expiry and their average time to live in ms; `None` while they are
    /// being counted.
    pub fn expiries_by_database(&self, wall_ms: u64) -> Option<[(u64, u64); 16]> {
        let now_ms = self.clocks.right(wall_ms);
        Some(self.records.expiries_by_database()?.map(|(keys, end_ms)| (keys, end_ms.saturating_sub(now_ms))))
    }

    /// The number of listed stranded writes of a table; `None` if their record cannot be read.
    pub fn stranded_count(&self, table: &str) -> Option<u64> {
        // The list never expires, so the time does not matter.
        let view = lc_db::View::new(&self.records, 0, 0).under(&self.tables);
        view.length(&lc_policy::stranded_key(table), lc_crdt::Kind::Hash).ok()
    }

    /// Bytes of changed rows that are not in the store.
    pub fn dirty_bytes(&self) -> usize {
        self.records.table.dirty_bytes() + self.records.table.flushing_bytes()
    }

    /// The cluster, node and incarnation that the data belongs to.
    pub fn identity(&self) -> &crate::Identity {
        &self.identity
    }

    /// Whether the member takes writes.
    pub fn health(&self) -> &Health {
        &self.health
    }

    /// The last entry executed here, and its bytes; for checkers.
    pub fn last_executed(&self) -> (Dot, &[u8]) {
        (Dot::new(self.me, self.write_path.last_seq), &self.write_path.scratch)
    }

    /// Keeps each own entry from now on until [`Member::take_executed`] takes it; for checkers.
    pub fn record_executed(&mut self) {
        self.write_path.heard = Some(Vec::new());
    }

    /// The own entries since the last call, the latest one last.
    pub fn take_executed(&mut self) -> Vec<(Dot, Bytes)> {
        self.write_path.heard.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// For each origin: entries up to this sequence number came as records and are not in the journal.
    pub fn adopted(&self) -> &VersionVector {
        &self.state_transfer.adopted
    }

    /// The vector that all rows of a key stand for; `None` if they stand for different ones, or readers are not shown them; for checkers.
    pub fn covered(&self, key: &Bytes) -> Option<VersionVector> {
        let shows = !self.broken && !self.records.missing.touches(&lc_crdt::key_span(key));
        self.covered_of(std::slice::from_ref(key)).filter(|_| shows)
    }

    /// Every durable entry of the journal, in its order, decoded; for checkers.
    pub fn journal_entries(&self) -> Result<Vec<Entry>, crate::Error> {
        let (mut entries, mut from) = (Vec::new(), self.write_path.journal.first());
        while from < self.write_path.journal.durable() {
            let start = from;
            from = self.write_path.journal.read(from, 1 << 20, |record| {
                entries.push(Entry::decode(record.payload));
                ControlFlow::Continue(())
            })?;
            if from == start {
                break;
            }
        }
        let malformed = |source| crate::Error::Malformed { what: "journal entry", source };
        entries.into_iter().collect::<Result<_, _>>().map_err(malformed)
    }

    /// Visits every stored row, derived ones too; for checkers.
    pub fn each_row(&self, visit: &mut dyn FnMut(&[u8], &Bytes)) -> Result<(), crate::Error> {
        Ok(self.records.scan(&[], &[0xff], &mut |row, value| {
            visit(row, value);
            true
        })?)
    }
}

const BEHIND: &str = "this node is catching up on the writes that it missed; use another node, or retry shortly";
const AWAITS_OWN_WRITES: &str = "it awaits the last writes of its lost data directory, for which all nodes must be up";
const INCOMPLETE: &str =
    "this node is new and is still copying the existing records; use another node, or retry shortly";

#[cfg(test)]
mod tests {
    #[test]
    fn a_node_with_a_failed_disk_forwards_until_it_is_removed() {
        let mut health = super::Health::default();
        health.fail("cannot sync".to_owned());
        assert_eq!(health.may_forward(), Ok(()));
        health.refuse_writes("it was removed".to_owned());
        assert_eq!(health.may_forward(), Err("this node refuses writes: it was removed".to_owned()));
        assert_eq!(health.disk_failure(), Some("cannot sync"));
    }
}
