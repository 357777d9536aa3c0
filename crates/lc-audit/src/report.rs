//! Combines the summaries of all nodes.

use std::collections::BTreeSet;
use std::ops::Range;

use lc_api::audit::{Access, Change, Flow, NodeLog, Refusal, Report};
use serde::{Deserialize, Serialize};

use crate::Summary;

/// The rows of a report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Totals {
    pub flows: Vec<Flow>,
    pub access: Vec<Access>,
    pub refusals: Vec<Refusal>,
    changes: Vec<Change>,
    changes_omitted: u64,
    #[serde(skip)]
    changes_bytes: usize,
}

impl Totals {
    pub(crate) fn add_change(&mut self, change: Change) {
        self.changes_bytes += size_of::<Change>() + change.detail.len();
        if self.changes_bytes > CHANGES_BYTES_MAX {
            self.changes_omitted += 1;
        } else {
            self.changes.push(change);
        }
    }

    /// Sorts the rows, and adds up those that differ only in their counts.
    pub(crate) fn merge_equal_rows(&mut self) {
        let add = |sum: &mut u64, more: u64| *sum = sum.saturating_add(more);
        merge(
            &mut self.flows,
            |it| (!it.crosses_border, [&it.from, &it.to, &it.table, &it.reason].map(String::clone)),
            |sum, it| {
                add(&mut sum.frames, it.frames);
                add(&mut sum.bytes, it.bytes);
            },
        );
        merge(
            &mut self.access,
            |it| [&it.table, &it.user, &it.region].map(String::clone),
            |sum, it| {
                add(&mut sum.reads, it.reads);
                add(&mut sum.writes, it.writes);
                add(&mut sum.refused, it.refused);
            },
        );
        merge(
            &mut self.refusals,
            |it| [&it.user, &it.region, &it.action, &it.code].map(String::clone),
            |sum, it| add(&mut sum.count, it.count),
        );
    }
}

fn merge<T, K: Ord>(rows: &mut Vec<T>, key: impl Fn(&T) -> K, add: impl Fn(&mut T, &T)) {
    rows.sort_by_cached_key(&key);
    rows.dedup_by(|row, sum| {
        let is_equal = key(row) == key(sum);
        if is_equal {
            add(sum, row);
        }
        is_equal
    });
}

/// The report of a period. `unreachable` has the id and the region of each node without a summary.
pub fn report(summaries: Vec<Summary>, unreachable: Vec<(u16, String)>, period: &Range<u64>) -> Report {
    let others = |node: u16| summaries.iter().filter(move |other| other.node != node);
    let verdict = |node: u16, region: String, own: Option<&Summary>| {
        let mut problems = own.map(|own| own.problems.clone()).unwrap_or_default();
        let accusations = others(node).flat_map(|other| &other.accusations);
        problems.extend(accusations.filter(|(accused, _)| *accused == node).map(|(_, text)| text.clone()));
        let status = match own {
            None => "unreachable",
            Some(_) if problems.is_empty() => "verified",
            Some(_) => "damaged",
        };
        NodeLog {
            node,
            region,
            status: status.to_owned(),
            records: own.map(|own| own.records),
            head: own.filter(|own| own.records > 0).map(|own| format!("{}:{}", own.head.seq, own.head.hash)),
            witnesses: others(node).filter(|other| other.witnessed.contains(&node)).map(|other| other.node).collect(),
            problems,
        }
    };
    let mut nodes: Vec<NodeLog> =
        summaries.iter().map(|own| verdict(own.node, own.region.clone(), Some(own))).collect();
    nodes.extend(unreachable.into_iter().map(|(node, region)| verdict(node, region, None)));
    nodes.sort_by_key(|log| log.node);
    let (mut all, mut versions) = (Totals::default(), BTreeSet::new());
    for Summary { totals, .. } in summaries {
        all.flows.extend(totals.flows);
        all.access.extend(totals.access);
        all.refusals.extend(totals.refusals);
        // Every node records every change of the catalogue.
        all.changes.extend(totals.changes.into_iter().filter(|it| it.version.is_none_or(|it| versions.insert(it))));
        all.changes_omitted += totals.changes_omitted;
    }
    all.merge_equal_rows();
    all.changes.sort_by_key(|change| change.at_ms);
    let Totals { flows, access, refusals, changes, changes_omitted, .. } = all;
    let (from_ms, to_ms) = (period.start, period.end);
    Report { from_ms, to_ms, nodes, flows, access, refusals, changes, changes_omitted, ..Report::default() }
}

/// The events of one node. Its summary must fit a frame.
const CHANGES_BYTES_MAX: usize = 2 << 20;
