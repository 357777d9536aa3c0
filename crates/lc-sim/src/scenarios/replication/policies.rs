//! Tables whose dials change while the world runs, and reach regions one by one.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Head, RowKind, head_of};
use lc_db::{Error, Reply, Txn};
use lc_member::{Attempts, Conflicts, Member, Write, Written};
use lc_policy::table_of;

use super::{Event, ReplicationScenario};
use crate::Bug;
use crate::cluster::{Calls, EventLoop, ms};

impl ReplicationScenario {
    /// An operator changes a table.
    pub(super) fn on_policy(&mut self) {
        if !self.sim.is_busy() {
            return;
        }
        self.sim.after(self.sim.rng.between(ms(500), ms(6000)), Event::NextPolicy);
        let what = self.plan.change(&self.sim.rng);
        self.announce(&what);
    }

    /// Often makes a last change after which some keys can be collapsed.
    pub(super) fn change_policy_at_last(&mut self) {
        if self.restless && self.sim.rng.chance(60.0) {
            let what = self.plan.stop_showing_siblings(&self.sim.rng);
            self.announce(&what);
        }
    }

    /// Sends the newest version to all regions, each in its own time.
    fn announce(&mut self, what: &str) {
        self.report.policy_changes += 1;
        let version = self.plan.versions.len() - 1;
        self.sim.note(format_args!("tables {version}: {what}"));
        for region in 0..self.regions.len() {
            self.sim.after(self.sim.rng.between(ms(1), ms(3000)), Event::Tables { region, version });
        }
    }

    /// A version reaches a region; later, if the region is down or cut off.
    pub(super) fn on_tables(&mut self, index: usize, version: usize) {
        if self.regions[index].machine.lost {
            return;
        }
        if !self.hears_of_changes(index) {
            self.sim.after(self.sim.rng.between(ms(50), ms(800)), Event::Tables { region: index, version });
            return;
        }
        let tables = &self.plan.versions[version];
        // A newer version may have overtaken this one.
        if tables.version > self.regions[index].machine.tables.version {
            self.sim.note(format_args!("{index} has tables {version}"));
            self.regions[index].set_tables(tables.clone(), self.options.bug);
        }
    }

    /// Whether the catalogue's changes reach a node: it is up, and not cut off from all others.
    pub(super) fn hears_of_changes(&self, index: usize) -> bool {
        let mut others = (0..self.regions.len()).filter(|&other| other != index);
        self.regions[index].machine.member.is_some() && others.any(|other| self.sim.network.connectable(index, other))
    }

    pub(super) fn all_have_last_tables(&self) -> bool {
        self.living().all(|region| region.machine.tables.version == self.plan.last().version)
    }

    /// Collapses all keys, at one region, of tables that once kept several values and now keep one.
    pub(super) fn collapse_all(&mut self) {
        self.history.merge_changed = self.plan.merge_changed.clone();
        let index = self.serving(self.sim.rng.below(self.regions.len() as u64) as usize);
        for table in self.plan.to_collapse() {
            let old_rule = self.options.bug == Some(Bug::CollapsedUnderOldRule);
            if old_rule {
                let tables = self.plan.versions[0].clone();
                self.regions[index].machine.member.iter_mut().for_each(|member| member.set_tables(tables.clone()));
            }
            self.note_collapsible(index, &table);
            self.collapse(index, &table);
            if old_rule {
                let tables = self.plan.last().clone();
                self.regions[index].machine.member.iter_mut().for_each(|member| member.set_tables(tables.clone()));
            }
        }
    }

    fn collapse(&mut self, index: usize, table: &str) {
        let mut from: Option<Vec<u8>> = None;
        loop {
            let region = &mut self.regions[index];
            let wall_ms = region.wall_ms(self.sim.now);
            let Some(member) = &mut region.machine.member else { return };
            let found = match member.collapsible(table, from.as_deref(), 3) {
                Ok(found) => found,
                Err(error) => {
                    self.sim.violation("collapsed", error.to_string());
                    return;
                }
            };
            if !found.keys.is_empty() {
                let executed = member.snapshot().counters.entries_decided;
                let reply = collapse_keys(member, wall_ms, &found.keys);
                self.report.collapsed += found.found.keys;
                self.sim.note(format_args!("{index} collapses {:?}: {reply:?}", found.keys));
                let dot = self.note_executed(index, executed);
                self.history.acknowledged.extend(dot);
                self.sync_soon(index);
            }
            match found.next {
                Some(next) => from = Some(next),
                None => return,
            }
        }
    }

    /// Notes the values that a collapse is going to remove, as the rows show them.
    fn note_collapsible(&mut self, index: usize, table: &str) {
        let Some(member) = &self.regions[index].machine.member else { return };
        let collapsed = &mut self.history.collapsed;
        let visited = member.each_row(&mut |row, bytes| {
            let key = head_of(row);
            if RowKind::of(row) == RowKind::Head
                && table_of(key) == table.as_bytes()
                && let Ok(head) = Head::decode(bytes.clone())
                && head.string.siblings.len() > 1
            {
                collapsed.insert(Bytes::copy_from_slice(key), losers(&head));
            }
        });
        if let Err(error) = visited {
            self.sim.violation("collapsed", error.to_string());
        }
    }

    /// How many losses all ledgers hold.
    pub(super) fn losses(&self) -> u64 {
        let members = self.regions.iter().filter_map(|region| region.machine.member.as_ref());
        members.flat_map(lc_member::Member::conflict_totals).map(|(_, totals)| totals.losses).sum()
    }
}

/// The writes of all values other than the latest one.
fn losers(head: &Head) -> BTreeSet<Dot> {
    let siblings = &head.string.siblings;
    let latest = siblings.iter().max_by_key(|sibling| (sibling.hlc, sibling.dot));
    let lost = siblings.iter().filter(|sibling| latest.is_some_and(|latest| latest.value != sibling.value));
    lost.map(|sibling| sibling.dot).collect()
}

/// Collapses keys as an admin request does. No time passes, so it cannot wait for a snapshot or for slices.
fn collapse_keys(member: &mut Member, wall_ms: u64, keys: &[Bytes]) -> Result<Reply, Error> {
    let run = &mut |txn: &mut Txn<'_>| Conflicts::collapse(txn, keys);
    match member.run_write(Write::deferrable(wall_ms, 1, &mut Attempts::default()), run) {
        Written::Long(mut write) => {
            write.run(run);
            let written = member.finish_long_write(wall_ms, &mut write);
            member.finish_backlog();
            written.result()
        }
        Written::Wait(_) => member.run_write(Write::immediate(wall_ms, 1), run).result(),
        done => done.result(),
    }
}
