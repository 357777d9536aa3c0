//! Time, lease heartbeats and starts: R2 and R3.

use super::{Rules, only_if};
use crate::mistake::Mistake;
use crate::world::{Grant, World};

impl Rules {
    /// Time passes for all regions, except on one slow clock.
    pub fn tick<const N: usize>(&self, w: &World<N>, slow: Option<usize>) -> World<N> {
        w.with(|next| {
            for (_, region) in next.regions.iter_mut().enumerate().filter(|(index, _)| Some(*index) != slow) {
                region.promised = region.promised.map(|ticks| ticks.saturating_sub(1));
                region.granted = region.granted.map(|grant| match grant.ticks {
                    0 | 1 => Grant::default(),
                    ticks => Grant { ticks: ticks - 1, ..grant },
                });
            }
        })
    }

    pub fn slow_tick<const N: usize>(&self, w: &World<N>, slow: usize) -> Option<World<N>> {
        Some(self.tick(&w.spent(|left| &mut left.slow_ticks)?, Some(slow)))
    }

    /// A heartbeat and its answer. Their delays only shorten a lease that counts from the sending, so the model omits them; with `LeaseFromAnswer` the answer
    /// takes up to two ticks. Lease heartbeats of regions that are not home change nothing on this line.
    pub fn heartbeat<const N: usize>(&self, w: &World<N>, from: usize, to: usize) -> Option<World<N>> {
        let known = w.known(from);
        only_if(from != to && !self.manual && [known.home, known.to].contains(&(from as u8)))?;
        let ticks = if self.makes(Mistake::LeaseFromAnswer) { self.lease + 2 } else { self.lease };
        Some(w.with(|next| {
            next.regions[to].promised[from] = if self.makes(Mistake::NoMargin) { self.lease } else { self.promise };
            next.regions[from].granted[to] = Grant { ticks, epoch_min: w.regions[to].fenced + 1 };
        }))
    }

    /// A crash and the start after it. The region's copy of the catalogue may have gone back, too.
    pub fn restart<const N: usize>(&self, w: &World<N>, region: usize, seen: u8) -> Option<World<N>> {
        let mut next = w.spent(|left| &mut left.restarts)?;
        let mine = &mut next.regions[region];
        mine.seen = seen;
        mine.granted = [Grant::default(); N];
        mine.promised = [if self.makes(Mistake::PromiseForgotten) { 0 } else { self.promise }; N];
        mine.promised[region] = 0;
        if self.makes(Mistake::FenceForgotten) {
            mine.fenced = 0;
        }
        if self.makes(Mistake::RoundForgotten) {
            mine.round = 0;
        }
        Some(next)
    }
}
