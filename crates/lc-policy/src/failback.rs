//! The `failback` dial: whether a table returns to its home after a failover.

use std::fmt;
use std::str::FromStr;

use crate::text::Words;
use crate::{Dial, Error};

/// The `failback` dial. As text: `manual`, `auto`. A node that handed a table over in an orderly stop takes it back with either setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Failback {
    /// The temporary primary keeps the table until an operator moves it.
    #[default]
    Manual,
    /// The table returns once the original primary has caught up and has been healthy for a while.
    Auto,
}

impl fmt::Display for Failback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Failback::Manual => "manual",
            Failback::Auto => "auto",
        })
    }
}

impl FromStr for Failback {
    type Err = Error;

    fn from_str(text: &str) -> Result<Failback, Error> {
        let words = Words::of(Dial::Failback, text)?;
        match (words.word.as_str(), words.argument) {
            ("manual", None) => Ok(Failback::Manual),
            ("auto", None) => Ok(Failback::Auto),
            _ => Err(words.unknown(&["manual", "auto"])),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Failback;
    use crate::{Policy, PolicyChange};

    #[test]
    fn every_setting_is_read_as_it_is_printed() {
        for failback in [Failback::Manual, Failback::Auto] {
            assert_eq!(failback.to_string().parse(), Ok(failback));
        }
        assert!("auto(5s)".parse::<Failback>().is_err());
    }

    #[test]
    fn the_default_is_left_out_for_earlier_releases_and_returns_when_the_home_is_removed() {
        let auto = Policy::from_words([("writers", "home(oslo)"), ("failback", "auto")]).expect("valid");
        assert!(auto.to_toml().contains("failback = \"auto\""));
        let any = PolicyChange::from_words([("writers", "any")]).expect("valid").apply(&auto);
        assert!(!any.to_toml().contains("failback"));
    }
}
