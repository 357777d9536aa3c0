//! The metrics of change feeds.

use super::{Metric, Section, gauge};

pub(super) const METRICS: &[Metric] = &[gauge(
    Section::Clients,
    "lightcone_change_feeds",
    "Change feeds that consumers have open on this node.",
    |node, _| Some(node.feeds.open_count() as f64),
)];
