//! State transfers, diverging regions and repairs, for operators and their tools.

use std::collections::BTreeMap;

use lc_member::{Differences, Divergence, Repair, RepairState, StateTransferView};
use serde::Serialize;
use serde_json::Value;

use crate::Node;
use crate::admin::text_or_base64;

/// A state transfer from another region.
#[derive(Clone, Debug, Serialize)]
pub struct FillingStatus {
    /// `catch_up`: no journal has the missing entries any more; `table`: a table arrives here; `repair`; `comparison`: the differences from a region are
    /// determined, and nothing is replaced; `mend`: records that cannot be read here are restored.
    pub kind: &'static str,
    /// The region that sends the records now.
    pub from: Option<String>,
    /// The arriving table, for the kind `table`.
    pub table: Option<String>,
    /// Seconds since the transfer began.
    pub seconds: u64,
    /// Share of this node's own records that was scanned; null: the scan is over, or not needed.
    pub share_looked: Option<f64>,
    /// Share of the differing records that is still missing, estimated by hashes; null until the differences are known.
    pub share_left: Option<f64>,
    /// Bytes of received records.
    pub bytes: u64,
    /// Average bytes per second since the differences are known; null: too early to say.
    pub bytes_per_second: Option<u64>,
    /// Estimated seconds until the end, at the average rate so far; null: too early to say.
    pub seconds_left: Option<u64>,
}

/// The differences from another region's records.
#[derive(Clone, Debug, Serialize)]
pub struct DifferencesStatus {
    /// Ranges of about four records that contain a difference.
    pub stretches: u64,
    /// Number of differing keys.
    pub records: u64,
    /// Number of differing rows: strings and elements of collections.
    pub rows: u64,
    /// Differing keys by table.
    pub tables: BTreeMap<String, u64>,
    /// Some of the keys; `{"base64": ...}` where a key is no text. Empty for a user who is not an admin.
    pub examples: Vec<Value>,
    /// There are too many differences to count them all.
    pub more: bool,
}

/// A region that has applied the same writes and has other records.
#[derive(Clone, Debug, Serialize)]
pub struct DivergenceStatus {
    /// The region.
    pub region: String,
    /// The region's node.
    pub node_id: u16,
    /// The version vector that both had applied when the difference was noticed.
    pub at: String,
    /// The differences; null: not determined yet.
    pub found: Option<DifferencesStatus>,
}

/// A repair.
#[derive(Clone, Debug, Serialize)]
pub struct RepairStatus {
    /// The region that the records come from.
    pub from: String,
    /// `replacing`, `counting` (everything is replaced; the digest is being recomputed), `done` or `given_up`.
    pub state: &'static str,
    /// Why the repair was given up.
    pub why: Option<String>,
    /// Duration so far, or until the end.
    pub seconds: u64,
    /// Bytes of received records.
    pub bytes: u64,
    /// The differences that were found and replaced.
    pub replaced: DifferencesStatus,
}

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
            kind,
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
            state,
            why,
            seconds: end.unwrap_or_else(|| self.now()).saturating_sub(repair.began).as_secs(),
            bytes: repair.bytes,
            replaced: differences(&repair.replaced),
        }
    }
}

fn differences(found: &Differences) -> DifferencesStatus {
    DifferencesStatus {
        stretches: found.ranges,
        records: found.records,
        rows: found.rows,
        tables: found.tables.clone(),
        examples: found.examples.iter().map(text_or_base64).collect(),
        more: found.more,
    }
}

impl DivergenceStatus {
    /// The divergence in words. It names no key, because it goes to the log, to alarms and to other regions.
    pub fn text(&self) -> String {
        let DivergenceStatus { region, .. } = self;
        let what = match &self.found {
            None => "has different records".to_owned(),
            Some(DifferencesStatus { records, tables, more, .. }) => {
                let least = if *more { "at least " } else { "" };
                let tables: Vec<&str> = tables.keys().map(String::as_str).collect();
                let records = if *records == 1 {
                    "one different record".to_owned()
                } else {
                    format!("{records} different records")
                };
                format!("has {least}{records} in {}", tables.join(", "))
            }
        };
        format!(
            "{region} has applied the same writes but {what}; run `lightcone repair` in the region whose records \
            are wrong"
        )
    }
}
