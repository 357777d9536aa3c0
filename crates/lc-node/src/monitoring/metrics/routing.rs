//! The metrics of routing.

use super::{Metric, Section, gauge};

pub(super) const METRICS: &[Metric] = &[
    gauge(
        Section::Regions,
        "lightcone_routing_health",
        "This node's health for routing: 0 healthy, 1 degraded, 2 draining, 3 down.",
        |node, _| Some(f64::from(node.routing_health().0 as u8)),
    ),
    gauge(
        Section::Regions,
        "lightcone_routing_lag_seconds",
        "Age of the oldest write that this node may lack, without the writes of failed regions. Absent while unknown.",
        |node, _| node.routing_health().1.map(|ms| ms as f64 / 1000.0),
    ),
    gauge(
        Section::Regions,
        "lightcone_routing_weight",
        "Percentage of its clients that this node's region takes, as set by an operator or a canary.",
        |node, status| Some(f64::from(node.control_plane.catalogue().traffic().weight(&status.region))),
    ),
];
