//! The fate of a table's writes when its home region is lost.

use std::fmt;
use std::str::FromStr;

use crate::text::Words;
use crate::{Dial, Error};

/// The `failover` dial. As text: `manual`, `auto`, `auto(eu-north, us-east)`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Failover {
    /// The home keeps accepting writes during a network partition, and only an operator starts a failover.
    #[default]
    Manual,
    /// A home that reaches no majority of regions rejects writes and fails over to another region: the first of these that can, then any other.
    Auto(Vec<String>),
}

impl Failover {
    /// Whether another region takes the home's place by itself.
    pub fn is_auto(&self) -> bool {
        matches!(self, Failover::Auto(_))
    }

    /// The same after a region has left the cluster.
    #[must_use]
    pub fn without(&self, region: &str) -> Failover {
        match self {
            Failover::Manual => Failover::Manual,
            Failover::Auto(successors) => {
                Failover::Auto(successors.iter().filter(|name| *name != region).cloned().collect())
            }
        }
    }

    /// The regions that are to take the home's place before others, the first one first.
    pub fn successors(&self) -> &[String] {
        match self {
            Failover::Manual => &[],
            Failover::Auto(successors) => successors,
        }
    }
}

impl fmt::Display for Failover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failover::Manual => f.write_str("manual"),
            Failover::Auto(successors) if successors.is_empty() => f.write_str("auto"),
            Failover::Auto(successors) => write!(f, "auto({})", successors.join(", ")),
        }
    }
}

impl FromStr for Failover {
    type Err = Error;

    fn from_str(text: &str) -> Result<Failover, Error> {
        let words = Words::of(Dial::Failover, text)?;
        match (words.word.as_str(), words.argument) {
            ("manual", None) => Ok(Failover::Manual),
            ("auto", None) => Ok(Failover::Auto(Vec::new())),
            ("auto", Some(names)) => {
                let names: Vec<String> = names.split(',').map(|name| name.trim().to_owned()).collect();
                match names.iter().any(String::is_empty) {
                    true => Err(words.wrong("list the preferred failover regions, as in auto(eu-north, us-east)")),
                    false => Ok(Failover::Auto(names)),
                }
            }
            _ => Err(words.unknown(&["manual", "auto"])),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Failover;

    #[test]
    fn every_setting_is_read_as_it_is_printed() {
        let named = Failover::Auto(vec!["eu-north".to_owned(), "us-east".to_owned()]);
        for failover in [Failover::Manual, Failover::Auto(Vec::new()), named] {
            assert_eq!(failover.to_string().parse(), Ok(failover));
        }
        for (text, why) in [
            ("automatic", "unknown setting; did you mean auto? settings: manual, auto"),
            ("auto(eu-north,)", "list the preferred failover regions, as in auto(eu-north, us-east)"),
        ] {
            assert_eq!(text.parse::<Failover>().expect_err(text).to_string(), format!("failover={text}: {why}"));
        }
    }
}
