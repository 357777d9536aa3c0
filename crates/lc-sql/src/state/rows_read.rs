//! Where the rows that a statement has read are stored. `table/copies.rs` keeps their values within that placement.

use std::cell::Cell;

use lc_sql_txn::Partitions;

/// The setting with which an admin allows copies of restricted rows in a wider placement.
pub(crate) const COPY_RESTRICTED: &str = "lightcone.copy_restricted";

/// Names the rows that one run of a statement changes in one table, or the rows for which a trigger fires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Target(u64);

/// The partitions of the rows that have been read.
///
/// `UPDATE t SET n = n + 1` reads the rows of all regions, but each value reaches only the next version of its own row.
/// So the partitions in which only the rows of the latest target were read are known separately.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RowsRead {
    all: Partitions,
    target: Target,
    only_of_target: Partitions,
}

impl RowsRead {
    pub fn of_target(target: Target, partitions: Partitions) -> RowsRead {
        RowsRead { all: partitions, target, only_of_target: partitions }
    }

    pub fn all(self) -> Partitions {
        self.all
    }

    /// The partitions whose values can get from one row into another row of this target.
    pub fn besides(self, target: Option<Target>) -> Partitions {
        if target == Some(self.target) { self.all - self.only_of_target } else { self.all }
    }

    fn with(self, partitions: Partitions, target: Option<Target>) -> RowsRead {
        let all = self.all | partitions;
        let Some(target) = target else {
            return RowsRead { all, only_of_target: self.only_of_target - partitions, ..self };
        };
        RowsRead { all, target, only_of_target: all - self.besides(Some(target)) }
    }
}

/// What the session's statement, or else its innermost trigger, has read so far.
#[derive(Default)]
pub(crate) struct Reads {
    rows: Cell<RowsRead>,
    /// The only regions that may store the keys that `redis_hashes` has read. `None` if these are not restricted.
    regions_of_keys: Option<Vec<String>>,
    target_count: u64,
}

impl Reads {
    pub fn begin_statement(&mut self) {
        self.rows.take();
        self.regions_of_keys = None;
    }

    pub fn new_target(&mut self) -> Target {
        self.target_count += 1;
        Target(self.target_count)
    }

    pub fn rows(&self) -> RowsRead {
        self.rows.get()
    }

    /// Returns the previous state.
    pub fn replace_rows(&self, rows: RowsRead) -> RowsRead {
        self.rows.replace(rows)
    }

    /// Notes rows of these partitions. With a target, they are rows of that target.
    #[inline]
    pub fn add_rows(&self, partitions: impl Into<Partitions>, target: Option<Target>) {
        self.rows.set(self.rows.get().with(partitions.into(), target));
    }

    /// Notes keys that only these regions may store.
    pub fn add_keys(&mut self, mut regions: Vec<String>) {
        regions.retain(|region| self.regions_of_keys.as_ref().is_none_or(|known| known.contains(region)));
        self.regions_of_keys = Some(regions);
    }

    pub fn regions_of_keys(&self) -> Option<&[String]> {
        self.regions_of_keys.as_deref()
    }
}
