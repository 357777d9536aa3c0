//! Text search. A document becomes tokens (`tokens.rs`), which a configuration reduces to lexemes (`config.rs`). A
//! `tsvector` has them with their positions (`vector.rs`), and a `tsquery` is a condition on them (`query.rs`).

pub(crate) mod config;
mod functions;
mod headline;
mod matching;
pub(crate) mod query;
mod query_parser;
mod rank;
mod tokens;
pub(crate) mod vector;

pub(crate) use functions::TABLE;

use crate::scanner::Scanner;
use crate::{Result, Type};

/// The longest lexeme in bytes, and the last position.
const LEXEME_BYTES_MAX: usize = 2046;
const POSITION_MAX: u16 = 0x3fff;

fn push_quoted(lexeme: &str, out: &mut String) {
    out.push('\'');
    lexeme.chars().for_each(|it| out.extend(std::iter::repeat_n(it, 1 + usize::from(matches!(it, '\'' | '\\')))));
    out.push('\'');
}

fn syntax_error(ty: Type, text: &str) -> crate::Error {
    error!(SYNTAX_ERROR, "syntax error in {ty}: \"{text}\"")
}

/// Reads a lexeme in quotes, or up to a space or one of `ends`.
fn read_lexeme(scanner: &mut Scanner, ends: &str) -> Option<String> {
    let (is_quoted, mut lexeme) = (scanner.eat("'"), String::new());
    loop {
        match scanner.peek() {
            Some('\\') => _ = scanner.advance(),
            Some('\'') if is_quoted => {
                scanner.advance();
                if scanner.peek() != Some('\'') {
                    break;
                }
            }
            next if !is_quoted
                && next
                    .is_none_or(|it| it.is_whitespace() || ends.contains(it) && (it != ':' || !lexeme.is_empty())) =>
            {
                break;
            }
            _ => {}
        }
        lexeme.push(scanner.advance()?);
    }
    Some(lexeme).filter(|it| !it.is_empty())
}

fn check_length(lexeme: &str) -> Result<()> {
    if lexeme.len() > LEXEME_BYTES_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "word is too long ({} bytes, max {LEXEME_BYTES_MAX} bytes)", lexeme.len());
    }
    Ok(())
}

/// From 3 for `A` down to 0 for `D`.
fn weight_of(letter: char) -> Option<u8> {
    "DCBA".find(letter.to_ascii_uppercase()).map(|weight| weight as u8)
}

fn letter_of(weight: u8) -> char {
    char::from(b'D' - weight)
}
