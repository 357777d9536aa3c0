//! The alarms about shards.

use super::Finding;
use crate::alarm::{Kind, Severity};

/// This node's shard, and its problems with the others.
#[derive(Clone, Debug, Default)]
pub struct Shards {
    /// `None` unless the cluster has several shards.
    pub own: Option<u16>,
    /// Each problem's subject and text, and whether some keys cannot be served.
    pub problems: Vec<(String, String, bool)>,
}

/// Adds the alarms about shards. Then adds the shard to every alarm, because the ids of two shards' alarms would
/// otherwise be equal.
pub(crate) fn complete(shards: &Shards, found: &mut Vec<Finding>) {
    let Some(own) = shards.own else { return };
    found.extend(shards.problems.iter().map(|(subject, text, is_outage)| {
        let severity = if *is_outage { Severity::Critical } else { Severity::Warning };
        let action = "`lightcone shard list` shows each shard's nodes: docs/operate/shards.md";
        Finding::new(Kind::Shard, severity, subject, text.clone(), action).after(DELAY_MS)
    }));
    for finding in found {
        finding.subject = format!("{}@shard-{own}", finding.subject);
        finding.text = format!("shard {own}: {}", finding.text);
    }
}

/// Longer than a split or a restart takes.
const DELAY_MS: u64 = 10_000;
