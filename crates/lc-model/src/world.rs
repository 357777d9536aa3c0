//! One state of the small world: what each region has on disk and in memory, the catalogue, and its late copies.
//!
//! Never: what may happen next (rules.rs), what must hold (promises.rs).

mod likeness;

use crate::numbering::{ENTRIES, EPOCHS, NONE, PER_EPOCH, bit, epoch_of, first_of, highest};

/// One more than the number of catalogue changes by which a region can be behind.
pub const VERSIONS: usize = 4;

/// The content of an entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub enum Op {
    /// Nothing was committed under this number.
    #[default]
    Nothing,
    /// The first entry of an epoch, which changes no row.
    Opening,
    /// The last entry of a home that gives its line to another region.
    HandOver,
    /// The write of the request with this id.
    Write(u8),
}

/// An entry and the number of the one before it, which may lie in an earlier epoch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct Entry {
    pub op: Op,
    pub prev: u8,
}

/// The part of the catalogue that belongs to the line.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Catalogue {
    pub epoch: u8,
    pub home: u8,
    /// The region that a planned switch-over leads to, or `NONE`.
    pub to: u8,
    /// For each epoch, the last number that counts.
    pub ends: [u8; EPOCHS as usize],
    /// Fences of an earlier round are discarded. A planned switch-over begins a new one, and so does every unfence.
    pub round: u8,
}

impl Catalogue {
    /// The number after which the current epoch begins.
    pub fn begin(&self) -> u8 {
        if self.epoch == 1 { 0 } else { self.ends[self.epoch as usize - 2] }
    }

    /// Whether no later epoch has cut this number off (R6).
    pub fn counts(&self, number: u8) -> bool {
        number <= self.ends[epoch_of(number) as usize - 1]
    }
}

/// A fence on its way to the catalogue. It may arrive late, twice, or never.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Proposal {
    pub epoch: u8,
    pub round: u8,
    /// The last number that the region has.
    pub last: u8,
}

impl Proposal {
    pub const NONE: Proposal = Proposal { epoch: 0, round: 0, last: NONE };
}

/// Another region's answer to a heartbeat, as the home remembers it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct Grant {
    /// Ticks for which the answer still counts.
    pub ticks: u8,
    /// The lowest epoch that the answering region still takes.
    pub epoch_min: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Region<const N: usize> {
    /// On disk: the entries that stand in the rows.
    pub rows: u16,
    /// On disk: the entries that a rewind has set aside.
    pub stranded: u16,
    /// On disk: the highest epoch that the region has fenced.
    pub fenced: u8,
    /// On disk: the round of that fence.
    pub round: u8,
    pub proposal: Proposal,
    /// The version of the catalogue that the region has.
    pub seen: u8,
    /// In memory: ticks until the region may help to depose each other one.
    pub promised: [u8; N],
    /// In memory: each region's last answer.
    pub granted: [Grant; N],
}

impl<const N: usize> Region<N> {
    pub fn has(&self, number: u8) -> bool {
        self.rows & bit(number) != 0
    }

    pub fn last(&self) -> u8 {
        highest(self.rows)
    }

    /// All entries that are on the region's disk, in its rows or aside.
    pub fn held(&self) -> u16 {
        self.rows | self.stranded
    }
}

/// A strong read under way: its rows are read, and the lease is not checked yet.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Read {
    pub region: u8,
    pub epoch: u8,
    pub rows: u16,
    /// The writes that were acknowledged when the read began.
    pub due: u16,
}

impl Read {
    pub const NONE: Read = Read { region: NONE, epoch: 0, rows: 0, due: 0 };
}

/// How often things may still happen. This keeps the world finite.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct Budget {
    pub writes: u8,
    pub restarts: u8,
    /// Ticks that one region's clock misses.
    pub slow_ticks: u8,
    /// Planned switch-overs.
    pub moves: u8,
    pub unfences: u8,
    /// Fences that an operator asks a home for.
    pub abdications: u8,
    /// Strong reads.
    pub reads: u8,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct World<const N: usize> {
    pub entries: [Entry; ENTRIES as usize],
    /// The region that committed in each epoch.
    pub primaries: [u8; EPOCHS as usize],
    pub regions: [Region<N>; N],
    /// The versions of the catalogue that some region may still have, oldest first. Places after the latest one repeat it.
    pub history: [Catalogue; VERSIONS],
    pub versions: u8,
    /// For each region, the `last` of the fence that the catalogue has now, or `NONE`. No rule asks which other regions learned of it.
    pub fences: [u8; N],
    pub read: Read,
    /// Writes that a client was told of by another way than the count of `ack`.
    pub told: u16,
    pub left: Budget,
    /// Set by a step that breaks a promise by itself.
    pub flaw: Option<&'static str>,
}

