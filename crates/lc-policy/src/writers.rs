//! Where a write may be decided.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::text::{self, Words};
use crate::{Dial, Error, Home};

/// The `writers` dial. As text: `any`, `home(eu-west)`, `consensus`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Writers {
    /// In every region.
    #[default]
    Any,
    /// In the record's home region.
    Home(Home),
    /// By a majority of regions.
    Consensus,
}

impl fmt::Display for Writers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Writers::Any => f.write_str("any"),
            Writers::Home(Home::Unsaid) => f.write_str("home"),
            Writers::Home(home) => write!(f, "home({home})"),
            Writers::Consensus => f.write_str("consensus"),
        }
    }
}

impl FromStr for Writers {
    type Err = Error;

    fn from_str(text: &str) -> Result<Writers, Error> {
        let words = Words::of(Dial::Writers, text)?;
        match (words.word.as_str(), words.argument) {
            ("any", None) => Ok(Writers::Any),
            ("home", None) => Ok(Writers::Home(Home::Unsaid)),
            ("home", Some(home)) => Home::parse(&words, home).map(Writers::Home),
            ("consensus", None) => Ok(Writers::Consensus),
            _ => Err(words.unknown(&["any", "home(eu-west)", "consensus"])),
        }
    }
}

impl Serialize for Writers {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Writers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Writers, D::Error> {
        text::deserialize(deserializer)
    }
}

#[cfg(test)]
mod tests {
    use super::Writers;
    use crate::Home;

    #[test]
    fn every_setting_is_read_as_it_is_printed() {
        let names = || vec!["eu-west".to_owned(), "us-east".to_owned()];
        let homes = [
            Home::Unsaid,
            Home::Region("oslo".to_owned()),
            Home::Segment(2),
            Home::Hash(Vec::new()),
            Home::Hash(names()),
        ];
        for writers in homes.map(Writers::Home).into_iter().chain([Writers::Any, Writers::Consensus]) {
            assert_eq!(writers.to_string().parse(), Ok(writers));
        }
    }

    #[test]
    fn a_wrong_setting_is_told_what_would_be_right() {
        for (text, why) in [
            ("consenus", "unknown setting; did you mean consensus? settings: any, home(eu-west), consensus"),
            ("everyone", "unknown setting; settings: any, home(eu-west), consensus"),
            ("home()", "write home(eu-west), home(segment(2)) or home(hash)"),
            ("home(segment(0))", "key segments are numbered from 1, as in home(segment(2)) for users:eu-west:42"),
            ("home(segment)", "specify the key segment that names the region, as in home(segment(2))"),
        ] {
            let error = text.parse::<Writers>().expect_err(text).to_string();
            assert_eq!(error, format!("writers={text}: {why}"));
        }
    }
}
