//! How a lost home is replaced: R4, R5 and R8.

use super::{Rules, only_if};
use crate::mistake::Mistake;
use crate::numbering::{NONE, numbers};
use crate::world::{Proposal, World};

impl Rules {
    /// R4 and R9. A region fences once its own promise has run out. The rule asks for a majority's, so the model allows more than the rule does.
    pub fn fence<const N: usize>(&self, w: &World<N>, region: usize) -> Option<World<N>> {
        let (mine, known, name) = (&w.regions[region], w.known(region), region as u8);
        let moving = known.to != NONE;
        let epoch = known.epoch + u8::from(moving && !self.makes(Mistake::MoveFencesOneEpoch));
        let has_fenced = |home: u8| w.fences[home as usize] != NONE && !self.makes(Mistake::MoveWaitsForBoth);
        let free_of = |home: u8| self.manual || home == name || mine.promised[home as usize] == 0 || has_fenced(home);
        let free = free_of(known.home) && (!moving || free_of(known.to) || self.makes(Mistake::MoveWaitsForOne));
        // A home fences its own line only if it waits for the other one in vain, or if an operator asks.
        let handed_over = w.hand_over(known.epoch).is_some_and(|number| mine.has(number));
        let gives_up = moving && handed_over == (known.home == name);
        let asked = u8::from([known.home, known.to].contains(&name) && !gives_up);
        only_if(mine.fenced < epoch && epoch <= self.epochs && free && asked <= w.left.abdications)?;
        let proposal = self.proposal(w, region);
        Some(w.with(|next| {
            next.left.abdications -= asked;
            let mine = &mut next.regions[region];
            (mine.fenced, mine.round, mine.proposal) = (epoch, known.round, proposal);
        }))
    }

    /// The fence as the region proposes it to the catalogue.
    pub(super) fn proposal<const N: usize>(&self, w: &World<N>, region: usize) -> Proposal {
        let known = w.known(region);
        let counts = |number: &u8| known.counts(*number) || self.makes(Mistake::TailReported);
        let last = numbers(w.regions[region].rows).filter(counts).max().unwrap_or(0);
        Proposal { epoch: known.epoch, round: known.round, last }
    }

    /// The catalogue takes a fence of the current epoch and round only.
    pub fn fence_arrives<const N: usize>(&self, w: &World<N>, region: usize) -> Option<World<N>> {
        let (proposal, latest) = (w.regions[region].proposal, w.latest());
        let any_round = self.makes(Mistake::FencesNotCounted) || self.makes(Mistake::UnfenceOvertakes);
        only_if(proposal.epoch == latest.epoch && (any_round || proposal.round == latest.round))?;
        only_if(w.fences[region] != proposal.last)?;
        Some(w.with(|next| next.fences[region] = proposal.last))
    }

    /// R8. The region itself reopens when it learns of the change.
    pub fn unfence<const N: usize>(&self, w: &World<N>, region: usize) -> Option<World<N>> {
        let (known, latest) = (w.known(region), w.latest());
        let early = self.makes(Mistake::UnfenceOvertakes) || self.makes(Mistake::UnfenceEarly);
        let current = (known.epoch, known.round) == (latest.epoch, latest.round) || self.makes(Mistake::UnfenceLate);
        only_if(w.regions[region].fenced >= known.epoch && current && (w.fences[region] != NONE || early))?;
        let mut next = w.spent(|left| &mut left.unfences)?;
        if self.makes(Mistake::ReopensAtOnce) {
            next.regions[region].fenced = known.epoch - 1;
            return Some(next);
        }
        next.changed(|catalogue| catalogue.round += 1)
    }

    /// R5 and R9.
    pub fn promote<const N: usize>(&self, w: &World<N>, home: usize) -> Option<World<N>> {
        let (old, last) = (w.latest(), w.fences[home]);
        let fenced = (0..N).filter(|region| w.fences[*region] != NONE);
        let holding: Vec<usize> = fenced.clone().filter(|region| !self.is_witness::<N>(*region)).collect();
        let holders = N - usize::from(self.witness);
        let accepts_loss = self.ack == 1 || self.makes(Mistake::MajorityIsEnough);
        let enough = fenced.count() > N / 2 && (accepts_loss || holding.len() > holders - self.ack);
        let is_best = holding.iter().all(|region| w.fences[*region] <= last) || self.makes(Mistake::AnySuccessor);
        let epoch = old.epoch + 1 + u8::from(old.to != NONE && !self.makes(Mistake::MoveSkipsNoEpoch));
        only_if(enough && holding.contains(&home) && is_best && epoch <= self.epochs)?;
        w.changed(|catalogue| {
            if !self.makes(Mistake::EndsNotLowered) {
                // Ends that are not known yet stay so.
                catalogue.ends.iter_mut().filter(|end| **end != NONE).for_each(|end| *end = last.min(*end));
            }
            catalogue.ends[old.epoch as usize - 1..epoch as usize - 1].fill(last);
            (catalogue.epoch, catalogue.home, catalogue.to) = (epoch, home as u8, NONE);
        })
    }

    /// The next change reaches a region's copy of the catalogue.
    pub fn learn<const N: usize>(&self, w: &World<N>, region: usize) -> Option<World<N>> {
        only_if(w.regions[region].seen + 1 < w.versions)?;
        let mut next = w.with(|next| next.regions[region].seen += 1);
        let (now, mine) = (*next.known(region), next.regions[region]);
        if mine.fenced >= now.epoch && mine.round < now.round {
            next.regions[region].fenced = now.epoch - 1;
        } else if mine.fenced >= now.epoch && mine.proposal.epoch < now.epoch {
            // The region fenced during a planned switch-over, and `to` has begun since: the fence goes on, now for that epoch.
            next.regions[region].proposal = self.proposal(&next, region);
        }
        Some(next)
    }
}
