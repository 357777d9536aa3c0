//! Formatting for the terminal, mostly from `lc-cli`.

pub(crate) mod contents;

pub(crate) use lc_cli::output::{names, progress, shown, text_table, utc};

/// The terminal, with this crate's errors.
pub(crate) mod terminal {
    use lc_cli::output::terminal;
    pub use lc_cli::output::terminal::{ask, bold, is_styled};

    use crate::Error;

    /// See [`terminal::print`].
    pub fn print(text: &str) -> Result<(), Error> {
        Ok(terminal::print(text)?)
    }
}
