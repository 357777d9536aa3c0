//! Chooses the version that a statement reads.

use std::sync::{Arc, Weak};

use lc_sql_types::{Result, bail, error};

use super::{Isolation, Transaction};
use crate::fault::not_serializable;
use crate::{Fault, Freshness, Partition, Partitions, PrimaryFault, StorageId, Version, Wanted};

const EXPORTS_MAX: usize = 1000;

/// A version, and the transaction's own writes up to one moment.
#[derive(Clone, Debug)]
pub struct Snapshot(pub(super) Option<Arc<Moment>>);

#[derive(Debug)]
pub(super) struct Moment {
    pub version: Version,
    pub position: u64,
    /// Whether it was the latest version whatever the isolation level, for reads under locks.
    pub is_current: bool,
}

impl Snapshot {
    /// Whatever is committed at the time of each read, and all own writes.
    pub const fn latest() -> Snapshot {
        Snapshot(None)
    }

    /// The partitions whose rows it can read.
    pub fn partitions(&self) -> Partitions {
        self.0.as_ref().map_or(Partitions::ALL, |moment| moment.version.partitions)
    }

    pub(super) fn position(&self) -> u64 {
        self.0.as_ref().map_or(u64::MAX, |moment| moment.position)
    }
}

/// Identifies the contents of [`StorageId::SCHEMA`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct SchemaVersion {
    /// Grows with each committed change.
    pub committed: u64,
    /// Identifies the session's own uncommitted changes; 0 if there are none.
    pub own: u64,
}

impl Transaction {
    /// [`Transaction::snapshot_in`] the main partition.
    pub fn snapshot(&self, freshness: Freshness) -> Result<Snapshot> {
        self.snapshot_in(Partitions::MAIN, freshness)
    }

    /// The snapshot for a statement. It has the schema in any case, and does not show the writes that follow.
    pub fn snapshot_in(&self, partitions: Partitions, freshness: Freshness) -> Result<Snapshot> {
        self.check_term()?;
        let fixed = self.progress.borrow().version.clone();
        let version = match fixed {
            Some(version) if version.partitions.contains(partitions) => version,
            _ if partitions.is_empty() => self.current_version(partitions)?,
            _ if self.isolation() == Isolation::ReadCommitted => self.fresh_version(partitions, freshness)?,
            earlier => self.fix_version(earlier, partitions, freshness)?,
        };
        Ok(self.snapshot_of(version, false))
    }

    /// A snapshot of the main partition with all acknowledged commits, also on a node that could not serve a strong read.
    pub fn snapshot_at_any_node(&self) -> Result<Snapshot> {
        if !self.is_primary() {
            self.through_failover(|| self.ask_primaries(Partitions::MAIN))?;
        }
        self.current()
    }

    /// Sets the transaction's only version. It can replace one of fewer partitions if no read would have differed.
    fn fix_version(&self, earlier: Option<Version>, more: Partitions, freshness: Freshness) -> Result<Version> {
        let partitions = earlier.as_ref().map_or_else(|| self.retry_partitions.take(), |it| it.partitions) | more;
        let is_ordered = self.isolation() == Isolation::Serializable && freshness == Freshness::Strong;
        let version = if is_ordered {
            self.serializable_version(partitions)?
        } else {
            self.fresh_version(partitions, freshness)?
        };
        if let Some(earlier) = earlier
            && self.has_stale_reads(self.progress.borrow().reads.ranges(), &earlier)?
        {
            self.retry_partitions.set(partitions);
            return Err(not_serializable("concurrent update"));
        }
        self.progress.borrow_mut().version = Some(version.clone());
        Ok(version)
    }

    fn fresh_version(&self, partitions: Partitions, freshness: Freshness) -> Result<Version> {
        if freshness == Freshness::Strong {
            return self.strong_version(partitions);
        }
        let wanted = self.wanted(partitions, freshness)?;
        let outcome = self.storage.borrow_mut().version(wanted);
        match outcome {
            Err(Fault { primary: Some(_), .. }) if freshness != Freshness::Local => self.strong_version(partitions),
            outcome => outcome.map_err(|fault| self.report(fault)),
        }
    }

    pub(super) fn strong_version(&self, partitions: Partitions) -> Result<Version> {
        let wanted = self.wanted(partitions, Freshness::Strong)?;
        if partitions == self.home().into() {
            let outcome = self.storage.borrow_mut().version(wanted);
            match outcome {
                // A database without localities forwards the statement instead.
                Err(Fault { primary: Some(PrimaryFault::NotPrimary), .. }) if self.has_localities() => {}
                outcome => return outcome.map_err(|fault| self.report(fault)),
            }
        }
        self.through_failover(|| {
            let mut checked = Partitions::NONE;
            for partition in partitions.iter() {
                match self.place(partition)? {
                    place if !place.is_readable => return Err(place.refusal().into()),
                    place if place.has_lease || place.is_primary => checked |= partition,
                    _ => {}
                }
            }
            self.ask_primaries(partitions - checked)?;
            self.storage.borrow_mut().version(Wanted { checked, ..wanted })
        })
    }

    pub(super) fn current_version(&self, partitions: Partitions) -> Result<Version> {
        let wanted = Wanted { checked: Partitions::NONE, ..self.wanted(partitions, Freshness::Strong)? };
        self.access(|storage| storage.version(wanted))
    }

