//! This node's reports to the catalogue: the failed peers that it no longer counts, and whether it can write.
//!
//! A failover needs the fences of enough of the nodes that may have granted the primary's lease or acknowledged its
//! writes. A primary that excludes a failed peer in time keeps that peer from blocking a later failover.

use std::collections::BTreeSet;

use lc_core::NodeId;
use lc_policy::{Report, Witnesses};
use lc_repl::Time;

use super::promotion::FailoverState;
use crate::Settings;
use crate::member::Member;

impl FailoverState {
    fn peers_to_exclude(&self, settings: &Settings, now: Time, recorded: &Witnesses) -> BTreeSet<u16> {
        let leases = self.leases.lock();
        let works = |node: NodeId| leases.readiness_of(now, node).is_some_and(|it| !it.is_disk_down());
        // A partitioned primary must not exclude the majority. In a cluster of three, no failover can follow another failure.
        let may_add = settings.peers.len() >= PEERS_MIN && leases.hears_majority(now, works);
        let is_excluded = |node: &NodeId| match recorded.excluded.contains_key(&node.0) {
            true => !works(*node),
            false => may_add && !works(*node) && (leases.hears(now, *node) || !leases.stands_by(now, *node)),
        };
        settings.peers.iter().map(|peer| peer.node).filter(is_excluded).map(|node| node.0).collect()
    }
}

impl Member {
    /// The report that the catalogue lacks, if any.
    pub(crate) fn report(&self, now: Time) -> Option<Report> {
        let none = Witnesses::default();
        let recorded = self.tables.homes().witnesses.get(&self.settings.node).unwrap_or(&none);
        let is_primary = self.primary_tables().chain(self.released_tables()).next().is_some();
        let known: BTreeSet<u16> = self.settings.peers.iter().map(|peer| peer.node.0).collect();
        // A node that has lost its data does not know its last entry, so it must not confirm an exclusion.
        let knows_last = !self.health.is_unconfirmed() && self.health.complete().is_ok();
        let excluded = if is_primary && knows_last {
            self.failover.peers_to_exclude(&self.settings, now, recorded)
        } else {
            BTreeSet::new()
        };
        let can_write = !self.tables.needs_leases() || self.readiness().fault().is_none();
        let is_news = is_primary && !known.is_subset(&recorded.known)
            || !excluded.iter().eq(recorded.excluded.keys())
            || recorded.excluded.values().any(|excluded| excluded.last.is_none())
            || can_write == recorded.cannot_write;
        let (node, version, last) = (self.settings.node.0, self.tables.version, (self.me.0, self.write_path.last_seq));
        is_news.then_some(Report { node, version, known, excluded, last, can_write })
    }

    /// True if the catalogue would not choose this node as a successor while it cannot write.
    pub(crate) fn is_health_recorded(&self) -> bool {
        let recorded = self.tables.homes().witnesses.get(&self.settings.node);
        self.readiness().fault().is_none() || recorded.is_some_and(|witnesses| witnesses.cannot_write)
    }
}

const PEERS_MIN: usize = 3;
