//! The parts of a database that have their own primary.

use std::ops::{BitAnd, BitOr, BitOrAssign, Sub};

use crate::StorageId;

/// A part of a database with its own primary, placement and locks. Its number is below [`Partition::COUNT`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Partition(pub u8);

/// Ids of rows and maps have their partition above these bits.
const ID_BITS: u32 = 56;

impl Partition {
    /// It has the schema, the sequences and the advisory locks.
    pub const MAIN: Partition = Partition(0);
    /// Every node can read it under a read lease.
    pub const GLOBAL: Partition = Partition(1);
    /// The most that a database can have.
    pub const COUNT: u8 = 64;

    /// The partition that stores a row.
    pub const fn of_row(id: u64) -> Partition {
        Partition((id >> ID_BITS) as u8 % Partition::COUNT)
    }

    /// The id that a row has in this partition.
    pub const fn row(self, id: u64) -> u64 {
        (self.0 as u64) << ID_BITS | id & ((1 << ID_BITS) - 1)
    }
}

impl StorageId {
    /// The map of the same table or index in a partition.
    pub const fn in_partition(self, partition: Partition) -> StorageId {
        StorageId(partition.row(self.0))
    }

    /// The partition that stores this map.
    pub const fn partition(self) -> Partition {
        Partition::of_row(self.0)
    }

    /// The id without its partition, as descriptors have it.
    pub const fn base(self) -> StorageId {
        self.in_partition(Partition::MAIN)
    }
}

/// A set of partitions, with one bit for each.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Partitions(pub u64);

impl Partitions {
    /// The empty set.
    pub const NONE: Partitions = Partitions(0);
    /// Every possible one.
    pub const ALL: Partitions = Partitions(u64::MAX);
    /// All that a database without localities has.
    pub const MAIN: Partitions = Partitions(1);

    /// Whether it has none.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// How many it has.
    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Whether it has this partition, or all of this set.
    pub fn contains(self, other: impl Into<Partitions>) -> bool {
        (other.into() - self).is_empty()
    }

    /// Adds a partition.
    pub fn insert(&mut self, partition: Partition) {
        *self |= partition;
    }

    /// The lowest one.
    pub fn first(self) -> Option<Partition> {
        (!self.is_empty()).then(|| Partition(self.0.trailing_zeros() as u8))
    }

    /// Its partition, if it has exactly one.
    pub fn only(self) -> Option<Partition> {
        self.first().filter(|_| self.len() == 1)
    }

    /// In ascending order.
    pub fn iter(mut self) -> impl Iterator<Item = Partition> + Clone {
        std::iter::from_fn(move || self.first().inspect(|&first| self = self - first))
    }
}

impl From<Partition> for Partitions {
    fn from(partition: Partition) -> Partitions {
        Partitions(1 << (partition.0 % Partition::COUNT))
    }
}

impl FromIterator<Partition> for Partitions {
    fn from_iter<I: IntoIterator<Item = Partition>>(partitions: I) -> Partitions {
        partitions.into_iter().fold(Partitions::NONE, BitOr::bitor)
    }
}

impl<T: Into<Partitions>> BitOr<T> for Partitions {
    type Output = Partitions;

    fn bitor(self, other: T) -> Partitions {
        Partitions(self.0 | other.into().0)
    }
}

impl<T: Into<Partitions>> BitOrAssign<T> for Partitions {
    fn bitor_assign(&mut self, other: T) {
        self.0 |= other.into().0;
    }
}

impl<T: Into<Partitions>> BitAnd<T> for Partitions {
    type Output = Partitions;

    fn bitand(self, other: T) -> Partitions {
        Partitions(self.0 & other.into().0)
    }
}

impl<T: Into<Partitions>> Sub<T> for Partitions {
    type Output = Partitions;

    fn sub(self, other: T) -> Partitions {
        Partitions(self.0 & !other.into().0)
    }
}

/// Where a partition is, as one session sees it now.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Place {
    /// Whether this node is its active primary.
    pub is_primary: bool,
    /// Whether this node can read it strongly without asking another one.
    pub has_lease: bool,
    /// Whether both this node and the client's region store it.
    pub is_readable: bool,
    /// Whether its primary is in this node's region.
    pub is_near: bool,
    /// Whether a failover may discard its acknowledged writes.
    pub is_lossy: bool,
    /// `None` while its primary is changing.
    pub primary_region: Option<String>,
    /// The regions that may store it; `None`: all.
    pub regions: Option<Vec<String>>,
}

impl Place {
    /// Whether every region of this partition may also store the other one.
    pub fn is_within(&self, other: &Place) -> bool {
        let has_all = |allowed: &Vec<String>| self.regions.iter().any(|own| own.iter().all(|it| allowed.contains(it)));
        other.regions.as_ref().is_none_or(has_all)
    }

    /// The error for a session that may not read it.
    pub fn refusal(&self) -> lc_sql_types::Error {
        let regions = self.regions.as_deref().unwrap_or_default().join(", ");
        lc_sql_types::error!(
            INSUFFICIENT_PRIVILEGE,
            "the statement needs rows that placement=[{regions}] keeps elsewhere"
        )
        .with_hint("Connect to one of those regions, or add a condition on the region column.")
    }
}
