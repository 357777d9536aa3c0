//! Lua patterns, for the searches that Luau could not interrupt. `patterns.luau` chooses between Luau's functions and these.
//!
//! Luau checks the time limit between the items of a pattern. One repeated set, and one plain search, can take the product of the lengths of text and
//! pattern. Here a set is a bitmap, and a plain search takes linear time.

use mlua::{Error, Lua, LuaString, Result, Table, Value, Variadic};

use crate::budget;

pub(crate) fn module(lua: &Lua) -> Result<Table> {
    let table = lua.create_table()?;
    let find_plain = |_: &Lua, (text, sought, from): (LuaString, LuaString, usize)| {
        let text = text.as_bytes();
        Ok(text.get(from..).and_then(|rest| memchr::memmem::find(rest, &sought.as_bytes())).map(|at| from + at))
    };
    table.raw_set("find_plain", lua.create_function(find_plain)?)?;
    table.raw_set("search", lua.create_function(search)?)?;
    Ok(table)
}

/// The first match at or after the offset `from`: the offsets of its start and end, and its captures. Nothing if there is none.
fn search(
    lua: &Lua,
    (text, pattern, from, is_anchored): (LuaString, LuaString, usize, bool),
) -> Result<Variadic<Value>> {
    let (text, items) = (text.as_bytes(), parse(&pattern.as_bytes())?);
    let mut matcher = Matcher { text: &text, captures: Vec::new() };
    for start in (from..=text.len()).take(if is_anchored { 1 } else { usize::MAX }) {
        let Some(end) = matcher.matches(start, &items, 0)? else { continue };
        let offsets = [start, end].map(|offset| Ok(Value::Number(offset as f64)));
        let value = |capture: &Capture| match *capture {
            Capture::Position(at) => Ok(Value::Number((at + 1) as f64)),
            Capture::Closed(start, end) => lua.create_string(&text[start..end]).map(Value::String),
            Capture::Open(_) => Err(Error::runtime("unfinished capture")),
        };
        return offsets.into_iter().chain(matcher.captures.iter().map(value)).collect();
    }
    Ok(Variadic::new())
}

/// A set of bytes.
#[derive(Clone, Copy, Default)]
struct Set([u64; 4]);

impl Set {
    fn of(bytes: impl IntoIterator<Item = u8>) -> Set {
        let mut set = Set::default();
        bytes.into_iter().for_each(|byte| set.0[usize::from(byte >> 6)] |= 1 << (byte & 63));
        set
    }

    /// The set that `%` and this letter stand for.
    fn escaped(letter: u8) -> Set {
        let is_member: fn(&u8) -> bool = match letter.to_ascii_lowercase() {
            b'a' => u8::is_ascii_alphabetic,
            b'c' => u8::is_ascii_control,
            b'd' => u8::is_ascii_digit,
            b'g' => u8::is_ascii_graphic,
            b'l' => u8::is_ascii_lowercase,
            b'p' => u8::is_ascii_punctuation,
            b's' => |byte| matches!(byte, b' ' | b'\t'..=b'\r'),
            b'u' => u8::is_ascii_uppercase,
            b'w' => u8::is_ascii_alphanumeric,
            b'x' => u8::is_ascii_hexdigit,
            b'z' => |byte| *byte == 0,
            _ => return Set::of([letter]),
        };
        Set::of((0..128).filter(is_member)).inverted_if(letter.is_ascii_uppercase())
    }

    fn inverted_if(self, inverts: bool) -> Set {
        if inverts { Set(self.0.map(|bits| !bits)) } else { self }
    }

    fn with(self, other: Set) -> Set {
        Set(std::array::from_fn(|at| self.0[at] | other.0[at]))
    }

    fn has(&self, byte: u8) -> bool {
        self.0[usize::from(byte >> 6)] >> (byte & 63) & 1 == 1
    }
}

