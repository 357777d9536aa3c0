//! Reads one node's whole log: verifies its chain, and sums up a period.

use std::collections::BTreeMap;
use std::ops::Range;

use lc_api::audit::Change;
use lc_env::{Disk, Result};
use serde::{Deserialize, Serialize};

use crate::log::State;
use crate::reader::{files, lines};
use crate::record::{Record, hash};
use crate::report::Totals;
use crate::{Checkpoint, Content, LogId};

/// What one log says. It has names of users and tables, but no keys or fingerprints, so it may leave its region.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    /// The node's id.
    pub node: u16,
    /// The node's region.
    pub region: String,
    /// What is wrong with this log.
    pub problems: Vec<String>,
    pub(crate) records: u64,
    pub(crate) head: Checkpoint,
    /// The nodes whose heads this log holds.
    pub(crate) witnessed: Vec<u16>,
    /// What this node has found wrong with other nodes' logs.
    pub(crate) accusations: Vec<(u16, String)>,
    pub(crate) totals: Totals,
}

/// Verifies a log, and sums up the records of a period. The log may be written meanwhile.
pub fn summarize(disk: &dyn Disk, period: &Range<u64>) -> Result<Summary> {
    read(disk, period, &mut |_, _| {})
}

/// Like [`summarize`] for copies of several nodes' logs, but also compares each log with every hash that the others
/// hold of it. This does not depend on any node's word.
pub fn summarize_copies(disks: &[&dyn Disk], period: &Range<u64>) -> Result<Vec<Summary>> {
    let mut expected: BTreeMap<LogId, Vec<(Checkpoint, u16)>> = BTreeMap::new();
    for disk in disks {
        let witness = State::read(*disk)?.unwrap_or_default().log.node;
        read(*disk, &(0..0), &mut |record, _| {
            if let Content::Witness { heads } = &record.content {
                heads.iter().for_each(|(log, head)| expected.entry(*log).or_default().push((head.clone(), witness)));
            }
        })?;
    }
    let mut summaries = Vec::new();
    for disk in disks {
        let state = State::read(*disk)?;
        let mut left =
            expected.get(&state.as_ref().map(|state| state.log).unwrap_or_default()).cloned().unwrap_or_default();
        left.sort_by(|one, other| other.cmp(one));
        let (mut differing, mut is_first) = (None, true);
        let mut summary = read(*disk, period, &mut |record, hash| {
            while let Some((head, witness)) = left.pop_if(|(head, _)| head.seq <= record.seq) {
                if head.hash != hash && !(is_first && head.seq < record.seq) {
                    differing.get_or_insert((head, witness));
                }
            }
            is_first = false;
        })?;
        if let Some((head, witness)) = differing {
            summary.problems.push(format!("record {} differs from the hash that node {witness} holds", head.seq));
        }
        if let Some((head, witness)) = left.first() {
            let (seq, last) = (head.seq, summary.head.seq);
            summary.problems.push(format!(
                "node {witness} holds the hash of record {seq}, but this copy ends at record {last}; the log was cut, \
                 or was copied while its node ran"
            ));
        }
        if state.is_none() && summary.problems.is_empty() {
            summary.problems.push("the directory has no audit log".to_owned());
        }
        summaries.push(summary);
    }
    Ok(summaries)
}

fn read(disk: &dyn Disk, period: &Range<u64>, visit: &mut dyn FnMut(&Record, &str)) -> Result<Summary> {
    // Listed in this order, every record up to the state's head is in the files.
    let (is_new, state, files) = (files(disk)?.is_empty(), State::read(disk)?, files(disk)?);
    let mut summary = Summary::default();
    if state.is_none() && !is_new {
        summary.problem("state.json is missing or unreadable".to_owned());
    }
    let state = state.unwrap_or_default();
    (summary.node, summary.region) = (state.log.node, state.region);
    summary.witnessed = state.witnessed.into_keys().collect();
    let (mut first_seq, mut kept_from) = (None, 1);
    for (_, name) in &files {
        for (index, line) in lines(&disk.read(name)?).enumerate() {
            let place = || format!("{name}, line {}", index + 1);
            let Ok(record) = serde_json::from_slice::<Record>(line) else {
                summary.problem(format!("{}: not a record", place()));
                continue;
            };
            let (seq, last, hash) = (record.seq, summary.head.seq, hash(line));
            if first_seq.is_some() && seq != last.saturating_add(1) {
                summary
                    .problem(format!("{}: record {seq} follows record {last}; records were removed or added", place()));
            } else if first_seq.is_some() && record.prev != summary.head.hash {
                summary.problem(format!("{}: the hash chain breaks; record {last} or {seq} was edited", place()));
            } else if seq == state.head.seq && hash != state.head.hash {
                summary.problem(format!("{}: record {seq} was edited; state.json has another hash", place()));
            }
            if let Content::Pruned { first_seq } = record.content {
                kept_from = first_seq;
            }
            first_seq.get_or_insert(seq);
            visit(&record, &hash);
            (summary.head, summary.records) = (Checkpoint { seq, hash }, summary.records + 1);
            summary.add(record, period);
        }
    }
    if let Some(first_seq) = first_seq.filter(|first_seq| *first_seq > kept_from) {
        summary.problem(format!("records {kept_from} to {} were removed, and not by retention", first_seq - 1));
    }
    if summary.head.seq < state.head.seq {
        summary.problem(format!("records {} to {} were removed from the end", summary.head.seq + 1, state.head.seq));
    }
    summary.totals.merge_equal_rows();
    Ok(summary)
}

impl Summary {
    fn problem(&mut self, text: String) {
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(text);
        }
    }

    fn add(&mut self, record: Record, period: &Range<u64>) {
        let (totals, region, at_ms) = (&mut self.totals, self.region.clone(), record.at_ms);
        match record.content {
            Content::Mismatch { log, checkpoint } if self.accusations.len() < PROBLEMS_MAX => {
                let text = format!(
                    "node {} in {region} holds a hash of record {} that the log no longer has; the log was rewritten \
                     or cut",
                    self.node, checkpoint.seq
                );
                self.accusations.push((log.node, text));
            }
            _ if !period.contains(&at_ms) => {}
            Content::Event(event) => {
                let detail =
                    if event.table.is_empty() { event.detail } else { format!("{}: {}", event.table, event.detail) };
                totals.add_change(Change {
                    at_ms,
                    region,
                    kind: event.kind,
                    user: event.user,
                    detail,
                    version: event.version,
                });
            }
            Content::Pruned { first_seq } => {
                let detail = format!("the records before number {first_seq} expired and were removed");
                totals.add_change(Change { at_ms, region, kind: "retention".to_owned(), detail, ..Change::default() });
            }
            Content::Flows { flows } => totals.flows.extend(flows),
            Content::Access { access, .. } => totals.access.push(access),
            Content::Refusal(refusal) => totals.refusals.push(refusal),
            Content::Witness { .. } | Content::Mismatch { .. } => {}
        }
        if self.records.is_multiple_of(MERGE_EVERY) {
            self.totals.merge_equal_rows();
        }
    }
}

const PROBLEMS_MAX: usize = 20;
/// Bounds the memory for a long period.
const MERGE_EVERY: u64 = 4096;
