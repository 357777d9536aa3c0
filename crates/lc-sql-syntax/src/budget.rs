//! Estimates the memory that parsing takes, and asks the caller for it beforehand.

use lc_sql_types::Result;

use crate::lexer::{Kind, Token};

/// Receives a number of further bytes. Its error ends the parsing.
pub type Reserve<'a> = dyn FnMut(usize) -> Result<()> + 'a;

/// Smaller amounts are collected, so an ordinary statement never calls [`Reserve`].
const STEP_BYTES: usize = 32 << 10;

pub(crate) struct Budget<'a> {
    reserve: &'a mut Reserve<'a>,
    pending_bytes: usize,
    /// The part of all bytes that the result keeps.
    pub tree_bytes: usize,
}

impl<'a> Budget<'a> {
    pub fn new(reserve: &'a mut Reserve<'a>) -> Self {
        Budget { reserve, pending_bytes: 0, tree_bytes: 0 }
    }

    /// Accounts for memory that is freed when the parser ends.
    pub fn add_scratch(&mut self, bytes: usize) -> Result<()> {
        self.pending_bytes += bytes;
        if self.pending_bytes < STEP_BYTES { Ok(()) } else { (self.reserve)(std::mem::take(&mut self.pending_bytes)) }
    }

    pub fn add_tree(&mut self, bytes: usize) -> Result<()> {
        self.tree_bytes += bytes;
        self.add_scratch(bytes)
    }

    /// Accounts for a token, and for the nodes that it can become.
    pub fn add_token(&mut self, token: &Token) -> Result<()> {
        self.pending_bytes += size_of::<Token>();
        self.add_tree(match (token.kind, token.text) {
            (_, "," | ")" | "]") => 0,
            (_, ";" | "select" | "table" | "values") => 1024,
            (Kind::Word(_) | Kind::QuotedName(_), text) if text != "null" => 256,
            (Kind::String(_), _) | (_, "(") => 160,
            _ => 112,
        })
    }
}
