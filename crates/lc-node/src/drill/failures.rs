//! Counts the commands that fail on all nodes during a drill. The probes see only what the leading node's clients see.

use std::collections::BTreeMap;

use crate::{CommandCounts, Node};

/// Each node's command counts at one moment, by table; `None` for a node that did not respond.
pub(super) struct Failures(BTreeMap<u16, Option<BTreeMap<String, CommandCounts>>>);

impl Failures {
    pub(super) async fn count(node: &Node) -> Failures {
        let peers = node.query_command_counts().await.into_iter().map(|peer| (peer.node, peer.body));
        Failures(peers.chain([(node.config.node_id, Some(node.command_counts()))]).collect())
    }

    /// The commands that failed since an earlier count, for each table that has some. `None` if a node's count is
    /// unknown.
    pub(super) fn since(&self, earlier: &Failures) -> Option<BTreeMap<String, u64>> {
        let mut failed = BTreeMap::new();
        for (node, tables) in &self.0 {
            let before = earlier.0.get(node)?.as_ref()?;
            for (table, counts) in tables.as_ref()? {
                let more = counts.failed.saturating_sub(before.get(table).map_or(0, |counts| counts.failed));
                if more > 0 {
                    *failed.entry(table.clone()).or_default() += more;
                }
            }
        }
        Some(failed)
    }
}
