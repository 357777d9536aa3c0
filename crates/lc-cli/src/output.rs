//! Formatting for the terminal.

pub mod names;
pub mod progress;
pub mod shown;
pub mod terminal;
pub mod text_table;
pub mod utc;
