//! `LIKE`, `SIMILAR TO` and regular expressions.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use regex::{Regex, RegexBuilder};

use crate::scanner::Scanner;
use crate::{Environment, Error, Result};

const PATTERN_BYTES_MAX: usize = 64 << 10;
/// The limit of a compiled expression, and of its cache of states.
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// A search keeps the position of each group for each state.
const GROUPS_MAX: usize = 50;
const CACHED_MAX: usize = 16;
/// The most text length times pattern length. One search cannot be interrupted, and takes at worst that many steps.
const STEPS_MAX: usize = 1 << 30;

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
                *retry.insert((&start[width(start[0])..], after))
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

/// Something that every match of a case-sensitive regular expression starts with.
pub fn regex_prefix(pattern: &str) -> String {
    let mut scanner = Scanner(pattern);
    let anchored = scanner.eat("^") && !pattern.contains('|');
    let grouped = pattern.ends_with(")$") && pattern.matches(')').count() == 1;
    if grouped {
        scanner.eat("(");
    }
    let mut prefix = scanner.take(|next| anchored && !"\\.[](){}*+?^$".contains(next)).to_owned();
    if scanner.0.starts_with(['*', '?', '{']) {
        prefix.pop();
    }
    prefix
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
    let (mut markers, mut brackets) = ([")(", ")(?:"].into_iter(), 0);
    let marked = escape.is_some_and(|escape| pattern.contains(&format!("{escape}\"")));
    while let Some(next) = characters.next() {
        brackets = (brackets + i32::from(next == '[') - i32::from(next == ']')).max(0);
        match next {
            _ if Some(next) == escape => match characters.next() {
                Some('"') => {
                    out += markers.next().ok_or_else(|| {
                        error!(INVALID_USE_OF_ESCAPE_CHARACTER, "the pattern has more than two escaped quotes")
                    })?
                }
                escaped => out.extend(escaped.into_iter().flat_map(|escaped| ['\\', escaped])),
            },
            '\\' => out += "\\\\",
            _ if brackets > 0 => out.push(next),
            '%' if marked && markers.len() == 2 => out += ".*?",
            '%' => out += ".*",
            '_' => out += ".",
            '(' => out += "(?:",
            '.' | '^' | '$' => out.extend(['\\', next]),
            _ => out.push(next),
        }
    }
    Ok(out + ")$")
}

/// The compiled form of a regular expression, for a search in `text`. Each thread keeps the last few.
pub(crate) fn regex(pattern: &str, flags: &str, text: &str) -> Result<Rc<Regex>> {
    thread_local!(static CACHE: RefCell<VecDeque<(String, String, Rc<Regex>)>> = RefCell::default());
    if pattern.len() + flags.len() > PATTERN_BYTES_MAX {
        return Err(invalid("regular expression is too complex"));
    } else if pattern.len().saturating_mul(text.len()) > STEPS_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "the string is too long for a regular expression of this size");
    }
    CACHE.with_borrow_mut(|cache| {
        if let Some((.., regex)) = cache.iter().find(|cached| cached.0 == pattern && cached.1 == flags) {
            return Ok(regex.clone());
        }
        let regex = Rc::new(compile(pattern, flags)?);
        if regex.captures_len() > GROUPS_MAX + 1 {
            return Err(invalid("too many capturing groups"));
        }
        cache.truncate(CACHED_MAX - 1);
        cache.push_front((pattern.to_owned(), flags.to_owned(), regex.clone()));
        Ok(regex)
    })
}

fn invalid(reason: &str) -> Error {
    error!(INVALID_REGULAR_EXPRESSION, "invalid regular expression: {reason}")
}

fn compile(pattern: &str, flags: &str) -> Result<Regex> {
    let options = pattern
        .strip_prefix("(?")
        .and_then(|rest| rest.split_once(')'))
        .filter(|(options, _)| options.chars().all(char::is_lowercase));
    let (options, pattern) =
        options.or(pattern.strip_prefix("***=").map(|literal| ("q", literal))).unwrap_or(("", pattern));
    let (mut ignore_case, mut expanded, mut literal, mut line_anchors, mut within_line) =
        (false, false, false, false, false);
    for flag in flags.chars().chain(options.chars()) {
        match flag {
            'i' | 'c' => ignore_case = flag == 'i',
            'x' | 't' => expanded = flag == 'x',
            'n' | 'm' | 'p' | 'w' | 's' => {
                (line_anchors, within_line) = (!matches!(flag, 'p' | 's'), !matches!(flag, 'w' | 's'))
            }
            'q' => literal = true,
            'g' => {}
            'b' | 'e' => return Err(Error::unsupported(format_args!("the regular expression option \"{flag}\""))),
            _ => bail!(INVALID_PARAMETER_VALUE, "invalid regular expression option: \"{flag}\""),
        }
    }
    RegexBuilder::new(&if literal { regex::escape(pattern) } else { translate(Scanner(pattern), within_line)? })
        .case_insensitive(ignore_case)
        .ignore_whitespace(expanded)
        .multi_line(line_anchors)
        .dot_matches_new_line(!within_line)
        .size_limit(COMPILED_BYTES_MAX)
        .dfa_size_limit(COMPILED_BYTES_MAX)
        .build()
        .map_err(|error| invalid(error.to_string().lines().last().unwrap_or("").trim_start_matches("error: ")))
}

