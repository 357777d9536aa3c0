//! The interface between the command line and a protocol's model.

use std::fmt::Debug;
use std::hash::{BuildHasher, Hash};
use std::time::Duration;

use clap::ValueEnum;
use foldhash::quality::FixedState;

use crate::explorer::{Bounds, Seen};

/// The ways to omit or weaken a rule of one protocol.
pub trait Weakening: ValueEnum + Copy + Debug {
    /// The parameters of the smallest model in which this mistake shows.
    fn parameters(self) -> &'static str;

    /// Searches the protocol's model, with or without a mistake. Of two words for one parameter, the later counts.
    fn explore(words: &[&str], mistake: Option<Self>) -> Result<Seen, String>;

    /// True if the other rules keep the invariants without this rule.
    fn is_harmless(self) -> bool {
        false
    }

    /// The description of the mistake.
    fn says(self) -> String {
        let value = self.to_possible_value().expect("no mistake is hidden from the command line");
        value.get_help().map(ToString::to_string).unwrap_or_default()
    }
}

/// `name=value` words of a command line.
pub struct Parameters<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Parameters<'a> {
    pub fn parse(words: &[&'a str]) -> Result<Self, String> {
        let pair = |word: &&'a str| word.split_once('=').ok_or_else(|| format!("{word} is not of the form name=value"));
        words.iter().map(pair).collect::<Result<_, _>>().map(Parameters)
    }

    /// Removes a parameter, and returns its last value.
    pub fn text(&mut self, name: &str) -> Option<&'a str> {
        self.0.extract_if(.., |(given, _)| *given == name).last().map(|(_, value)| value)
    }

    pub fn number<T: std::str::FromStr>(&mut self, name: &str, default: T) -> Result<T, String> {
        let parse = |value: &str| value.parse().map_err(|_| format!("{name} needs a small number, not {value}"));
        self.text(name).map_or(Ok(default), parse)
    }

    /// The limits of the search. Fails if a parameter is left that the model has not asked for.
    pub fn into_bounds(mut self) -> Result<Bounds, String> {
        let (worlds, seconds) = (self.number("states", 60_000_000)?, self.number("seconds", 60)?);
        match self.0.first() {
            Some((name, _)) => Err(format!("there is no parameter {name}; --help lists them")),
            None => Ok(Bounds { worlds, time: Duration::from_secs(seconds), heal: 1 }),
        }
    }
}

pub fn print_of(state: &impl Hash) -> u64 {
    FixedState::default().hash_one(state)
}
