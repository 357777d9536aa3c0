//! Log messages about state transfers and about regions with diverging records, each once.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Node;
use crate::monitoring::status::{DivergenceStatus, FillingStatus};

/// The messages that were logged already.
#[derive(Default)]
pub(crate) struct DivergenceLog {
    /// By node: whether the differences were logged, too.
    diverged: BTreeMap<u16, bool>,
    is_corrupt: bool,
    filling: Option<String>,
    looked_at: Duration,
}

impl DivergenceLog {
    /// Logs news, if there is any. Cheap while there is none.
    pub(crate) fn look(&mut self, node: &Node) {
        if !lc_repl::is_due(self.looked_at, node.now(), INTERVAL) {
            return;
        }
        self.looked_at = node.now();
        let quiet = {
            let member = node.member.read();
            member.filling().is_none() && member.diverged().next().is_none() && member.health().corruption().is_none()
        };
        if quiet && self.diverged.is_empty() && !self.is_corrupt && self.filling.is_none() {
            return;
        }
        let (filling, diverged, _) = node.of_records();
        self.tell_of_filling(filling.as_ref());
        self.tell_of_divergence(&diverged);
        let is_corrupt = node.member.read().health().corruption().map(str::to_owned);
        if let Some(what) = is_corrupt.as_ref().filter(|_| !self.is_corrupt) {
            tracing::error!("{what}");
        }
        self.is_corrupt = is_corrupt.is_some();
    }

    fn tell_of_filling(&mut self, filling: Option<&FillingStatus>) {
        let now = filling.map(|filling| {
            let table = filling.table.as_ref().map_or(String::new(), |table| format!(" of {table}"));
            // `/status` has `mend` for fetching records that a damaged disk or a rollback has removed.
            format!("{}{table}", if filling.kind == "mend" { "recovery" } else { &filling.kind })
        });
        if now == self.filling {
            return;
        }
        if let Some(what) = &self.filling {
            // It may have been interrupted.
            tracing::info!(what, "state transfer ended");
        }
        if let Some((what, filling)) = now.as_ref().zip(filling) {
            let from = filling.from.as_deref().unwrap_or("not chosen yet");
            tracing::info!(what, from, "state transfer started");
        }
        self.filling = now;
    }

    fn tell_of_divergence(&mut self, diverged: &[DivergenceStatus]) {
        for divergence in diverged {
            let found = divergence.found.is_some();
            if self.diverged.insert(divergence.node_id, found) != Some(found) {
                tracing::error!(peer = divergence.region, at = divergence.at, "{}", divergence.text());
            }
        }
        let still = |node: &u16| diverged.iter().any(|divergence| divergence.node_id == *node);
        self.diverged.retain(|node, _| {
            let keep = still(node);
            if !keep {
                tracing::info!(peer = node, "this region's records match that node's records again");
            }
            keep
        });
    }
}

const INTERVAL: Duration = Duration::from_millis(250);
