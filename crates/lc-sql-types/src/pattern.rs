//! `LIKE`, `SIMILAR TO` and regular expressions.
//!
//! No library has PostgreSQL's rules for the longest match and for submatches. So `parser` reads a regular
//! expression, `nfa` compiles it, `dfa` scans text with it, and `search` finds matches and groups. Start at [`Regex`].

mod char_set;
mod dfa;
mod escape;
mod nfa;
mod options;
mod parser;
mod regex;
mod search;
mod syntax;

pub(crate) use options::Options;
pub(crate) use regex::Regex;
pub use regex::regex_prefix;
pub(crate) use search::Search;

use crate::scanner::Scanner;
use crate::{Environment, Error, Result};

/// Matches a `LIKE` pattern. Only the last `%` ever needs to take more text, so this does not recurse.
pub(crate) fn like(text: &[u8], pattern: &[u8], utf8: bool, env: &dyn Environment) -> Result<bool> {
    let width = |first: u8| if utf8 { first.leading_ones().max(1) as usize } else { 1 };
    let (mut text, mut pattern, mut retry) = (text, pattern, None::<(&[u8], &[u8])>);
    while let [first, rest @ ..] = text {
        (text, pattern) = match pattern {
            [b'%'] => return Ok(true),
            [b'%', after @ ..] => *retry.insert((text, after)),
            [b'_', after @ ..] => (&text[width(*first)..], after),
            [b'\\'] => bail!(INVALID_ESCAPE_SEQUENCE, "LIKE pattern must not end with escape character"),
            [b'\\', wanted, after @ ..] if wanted == first => (rest, after),
            [wanted, after @ ..] if wanted == first && *wanted != b'\\' => (rest, after),
            _ => {
                let Some((start, after)) = retry else { return Ok(false) };
                if start.len() - text.len() > 64 {
                    env.check_interrupt()?;
                }
                // No match begins before the next occurrence of a literal character.
                let later = &start[width(start[0])..];
                let skipped = match after {
                    [b'_' | b'%' | b'\\', ..] | [] => 0,
                    [wanted, ..] => later.iter().position(|byte| byte == wanted).unwrap_or(later.len()),
                };
                *retry.insert((&later[skipped..], after))
            }
        };
    }
    Ok(pattern.iter().all(|byte| *byte == b'%'))
}

/// What every match of a `LIKE` pattern starts with.
pub fn like_prefix(pattern: &str) -> String {
    let mut scanner = Scanner(pattern);
    std::iter::from_fn(|| (scanner.eat("\\") || !scanner.0.starts_with(['%', '_'])).then(|| scanner.advance())?)
        .collect()
}

fn escape_character(escape: &str) -> Result<Option<char>> {
    if escape.chars().nth(1).is_some() {
        return Err(error!(INVALID_ESCAPE_SEQUENCE, "invalid escape string")
            .with_hint("Escape string must be empty or one character."));
    }
    Ok(escape.chars().next())
}

/// Rewrites a `LIKE` pattern to use the backslash as its escape.
pub(crate) fn like_escape(pattern: &str, escape: &str) -> Result<String> {
    let (escape, mut characters, mut out) = (escape_character(escape)?, pattern.chars(), String::new());
    while let Some(next) = characters.next() {
        out.extend((next == '\\' || Some(next) == escape).then_some('\\'));
        out.extend(if Some(next) == escape { characters.next() } else { Some(next) });
    }
    Ok(out)
}

/// Rewrites a `SIMILAR TO` pattern as a regular expression, whose only group is the part between escaped quotes.
pub(crate) fn similar_to_regex(pattern: &str, escape: &str) -> Result<String> {
    let (escape, mut characters, mut out) = (escape_character(escape)?, pattern.chars(), "^(?:".to_owned());
    // The part before the first quote takes as little as it can, and the part between the quotes as much.
    let mut markers = ["){1,1}?(", "){1,1}(?:"].into_iter();
    // How many brackets are open, and where in `out` the members of the outermost one begin.
    let (mut brackets, mut members) = (0, 0);
    while let Some(next) = characters.next() {
        match next {
            _ if Some(next) == escape => match characters.next() {
                Some('"') if brackets == 0 => {
                    out += markers.next().ok_or_else(|| {
                        error!(INVALID_USE_OF_ESCAPE_CHARACTER, "the pattern has more than two escaped quotes")
                    })?
                }
                escaped => out.extend(escaped.into_iter().flat_map(|escaped| ['\\', escaped])),
            },
            '\\' => out += "\\\\",
            '[' => {
                out.push(next);
                members = if brackets == 0 { out.len() } else { members };
                brackets += 1;
            }
            ']' if brackets > 0 && !matches!(&out[members..], "" | "^") => {
                out.push(next);
                brackets -= 1;
            }
            _ if brackets > 0 => out.push(next),
            '%' => out += ".*",
            '_' => out += ".",
            '(' => out += "(?:",
            '.' | '^' | '$' => out.extend(['\\', next]),
            _ => out.push(next),
        }
    }
    Ok(out + ")$")
}

fn invalid(reason: &str) -> Error {
    error!(INVALID_REGULAR_EXPRESSION, "invalid regular expression: {reason}")
}

fn too_complex() -> Error {
    invalid("regular expression is too complex")
}
