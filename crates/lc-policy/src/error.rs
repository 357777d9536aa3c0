//! Errors in the text of a policy. A policy that can be read but not kept is a [`Refusal`](crate::Refusal).

use lc_core::Fault;

use crate::Dial;
use crate::preset::Preset;

/// A text that is no policy.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// No dial has this name.
    #[error("unknown dial '{name}'{}dials: {}", after(suggestion), Dial::names())]
    UnknownDial {
        /// As it was written, shortened.
        name: String,
        /// `; did you mean 'NAME'?`, or empty.
        suggestion: String,
    },
    /// The dial has no such setting.
    #[error("{dial}={text}: {why}")]
    WrongSetting {
        /// The dial with the wrong setting.
        dial: Dial,
        /// As it was written, shortened.
        text: String,
        /// The mistake, and a correct setting.
        why: String,
    },
    /// A dial that is named twice: either setting could be the intended one.
    #[error("{dial} is set twice")]
    Twice {
        /// The dial that is named twice.
        dial: Dial,
    },
    /// No preset has this name.
    #[error("unknown preset '{name}'{}presets: {}", after(suggestion), Preset::names())]
    UnknownPreset {
        /// As it was written, shortened.
        name: String,
        /// `; did you mean 'NAME'?`, or empty.
        suggestion: String,
    },
    /// The document cannot be read.
    #[error("policy, line {line}: {what}")]
    Document {
        /// From 1.
        line: usize,
        /// The mistake at that position.
        what: String,
    },
    /// The document is larger than any policy.
    #[error("the policy has {bytes} bytes; the limit is {bytes_max}")]
    TooLong {
        /// Its size.
        bytes: usize,
        /// The bound.
        bytes_max: usize,
    },
}

impl Error {
    /// The caller's remedy: write the policy differently.
    pub fn fault(&self) -> Fault {
        match self {
            Error::UnknownDial { .. }
            | Error::WrongSetting { .. }
            | Error::Twice { .. }
            | Error::UnknownPreset { .. }
            | Error::Document { .. }
            | Error::TooLong { .. } => Fault::Caller,
        }
    }
}

/// A question ends with its own mark; without one a sentence goes on after a semicolon.
pub(crate) fn after(suggestion: &str) -> String {
    if suggestion.is_empty() { "; ".to_owned() } else { format!("{suggestion} ") }
}
