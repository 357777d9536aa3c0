//! The recent commands that work only while the cluster has a single shard. `shard add` warns of them.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

use crate::Node;

/// Each error that a second shard would cause, with the time of its last command.
pub(super) type Refusals = Mutex<BTreeMap<String, Duration>>;

pub(crate) fn note(node: &Node, refusal: String) {
    let (mut refusals, now) = (node.shards.cross_slot.lock(), node.now());
    refusals.retain(|other, at| now < *at + KEPT_FOR && *other != refusal);
    if refusals.len() < REFUSALS_MAX {
        refusals.insert(refusal, now);
    }
}

pub(crate) fn recent(node: &Node) -> Vec<String> {
    let refusals = node.shards.cross_slot.lock();
    refusals.iter().filter(|(_, at)| node.now() < **at + KEPT_FOR).map(|(refusal, _)| refusal.clone()).collect()
}

const KEPT_FOR: Duration = Duration::from_secs(24 * 3600);
const REFUSALS_MAX: usize = 32;
