//! State transfers, diverging regions and repairs, for operators and their tools.

pub use lc_api::repairs::{Divergence as DivergenceStatus, Repair as RepairStatus, StateTransfer as FillingStatus};
use lc_member::{Differences, Divergence, Repair, RepairState, StateTransferView};

use crate::Node;
use crate::admin::text_or_base64;

impl Node {
    pub(super) fn filling_status(&self, view: &StateTransferView) -> FillingStatus {
        let since = |at: std::time::Duration| self.now().saturating_sub(at).as_secs_f64();
        let comes_s = view.comes_since.map(since).filter(|seconds| *seconds >= 1.0);
        let done = view.share_left.map(|left| 1.0 - left).filter(|done| *done >= 0.01);
        let left_s = comes_s.zip(done).map(|(seconds, done)| seconds * (1.0 - done) / done);
        let kind = match view {
            _ if view.table.is_some() => "table",
            _ if view.catches_up => "catch_up",
            _ if view.only_compares => "comparison",
            _ if view.is_disk_repair => "mend",
            _ => "repair",
        };
        FillingStatus {
            kind: kind.to_owned(),
            from: view.from.map(|node| self.region_of(node.0)),
            table: view.table.clone(),
            seconds: since(view.began) as u64,
            share_looked: view.share_looked,
            share_left: view.share_left,
            bytes: view.bytes,
            bytes_per_second: comes_s.map(|seconds| (view.bytes as f64 / seconds) as u64),
            seconds_left: left_s.map(|seconds| seconds.ceil() as u64),
        }
    }

    pub(super) fn divergence_status(&self, divergence: &Divergence) -> DivergenceStatus {
        DivergenceStatus {
            region: self.region_of(divergence.peer.0),
            node_id: divergence.peer.0,
            at: divergence.at.to_string(),
            found: divergence.found.as_ref().map(differences),
        }
    }

    pub(crate) fn repair_status(&self, repair: &Repair) -> RepairStatus {
        let (state, end, why) = match &repair.state {
            RepairState::Replacing => ("replacing", None, None),
            RepairState::Counting => ("counting", None, None),
            RepairState::Done(at) => ("done", Some(*at), None),
            RepairState::GivenUp(at, why) => ("given_up", Some(*at), Some(why.clone())),
        };
        RepairStatus {
            from: self.region_of(repair.from.0),
            state: state.to_owned(),
            why,
            seconds: end.unwrap_or_else(|| self.now()).saturating_sub(repair.began).as_secs(),
            bytes: repair.bytes,
            replaced: differences(&repair.replaced),
        }
    }
}

fn differences(found: &Differences) -> lc_api::repairs::Differences {
    lc_api::repairs::Differences {
        ranges: found.ranges,
        records: found.records,
        rows: found.rows,
        tables: found.tables.clone(),
        examples: found.examples.iter().map(text_or_base64).collect(),
        more: found.more,
    }
}