enum Item {
    Bytes(Set, Repeat),
    Open,
    Close,
    Position,
    /// `$`.
    End,
    /// `%bxy`.
    Balanced(u8, u8),
    /// `%f[set]`.
    Frontier(Set),
    /// `%1` to `%9`.
    Captured(usize),
    /// Lua reports an error in a pattern only when a match gets there.
    Malformed(&'static str),
}

#[derive(Clone, Copy)]
enum Repeat {
    Once,
    /// `?`, `*` and `+`: as many as possible between these two counts.
    Greedy(usize, usize),
    /// `-`.
    Lazy,
}

type Parsed<'a, T> = std::result::Result<(T, &'a [u8]), &'static str>;

fn parse(mut pattern: &[u8]) -> Result<Vec<Item>> {
    let mut items = Vec::new();
    while !pattern.is_empty() {
        budget::gathered(items.capacity() * size_of::<Item>())?;
        let item;
        (item, pattern) = parse_item(pattern).unwrap_or_else(|why| (Item::Malformed(why), &[]));
        items.push(item);
    }
    Ok(items)
}

fn parse_item(pattern: &[u8]) -> Parsed<'_, Item> {
    let (set, rest) = match pattern {
        [b'(', b')', rest @ ..] => return Ok((Item::Position, rest)),
        [b'(', rest @ ..] => return Ok((Item::Open, rest)),
        [b')', rest @ ..] => return Ok((Item::Close, rest)),
        [] | [b'$'] => return Ok((Item::End, &[])),
        [b'%', b'b', open, close, rest @ ..] => return Ok((Item::Balanced(*open, *close), rest)),
        [b'%', b'b', ..] => return Err("malformed pattern (missing arguments to '%b')"),
        [b'%', b'f', b'[', rest @ ..] => return parse_set(rest).map(|(set, rest)| (Item::Frontier(set), rest)),
        [b'%', b'f', ..] => return Err("missing '[' after '%f' in pattern"),
        [b'%', digit @ b'0'..=b'9', rest @ ..] => return Ok((Item::Captured(usize::from(digit - b'0')), rest)),
        [b'%', letter, rest @ ..] => (Set::escaped(*letter), rest),
        [b'%'] => return Err("malformed pattern (ends with '%')"),
        [b'[', rest @ ..] => parse_set(rest)?,
        [b'.', rest @ ..] => (Set::default().inverted_if(true), rest),
        [byte, rest @ ..] => (Set::of([*byte]), rest),
    };
    let repeat = match rest.first() {
        Some(b'?') => Repeat::Greedy(0, 1),
        Some(b'*') => Repeat::Greedy(0, usize::MAX),
        Some(b'+') => Repeat::Greedy(1, usize::MAX),
        Some(b'-') => Repeat::Lazy,
        _ => return Ok((Item::Bytes(set, Repeat::Once), rest)),
    };
    Ok((Item::Bytes(set, repeat), &rest[1..]))
}

/// Parses the part of a set after its `[`.
fn parse_set(pattern: &[u8]) -> Parsed<'_, Set> {
    let (is_inverted, pattern) = pattern.strip_prefix(b"^").map_or((false, pattern), |rest| (true, rest));
    let mut end = 0;
    // The first byte is a member even if it is `]`.
    while end == 0 || pattern.get(end) != Some(&b']') {
        end += if *pattern.get(end).ok_or("malformed pattern (missing ']')")? == b'%' { 2 } else { 1 };
    }
    let (mut set, mut members) = (Set::default(), &pattern[..end]);
    // Once the time is up, the caller's next step fails.
    while budget::step().is_ok() {
        let more;
        (more, members) = match members {
            [] => break,
            [b'%', letter, rest @ ..] => (Set::escaped(*letter), rest),
            // Only after a range that ends in `%`. It escapes the closing bracket.
            [b'%'] => (Set::of(*b"]"), &[][..]),
            [first, b'-', last, rest @ ..] => (Set::of(*first..=*last), rest),
            [byte, rest @ ..] => (Set::of([*byte]), rest),
        };
        set = set.with(more);
    }
    Ok((set.inverted_if(is_inverted), &pattern[end + 1..]))
}

#[derive(Clone, Copy)]
enum Capture {
    Open(usize),
    Closed(usize, usize),
    Position(usize),
}

struct Matcher<'a> {
    text: &'a [u8],
    captures: Vec<Capture>,
}

