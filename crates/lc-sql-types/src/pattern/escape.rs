//! Reads the escapes and bracket expressions of a regular expression.

use super::char_set::{CharSet, Class, collating_element};
use super::invalid;
use super::options::{Flavor, Options};
use super::syntax::Constraint;
use crate::scanner::Scanner;
use crate::{Error, Result};

/// What a backslash begins in the advanced syntax.
pub(super) enum Escape {
    /// A code point, which need not be a valid character.
    Character(u32),
    /// A class, and whether its members or all other characters are meant.
    Class(Class, bool),
    Constraint(Constraint),
    BackReference(usize),
}

pub(super) fn invalid_escape() -> Error {
    invalid("invalid escape \\ sequence")
}

/// Reads what follows a backslash. `groups` is the number of capturing groups that have begun.
pub(super) fn escape(pattern: &mut Scanner, groups: usize) -> Result<Escape> {
    if pattern.peek().is_some_and(|next| next.is_ascii_digit()) {
        return numbered(pattern, groups);
    }
    let letter = pattern.advance().ok_or_else(invalid_escape)?;
    Ok(match letter {
        'd' | 'D' => Escape::Class(Class::Digit, letter == 'd'),
        's' | 'S' => Escape::Class(Class::Space, letter == 's'),
        'w' | 'W' => Escape::Class(Class::Word, letter == 'w'),
        'A' => Escape::Constraint(Constraint::TextStart),
        'Z' => Escape::Constraint(Constraint::TextEnd),
        'm' => Escape::Constraint(Constraint::WordStart),
        'M' => Escape::Constraint(Constraint::WordEnd),
        'y' => Escape::Constraint(Constraint::WordBoundary),
        'Y' => Escape::Constraint(Constraint::NoWordBoundary),
        _ => Escape::Character(match letter {
            'a' => 7,
            'b' => 8,
            't' => 9,
            'n' => 10,
            'v' => 11,
            'f' => 12,
            'r' => 13,
            'e' => 27,
            'B' => '\\'.into(),
            'c' => u32::from(pattern.advance().ok_or_else(invalid_escape)?) & 31,
            'u' => code_point(pattern, 16, 4, 4)?,
            'U' => code_point(pattern, 16, 8, 8)?,
            'x' => code_point(pattern, 16, 1, 255)?,
            _ if letter.is_ascii_alphabetic() => return Err(invalid_escape()),
            _ => letter.into(),
        }),
    })
}

/// One digit is a back reference, and so are several that name a group. Anything else is an octal byte.
fn numbered(pattern: &mut Scanner, groups: usize) -> Result<Escape> {
    let mut after = *pattern;
    let digits = after.digits();
    let group = digits.parse().ok().filter(|group| !digits.starts_with('0') && (digits.len() == 1 || *group <= groups));
    if let Some(group) = group {
        *pattern = after;
        return Ok(Escape::BackReference(group));
    }
    let digits_max = if digits.starts_with(['0', '1', '2', '3']) { 3 } else { 2 };
    code_point(pattern, 8, 1, digits_max).map(Escape::Character)
}

fn code_point(pattern: &mut Scanner, radix: u32, digits_min: usize, digits_max: usize) -> Result<u32> {
    let mut places = 0..digits_max;
    let digits = pattern.take(|next| next.is_digit(radix) && places.next().is_some());
    let code = u32::from_str_radix(digits, radix).ok();
    code.filter(|code| digits.len() >= digits_min && *code < i32::MAX as u32).ok_or_else(invalid_escape)
}

/// One element of a bracket expression.
enum Member {
    Character(u32),
    /// `[=x=]`, which cannot be the end of a range.
    Equivalent(u32),
    Class(Class, bool),
}

/// Reads what follows `[`.
pub(super) fn bracket(pattern: &mut Scanner, options: Options, groups: usize) -> Result<CharSet> {
    let at_range = |pattern: &Scanner| pattern.0.starts_with('-') && !pattern.0.starts_with("-]");
    let invalid_range = || invalid("invalid character range");
    let (is_negated, mut set) = (pattern.eat("^"), CharSet::default());
    loop {
        match member(pattern, options, groups)? {
            Member::Character(first) if at_range(pattern) => {
                pattern.advance();
                match member(pattern, options, groups)? {
                    Member::Character(last) if first <= last => set.add_range(first, last, options),
                    _ => return Err(invalid_range()),
                }
            }
            Member::Character(code) | Member::Equivalent(code) => set.add_range(code, code, options),
            Member::Class(Class::Lower | Class::Upper, _) if options.ignores_case => set.add_class(Class::Alpha, true),
            Member::Class(class, wants_members) => set.add_class(class, wants_members),
        }
        if at_range(pattern) {
            return Err(invalid_range());
        } else if pattern.eat("]") {
            break;
        }
    }
    if is_negated && options.stays_in_line {
        set.add_range('\n'.into(), '\n'.into(), Options::default());
    }
    Ok(set.finish(is_negated))
}

fn member(pattern: &mut Scanner, options: Options, groups: usize) -> Result<Member> {
    let element = |name| collating_element(name).ok_or_else(|| invalid("invalid collating element"));
    Ok(match pattern.advance().ok_or_else(unbalanced)? {
        '\\' if options.flavor == Flavor::Advanced => match escape(pattern, groups)? {
            Escape::Character(code) => Member::Character(code),
            Escape::Class(class, wants_members) => Member::Class(class, wants_members),
            Escape::Constraint(_) | Escape::BackReference(_) => return Err(invalid_escape()),
        },
        '[' if pattern.eat(".") => Member::Character(element(name_until(pattern, ".]")?)?),
        '[' if pattern.eat("=") => Member::Equivalent(element(name_until(pattern, "=]")?)?),
        '[' if pattern.eat(":") => {
            let class = Class::named(name_until(pattern, ":]")?);
            Member::Class(class.ok_or_else(|| invalid("invalid character class"))?, true)
        }
        plain => Member::Character(plain.into()),
    })
}

fn name_until<'a>(pattern: &mut Scanner<'a>, end: &str) -> Result<&'a str> {
    let name;
    (name, pattern.0) = pattern.0.split_once(end).ok_or_else(unbalanced)?;
    Ok(name)
}

fn unbalanced() -> Error {
    invalid("brackets [] not balanced")
}
