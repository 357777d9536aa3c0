//! Where a write may be executed.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::text::{self, Words};
use crate::{Dial, Error, Home};

/// The `writers` dial. As text: `any`, `home(eu-west)`.
///
/// `consensus(eu-west)` is a home as well, together with [`crate::Policy::consensus`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Writers {
    /// In every region.
    #[default]
    Any,
    /// In the record's home region.
    Home(Home),
}

impl Writers {
    /// Parses the dial. The flag is true for `consensus` and `consensus(HOME)`.
    pub(crate) fn parse(text: &str) -> Result<(Writers, bool), Error> {
        let words = Words::of(Dial::Writers, text)?;
        let home = || words.argument.map_or(Ok(Home::Unsaid), |home| Home::parse(&words, home)).map(Writers::Home);
        match (words.word.as_str(), words.argument) {
            ("any", None) => Ok((Writers::Any, false)),
            ("home", _) => Ok((home()?, false)),
            ("consensus", _) => Ok((home()?, true)),
            _ => Err(words.unknown(&["any", "home(eu-west)", "consensus"])),
        }
    }

    /// The text that [`Writers::parse`] reads as these values.
    pub(crate) fn print(&self, consensus: bool) -> String {
        match self {
            Writers::Home(Home::Unsaid) if consensus => "consensus".to_owned(),
            Writers::Home(home) if consensus => format!("consensus({home})"),
            _ => self.to_string(),
        }
    }
}

impl fmt::Display for Writers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Writers::Any => f.write_str("any"),
            Writers::Home(Home::Unsaid) => f.write_str("home"),
            Writers::Home(home) => write!(f, "home({home})"),
        }
    }
}

impl FromStr for Writers {
    type Err = Error;

    fn from_str(text: &str) -> Result<Writers, Error> {
        Writers::parse(text).map(|(writers, _)| writers)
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
        for writers in homes.map(Writers::Home).into_iter().chain([Writers::Any]) {
            let consensus = writers != Writers::Any;
            assert_eq!(Writers::parse(&writers.print(consensus)), Ok((writers.clone(), consensus)));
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
