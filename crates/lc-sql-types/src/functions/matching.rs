//! The operators and functions of pattern matching.

use std::rc::Rc;

use regex::{Captures, Match, Regex};

use super::strings::lower;
use super::{Call, Definition, checked_text, count, int_or, ok, scalar, set, text_or, unnest};
use crate::array::collect;
use crate::pattern::{self, like_escape, regex, similar_to_regex};
use crate::scanner::Scanner;
use crate::value::check_size;
use crate::{Result, Value};

const TEST: &str = "(text, text) bool; (bpchar, text) bool; (name, text) bool";

pub(super) const TABLE: &[Definition] = &[
    scalar("~~", TEST, |c, a| ok(like(c, a[0].as_str()?, a[1].as_str()?)?)),
    scalar("!~~", TEST, |c, a| ok(!like(c, a[0].as_str()?, a[1].as_str()?)?)),
    scalar("~~*", TEST, |c, a| ok(like(c, &lower(a[0].as_str()?), &lower(a[1].as_str()?))?)),
    scalar("!~~*", TEST, |c, a| ok(!like(c, &lower(a[0].as_str()?), &lower(a[1].as_str()?))?)),
    scalar("~~", "(bytea, bytea) bool", |c, a| ok(pattern::like(a[0].as_bytes()?, a[1].as_bytes()?, false, c.env)?)),
    scalar("!~~", "(bytea, bytea) bool", |c, a| ok(!pattern::like(a[0].as_bytes()?, a[1].as_bytes()?, false, c.env)?)),
    scalar("like_escape", "(text, text) text", |_, a| checked_text(like_escape(a[0].as_str()?, a[1].as_str()?)?)),
    scalar("similar_to_escape", "(text, text?) text", |_, a| {
        checked_text(similar_to_regex(a[0].as_str()?, text_or(a, 1, "\\")?)?)
    }),
    scalar("~", TEST, |_, a| ok(Search::new(a, "")?.is_match())),
    scalar("!~", TEST, |_, a| ok(!Search::new(a, "")?.is_match())),
    scalar("~*", TEST, |_, a| ok(Search::new(a, "i")?.is_match())),
    scalar("!~*", TEST, |_, a| ok(!Search::new(a, "i")?.is_match())),
    scalar("regexp_like", "(text, text, text?) bool", |_, a| ok(Search::new(a, flags(a, 2)?)?.is_match())),
    scalar("substring", "(text, text) text", |_, a| substring(a[0].as_str()?, a[1].as_str()?)),
    scalar("substring", "(text, text, text) text", |_, a| {
        substring(a[0].as_str()?, &similar_to_regex(a[1].as_str()?, a[2].as_str()?)?)
    }),
    scalar("regexp_match", "(text, text, text?) text[]", |c, a| {
        Search::new(a, flags(a, 2)?)?.matches(c, 1).next().map_or(Ok(Value::Null), groups)
    }),
    set("regexp_matches", "(text, text, text?) text[]", |c, a| {
        let flags = text_or(a, 2, "")?;
        unnest(collect(
            1,
            Search::new(a, flags)?.matches(c, 1).take(if flags.contains('g') { usize::MAX } else { 1 }).map(groups),
        )?)
    }),
    scalar("regexp_replace", "(text, text, text, text?) text", |c, a| {
        let flags = text_or(a, 3, "")?;
        replace(c, a, flags, 1, (!flags.contains('g')).into())
    }),
    scalar("regexp_replace", "(text, text, text, int4, int4?, text?) text", |c, a| {
        replace(c, a, text_or(a, 5, "")?, at_least(a, 3, 1)?, if a.len() > 4 { at_least(a, 4, 0)? } else { 1 })
    }),
    scalar("regexp_count", "(text, text, int4?, text?) int4", |c, a| {
        count(
            Search::new(a, flags(a, 3)?)?
                .matches(c, at_least(a, 2, 1)?)
                .map(|found| found.map(|_| 1))
                .sum::<Result<usize>>()?,
        )
    }),
    scalar("regexp_substr", "(text, text, int4?, int4?, text?, int4?) text", |c, a| {
        ok(nth_match(c, a, 4)?.map(|found| found.as_str()))
    }),
    scalar("regexp_instr", "(text, text, int4?, int4?, int4?, text?, int4?) int4", |c, a| {
        let (text, after) = match at_least(a, 4, 0)? {
            2.. => bail!(INVALID_PARAMETER_VALUE, "the end option must be 0 or 1"),
            option => (a[0].as_str()?, option == 1),
        };
        count(
            nth_match(c, a, 5)?
                .map_or(0, |found| text[..if after { found.end() } else { found.start() }].chars().count() + 1),
        )
    }),
    scalar("regexp_split_to_array", "(text, text, text?) text[]", split),
    set("regexp_split_to_table", "(text, text, text?) text", |c, a| unnest(split(c, a)?)),
];

