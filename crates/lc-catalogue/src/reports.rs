//! Aggregate reports: their definitions, and the results that have left the regions which hold the tables.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::Level;
use serde::{Deserialize, Serialize};

/// What a report counts. It cannot be changed, because the difference of two similar reports can identify a person.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportDefinition {
    /// The tables. Each includes its partitions.
    pub tables: BTreeSet<String>,
    /// The field whose values name the groups; `None`: all records are one group.
    pub group_by: Option<String>,
    /// The field that is added up.
    pub sum: Option<String>,
    /// The most that one record adds to a sum, or subtracts from it.
    pub clamp: Option<u64>,
    /// The field that identifies a record's person; `None`: each record is another person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    /// Groups with fewer people in a table are withheld.
    pub min_group: u32,
    /// Counts are rounded to a multiple of this.
    pub round_to: u32,
    /// The interval between two computations.
    pub every_ms: u64,
}

/// A report and its results.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Report {
    /// What it counts.
    pub definition: ReportDefinition,
    /// When it was created or last refreshed, Unix ms.
    pub requested_ms: u64,
    /// The latest result of each table and partition.
    pub results: BTreeMap<String, ReportResult>,
}

/// The result for one table or partition.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportResult {
    /// The report's `requested_ms` when the computation began.
    pub requested_ms: u64,
    /// When the computation ended, Unix ms.
    pub computed_ms: u64,
    /// The region that computed it.
    pub region: String,
    /// The groups that are large enough.
    pub groups: Vec<ReportGroup>,
    /// Whether any group was withheld.
    pub has_withheld: bool,
    /// Why there are no groups, if the computation failed.
    pub error: Option<String>,
}

/// The records that have one value in the field `group_by`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReportGroup {
    /// The value; `None` for records without the field.
    pub value: Option<String>,
    /// The rounded number of records.
    pub count: u64,
    /// The sum; `None` if the report has none, or too few records have a number in its field.
    pub sum: Option<f64>,
}

/// A change of reports.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum ReportChange {
    /// Declares a report.
    Create {
        /// Its name.
        name: String,
        /// What it counts.
        definition: ReportDefinition,
    },
    /// Removes a report with its results.
    Drop {
        /// Its name.
        name: String,
    },
    /// Makes a new computation due.
    Refresh {
        /// The report's name.
        name: String,
    },
    /// Stores a result, unless another node was first. Proposed by a node that holds the table.
    Publish {
        /// The report's name.
        name: String,
        /// The table or partition.
        table: String,
        /// The result.
        result: ReportResult,
    },
}

impl ReportChange {
    /// The level of a cluster whose members can all read the change.
    pub(crate) fn level(&self) -> Level {
        match self {
            ReportChange::Create { definition, .. } if definition.person.is_some() => Level::LIFECYCLE,
            _ => Level::CONSENSUS,
        }
    }
}

impl ReportDefinition {
    /// Whether the report counts the records of this table or partition.
    pub fn includes(&self, table: &str) -> bool {
        self.tables.contains(table) || table.split_once(':').is_some_and(|(parent, _)| self.tables.contains(parent))
    }
}

impl Report {
    /// When a table's next result is due, Unix ms.
    pub fn due_ms(&self, table: &str) -> u64 {
        let result = self.results.get(table).filter(|result| result.requested_ms == self.requested_ms);
        result.map_or(self.requested_ms, |result| result.computed_ms.saturating_add(self.definition.every_ms))
    }
}
