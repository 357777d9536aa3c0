//! `/v1/reports`: aggregate reports across regions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The body of `PUT /v1/reports/{report}`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "NewAggregateReport"))]
#[serde(deny_unknown_fields)]
pub struct NewReport {
    /// The tables. Each includes its partitions.
    pub tables: Vec<String>,
    /// The field whose values name the groups.
    pub group_by: Option<String>,
    /// The field that is added up.
    pub sum: Option<String>,
    /// The most that one record adds to a sum, or subtracts from it.
    pub clamp: Option<u64>,
    /// The field that identifies a record's person. Required, unless `one_record_per_person` is true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    /// States that no person has several records in a table, so that each record counts as another person.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_record_per_person: bool,
    /// Groups with fewer people in a table are withheld. Default: 20.
    pub min_group: Option<u32>,
    /// Counts are rounded to a multiple of this. Default: 10, or `min_group` if that is less.
    pub round_to: Option<u32>,
    /// The interval between two computations. Default: one hour.
    pub every_ms: Option<u64>,
}

/// The response of `GET /v1/reports`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AggregateReports"))]
pub struct Reports {
    /// By name.
    pub reports: Vec<Report>,
}

/// A report with its latest results.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AggregateReport"))]
pub struct Report {
    /// Its name.
    pub name: String,
    /// The tables. Each includes its partitions.
    pub tables: Vec<String>,
    /// The field whose values name the groups.
    pub group_by: Option<String>,
    /// The field that is added up.
    pub sum: Option<String>,
    /// The most that one record adds to a sum, or subtracts from it.
    pub clamp: Option<u64>,
    /// The field that identifies a record's person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    /// Groups with fewer people in a table are withheld.
    pub min_group: u32,
    /// Counts are rounded to a multiple of this.
    pub round_to: u32,
    /// The interval between two computations.
    pub every_ms: u64,
    /// False if the groups leave out a source that has no result.
    pub complete: bool,
    /// Every table and partition.
    pub sources: Vec<Source>,
    /// The groups of all sources, largest first.
    pub groups: Vec<Group>,
}

/// The state of one table or partition in a report.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ReportSource"))]
pub struct Source {
    /// Its name.
    pub table: String,
    /// The regions that hold it.
    pub regions: Vec<String>,
    /// `current`, `outdated` (a newer result is overdue), `missing` or `failed`.
    #[cfg_attr(test, schemars(extend("enum" = ["current", "outdated", "missing", "failed"])))]
    pub state: String,
    /// Why it has no result.
    pub why: String,
    /// When its result was computed, Unix ms.
    pub computed_ms: Option<u64>,
    /// The region that computed it.
    pub computed_in: Option<String>,
    /// Whether it has withheld groups; `None` without a result.
    pub withheld: Option<bool>,
}

/// One group, over the sources that have released it.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ReportGroup"))]
pub struct Group {
    /// The value of the field `group_by`; `None` for records without it.
    pub value: Option<String>,
    /// The sum of the rounded counts.
    pub count: u64,
    /// `None` if the report has no sum, or a source has withheld it.
    pub sum: Option<f64>,
    /// The rounded count of each source that has released this group.
    pub counts: BTreeMap<String, u64>,
}