impl Matcher<'_> {
    /// The end of a match of `items` at the offset `at`. One step takes at most one pass over the text.
    fn matches(&mut self, mut at: usize, mut items: &[Item], depth: usize) -> Result<Option<usize>> {
        if depth >= DEPTH_MAX || budget::is_stack_full() {
            return Err(Error::runtime("pattern too complex"));
        }
        let text = self.text;
        while let Some((item, rest)) = items.split_first() {
            budget::step()?;
            let is_next_in = |set: &Set| text.get(at).is_some_and(|byte| set.has(*byte));
            let length = match *item {
                Item::Bytes(set, Repeat::Once) => is_next_in(&set).then_some(1),
                Item::Bytes(set, Repeat::Greedy(0, _) | Repeat::Lazy) if !is_next_in(&set) => Some(0),
                Item::Bytes(set, Repeat::Greedy(least, most)) => {
                    let count = text[at..].iter().take(most).take_while(|byte| set.has(**byte)).count();
                    return self.first_of((at + least..=at + count).rev(), rest, depth);
                }
                Item::Bytes(set, Repeat::Lazy) => {
                    let ends = (at..=text.len()).take_while(|end| *end == at || set.has(text[end - 1]));
                    return self.first_of(ends, rest, depth);
                }
                Item::Open => return self.open(Capture::Open(at), at, rest, depth),
                Item::Position => return self.open(Capture::Position(at), at, rest, depth),
                Item::Close => return self.close(at, rest, depth),
                Item::End => (at == text.len()).then_some(0),
                Item::Balanced(open, close) => balanced(&text[at..], open, close),
                Item::Frontier(set) => {
                    let (before, next) = (text[..at].last().unwrap_or(&0), text.get(at).unwrap_or(&0));
                    (!set.has(*before) && set.has(*next)).then_some(0)
                }
                Item::Captured(number) => match self.captures.get(number.wrapping_sub(1)) {
                    Some(&Capture::Closed(start, end)) => {
                        text[at..].starts_with(&text[start..end]).then_some(end - start)
                    }
                    Some(Capture::Position(_)) => None,
                    _ => return Err(Error::runtime(format!("invalid capture index %{number}"))),
                },
                Item::Malformed(why) => return Err(Error::runtime(why)),
            };
            let Some(length) = length else { return Ok(None) };
            (at, items) = (at + length, rest);
        }
        Ok(Some(at))
    }

    fn first_of(&mut self, starts: impl Iterator<Item = usize>, items: &[Item], depth: usize) -> Result<Option<usize>> {
        starts.map(|at| self.matches(at, items, depth + 1)).find_map(Result::transpose).transpose()
    }

    fn open(&mut self, capture: Capture, at: usize, items: &[Item], depth: usize) -> Result<Option<usize>> {
        if self.captures.len() >= CAPTURES_MAX {
            return Err(Error::runtime("too many captures"));
        }
        self.captures.push(capture);
        let end = self.matches(at, items, depth + 1)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, at: usize, items: &[Item], depth: usize) -> Result<Option<usize>> {
        let open = self.captures.iter().enumerate().rev().find_map(|(index, capture)| match capture {
            Capture::Open(start) => Some((index, *start)),
            _ => None,
        });
        let (index, start) = open.ok_or_else(|| Error::runtime("invalid pattern capture"))?;
        self.captures[index] = Capture::Closed(start, at);
        let end = self.matches(at, items, depth + 1)?;
        if end.is_none() {
            self.captures[index] = Capture::Open(start);
        }
        Ok(end)
    }
}

/// The length of the balanced part with which a text begins.
fn balanced(text: &[u8], open: u8, close: u8) -> Option<usize> {
    let mut depth = 1;
    let is_last = |byte: &u8| {
        depth += if *byte == close { -1 } else { i64::from(*byte == open) };
        depth == 0
    };
    text.strip_prefix(&[open])?.iter().position(is_last).map(|at| at + 2)
}

/// Luau's limits.
const DEPTH_MAX: usize = 200;
const CAPTURES_MAX: usize = 32;

#[cfg(test)]
mod tests;