    /// Only a version of one partition may include uncommitted entries.
    fn wanted(&self, partitions: Partitions, freshness: Freshness) -> Result<Wanted> {
        if self.progress.borrow().uncommitted.is_some_and(|(partition, _)| !(partitions - partition).is_empty()) {
            self.confirm()?;
        }
        let at_least = self.progress.borrow().uncommitted.filter(|_| !partitions.is_empty()).map_or(0, |it| it.1);
        Ok(Wanted { at_least, ..Wanted::new(partitions, freshness) })
    }

    /// The transaction has got a lock whose previous holder is applied, but not committed yet.
    pub(super) fn follow_uncommitted(&self, partition: Partition) -> Result<()> {
        if self.isolation() == Isolation::ReadCommitted
            && !self.spans_partitions(partition)
            && self.progress.borrow().uncommitted.is_none_or(|(other, _)| other == partition)
            && let Some(number) = self.access(|storage| storage.own_applied(partition))?
        {
            self.progress.borrow_mut().uncommitted = Some((partition, number));
            return Ok(());
        }
        self.await_commits(partition, None)
    }

    /// Waits for the commit of everything that the transaction has read. Call it before a client learns of any of it.
    pub fn confirm(&self) -> Result<()> {
        let Some((partition, number)) = self.progress.borrow().uncommitted else { return Ok(()) };
        self.await_commits(partition, Some(number))?;
        self.progress.borrow_mut().uncommitted = None;
        Ok(())
    }

    /// [`Transaction::current_in`] the main partition.
    pub fn current(&self) -> Result<Snapshot> {
        self.current_in(Partitions::MAIN)
    }

    /// A snapshot of the latest version on this node, whatever the isolation level.
    pub fn current_in(&self, partitions: Partitions) -> Result<Snapshot> {
        Ok(self.snapshot_of(self.current_version(partitions)?, true))
    }

    /// Lets other sessions on this node import a snapshot's version, until this transaction ends.
    pub fn export_snapshot(&self, snapshot: &Snapshot, id: &str) -> Result<()> {
        self.confirm()?;
        let (moment, mut progress) = (snapshot.0.as_ref(), self.progress.borrow_mut());
        let version = moment.map(|it| Arc::new(it.version.clone())).filter(|_| progress.exported.len() < EXPORTS_MAX);
        let version = version
            .ok_or_else(|| error!(PROGRAM_LIMIT_EXCEEDED, "a transaction can export {EXPORTS_MAX} snapshots"))?;
        let mut all = self.database.exported.lock();
        all.retain(|_, version| version.strong_count() > 0);
        all.insert(id.to_owned(), Arc::downgrade(&version));
        progress.exported.push(version);
        Ok(())
    }

    /// Makes an exported version the only one of this transaction.
    pub fn import_snapshot(&self, id: &str) -> Result<()> {
        if self.isolation() != Isolation::RepeatableRead {
            bail!(FEATURE_NOT_SUPPORTED, "a snapshot-importing transaction must have isolation level REPEATABLE READ");
        } else if self.has_writes() || self.progress.borrow().reads.ranges().any(|(id, _)| id != StorageId::SCHEMA) {
            bail!(ACTIVE_SQL_TRANSACTION, "SET TRANSACTION SNAPSHOT must be called before any query");
        }
        let version = self.database.exported.lock().get(id).and_then(Weak::upgrade).ok_or_else(|| {
            error!(INVALID_PARAMETER_VALUE, "invalid snapshot identifier: \"{id}\"")
                .with_hint("Its transaction must still be open, and both sessions must be connected to the same node.")
        })?;
        self.progress.borrow_mut().version = Some(Version::clone(&version));
        Ok(())
    }

    /// The same version, with all own writes so far.
    pub fn refreshed(&self, snapshot: &Snapshot) -> Snapshot {
        snapshot.0.as_ref().map_or(Snapshot::latest(), |it| self.snapshot_of(it.version.clone(), it.is_current))
    }

    /// The same snapshot, unless it is [`Snapshot::latest`]: then one of the present schema.
    pub fn with_fixed_schema(&self, snapshot: &Snapshot) -> Result<Snapshot> {
        if snapshot.0.is_some() { Ok(snapshot.clone()) } else { self.current_in(Partitions::NONE) }
    }

    /// The version of `snapshot`, with only the own writes that `earlier` shows.
    pub fn with_writes_of(&self, snapshot: &Snapshot, earlier: &Snapshot) -> Snapshot {
        let (position, moment) = (earlier.position(), snapshot.0.as_deref());
        Snapshot(moment.map(|it| Arc::new(Moment { version: it.version.clone(), position, ..*it })))
    }

    fn snapshot_of(&self, version: Version, is_current: bool) -> Snapshot {
        Snapshot(Some(Arc::new(Moment { version, position: self.buffer.borrow().position(), is_current })))
    }

    /// Two snapshots with equal versions show the same descriptors.
    pub fn schema_version(&self, snapshot: &Snapshot) -> Result<SchemaVersion> {
        let Some(moment) = &snapshot.0 else { return self.schema_version(&self.current_in(Partitions::NONE)?) };
        let last = self.buffer.borrow().map(StorageId::SCHEMA).and_then(|map| map.last_before(moment.position));
        Ok(SchemaVersion { committed: moment.version.schema, own: last.map_or(0, |position| position + 1) })
    }
}