/// Rewrites PostgreSQL's syntax as that of the regex crate.
fn translate(mut scanner: Scanner, within_line: bool) -> Result<String> {
    let mut out = String::new();
    while let Some(next) = scanner.advance() {
        match next {
            '\\' => out += &translate_escape(&mut scanner)?,
            '[' if scanner.eat("[:<:]]") => out += r"(?-u:\<)",
            '[' if scanner.eat("[:>:]]") => out += r"(?-u:\>)",
            '[' => out += &translate_class(&mut scanner, within_line)?,
            '{' => match { scanner }.take(|next| next == ',' || next.is_ascii_digit()) {
                bounds if bounds.is_empty() || bounds.starts_with(',') => out += "\\{",
                bounds if bounds.split_terminator(',').all(|bound| bound.parse::<u8>().is_ok()) => out += "{",
                _ => return Err(invalid("invalid repetition count(s)")),
            },
            '(' if ["?=", "?!", "?<=", "?<!"].iter().any(|start| scanner.0.starts_with(start)) => {
                return Err(Error::unsupported("lookaround in a regular expression"));
            }
            '(' if scanner.0.starts_with('?') && !scanner.0.starts_with("?:") => {
                return Err(invalid("quantifier operand invalid"));
            }
            '*' | '+' | '?' if scanner.0.starts_with(['*', '+']) => return Err(invalid("quantifier operand invalid")),
            _ => out.push(next),
        }
    }
    Ok(out)
}

fn code_point(character: char) -> String {
    format!("\\x{{{:x}}}", u32::from(character))
}

fn translate_escape(scanner: &mut Scanner) -> Result<String> {
    let translated = match scanner.advance() {
        Some('d') => "[0-9]",
        Some('D') => "[^0-9]",
        Some('s') => "[[:space:]]",
        Some('S') => "[^[:space:]]",
        Some('w') => "[[:word:]]",
        Some('W') => "[^[:word:]]",
        Some('m') => r"(?-u:\<)",
        Some('M') => r"(?-u:\>)",
        Some('y') => r"(?-u:\b)",
        Some('Y') => r"\B",
        Some('Z') => r"\z",
        Some('b') => r"\x08",
        Some('B') => r"\\",
        Some('e') => r"\x1b",
        Some('x') => return Ok(format!("\\x{{{}}}", scanner.take(|next| next.is_ascii_hexdigit()))),
        Some(same @ ('A' | 'a' | 'f' | 'n' | 'r' | 't' | 'v' | 'u' | 'U')) => return Ok(format!("\\{same}")),
        Some('0'..='9') => return Err(Error::unsupported("a back reference or octal escape in a regular expression")),
        Some(literal) if !literal.is_ascii_alphabetic() => return Ok(code_point(literal)),
        _ => return Err(invalid("invalid escape \\ sequence")),
    };
    Ok(translated.to_owned())
}

fn translate_class(scanner: &mut Scanner, within_line: bool) -> Result<String> {
    const NAMES: &str = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit";
    let (negated, mut members) = (scanner.eat("^"), String::new());
    while members.is_empty() || !scanner.eat("]") {
        members += &match scanner.advance().ok_or_else(|| invalid("brackets [] not balanced"))? {
            '\\' => translate_escape(scanner)?,
            '[' if scanner.eat(":") => {
                let name = NAMES.split(' ').find(|name| scanner.eat(&format!("{name}:]")));
                format!("[:{}:]", name.ok_or_else(|| invalid("invalid character class"))?)
            }
            '-' if !members.is_empty() && !members.ends_with('-') && scanner.peek() != Some(']') => "-".to_owned(),
            plain if plain.is_ascii_alphanumeric() => plain.to_string(),
            literal => code_point(literal),
        };
    }
    Ok(format!("[{}{members}{}]", if negated { "^" } else { "" }, if negated && within_line { "\\n" } else { "" }))
}
