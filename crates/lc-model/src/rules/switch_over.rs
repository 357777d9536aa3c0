//! A planned switch-over as the catalogue sees it: R9. The hand-over itself is an entry (R6).

use super::{Rules, only_if};
use crate::mistake::Mistake;
use crate::numbering::NONE;
use crate::world::World;

impl Rules {
    /// The catalogue records the next home, and discards its fences.
    pub fn moving<const N: usize>(&self, w: &World<N>, to: usize) -> Option<World<N>> {
        let (latest, name) = (w.latest(), to as u8);
        only_if(latest.to == NONE && latest.home != name && latest.epoch < self.epochs && !self.is_witness::<N>(to))?;
        w.spent(|left| &mut left.moves)?.changed(|catalogue| {
            catalogue.to = name;
            catalogue.round += u8::from(!self.makes(Mistake::MoveKeepsFences));
        })
    }

    /// The catalogue hears that the new home has opened its epoch.
    pub fn moved<const N: usize>(&self, w: &World<N>) -> Option<World<N>> {
        let old = w.latest();
        only_if(old.to != NONE && w.primaries[old.epoch as usize] == old.to)?;
        let end = w.hand_over(old.epoch)?;
        w.changed(|catalogue| {
            catalogue.ends[old.epoch as usize - 1] = end;
            (catalogue.epoch, catalogue.home, catalogue.to) = (old.epoch + 1, old.to, NONE);
        })
    }
}
