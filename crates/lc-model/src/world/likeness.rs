//! Worlds with the same future. One of them stands for all, or there would be too many to visit.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;

use super::{Catalogue, Grant, Proposal, Read, Region, World};
use crate::numbering::{EPOCHS, NONE};

impl<const N: usize> World<N> {
    /// Forgets what can no longer matter.
    pub fn tidied(mut self) -> Self {
        self.forget_old_versions();
        let latest = *self.latest();
        let history = self.history;
        let may_be_home = |region: usize, from: u8| {
            history[from as usize..].iter().any(|version| [version.home, version.to].contains(&(region as u8)))
        };
        for (index, region) in self.regions.iter_mut().enumerate() {
            if region.proposal.epoch < latest.epoch && region.fenced < latest.epoch {
                region.proposal = Proposal::NONE;
            }
            if region.fenced < history[0].epoch {
                region.round = 0;
            }
            if !may_be_home(index, region.seen) {
                region.granted = [Grant::default(); N];
            }
            // A region that never was home has no lease that a promise could protect.
            (0..N).filter(|home| !may_be_home(*home, 0)).for_each(|home| region.promised[home] = 0);
        }
        self
    }

    /// Drops the versions of the catalogue that no region can have any more.
    fn forget_old_versions(&mut self) {
        // A restart may bring back one change that all regions had seen.
        let kept = u8::from(self.left.restarts > 0);
        let oldest = self.regions.iter().map(|region| region.seen).min().unwrap_or(0).saturating_sub(kept);
        self.history.copy_within(oldest as usize.., 0);
        self.versions -= oldest;
        self.regions.iter_mut().for_each(|region| region.seen -= oldest);
        let latest = *self.latest();
        self.history[self.versions as usize..].fill(latest);
    }

    /// The same 64 bits for worlds that differ in the names of their regions only. Region 0 begins as home and keeps its name, and so does a witness, the
    /// last region.
    ///
    /// Two regions that look alike may stand either way. Then one world is visited twice, and none is missed.
    pub fn print(&self, has_witness: bool) -> u64 {
        let hasher = FixedState::default();
        let mut order: [usize; N] = std::array::from_fn(|index| index);
        order[1..N - usize::from(has_witness)].sort_by_cached_key(|region| hasher.hash_one(self.seen_from(*region)));
        hasher.hash_one(self.ordered(order))
    }

    /// All that tells a region from others, without the name of any other except region 0.
    fn seen_from(&self, region: usize) -> impl Hash + use<N> {
        let (mine, home, name) = (&self.regions[region], &self.regions[0], region as u8);
        let roles = self.history.map(|version| (version.home == name, version.to == name));
        let disk = (mine.rows, mine.stranded, mine.fenced, mine.round, mine.proposal, mine.seen, self.fences[region]);
        let promises = (mine.promised[0], mine.granted[0], home.promised[region], home.granted[region]);
        (disk, roles, self.primaries.map(|primary| primary == name), promises)
    }

    /// The same world with its regions renamed by their place in `order`.
    fn ordered(&self, order: [usize; N]) -> Self {
        let name = |old: u8| order.iter().position(|index| *index == old as usize).map_or(NONE, |place| place as u8);
        let regions = order.map(|index| self.regions[index]).map(|region| Region {
            promised: order.map(|index| region.promised[index]),
            granted: order.map(|index| region.granted[index]),
            ..region
        });
        let primaries: [u8; EPOCHS as usize] = self.primaries.map(name);
        let history =
            self.history.map(|version| Catalogue { home: name(version.home), to: name(version.to), ..version });
        let read = Read { region: name(self.read.region), ..self.read };
        World { primaries, regions, history, fences: order.map(|index| self.fences[index]), read, ..self.clone() }
    }
}

#[cfg(test)]
mod tests {
    use crate::world::{Budget, World};

    #[test]
    fn names_of_regions_that_are_alike_make_no_other_world() {
        let start = World::<3>::new(Budget::default());
        let promised_by = |region: usize| start.with(|next| next.regions[region].promised[0] = 2);
        assert_eq!(promised_by(1).print(false), promised_by(2).print(false));
        assert_ne!(promised_by(1).print(true), promised_by(2).print(true), "the last region is a witness");
        assert_ne!(promised_by(1).print(false), start.print(false));
    }
}
