//! The home region's writes and their replication: R1, R6 and R7.

use super::{Rules, only_if};
use crate::mistake::Mistake;
use crate::numbering::{EPOCHS, NONE, PER_EPOCH, bit, epoch_of, first_of, highest, numbers};
use crate::world::{Entry, Op, Region, World};

/// An epoch in which a region takes itself for home, and the number after which that epoch begins.
#[derive(Clone, Copy)]
pub struct Claim {
    pub epoch: u8,
    pub begin: u8,
}

impl Rules {
    /// R1 without the lease.
    pub fn claim<const N: usize>(&self, w: &World<N>, region: usize) -> Option<Claim> {
        let (mine, known) = (&w.regions[region], w.known(region));
        let handed_over = w.hand_over(known.epoch).filter(|number| mine.has(*number));
        let (epoch, begin) = match handed_over {
            Some(number) if known.to == region as u8 => (known.epoch + 1, number),
            None if known.home == region as u8 => (known.epoch, known.begin()),
            _ => return None,
        };
        let is_behind = epoch_of(mine.last()) > epoch && !self.makes(Mistake::BehindItsRows);
        (epoch <= EPOCHS && mine.has(begin) && !is_behind).then_some(Claim { epoch, begin })
    }

    /// R1 with the lease of R2.
    pub fn may_execute<const N: usize>(&self, w: &World<N>, region: usize) -> Option<Claim> {
        let claim = self.claim(w, region)?;
        let mine = &w.regions[region];
        only_if(mine.fenced < claim.epoch || self.makes(Mistake::OwnFenceIgnored))?;
        let takes = |epoch_min: u8| epoch_min <= claim.epoch || self.makes(Mistake::LeaseWithoutEpoch);
        let answers = mine.granted.iter().filter(|grant| grant.ticks > 0 && takes(grant.epoch_min)).count();
        only_if(self.manual || 1 + answers > N / 2)?;
        Some(claim)
    }

    /// The home commits a write whose id its chain does not hold, or the hand-over. An epoch's first entry opens it (R6).
    pub fn execute<const N: usize>(&self, w: &World<N>, home: usize, op: Op) -> Option<World<N>> {
        let Claim { epoch, begin } = self.may_execute(w, home)?;
        let (mine, known) = (&w.regions[home], w.known(home));
        if !mine.has(first_of(epoch)) {
            return Some(
                w.with(|next| self.create(next, home, first_of(epoch), Entry { op: Op::Opening, prev: begin })),
            );
        }
        let wanted = match op {
            // Request ids are alike, so the model uses them in order.
            Op::Write(id) => {
                w.left.writes > 0 && (id == 0 || w.entries.iter().any(|each| each.op == Op::Write(id - 1)))
            }
            _ => known.to != NONE && known.home == home as u8,
        };
        let number = mine.last() + 1;
        only_if(wanted && !self.is_marked(w, home, op) && number < first_of(epoch) + PER_EPOCH)?;
        Some(w.with(|next| {
            next.left.writes -= u8::from(matches!(op, Op::Write(_)));
            self.create(next, home, number, Entry { op, prev: mine.last() });
        }))
    }

    /// Whether the home finds this request, or its own hand-over, among the entries that it goes by.
    fn is_marked<const N: usize>(&self, w: &World<N>, home: usize, op: Op) -> bool {
        let mine = &w.regions[home];
        let searched = if self.makes(Mistake::StrandedMarksCount) { mine.held() } else { mine.rows };
        let knows = |number: u8| !self.makes(Mistake::MarksNotReplicated) || w.primary(number) == home as u8;
        numbers(searched).any(|number| w.entries[number as usize].op == op && knows(number))
    }

    fn create<const N: usize>(&self, next: &mut World<N>, home: usize, number: u8, entry: Entry) {
        let primary = &mut next.primaries[epoch_of(number) as usize - 1];
        let is_taken = next.entries[number as usize].op != Op::Nothing;
        if is_taken || (*primary != NONE && *primary != home as u8) {
            next.flaw = Some("two regions committed in one epoch");
            return;
        }
        *primary = home as u8;
        next.entries[number as usize] = entry;
        self.apply(next, home, number);
    }

    /// An entry reaches a region, at any time after it was committed and from any other region.
    pub fn take<const N: usize>(&self, w: &World<N>, region: usize, number: u8) -> Option<World<N>> {
        let (mine, known) = (&w.regions[region], w.known(region));
        let has_gap = w.entries[number as usize].prev > mine.last();
        only_if(number > mine.last() && !has_gap && !self.is_witness::<N>(region))?;
        // A fenced region takes nothing until the catalogue has ended that epoch, because the `last` that it reported must stay true.
        let awaited = if self.makes(Mistake::FencedTakesOlder) { epoch_of(number) } else { mine.fenced };
        let is_open = epoch_of(number) > mine.fenced || (awaited < known.epoch && known.counts(number));
        only_if(is_open || self.makes(Mistake::FencedTakesMore))?;
        Some(w.with(|next| self.apply(next, region, number)))
    }

    /// Rewinds to the entry before this one and applies it, unless something before it is missing then.
    fn apply<const N: usize>(&self, next: &mut World<N>, region: usize, number: u8) {
        let prev = next.entries[number as usize].prev;
        let mine = &mut next.regions[region];
        let tail = mine.rows & !(bit(prev) | (bit(prev) - 1));
        if !self.makes(Mistake::TailKept) {
            mine.rows &= !tail;
        }
        if !self.makes(Mistake::RewindWithoutCopy) {
            mine.stranded |= tail;
        }
        if mine.has(prev) {
            mine.rows |= bit(number);
        }
    }

    /// Writes that a client may have been told of, because enough regions have them or had them (R7).
    pub fn acknowledged<const N: usize>(&self, w: &World<N>) -> u16 {
        let counts_as_held = |region: &Region<N>, number: u8| {
            let held = region.held();
            held & bit(number) != 0 || (self.makes(Mistake::AcksOfOtherEpochs) && highest(held) >= number)
        };
        let copies = |number: u8| w.regions.iter().filter(|region| counts_as_held(region, number)).count();
        numbers(w.writes()).filter(|number| copies(*number) >= self.ack).fold(w.told, |set, number| set | bit(number))
    }
}
