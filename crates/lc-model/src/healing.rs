//! Progress: once the faults stop, or only one region stays lost, some region accepts writes again.
//!
//! This is one fair schedule, not a search: each round every message between healthy regions arrives, then a tick passes.

use crate::mistake::Mistake;
use crate::numbering::{EPOCHS, NONE, numbers};
use crate::rules::Rules;
use crate::world::World;

/// The region that stays lost for ever.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lost {
    Nobody,
    Dead(usize),
    /// It sends and does not hear.
    Deaf(usize),
}

/// Rounds within which some region has to accept writes.
const ROUNDS: usize = 24;

/// A loss after which no region accepts writes again, if there is one.
pub fn stuck<const N: usize>(rules: &Rules, w: &World<N>) -> Option<Lost> {
    let one = (0..N).flat_map(|region| [Lost::Dead(region), Lost::Deaf(region)]);
    std::iter::once(Lost::Nobody).chain(one).find(|lost| !recovers(rules, w, *lost))
}

fn recovers<const N: usize>(rules: &Rules, w: &World<N>, lost: Lost) -> bool {
    let is_healthy = |region: &usize| ![Lost::Dead(*region), Lost::Deaf(*region)].contains(&lost);
    let rules = Rules { epochs: EPOCHS, ..*rules };
    let mut schedule = Schedule { rules: &rules, w: w.clone(), healthy: (0..N).filter(is_healthy).collect(), lost };
    (0..ROUNDS).any(|_| schedule.round())
}

/// A world on its way to health.
struct Schedule<'a, const N: usize> {
    rules: &'a Rules,
    w: World<N>,
    healthy: Vec<usize>,
    lost: Lost,
}

impl<const N: usize> Schedule<'_, N> {
    /// Plays one round. Returns whether some region may accept writes.
    fn round(&mut self) -> bool {
        (self.w.left.unfences, self.w.left.abdications) = (9, 0);
        self.spread_news();
        self.spread_entries();
        // At the last epoch the model has no numbers left; that is its limit, not the rules'.
        let out_of_numbers = self.w.latest().epoch + 1 >= EPOCHS;
        if out_of_numbers || self.healthy.iter().any(|region| self.rules.may_execute(&self.w, *region).is_some()) {
            return true;
        }
        self.replace_home();
        self.w = self.rules.tick(&self.w, None).tidied();
        false
    }

    /// Takes a step if the rules allow it.
    fn go(&mut self, step: impl Fn(&Rules, &World<N>) -> Option<World<N>>) -> bool {
        let Some(next) = step(self.rules, &self.w) else { return false };
        self.w = next.tidied();
        true
    }

    /// Takes the step in each healthy region, one after the other. Returns whether any could.
    fn go_in_each(&mut self, step: impl Fn(&Rules, &World<N>, usize) -> Option<World<N>>) -> bool {
        let regions = self.healthy.clone();
        regions.into_iter().filter(|region| self.go(|rules, w| step(rules, w, *region))).count() > 0
    }

    fn spread_news(&mut self) {
        for region in self.healthy.clone() {
            while self.go(|rules, w| rules.learn(w, region)) {}
        }
        // The failed region takes no more steps; counting it as informed only frees space in the history.
        for region in (0..N).filter(|region| !self.healthy.contains(region)) {
            self.w.regions[region].seen = self.w.versions - 1;
        }
        self.w = self.w.clone().tidied();
    }

    /// Every healthy region gets all entries that one of them has, and answers the lease heartbeats of the others.
    fn spread_entries(&mut self) {
        let held = self.healthy.iter().fold(0, |set, region| set | self.w.regions[*region].rows);
        for region in self.healthy.clone() {
            while numbers(held).any(|number| self.go(|rules, w| rules.take(w, region, number))) {}
            self.go_in_each(|rules, w, from| rules.heartbeat(w, from, region));
            if let (Lost::Deaf(from), true) = (self.lost, self.rules.makes(Mistake::DeafAnswered)) {
                self.w.regions[region].promised[from] = self.rules.promise;
            }
        }
    }

    /// R4 with its majority, R5, and R8 for fences that led to nothing while the regions that may accept writes are back.
    fn replace_home(&mut self) {
        let (home, to) = (self.w.latest().home, self.w.latest().to);
        if self.is_lost(home) || self.is_lost(to) {
            // Twice, because some wait for the fence of a home that gives up.
            for region in self.healthy.clone().into_iter().chain(self.healthy.clone()) {
                self.go(|rules, w| rules.fence(w, region));
                self.go(|rules, w| rules.fence_arrives(w, region));
            }
        }
        while self.go_in_each(Rules::fence_arrives) {}
        if (0..N).any(|region| self.go(|rules, w| rules.promote(w, region))) || self.go(Rules::moved) {
            return;
        }
        for region in self.healthy.clone() {
            let waits = self.waits_for(region, home) || self.waits_for(region, to) || region == home as usize;
            if waits && !self.rules.makes(Mistake::NoUnfence) {
                self.go(|rules, w| rules.unfence(w, region));
                self.spread_news();
            }
        }
    }

    /// Whether a majority does not hear this home.
    fn is_lost(&self, home: u8) -> bool {
        self.healthy.iter().filter(|region| !self.hears(**region, home)).count() > N / 2
    }

    fn hears(&self, region: usize, home: u8) -> bool {
        home == NONE || region == home as usize || self.w.regions[region].promised[home as usize] > 0
    }

    /// Whether a region hears a home again that has not given up.
    fn waits_for(&self, region: usize, home: u8) -> bool {
        home != NONE && self.hears(region, home) && self.w.fences[home as usize] == NONE
    }
}
