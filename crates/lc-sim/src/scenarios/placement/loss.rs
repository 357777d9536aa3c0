//! A region, or one of its nodes, is lost for good and taken out of the cluster, in some order: records that only it had are lost with it, and everything else goes on.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Entry, Op};

use super::place::holds;
use super::plan::{RESTRICTED, tells};
use super::{Event, PlacementScenario};
use crate::cluster::ms;
use crate::rng::Rng;
use crate::settings::node;

/// Tables and keys whose records are not known after a region was lost.
#[derive(Default)]
pub(super) struct Remains {
    /// Tables of which it is not known which records are left: a region may have some that came as records from the lost one.
    pub unsure: BTreeSet<&'static str>,
    /// Keys of which it is not known, either.
    pub keys: BTreeSet<Bytes>,
    /// Whether it is not known of any key.
    pub nothing: bool,
}

impl Remains {
    /// Whether it is known which records are left of this key, or row.
    pub(super) fn is_sure(&self, key: &[u8]) -> bool {
        let is_in = |known: &Bytes| key.windows(known.len()).any(|window| window == known.as_ref());
        !self.nothing && !self.unsure.iter().any(|table| tells(key, table)) && !self.keys.iter().any(is_in)
    }
}

impl PlacementScenario {
    /// Plans a loss in some worlds. A region may live on for a while after it was taken out, or be missed for a while before.
    pub(super) fn plan_loss(&mut self) {
        // Drawn apart, so that worlds without a loss stay as they were.
        let rng = Rng::new(self.report.seed ^ 0x1057);
        if !rng.chance(30.0) {
            return;
        }
        self.sim.after(rng.between(ms(1500), ms(9000)), Event::Fade);
    }

    /// A region goes whose last writes only some regions have heard, mostly those that may not have all of their contents.
    pub(super) fn fade(&mut self) {
        let tables = self.plan.last().clone();
        let count = self.places.len();
        let shared = RESTRICTED.into_iter().find(|table| {
            let held = self.places.iter().filter(|place| holds(&tables, &place.name, table)).count();
            (2..count).contains(&held)
        });
        let layout = self.sim.layout;
        let holds = |place: usize| shared.is_some_and(|table| holds(&tables, &layout.region_name_of(place), table));
        let holders: Vec<usize> = (0..count).filter(|&place| shared.is_none() || holds(place)).collect();
        let region = holders[self.sim.rng.below(holders.len() as u64) as usize];
        for other in (0..count).filter(|&other| other != region) {
            if self.sim.rng.chance(if holds(other) && !layout.are_neighbours(region, other) { 80.0 } else { 20.0 }) {
                self.sim.partition(region, other, ms(5000));
            }
        }
        self.sim.after(self.sim.rng.between(ms(50), ms(2000)), Event::Die { region });
        self.sim.after(self.sim.rng.between(ms(1), ms(4000)), Event::Leave { region });
    }

    pub(super) fn die(&mut self, region: usize) {
        self.sim.note(format_args!("{region} is lost for good"));
        self.crash(region, ms(0));
        self.places[region].machine.lost = true;
        self.report.lost += 1;
    }

    pub(super) fn leave(&mut self, region: usize) {
        self.plan.lose(&self.sim.rng, region);
        self.spread();
    }

    /// The region that is not part of the cluster any more.
    pub(super) fn left(&self) -> Option<usize> {
        self.plan.left.map(|(region, _)| region)
    }

    pub(super) fn is_of_lost(&self, dot: Dot) -> bool {
        self.left().is_some_and(|region| dot.replica.node() == node(region))
    }

    /// Leaves out those writes of the lost region, or parts of them, that no other region has.
    pub(super) fn leave_out_lost(&mut self, entries: &mut [Entry]) -> Remains {
        let Some(left) = self.left() else { return Remains::default() };
        let mut remains = Remains::default();
        remains.unsure.extend(RESTRICTED.iter().filter(|table| self.plan.reinitialized.contains(**table)));
        let journals: Vec<BTreeSet<(Dot, Vec<u8>)>> =
            self.living().map(|place| ops_of(&place.machine.entries().unwrap_or_default(), left)).collect();
        for entry in entries.iter_mut().filter(|entry| entry.dot.replica.node() == node(left)) {
            let dot = entry.dot;
            entry.ops.retain(|op| {
                let has = |journal: &BTreeSet<(Dot, Vec<u8>)>| journal.contains(&(dot, shown(op)));
                let Some(key) = op.key() else {
                    if !journals.iter().any(has) {
                        // The resets of a clear are told key by key, and left out for some regions.
                        remains.unsure.extend(RESTRICTED);
                    }
                    return true;
                };
                let Some(table) = RESTRICTED.into_iter().find(|table| tells(key, table)) else { return true };
                let kept = journals.iter().any(has);
                if !kept
                    && self
                        .places
                        .iter()
                        .any(|place| !place.machine.lost && (place.was_given(key) || place.took_over(dot)))
                {
                    remains.unsure.insert(table);
                }
                kept
            });
        }
        // Where the table is placed, such writes may have come as records from a region that lacks the table: their parts in journals are not asked for then.
        for entry in entries.iter().filter(|entry| entry.dot.replica.node() == node(left)) {
            if self.living().any(|place| place.took_over(entry.dot)) {
                let placed = |key: &&Bytes| RESTRICTED.iter().any(|table| tells(key, table));
                remains.keys.extend(entry.ops.iter().filter_map(Op::key).filter(placed).cloned());
            }
        }
        if self.forgetful {
            // A region that is taken off a table's list has committed writes before it heard of that. Its journal may have dropped them, because the lost
            // region had them.
            for entry in entries.iter() {
                let primary = &self.places[usize::from(entry.dot.replica.node().0) - 1];
                let elsewhere = |key: &&Bytes| !self.plan.last().may_hold(&primary.name, key);
                remains.keys.extend(entry.ops.iter().filter_map(Op::key).filter(elsewhere).cloned());
            }
        }
        let standing: BTreeSet<Dot> = entries.iter().map(|entry| entry.dot).collect();
        let of_lost =
            self.executed.iter().filter(|(dot, _)| dot.replica.node() == node(left) && !standing.contains(dot));
        // Some regions may have had a part of writes that came only as records.
        for (_, entry) in of_lost.filter(|(dot, _)| self.living().any(|place| place.took_over(**dot))) {
            remains.keys.extend(entry.ops.iter().filter_map(Op::key).cloned());
            remains.nothing |= entry.ops.iter().any(|op| matches!(op, Op::Clear { .. }));
        }
        remains
    }
}

fn ops_of(entries: &[Entry], region: usize) -> BTreeSet<(Dot, Vec<u8>)> {
    let of_region = entries.iter().filter(|entry| entry.dot.replica.node() == node(region));
    of_region.flat_map(|entry| entry.ops.iter().map(|op| (entry.dot, shown(op)))).collect()
}

fn shown(op: &Op) -> Vec<u8> {
    format!("{op:?}").into_bytes()
}
