//! Replies that do not follow a write at once: to repeated requests, and to strong reads.

use super::{Rules, only_if};
use crate::mistake::Mistake;
use crate::numbering::{bit, epoch_of, numbers};
use crate::world::{Read, World};

impl Rules {
    /// A request comes again, and the home has its mark. A reply that waits for `ack` is counted by `acknowledged` anyway, so this step exists for mistakes
    /// only.
    pub fn retry_finds_mark<const N: usize>(&self, w: &World<N>, home: usize, number: u8) -> Option<World<N>> {
        let mine = &w.regions[home];
        let on_chain = self.makes(Mistake::RetryAnsweredAtOnce) && mine.has(number);
        let aside = self.makes(Mistake::StrandedMarksCount) && mine.stranded & bit(number) != 0;
        only_if((on_chain || aside) && w.writes() & !w.told & bit(number) != 0)?;
        only_if(self.may_execute(w, home)?.epoch > epoch_of(number))?;
        Some(w.with(|next| next.told |= bit(number)))
    }

    /// The first half of a strong read: the home notes its epoch and reads the rows.
    pub fn read_rows<const N: usize>(&self, w: &World<N>, region: usize) -> Option<World<N>> {
        let epoch = self.claim(w, region)?.epoch;
        only_if(!self.makes(Mistake::LeaseBeforeRows) || self.may_execute(w, region).is_some())?;
        let mut next = w.spent(|left| &mut left.reads)?;
        next.read = Read { region: region as u8, epoch, rows: w.regions[region].rows, due: self.acknowledged(w) };
        Some(next)
    }

    /// The second half: the lease still holds, in the epoch in which the rows were read, and what they show is held as `ack` asks.
    pub fn read_reply<const N: usize>(&self, w: &World<N>) -> Option<World<N>> {
        let read = w.read;
        only_if(read != Read::NONE)?;
        let home = read.region as usize;
        let is_unchecked = self.makes(Mistake::ReadWithoutLease) || self.makes(Mistake::LeaseBeforeRows);
        let is_same = |epoch: u8| epoch == read.epoch || self.makes(Mistake::ReadAcrossEpochs);
        only_if(is_unchecked || self.may_execute(w, home).is_some_and(|claim| is_same(claim.epoch)))?;
        let rows = if self.makes(Mistake::LeaseBeforeRows) { w.regions[home].rows } else { read.rows };
        let shown = rows & w.writes();
        only_if(shown & !self.acknowledged(w) == 0 || self.makes(Mistake::ReadNotHeld))?;
        let misses = numbers(read.due & !rows).any(|number| w.latest().counts(number));
        Some(w.with(|next| {
            next.read = Read::NONE;
            next.told |= shown;
            next.flaw = misses.then_some("a strong read misses an acknowledged write");
        }))
    }
}
