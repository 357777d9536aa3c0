//! The terms under which an inverted index lists a value, and those that it looks up for an operator.
//!
//! A lookup may find too many rows, because the operator is applied to each. **The terms are stored**, so changing those
//! of any value needs a new version in [`crate::RuleSet`].

use crate::search::query::{Operator, Query};
use crate::search::vector::entries;
use crate::types::ltree::pattern::PathPattern;
use crate::{Environment, Json, KeyOrder, Letters, Result, Type, Value, encode_key, trigrams};

/// Longer terms are cut, so an index limits no value's size.
const TERM_BYTES_MAX: usize = 128;

/// How values become terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Terms {
    /// The index serves no operator of this key.
    None,
    /// The value itself.
    Whole,
    /// The elements of an array.
    Elements,
    /// A hash of each scalar in a `jsonb`, together with the keys on the way to it.
    JsonPaths,
    /// Those, and the outermost keys.
    JsonPathsAndKeys,
    /// The lexemes of a `tsvector`.
    Lexemes,
    /// The trigrams of a text.
    Trigrams,
    /// An `ltree` with a dot after each label, so that its ancestors are its prefixes.
    Path,
}

/// A condition on the terms of a value.
#[derive(Clone, Debug, PartialEq)]
pub enum TermQuery {
    /// It has this term.
    Term(Vec<u8>),
    /// It has a term that begins like this.
    Prefix(Vec<u8>),
    /// At least this many of the conditions hold.
    AtLeast(usize, Vec<TermQuery>),
}

impl TermQuery {
    const ANY_VALUE: TermQuery = TermQuery::AtLeast(0, Vec::new());

    /// True if even a value without terms can match, so that the index is of no use.
    pub fn matches_all(&self) -> bool {
        matches!(self, TermQuery::AtLeast(0, _))
    }

    /// All of the conditions hold.
    pub fn all(parts: impl IntoIterator<Item = TermQuery>) -> TermQuery {
        let mut parts = Vec::from_iter(parts.into_iter().filter(|it| !it.matches_all()));
        if parts.len() == 1 { parts.remove(0) } else { TermQuery::AtLeast(parts.len(), parts) }
    }

    /// One of the conditions holds.
    pub fn any(parts: impl IntoIterator<Item = TermQuery>) -> TermQuery {
        let parts = Vec::from_iter(parts);
        if parts.iter().any(TermQuery::matches_all) { TermQuery::ANY_VALUE } else { TermQuery::AtLeast(1, parts) }
    }
}

fn cut(mut term: Vec<u8>) -> Vec<u8> {
    term.truncate(TERM_BYTES_MAX);
    term
}

fn term(bytes: impl Into<Vec<u8>>) -> TermQuery {
    TermQuery::Term(cut(bytes.into()))
}

fn whole(value: &Value) -> Vec<u8> {
    let mut key = Vec::new();
    encode_key(value, KeyOrder::default(), &mut key);
    key
}

fn json_key(key: &str) -> Vec<u8> {
    [b"k", key.as_bytes()].concat()
}

/// FNV-1a.
fn hashed(hash: u64, bytes: &[u8]) -> u64 {
    bytes.iter().chain(&[0xff]).fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}

fn push_paths(json: &Json, path: u64, out: &mut Vec<Vec<u8>>) {
    match json {
        Json::Array(items) => items.iter().for_each(|item| push_paths(item, path, out)),
        Json::Object(members) => members.iter().for_each(|(key, it)| push_paths(it, hashed(path, key.as_bytes()), out)),
        scalar => out.push([&b"p"[..], &hashed(path, &whole(&scalar.clone().into())).to_be_bytes()].concat()),
    }
}

fn dotted(path: &str) -> Vec<u8> {
    if path.is_empty() { Vec::new() } else { [path.as_bytes(), b"."].concat() }
}

impl Terms {
    /// The terms of a value, sorted and distinct.
    pub fn of(self, value: &Value) -> Result<Vec<Vec<u8>>> {
        let mut all = Vec::new();
        match self {
            _ if value.is_null() => {}
            Terms::None => {}
            Terms::Whole => all.push(whole(value)),
            Terms::Elements => all.extend(value.as_array()?.items.iter().filter_map(Value::non_null).map(whole)),
            Terms::Lexemes => all.extend(entries(value)?.iter().map(|entry| entry.lexeme.to_vec())),
            Terms::Trigrams => all.extend(trigrams::of_text(value.as_str()?)?.into_iter().map(Vec::from)),
            Terms::Path => all.push(dotted(value.as_str()?)),
            Terms::JsonPaths | Terms::JsonPathsAndKeys => {
                let json = value.as_jsonb()?;
                push_paths(json, 0xcbf2_9ce4_8422_2325, &mut all);
                all.extend(json.keys().filter(|_| self == Terms::JsonPathsAndKeys).map(json_key));
            }
        }
        all = all.into_iter().map(cut).collect();
        all.sort_unstable();
        all.dedup();
        Ok(all)
    }

