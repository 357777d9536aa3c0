//! Errors in a plan, each with the line that has to be changed.

use lc_core::Fault;

/// A plan that cannot be reckoned with, or a region that nobody knows.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// A line of the plan is wrong, or contradicts another one.
    #[error("line {line}: {what}")]
    Line {
        /// From 1.
        line: usize,
        /// The mistake, and a correct line.
        what: String,
    },
    /// The plan lacks something that no single line could repair.
    #[error("{0}")]
    Whole(String),
    /// No known region has this name.
    #[error("no region '{name}'{suggestion}\nregions: {names}")]
    UnknownRegion {
        /// As it was written.
        name: String,
        /// `; did you mean 'NAME'?`, or empty.
        suggestion: String,
        /// All names, between commas.
        names: String,
    },
    /// Nobody measured the round trip between two known places.
    #[error("no round trip was measured between {from} and {to}: choose another region")]
    Unmeasured {
        /// A place.
        from: String,
        /// The other one.
        to: String,
    },
}

impl Error {
    /// An error about a line.
    pub(crate) fn at(line: usize, what: impl Into<String>) -> Error {
        Error::Line { line, what: what.into() }
    }

    /// The caller's remedy: write the plan differently.
    pub fn fault(&self) -> Fault {
        match self {
            Error::Line { .. } | Error::Whole(_) | Error::UnknownRegion { .. } | Error::Unmeasured { .. } => {
                Fault::Caller
            }
        }
    }
}
