//! Finds a consistent version of several partitions: a prefix of the order in which this node has applied entries.

use std::time::Duration;

use lc_db::{MapError, VersionedMaps, Versions};
use lc_policy::{REGIONS_FOR_FAILOVER, Read};
use lc_sql_txn::{Fault, Freshness, Partition, Partitions, Storage, Version, Wanted};

use super::NodeStorage;

/// The entries whose commit a version has to wait for.
type Awaited = Vec<(Partition, u64)>;

impl NodeStorage {
    pub(super) fn versions<T>(
        &mut self,
        partition: Partition,
        level: Read,
        read: impl Fn(Versions<'_>) -> T,
    ) -> Result<T, Fault> {
        self.read(partition, level, |maps, table| maps.versions(&table.name).map(&read))
    }

    pub(super) fn consistent_version(&mut self, wanted: Wanted) -> Result<Version, Fault> {
        let level = match wanted.freshness {
            Freshness::Strong => Read::Strong,
            Freshness::Local => Read::Eventual,
            Freshness::Bounded(age) => Read::Bounded(age.as_millis() as u64),
        };
        // The last check also pins the version, so a single partition takes one read.
        let mut checked = wanted.checked.iter();
        let last = checked.next().map_or((Partition::MAIN, Read::Eventual), |partition| (partition, level));
        checked.try_for_each(|partition| self.versions(partition, level, |_| ()))?;
        let tables: Vec<_> = (wanted.partitions | Partition::MAIN).iter().map(|it| (it, self.table(it))).collect();
        let names = tables.iter().map(|(partition, table)| (*partition, table.name.as_str()));
        let (version, awaited) = self.read(last.0, last.1, |maps, _| pin(maps, wanted, names.clone()))?;
        awaited.into_iter().try_for_each(|(partition, number)| self.wait_for_number(partition, number, true))?;
        Ok(version)
    }

    /// Of two regions, neither is a majority, so the primary loses its lease with the other one. If its failover is manual
    /// it still executes writes. Every SQL write needs a snapshot, so it gives those too.
    pub(super) fn version_without_lease(&mut self, wanted: Wanted) -> Option<Version> {
        if wanted.checked.is_empty() || self.inspect(|node| node.region_count()).ok()? >= REGIONS_FOR_FAILOVER {
            return None;
        }
        let terms: Vec<_> = wanted.checked.iter().map(|partition| self.term(partition).ok()).collect::<Option<_>>()?;
        terms.iter().try_for_each(|term| self.settle(term.0, None)).ok()?;
        let version = self.consistent_version(Wanted { checked: Partitions::NONE, ..wanted }).ok()?;
        terms.into_iter().all(|term| self.term(term.0).ok() == Some(term)).then_some(version)
    }

    pub(super) fn wait_for_number(
        &mut self,
        partition: Partition,
        number: u64,
        is_interruptible: bool,
    ) -> Result<(), Fault> {
        self.poll(COMMIT_NEWS_TIMEOUT, |storage| {
            if is_interruptible {
                storage.driver.check_interrupt()?;
            }
            storage.versions(partition, Read::Eventual, |versions| (versions.committed >= number).then_some(()))
        })
    }
}

/// Pins the shortest prefix that is fresh enough. `tables` begins with the main partition.
fn pin<'a>(
    maps: &dyn VersionedMaps,
    wanted: Wanted,
    tables: impl Iterator<Item = (Partition, &'a str)> + Clone,
) -> Result<(Version, Awaited), MapError> {
    let mut end = 0;
    for (partition, table) in tables.clone() {
        let versions = maps.versions(table)?;
        let schema = if partition == Partition::MAIN { versions.schema } else { 0 };
        let rows = match wanted.freshness {
            _ if !wanted.partitions.contains(partition) => 0,
            Freshness::Local => versions.committed,
            _ if !wanted.checked.contains(partition) => versions.committed.max(versions.anchored),
            _ => versions.committed.max(versions.anchored).max(versions.shown_elsewhere),
        };
        end = end.max(schema).max(rows);
    }
    let (mut version, mut awaited) =
        (Version { partitions: wanted.partitions, schema: 0, pins: Default::default() }, Vec::new());
    for (partition, table) in tables {
        let pinned = maps.pin(table, end.max(wanted.at_least))?;
        let mut needed = if wanted.partitions.contains(partition) { maps.pin(table, end)?.number } else { 0 };
        if partition == Partition::MAIN {
            (version.schema, needed) = (pinned.schema, needed.max(pinned.schema));
        }
        awaited.extend((needed > maps.versions(table)?.committed).then_some((partition, needed)));
        version.pins.push((pinned.number, pinned.pin.clone()));
    }
    Ok((version, awaited))
}

/// The outcome of an entry can be unknown for as long as its writer's failover takes.
const COMMIT_NEWS_TIMEOUT: Duration = Duration::from_secs(5);
