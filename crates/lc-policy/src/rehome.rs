//! The `rehome` dial: whether a table's home follows its writes. `rehome/trend.rs` determines when it moves.

pub(crate) mod trend;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::text::Words;
use crate::{Dial, Error};

/// The `rehome` dial. As text: `manual`, `auto`, `auto(20m)`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Rehome {
    /// Only an operator or a failover moves the home.
    #[default]
    Manual,
    /// The home moves to a region that has had most writes for this many seconds.
    Auto(u32),
}

impl Rehome {
    /// How long another region must have had most writes; `None` for `manual`.
    pub fn window(self) -> Option<Duration> {
        match self {
            Rehome::Manual => None,
            Rehome::Auto(seconds) => Some(Duration::from_secs(seconds.into())),
        }
    }
}

impl fmt::Display for Rehome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Rehome::Manual => f.write_str("manual"),
            Rehome::Auto(DEFAULT_S) => f.write_str("auto"),
            Rehome::Auto(seconds) => {
                let (unit, size) =
                    UNITS.into_iter().find(|(_, size)| seconds.is_multiple_of(*size)).unwrap_or(('s', 1));
                write!(f, "auto({}{unit})", seconds / size)
            }
        }
    }
}

impl FromStr for Rehome {
    type Err = Error;

    fn from_str(text: &str) -> Result<Rehome, Error> {
        let words = Words::of(Dial::Rehome, text)?;
        match (words.word.as_str(), words.argument) {
            ("manual", None) => Ok(Rehome::Manual),
            ("auto", None) => Ok(Rehome::Auto(DEFAULT_S)),
            ("auto", Some(time)) => {
                let seconds = |(unit, size)| time.trim().strip_suffix(unit)?.parse::<u32>().ok()?.checked_mul(size);
                let seconds = UNITS.into_iter().find_map(seconds).filter(|seconds| RANGE_S.contains(seconds));
                seconds.map(Rehome::Auto).ok_or_else(|| words.wrong("give a time from 5s to 24h, as in auto(20m)"))
            }
            _ => Err(words.unknown(&["manual", "auto", "auto(20m)"])),
        }
    }
}

const DEFAULT_S: u32 = 300;
const RANGE_S: std::ops::RangeInclusive<u32> = 5..=86_400;
const UNITS: [(char, u32); 3] = [('h', 3600), ('m', 60), ('s', 1)];

#[cfg(test)]
mod tests {
    use super::Rehome;
    use crate::{Policy, PolicyChange};

    #[test]
    fn every_setting_is_read_as_it_is_printed_and_times_have_limits() {
        for text in ["manual", "auto", "auto(5s)", "auto(90s)", "auto(20m)", "auto(24h)"] {
            assert_eq!(text.parse::<Rehome>().expect(text).to_string(), text);
        }
        for text in ["auto(4s)", "auto(25h)", "auto(10)", "auto(500ms)", "auto(9999999999h)", "auto()", "on"] {
            assert!(text.parse::<Rehome>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_move_keeps_the_dial_and_other_kinds_of_home_end_it() {
        let auto = Policy::from_words([("writers", "home(oslo)"), ("rehome", "auto")]).expect("valid");
        let after = |writers| PolicyChange::from_words([("writers", writers)]).expect("valid").apply(&auto);
        assert!(after("home(rome)").to_toml().contains("rehome = \"auto\""));
        assert!(["any", "home(hash)"].into_iter().all(|writers| !after(writers).to_toml().contains("rehome")));
    }
}
