//! Commit reports: the frames by which nodes pass on commit points, and request and grant read leases.
//!
//! Every node reports all commit points that it knows, so they reach a node that has no link to their origin, or that
//! has restarted after the origin failed. A lost report is replaced by the next one.

use std::collections::BTreeSet;

use lc_core::{Dot, Level, NodeId};
use lc_repl::{Time, next_multiple};

use crate::Outgoing;
use crate::member::Member;
use crate::wire::{self, CommitReport};

#[derive(Default)]
pub(super) struct Reports {
    /// When the next periodic reports are due.
    due: Time,
    /// The primaries that wait to hear that their entries are applied here.
    pub(super) unacknowledged: BTreeSet<NodeId>,
}

impl Member {
    /// Sends the reports that are due. `is_urgent`: other nodes may be waiting for this node's new commit point.
    pub(super) fn send_commit_reports(&mut self, now: Time, is_urgent: bool, out: &mut Vec<Outgoing>) {
        let reports = &mut self.commits.reports;
        let (is_periodic, unacknowledged) = (now >= reports.due, std::mem::take(&mut reports.unacknowledged));
        if is_periodic {
            reports.due = next_multiple(now, REPORT_EVERY);
        }
        if self.tables.level() < Level::CONSENSUS || self.commits.guards.is_empty() {
            return;
        }
        let has_points = is_periodic || is_urgent;
        let peers = self.settings.peers.iter().map(|peer| peer.node);
        for to in peers.filter(|to| (has_points || unacknowledged.contains(to)) && self.replicator.is_up(*to)) {
            let points = self.commits.points.iter().filter(|_| has_points);
            let (replica, wants_lease) = (
                self.tables.homes().replica_of(to),
                self.commits.wants_read_lease_of(&self.settings, &self.tables, to),
            );
            let report = CommitReport {
                placement: self.tables.placement_version(),
                points: points.map(|(rule, points)| (rule.clone(), points.certain.clone())).collect(),
                applied: wants_lease.then(|| Dot::new(replica, self.replicator.applied().get(replica))),
                request: (wants_lease && is_periodic).then(|| self.commits.leases.request(now)),
                grant: None,
            };
            out.push(Outgoing::metadata(to, wire::encode_commit(&report)));
        }
    }

    pub(in crate::member) fn on_commit_report(
        &mut self,
        now: Time,
        from: NodeId,
        report: CommitReport,
        out: &mut Vec<Outgoing>,
    ) {
        // After a failover that is unknown here, a commit point may lie beyond discarded writes that the rows still
        // contain.
        if report.placement <= self.tables.version {
            for (rule, certain) in &report.points {
                self.commits.points.get_mut(rule).into_iter().for_each(|points| points.certain.merge(certain));
            }
        }
        if let Some(applied) = report.applied.filter(|applied| applied.replica == self.me) {
            self.commits.leases.acknowledged(from, applied.seq);
        }
        if let Some(grant) = report.grant {
            self.commits.leases.accept(now, from, grant);
        }
        if let Some(grant) = report.request.and_then(|request| self.grant_read_lease(now, from, request)) {
            let answer = CommitReport { grant: Some(grant), ..CommitReport::default() };
            out.push(Outgoing::metadata(from, wire::encode_commit(&answer)));
        }
        self.advance_all(now, out);
    }
}

const REPORT_EVERY: Time = Time::from_millis(100);
