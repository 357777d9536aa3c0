//! The metrics of remote regions. They are absent in a cluster without any.

use super::{Metric, Section, gauge};

pub(super) const METRICS: &[Metric] = &[gauge(
    Section::Regions,
    "lightcone_remote_report_age_seconds",
    "Age of the oldest report of a remote region, or on a remote node of another node. Absent before the first report.",
    |node, _| node.remote_regions().nodes.iter().filter_map(|it| it.report_age_ms).max().map(|ms| ms as f64 / 1e3),
)];
