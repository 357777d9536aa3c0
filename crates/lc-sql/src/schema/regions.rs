//! The regions of a database and the localities of its tables. The catalogue has the dials of their partitions.

use std::collections::BTreeMap;

use lc_sql_txn::{Partition, Partitions};
use serde::{Deserialize, Serialize};

use super::{ColumnId, Header, Index, Oid, Table};

/// The oid of [`Regions`].
pub(crate) const REGIONS: Oid = 2201;
/// The enum whose labels are the database's regions. A label's rank is the number of the region's partition.
pub(crate) const REGION_TYPE: &str = "crdb_internal_region";
/// The region column of a `REGIONAL BY ROW` table that names no other.
pub(crate) const REGION_COLUMN: &str = "crdb_region";

/// The object that makes a database a multi-region one. It belongs to no namespace, and has no name.
#[derive(Clone, Debug)]
pub(crate) struct Regions {
    pub header: Header,
    /// The oid of [`REGION_TYPE`].
    pub enum_type: Oid,
    pub primary: String,
    /// `None` until a goal is requested. Each partition then has the best dials that its regions allow.
    pub survival: Option<Survival>,
    /// Sorted by name.
    pub regions: Vec<Region>,
    pub super_regions: Vec<SuperRegion>,
    /// Tables with the same configuration share a partition.
    pub zones: Vec<(ZoneConfig, Partition)>,
    /// For each restricted partition, the last loss of all its disks after which its indexes were rebuilt.
    pub losses: Vec<(Partition, u32)>,
    /// The constraints that are still to be checked after those losses.
    pub unchecked: Vec<Oid>,
    /// Not stored: the catalogue's restrictions that differ from these, after a restore or during a change.
    pub enforced: Restrictions,
}

/// The regions of each partition that is not placed everywhere.
pub type Restrictions = BTreeMap<Partition, Vec<String>>;

#[derive(Clone, Debug)]
pub(crate) struct Region {
    pub name: String,
    pub partition: Partition,
}

/// The partitions of these regions are stored only in these regions.
#[derive(Clone, Debug)]
pub(crate) struct SuperRegion {
    pub name: String,
    pub regions: Vec<String>,
}

/// The result of `CONFIGURE ZONE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ZoneConfig {
    pub home: String,
    /// Sorted. `None` is everywhere.
    pub regions: Option<Vec<String>>,
}

/// The failure after which a database still has every commit, and accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Survival {
    /// Of one availability zone.
    Zone,
    /// Of one region.
    Region,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Locality {
    /// The main partition: a primary region outside all super regions, and every table of a database without regions.
    Primary,
    Global,
    /// `REGIONAL BY TABLE IN` a region.
    Region(String),
    /// The column is `NOT NULL`, and has the type [`REGION_TYPE`].
    ByRow(ColumnId),
    Zone(ZoneConfig),
}

impl Regions {
    pub fn partition_of(&self, region: &str) -> Option<Partition> {
        self.regions.iter().find(|it| it.name == region).map(|it| it.partition)
    }

    /// The configured home of a partition. Its primary is elsewhere after a failover.
    pub fn home_of(&self, partition: Partition) -> &str {
        let region = self.regions.iter().find(|it| it.partition == partition).map(|it| &it.name);
        region.or(self.zone_of(partition).map(|zone| &zone.home)).unwrap_or(&self.primary)
    }

    /// The region itself if the database has it, otherwise the primary region.
    pub fn or_primary<'a>(&'a self, region: &'a str) -> &'a str {
        if self.partition_of(region).is_some() { region } else { &self.primary }
    }

    /// The only regions that may store the rows of the primary region. `None` unless it is in a super region.
    pub fn placement_of_primary(&self) -> Option<&[String]> {
        self.placement_of(self.partition_of(&self.primary)?)
    }

    /// The locality of a table in the primary region. The main partition is stored everywhere, so it will not do for
    /// a primary region in a super region.
    pub fn primary_locality(&self) -> Locality {
        self.placement_of_primary().map_or(Locality::Primary, |_| Locality::Region(self.primary.clone()))
    }

    /// The partitions of a `REGIONAL BY ROW` table.
    pub fn regional_partitions(&self) -> Partitions {
        self.regions.iter().map(|it| it.partition).collect()
    }

    pub fn partitions(&self) -> Partitions {
        let others = self.regions.iter().map(|it| it.partition).chain(self.zones.iter().map(|it| it.1));
        others.chain([Partition::MAIN, Partition::GLOBAL]).collect()
    }

    /// The super region that restricts a region's partition.
    pub fn super_region_of(&self, partition: Partition) -> Option<&SuperRegion> {
        let region = self.regions.iter().find(|it| it.partition == partition)?;
        self.super_regions.iter().find(|it| it.regions.contains(&region.name))
    }

    /// The only regions that may store a partition. `None` if it is not restricted.
    pub fn placement_of(&self, partition: Partition) -> Option<&[String]> {
        self.enforced.get(&partition).map(Vec::as_slice).or_else(|| self.defined_placement(partition))
    }

    /// A copy that has the catalogue's restrictions, unless this one has them.
    pub(super) fn restricted_by(&self, catalogue: &Restrictions) -> Option<Regions> {
        let mut enforced = catalogue.clone();
        enforced.retain(|it, regions| self.partitions().contains(*it) && self.defined_placement(*it) != Some(regions));
        (enforced != self.enforced).then(|| Regions { enforced, ..self.clone() })
    }

    fn defined_placement(&self, partition: Partition) -> Option<&[String]> {
        match self.zone_of(partition) {
            Some(zone) => zone.regions.as_deref(),
            None => self.super_region_of(partition).map(|it| &it.regions[..]),
        }
    }

    /// Whether every region that may store `inner` may also store `outer`.
    pub fn is_within(&self, inner: Partition, outer: Partition) -> bool {
        encloses(self.placement_of(outer), self.placement_of(inner))
    }

    /// The lowest of these partitions and the main one that is within all of them. Only the definitions count: they
    /// change under the locks of the tables, so all writers agree.
    pub fn innermost(&self, all: Partitions) -> Option<Partition> {
        let is_within = |inner, outer| encloses(self.defined_placement(outer), self.defined_placement(inner));
        (all | Partition::MAIN).iter().find(|inner| all.iter().all(|outer| is_within(*inner, outer)))
    }

    fn zone_of(&self, partition: Partition) -> Option<&ZoneConfig> {
        self.zones.iter().find(|it| it.1 == partition).map(|it| &it.0)
    }
}

/// `None` is everywhere.
pub(crate) fn encloses(outer: Option<&[String]>, inner: Option<&[String]>) -> bool {
    outer.is_none_or(|outer| inner.is_some_and(|inner| inner.iter().all(|region| outer.contains(region))))
}

impl Table {
    /// The column that chooses a row's partition in a `REGIONAL BY ROW` table.
    pub fn region_column(&self) -> Option<ColumnId> {
        if let Locality::ByRow(column) = self.locality { Some(column) } else { None }
    }

    /// Whether equal keys of an index are always in the same partition.
    pub fn is_key_local(&self, index: &Index) -> bool {
        let mut equal =
            index.keys.iter().enumerate().filter(|(at, _)| index.exclusion.get(*at).is_none_or(|it| it == "="));
        self.region_column().is_none_or(|region| equal.any(|(_, key)| key.column() == Some(region)))
    }

    /// The key columns of an index that default to `gen_random_uuid()`.
    pub fn random_columns(&self, index: &Index) -> impl Iterator<Item = ColumnId> {
        index.keys.iter().filter_map(|key| key.column()).filter(|id| self.column(*id).has_random_default())
    }
}
