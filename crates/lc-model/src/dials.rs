//! The size of a world, the dials of its table and the bounds of a search, as words of a command line: `regions=5 restarts=1`.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::explorer::{Bounds, Seen, explore};
use crate::mistake::Mistake;
use crate::numbering::EPOCHS;
use crate::protocol::Weakening;
use crate::rules::{Failover, Rules};
use crate::world::{Budget, World};

/// All that a command line may set. `HELP` describes them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Dials {
    regions: u64,
    ack: u64,
    ids: u64,
    epochs: u64,
    lease: u64,
    manual: u64,
    witness: u64,
    writes: u64,
    restarts: u64,
    slow: u64,
    moves: u64,
    unfences: u64,
    abdications: u64,
    reads: u64,
    heal: u64,
    states: u64,
    seconds: u64,
}

/// For `--help`.
pub const HELP: &str = "\
PARAMETERS of the failover model, as name=value, with their defaults:
  regions=3      3 or 5; region 0 begins as home
  ack=2          copies that a write needs, the home's included; 1 is `local`
  epochs=2       the epoch beyond which no take-over leads, up to 4
  manual=0       1: failover=manual, without leases and promises
  witness=0      1: the last region holds no table
  lease=1        ticks that a lease lasts; a promise lasts one more
  ids=1          different requests; more writes than ids are repeated requests
How often things may happen:
  writes=1  restarts=0  reads=0 (strong reads)  moves=0 (planned switch-overs)  unfences=0
  slow=0 (ticks that one clock misses)  abdications=0 (an operator makes a home fence)
The search:
  heal=0         1: try from every world whether some region writes again; 100: from one in 100
  states=60000000 seconds=60     stop after so many worlds, or so long";

impl Default for Dials {
    fn default() -> Self {
        Dials {
            regions: 3,
            ack: 2,
            ids: 1,
            epochs: 2,
            lease: 1,
            manual: 0,
            witness: 0,
            writes: 1,
            restarts: 0,
            slow: 0,
            moves: 0,
            unfences: 0,
            abdications: 0,
            reads: 0,
            heal: 0,
            states: 60_000_000,
            seconds: 60,
        }
    }
}

impl Dials {
    /// These dials after those that the words turn; of two words for one dial the later counts.
    pub fn turned<'a>(mut self, words: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        for word in words {
            let (name, value) = word.split_once('=').ok_or_else(|| format!("{word} is not of the form name=value"))?;
            let (dial, allowed) =
                self.dial(name).ok_or_else(|| format!("there is no dial {name}; --help lists them"))?;
            let number = value.parse().ok().filter(|number| allowed.contains(number));
            *dial = number
                .ok_or_else(|| format!("{name} is from {} to {}, not {value}", allowed.start(), allowed.end()))?;
        }
        if self.regions == 4 {
            return Err("regions is 3 or 5, not 4".to_owned());
        }
        if self.ack > self.regions - self.witness {
            return Err(format!("ack={} asks for more copies than there are regions that hold the table", self.ack));
        }
        Ok(self)
    }

    fn dial(&mut self, name: &str) -> Option<(&mut u64, RangeInclusive<u64>)> {
        let few = 0..=9;
        Some(match name {
            "regions" => (&mut self.regions, 3..=5),
            "ack" => (&mut self.ack, 1..=5),
            "ids" => (&mut self.ids, 1..=9),
            "epochs" => (&mut self.epochs, 1..=u64::from(EPOCHS)),
            "lease" => (&mut self.lease, 1..=9),
            "manual" => (&mut self.manual, 0..=1),
            "witness" => (&mut self.witness, 0..=1),
            "writes" => (&mut self.writes, few),
            "restarts" => (&mut self.restarts, few),
            "slow" => (&mut self.slow, few),
            "moves" => (&mut self.moves, few),
            "unfences" => (&mut self.unfences, few),
            "abdications" => (&mut self.abdications, few),
            "reads" => (&mut self.reads, few),
            "heal" => (&mut self.heal, 0..=u64::MAX),
            "states" => (&mut self.states, 1..=u64::from(u32::MAX)),
            "seconds" => (&mut self.seconds, 1..=u64::from(u32::MAX)),
            _ => return None,
        })
    }

    /// Searches this world for a broken promise, under rules with or without a mistake.
    pub fn explore(&self, mistake: Option<Mistake>) -> Seen {
        let bounds = Bounds { worlds: self.states as usize, time: Duration::from_secs(self.seconds), heal: self.heal };
        match self.regions {
            5 => explore(&Failover(self.rules(mistake)), &World::<5>::new(self.budget()), bounds),
            _ => explore(&Failover(self.rules(mistake)), &World::<3>::new(self.budget()), bounds),
        }
    }

    pub fn rules(&self, mistake: Option<Mistake>) -> Rules {
        Rules {
            ack: self.ack as usize,
            ids: self.ids as u8,
            lease: self.lease as u8,
            promise: self.lease as u8 + 1,
            epochs: self.epochs as u8,
            manual: self.manual == 1,
            witness: self.witness == 1,
            mistake,
        }
    }

    fn budget(&self) -> Budget {
        Budget {
            writes: self.writes as u8,
            restarts: self.restarts as u8,
            slow_ticks: self.slow as u8,
            moves: self.moves as u8,
            unfences: self.unfences as u8,
            abdications: self.abdications as u8,
            reads: self.reads as u8,
        }
    }
}

impl Weakening for Mistake {
    fn parameters(self) -> &'static str {
        self.world()
    }

    fn is_harmless(self) -> bool {
        Mistake::is_harmless(self)
    }

    fn explore(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
        Ok(Dials::default().turned(words.iter().copied())?.explore(mistake))
    }
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::{Dials, HELP};
    use crate::mistake::Mistake;
    use crate::protocol::Weakening;

    fn turned(words: &str) -> Result<Dials, String> {
        Dials::default().turned(words.split_whitespace())
    }

    #[test]
    fn the_later_of_two_words_counts() {
        assert_eq!(turned("regions=5 writes=2 regions=3"), turned("writes=2"));
    }

    #[test]
    fn a_world_that_the_model_has_no_capacity_for_is_refused() {
        for words in
            ["epochs=5", "regions=4", "regions=7", "ack=4", "ack=3 witness=1", "writes=-1", "writes", "wrote=1"]
        {
            assert!(turned(words).is_err(), "{words}");
        }
    }

    #[test]
    fn the_help_tells_what_dials_are_unless_told() {
        let has_number = |word: &&str| word.split_once('=').is_some_and(|(_, value)| value.parse::<u64>().is_ok());
        let words: Vec<&str> = HELP.split_whitespace().filter(has_number).collect();
        assert_eq!(words.len(), 17, "one for each dial");
        assert_eq!(Dials::default().turned(words), Ok(Dials::default()));
    }

    #[test]
    fn every_mistake_has_a_world_and_a_description() {
        for mistake in Mistake::value_variants() {
            assert!(turned(mistake.world()).is_ok(), "{mistake:?}");
            assert!(!mistake.says().is_empty(), "{mistake:?}");
        }
    }
}