fn like(call: &Call, text: &str, pattern: &str) -> Result<bool> {
    pattern::like(text.as_bytes(), pattern.as_bytes(), true, call.env)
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

/// The first two arguments of every function here.
struct Search<'a> {
    text: &'a str,
    regex: Rc<Regex>,
}

impl<'a> Search<'a> {
    fn new(args: &'a [Value], flags: &str) -> Result<Search<'a>> {
        let text = args[0].as_str()?;
        Ok(Search { text, regex: regex(args[1].as_str()?, flags, text)? })
    }

    fn is_match(&self) -> bool {
        self.regex.is_match(self.text)
    }

    /// The matches from the character at `position` on. An empty one can directly follow another.
    fn matches(self, call: &Call, position: usize) -> impl Iterator<Item = Result<Captures<'a>>> {
        let mut from = self.text.char_indices().map(|(start, _)| start).chain([self.text.len()]).nth(position - 1);
        std::iter::from_fn(move || {
            let captures = self.regex.captures_at(self.text, from?)?;
            let whole = captures.get(0)?;
            let step =
                if whole.is_empty() { self.text[whole.end()..].chars().next().map(char::len_utf8) } else { Some(0) };
            from = step.map(|step| whole.end() + step);
            Some(call.env.check_interrupt().map(|()| captures))
        })
    }
}

/// The groups, or the whole match if there are none.
fn groups(captures: Result<Captures>) -> Result<Value> {
    let captures = captures?;
    collect(1, captures.iter().skip(usize::from(captures.len() > 1)).map(|group| ok(group.map(|group| group.as_str()))))
}

fn substring(text: &str, pattern: &str) -> Result<Value> {
    let captures = regex(pattern, "", text)?.captures(text);
    ok(captures.and_then(|captures| captures.get(usize::from(captures.len() > 1))).map(|group| group.as_str()))
}

fn nth_match<'a>(call: &Call, args: &'a [Value], flags_index: usize) -> Result<Option<Match<'a>>> {
    let (wanted, group) = (at_least(args, 3, 1)?, at_least(args, flags_index + 1, 0)?);
    let mut matches = Search::new(args, flags(args, flags_index)?)?.matches(call, at_least(args, 2, 1)?).zip(1..);
    let found = matches.find(|(found, number)| found.is_err() || *number == wanted);
    found.map_or(Ok(None), |(captures, _)| Ok(captures?.get(group)))
}

/// Replaces the match with the number `only`, or all of them if that is 0.
fn replace(call: &Call, args: &[Value], flags: &str, position: usize, only: usize) -> Result<Value> {
    let (text, mut copied, mut out) = (args[0].as_str()?, 0, String::new());
    for (number, captures) in
        (1..=if only == 0 { usize::MAX } else { only }).zip(Search::new(args, flags)?.matches(call, position))
    {
        let (captures, mut template) = (captures?, Scanner(args[2].as_str()?));
        let Some(whole) = captures.get(0).filter(|_| number >= only) else { continue };
        out += &text[copied..whole.start()];
        copied = whole.end();
        while let Some(next) = template.advance() {
            match (next == '\\').then(|| template.advance()).flatten() {
                Some(digit @ '1'..='9') => {
                    out.extend(captures.get(digit as usize - '0' as usize).map(|group| group.as_str()))
                }
                Some('&') => out += whole.as_str(),
                Some('\\') | None => out.push(next),
                Some(other) => out.extend([next, other]),
            }
            check_size(out.len())?;
        }
    }
    checked_text(out + &text[copied..])
}

fn split(call: &Call, args: &[Value]) -> Result<Value> {
    let (Search { text, regex }, mut start) = (Search::new(args, flags(args, 2)?)?, 0);
    let separators = regex.find_iter(text).filter(|found| found.end() > 0 && found.start() < text.len());
    let parts = separators.map(|found| (found.start(), found.end())).chain([(text.len(), text.len())]);
    collect(
        1,
        parts.map(|(end, next)| {
            call.env.check_interrupt().map(|()| text[std::mem::replace(&mut start, next)..end].into())
        }),
    )
}