    /// The name for [`Terms::lookup`], if the terms serve an operator whose other operand has this type.
    /// `is_left` says on which side the indexed value is.
    pub fn serves(self, symbol: &'static str, is_left: bool, other: Type, letters: Letters) -> Option<&'static str> {
        let symbol = match symbol {
            _ if is_left => symbol,
            "=" | "&&" | "@@" | "@@@" | "%" => symbol,
            "<@" => "@>",
            "@>" => "<@",
            "<%" => "%>",
            "<<%" => "%>>",
            _ => return None,
        };
        match (self, symbol) {
            (Terms::Whole | Terms::Trigrams | Terms::Elements | Terms::Path, "=") => true,
            (Terms::Elements, "@>" | "&&") => other.is_array(),
            (Terms::JsonPaths | Terms::JsonPathsAndKeys, "@>") => true,
            (Terms::JsonPathsAndKeys, "?" | "?|" | "?&") | (Terms::Lexemes, "@@" | "@@@") => true,
            (Terms::Trigrams, "~~" | "~" | "%" | "%>" | "%>>") => true,
            // Other collations fold some letters differently than the trigrams do.
            (Terms::Trigrams, "~~*" | "~*") => matches!(letters, Letters::Simple | Letters::Ascii),
            (Terms::Path, "@>" | "<@" | "~") => !other.is_array(),
            _ => false,
        }
        .then_some(symbol)
    }

    /// A condition that holds for each value for which `value symbol operand` does.
    pub fn lookup(self, symbol: &str, operand: &Value, env: &dyn Environment) -> Result<TermQuery> {
        let own = |terms: Terms| Ok::<_, crate::Error>(terms.of(operand)?.into_iter().map(TermQuery::Term));
        let keys = || {
            operand.as_array().map(|array| array.items.iter().filter_map(|it| it.as_str().ok().map(json_key).map(term)))
        };
        Ok(match (self, symbol) {
            _ if operand.is_null() => TermQuery::any([]),
            (Terms::Elements, "&&") => TermQuery::any(own(self)?),
            (Terms::JsonPathsAndKeys, "@>") => TermQuery::all(own(Terms::JsonPaths)?),
            (_, "?") => term(json_key(operand.as_str()?)),
            (_, "?|") => TermQuery::any(keys()?),
            (_, "?&") => TermQuery::all(keys()?),
            (Terms::Lexemes, _) => Query::of(operand)?.map_or(TermQuery::any([]), |query| of_query(&query)),
            (Terms::Trigrams, "~~" | "~~*") => of_parts(like_parts(operand.as_str()?)),
            (Terms::Trigrams, "~" | "~*") => of_parts(regex_parts(operand.as_str()?)),
            (Terms::Trigrams, "%" | "%>" | "%>>") => {
                let (all, threshold) = (Vec::from_iter(own(self)?), trigrams::threshold(env, symbol)?);
                // The similarity is rounded to a `real`.
                let least = (all.len() as f64 * threshold * (1.0 - 1e-6)).ceil() as usize;
                TermQuery::AtLeast(least.max((threshold > 0.0).into()), all)
            }
            (Terms::Path, "<@") => TermQuery::Prefix(cut(dotted(operand.as_str()?))),
            (Terms::Path, "~") => TermQuery::Prefix(cut(dotted(&PathPattern::parse(operand.as_str()?)?.prefix()))),
            (Terms::Path, "@>") => {
                let path = cut(dotted(operand.as_str()?));
                let ends = (0..=path.len()).filter(|end| *end == 0 || *end == path.len() || path[end - 1] == b'.');
                TermQuery::any(ends.map(|end| term(&path[..end])))
            }
            _ => TermQuery::all(own(self)?),
        })
    }
}

fn of_query(query: &Query) -> TermQuery {
    match query {
        Query::Word(word) if word.is_prefix => TermQuery::Prefix(cut(word.lexeme.clone().into())),
        Query::Word(word) => term(word.lexeme.clone()),
        Query::Not(_) => TermQuery::ANY_VALUE,
        Query::Binary(Operator::Or, operands) => TermQuery::any(operands.iter().map(of_query)),
        Query::Binary(_, operands) => TermQuery::all(operands.iter().map(of_query)),
    }
}

/// For a text that has these parts, with anything between them. It begins with the first, and ends with the last.
fn of_parts(parts: Vec<String>) -> TermQuery {
    let mut all = Vec::new();
    parts.iter().enumerate().for_each(|(at, part)| trigrams::of_part(part, [at == 0, at + 1 == parts.len()], &mut all));
    all.sort_unstable();
    all.dedup();
    TermQuery::all(all.into_iter().map(term))
}

fn like_parts(pattern: &str) -> Vec<String> {
    let (mut parts, mut part, mut characters) = (Vec::new(), String::new(), pattern.chars());
    while let Some(character) = characters.next() {
        match character {
            '%' | '_' => parts.push(std::mem::take(&mut part)),
            '\\' => part.extend(characters.next()),
            literal => part.push(literal),
        }
    }
    parts.into_iter().chain([part]).collect()
}

/// Only a pattern without groups, brackets, escapes and alternatives has parts.
fn regex_parts(pattern: &str) -> Vec<String> {
    let mut parts = vec![String::new(); 2];
    for character in
        pattern.chars().filter(|_| !pattern.contains(['(', '[', '{', '\\', '|']) && !pattern.starts_with("***"))
    {
        let last = parts.len() - 1;
        match character {
            '*' | '?' => _ = parts[last].pop(),
            '.' | '+' | '^' | '$' => {}
            literal => {
                parts[last].push(literal);
                continue;
            }
        }
        parts.push(String::new());
    }
    parts.into_iter().chain([String::new()]).collect()
}
