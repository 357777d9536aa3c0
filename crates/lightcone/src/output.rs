//! Formatting for the terminal.

pub(crate) mod names;
pub(crate) mod shown;
pub(crate) mod terminal;
pub(crate) mod text_table;
pub(crate) mod utc;
