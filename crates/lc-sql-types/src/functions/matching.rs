//! The operators and functions of pattern matching.

use std::ops::Range;
use std::rc::Rc;

use super::{Call, Definition, checked_text, count, int_or, ok, scalar, set, text_or, unnest};
use crate::array::collect;
use crate::pattern::{self, Options, Regex, Search, like_escape, similar_to_regex};
use crate::scanner::Scanner;
use crate::value::check_size;
use crate::{Result, Value};

const TEST: &str = "(text, text) bool; (bpchar, text) bool; (name, text) bool";

pub(super) const TABLE: &[Definition] = &[
    scalar("~~", TEST, |c, a| ok(like(c, a[0].as_str()?, a[1].as_str()?)?)),
    scalar("!~~", TEST, |c, a| ok(!like(c, a[0].as_str()?, a[1].as_str()?)?)),
    scalar("~~*", TEST, |c, a| ok(like_in_any_case(c, a)?)),
    scalar("!~~*", TEST, |c, a| ok(!like_in_any_case(c, a)?)),
    scalar("~~", "(bytea, bytea) bool", |c, a| ok(pattern::like(a[0].as_bytes()?, a[1].as_bytes()?, false, c.env)?)),
    scalar("!~~", "(bytea, bytea) bool", |c, a| ok(!pattern::like(a[0].as_bytes()?, a[1].as_bytes()?, false, c.env)?)),
    scalar("like_escape", "(text, text) text", |_, a| checked_text(like_escape(a[0].as_str()?, a[1].as_str()?)?)),
    scalar("similar_to_escape", "(text, text?) text", |_, a| {
        checked_text(similar_to_regex(a[0].as_str()?, text_or(a, 1, "\\")?)?)
    }),
    scalar("~", TEST, |c, a| ok(is_match(c, a, "")?)),
    scalar("!~", TEST, |c, a| ok(!is_match(c, a, "")?)),
    scalar("~*", TEST, |c, a| ok(is_match(c, a, "i")?)),
    scalar("!~*", TEST, |c, a| ok(!is_match(c, a, "i")?)),
    scalar("regexp_like", "(text, text, text?) bool", |c, a| ok(is_match(c, a, flags(a, 2)?)?)),
    scalar("substring", "(text, text) text", |c, a| substring(c, a[0].as_str()?, a[1].as_str()?)),
    scalar("substring", "(text, text, text) text", |c, a| {
        substring(c, a[0].as_str()?, &similar_to_regex(a[1].as_str()?, a[2].as_str()?)?)
    }),
    scalar("regexp_match", "(text, text, text?) text[]", |c, a| {
        let regex = regex(c, a, flags(a, 2)?)?;
        next_groups(&mut regex.search(a[0].as_str()?, c.env)?).unwrap_or(Ok(Value::Null))
    }),
    set("regexp_matches", "(text, text, text?) text[]", |c, a| {
        let flags = text_or(a, 2, "")?;
        let regex = regex(c, a, flags)?;
        let mut search = regex.search(a[0].as_str()?, c.env)?;
        let matches = std::iter::from_fn(|| next_groups(&mut search));
        unnest(collect(1, matches.take(if flags.contains('g') { usize::MAX } else { 1 }))?)
    }),
    scalar("regexp_replace", "(text, text, text, text?) text", |c, a| {
        let flags = text_or(a, 3, "")?;
        replace(c, a, flags, 1, (!flags.contains('g')).into())
    }),
    scalar("regexp_replace", "(text, text, text, int4, int4?, text?) text", |c, a| {
        replace(c, a, text_or(a, 5, "")?, at_least(a, 3, 1)?, if a.len() > 4 { at_least(a, 4, 0)? } else { 1 })
    }),
    scalar("regexp_count", "(text, text, int4?, text?) int4", |c, a| {
        let (position, regex) = (at_least(a, 2, 1)?, regex(c, a, flags(a, 3)?)?);
        let (mut search, mut matches) = (regex.search(a[0].as_str()?, c.env)?, 0);
        search.skip(position - 1);
        while search.advance(false)? {
            matches += 1;
        }
        count(matches)
    }),
    scalar("regexp_substr", "(text, text, int4?, int4?, text?, int4?) text", |c, a| {
        let text = a[0].as_str()?;
        ok(nth_match(c, a, 4)?.map(|found| &text[found]))
    }),
    scalar("regexp_instr", "(text, text, int4?, int4?, int4?, text?, int4?) int4", |c, a| {
        let (text, after) = match at_least(a, 4, 0)? {
            2.. => bail!(INVALID_PARAMETER_VALUE, "the end option must be 0 or 1"),
            option => (a[0].as_str()?, option == 1),
        };
        count(
            nth_match(c, a, 5)?
                .map_or(0, |found| text[..if after { found.end } else { found.start }].chars().count() + 1),
        )
    }),
    scalar("regexp_split_to_array", "(text, text, text?) text[]", split),
    set("regexp_split_to_table", "(text, text, text?) text", |c, a| unnest(split(c, a)?)),
];

