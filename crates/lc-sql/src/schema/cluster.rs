//! What SQL asks of the cluster in order to place a database's partitions.

use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::Result;
use serde::{Deserialize, Serialize};

use crate::schema::{Restrictions, Survival};

/// The regions, and the partitions of the session's database. No change can be rolled back, and each can be repeated.
///
/// The default methods suit a storage that has all partitions from its start.
pub trait Cluster {
    /// The regions that can have a primary, sorted by name.
    fn regions(&self) -> Vec<RegionInfo>;
    /// The version of the catalogue. Every statement asks for it.
    fn version(&self) -> u64 {
        0
    }
    /// Whether every node has format level 16.
    fn has_level_16(&self) -> bool {
        true
    }
    /// The placements that the catalogue has at that version or later.
    fn restrictions(&self) -> Restrictions {
        Restrictions::new()
    }
    /// This node's restricted partitions that have ever lost all their disks, each with a number for its last loss.
    fn losses(&self) -> Vec<(Partition, u32)> {
        Vec::new()
    }
    /// Whether a partition has no primary until nodes join or its dials change.
    fn lacks_primary(&self, _partition: Partition) -> bool {
        false
    }
    /// Whether a partition lacks a primary, or this node cannot reach it.
    fn is_unavailable(&self, _partition: Partition) -> bool {
        false
    }
    /// Whether a partition's primary is reachable, and is not also that of `other`.
    fn has_separate_primary(&self, _partition: Partition, _other: Partition) -> bool {
        true
    }
    /// Finds or creates a partition among `unused` that can be given the plan. `None` if there is none.
    fn add_partition(&self, unused: Partitions, _plan: &PartitionPlan) -> Result<Option<Partition>> {
        Ok(unused.first())
    }
    /// Records for restores that a table is about to move into these partitions, and when it was created.
    fn begin_move(&self, _into: Partitions, _created_ms: Option<u64>) -> Result<()> {
        Ok(())
    }
    /// The number of moves that have begun, unless all are recorded as ended.
    fn open_moves(&self) -> Option<u64> {
        None
    }
    /// Records that this many moves have committed or failed by now.
    fn end_moves(&self, _count: u64) -> Result<()> {
        Ok(())
    }
    /// Makes sure that a purge within a day removes the rows that a transaction erases now from all files.
    fn purge_later(&self) -> Result<()> {
        Ok(())
    }
    /// Takes one step towards a part of the plan. True once that part is in force.
    fn advance(&self, _partition: Partition, _plan: &PartitionPlan, _part: PlanPart) -> Result<bool> {
        Ok(true)
    }
}

/// A region of the cluster.
#[derive(Clone, Debug, Default)]
pub struct RegionInfo {
    /// Its name.
    pub name: String,
    /// The availability zones of its nodes.
    pub zones: Vec<String>,
    /// The jurisdictions that it is in.
    pub jurisdictions: Vec<String>,
}

/// A partition as the schema describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionPlan {
    /// The region of its primary.
    pub home: String,
    /// The regions that store it, sorted. `None` is everywhere.
    pub regions: Option<Vec<String>>,
    /// The jurisdiction after which its super region is named.
    pub jurisdiction: Option<String>,
    /// `None` if it has too few regions and zones for either goal.
    pub survives: Option<Survival>,
}

/// A statement changes only the parts that it concerns. Failovers, restores and operators may have changed the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlanPart {
    /// [`PartitionPlan::home`].
    Home,
    /// [`PartitionPlan::regions`], with the dials that these regions can keep.
    Placement,
    /// [`PartitionPlan::survives`].
    Survival,
}

/// A change of a database's regions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the variants are named after the clauses of ALTER DATABASE")]
pub enum RegionChange {
    /// Only `CREATE DATABASE` gives the last two. Without a list, a database begins with all regions.
    SetPrimary {
        region: String,
        regions: Vec<String>,
        survival: Option<Survival>,
    },
    Add(String),
    Drop {
        region: String,
        if_exists: bool,
    },
    Survive(Survival),
    AddSuper {
        name: String,
        regions: Vec<String>,
    },
    AlterSuper {
        name: String,
        regions: Vec<String>,
    },
    DropSuper(String),
}