impl<const N: usize> World<N> {
    /// The beginning: region 0 is home of epoch 1, and every region has its opening entry.
    pub fn new(left: Budget) -> Self {
        let region = Region {
            rows: bit(0),
            stranded: 0,
            fenced: 0,
            round: 0,
            proposal: Proposal::NONE,
            seen: 0,
            promised: [0; N],
            granted: [Grant::default(); N],
        };
        let first = Catalogue { epoch: 1, home: 0, to: NONE, ends: [NONE; EPOCHS as usize], round: 0 };
        let mut new = World {
            entries: [Entry::default(); ENTRIES as usize],
            primaries: [NONE; EPOCHS as usize],
            regions: [region; N],
            history: [first; VERSIONS],
            versions: 1,
            fences: [NONE; N],
            read: Read::NONE,
            told: 0,
            left,
            flaw: None,
        };
        new.entries[0] = Entry { op: Op::Opening, prev: NONE };
        new.primaries[0] = 0;
        new
    }

    /// The latest committed catalogue.
    pub fn latest(&self) -> &Catalogue {
        &self.history[self.versions as usize - 1]
    }

    /// The catalogue as a region knows it.
    pub fn known(&self, region: usize) -> &Catalogue {
        &self.history[self.regions[region].seen as usize]
    }

    /// The region that committed this number.
    pub fn primary(&self, number: u8) -> u8 {
        self.primaries[epoch_of(number) as usize - 1]
    }

    /// An entry and all those before it, as their `prev` names them.
    pub fn chain(&self, end: u8) -> u16 {
        let entry_before = |number: &u8| Some(self.entries[*number as usize].prev).filter(|prev| *prev != NONE);
        std::iter::successors(Some(end), entry_before).fold(0, |set, number| set | bit(number))
    }

    /// All numbers that were given to an entry.
    pub fn executed(&self) -> u16 {
        self.saying(|op| op != Op::Nothing)
    }

    pub fn writes(&self) -> u16 {
        self.saying(|op| matches!(op, Op::Write(_)))
    }

    fn saying(&self, wanted: impl Fn(Op) -> bool) -> u16 {
        (0..ENTRIES).filter(|number| wanted(self.entries[*number as usize].op)).map(bit).sum()
    }

    /// The entry by which the home of an epoch gave its line away.
    pub fn hand_over(&self, epoch: u8) -> Option<u8> {
        let mut numbers = first_of(epoch)..first_of(epoch) + PER_EPOCH;
        numbers.find(|number| self.entries[*number as usize].op == Op::HandOver)
    }

    /// The same world after an edit.
    pub fn with(&self, edit: impl FnOnce(&mut Self)) -> Self {
        let mut next = self.clone();
        edit(&mut next);
        next
    }

    /// The same world with one thing less to come, if there is one left.
    pub fn spent(&self, thing: impl FnOnce(&mut Budget) -> &mut u8) -> Option<Self> {
        let mut next = self.clone();
        let left = thing(&mut next.left);
        *left = left.checked_sub(1)?;
        Some(next)
    }

    /// The catalogue commits a change, and no region knows of it yet. A new epoch or round discards all fences. `None` if a region would be too far behind
    /// for the model.
    pub fn changed(&self, edit: impl FnOnce(&mut Catalogue)) -> Option<Self> {
        let (mut next, mut new) = (self.clone(), *self.latest());
        edit(&mut new);
        *next.history.get_mut(self.versions as usize)? = new;
        next.versions += 1;
        if (new.epoch, new.round) != (self.latest().epoch, self.latest().round) {
            next.fences = [NONE; N];
        }
        Some(next)
    }
}