fn like(call: &Call, text: &str, pattern: &str) -> Result<bool> {
    pattern::like(text.as_bytes(), pattern.as_bytes(), true, call.env)
}

fn like_in_any_case(call: &Call, args: &[Value]) -> Result<bool> {
    let letters = call.collation.letters();
    like(call, &letters.lower(args[0].as_str()?), &letters.lower(args[1].as_str()?))
}

/// The flags of a function that does not take `g`.
fn flags(args: &[Value], index: usize) -> Result<&str> {
    match text_or(args, index, "")? {
        flags if flags.contains('g') => {
            bail!(INVALID_PARAMETER_VALUE, "the function does not support the \"global\" option")
        }
        flags => Ok(flags),
    }
}

/// An optional number whose default is also its minimum.
fn at_least(args: &[Value], index: usize, least: i64) -> Result<usize> {
    match int_or(args, index, least)? {
        number if number < least => {
            bail!(INVALID_PARAMETER_VALUE, "invalid value for parameter {}: {number}", index + 1)
        }
        number => Ok(number as usize),
    }
}

/// The pattern, which is the second argument of every function here.
fn regex(call: &Call, args: &[Value], flags: &str) -> Result<Rc<Regex>> {
    Regex::cached(args[1].as_str()?, Options::new(flags, call.collation.letters())?)
}

fn is_match(call: &Call, args: &[Value], flags: &str) -> Result<bool> {
    regex(call, args, flags)?.search(args[0].as_str()?, call.env)?.is_match()
}

/// The groups of the next match, or all of it if the pattern has none.
fn next_groups(search: &mut Search) -> Option<Result<Value>> {
    let groups = search.groups().min(1)..=search.groups();
    let found = search.advance(true).map(|is_found| is_found.then_some(groups)).transpose()?;
    Some(found.and_then(|groups| collect(1, groups.map(|group| ok(search.text(group))))))
}

fn substring(call: &Call, text: &str, pattern: &str) -> Result<Value> {
    let regex = Regex::cached(pattern, Options::new("", call.collation.letters())?)?;
    let mut search = regex.search(text, call.env)?;
    ok(if search.advance(true)? { search.text(search.groups().min(1)) } else { None })
}

fn nth_match(call: &Call, args: &[Value], flags_index: usize) -> Result<Option<Range<usize>>> {
    let (position, wanted, group) = (at_least(args, 2, 1)?, at_least(args, 3, 1)?, at_least(args, flags_index + 1, 0)?);
    let regex = regex(call, args, flags(args, flags_index)?)?;
    let mut search = regex.search(args[0].as_str()?, call.env)?;
    search.skip(position - 1);
    for number in 1..=wanted {
        if !search.advance(number == wanted && group > 0)? {
            return Ok(None);
        }
    }
    // In a pattern without groups, the whole match counts as the first.
    Ok(search.span(if group == 1 { search.groups().min(1) } else { group }))
}

/// Replaces the match with the number `only`, or all of them if that is 0.
fn replace(call: &Call, args: &[Value], flags: &str, position: usize, only: usize) -> Result<Value> {
    let (text, replacement, regex) = (args[0].as_str()?, args[2].as_str()?, regex(call, args, flags)?);
    let (mut search, mut copied, mut out) = (regex.search(text, call.env)?, 0, String::new());
    let needs_groups = replacement.contains('\\');
    search.skip(position - 1);
    for number in 1..=if only == 0 { usize::MAX } else { only } {
        if !search.advance(needs_groups && number >= only)? {
            break;
        }
        let Some(whole) = search.span(0).filter(|_| number >= only) else { continue };
        search.spend(replacement.len())?;
        out += &text[std::mem::replace(&mut copied, whole.end)..whole.start];
        let mut template = Scanner(replacement);
        while let Some(next) = template.advance() {
            match (next == '\\').then(|| template.advance()).flatten() {
                Some(digit @ '1'..='9') => out.extend(search.text(digit as usize - '0' as usize)),
                Some('&') => out.extend(search.text(0)),
                Some('\\') | None => out.push(next),
                Some(other) => out.extend([next, other]),
            }
            check_size(out.len())?;
        }
    }
    checked_text(out + &text[copied..])
}

/// An empty match does not split at either end of the text, or directly after another match.
fn split(call: &Call, args: &[Value]) -> Result<Value> {
    let (text, regex) = (args[0].as_str()?, regex(call, args, flags(args, 2)?)?);
    let (mut search, mut next_start) = (regex.search(text, call.env)?, Some(0));
    let mut next_part = |start: usize| {
        while search.advance(false)? {
            if let Some(separator) = search.span(0).filter(|found| found.end > start && found.start < text.len()) {
                return Ok((&text[start..separator.start], Some(separator.end)));
            }
        }
        Ok((&text[start..], None))
    };
    let parts = std::iter::from_fn(|| {
        Some(next_part(next_start.take()?).map(|(part, next)| {
            next_start = next;
            part.into()
        }))
    });
    collect(1, parts)
}
