//! The context of a key: the writes that a reader was shown, so that a later write can replace exactly these.

use std::fmt;

use lc_core::{Dot, ReplicaId, limits};
use lc_crdt::Head;

use crate::arguments::shown;
use crate::{Error, View};

/// A set of writes, as text `1-42,2-17`: the replica and sequence number of each, in order; `-` if there are none.
///
/// A move to another shard writes the key again, under dots that may have occurred before. So each write then has the
/// move's epoch, as in `1-42@3`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Context {
    /// Sorted and without duplicates, so that equal sets compare equal.
    dots: Vec<Dot>,
    /// 0 if the key has never moved, or there are no dots.
    epoch: u64,
}

impl Context {
    /// The writes behind the current string of a key: those of its values, and the latest increment of each replica.
    pub fn of(view: &View<'_>, key: &[u8], head: &Head) -> Context {
        let values = head.string.siblings.iter().map(|sibling| sibling.dot);
        let counts = head.string.counts.iter().map(|count| Dot::new(count.replica, count.seq));
        Context::from_dots(values.chain(counts).collect(), view.arrival_of(key))
    }

    /// The current context of a key; empty if the key does not exist, `WRONGTYPE` if it holds no string.
    pub fn of_key(view: &View<'_>, key: &[u8]) -> Result<Context, Error> {
        Ok(Context::of(view, key, &view.head_for_context(key)?))
    }

    /// Reads the text form of a [`Context`]; order and repetition do not matter.
    pub fn parse(text: &[u8]) -> Result<Context, Error> {
        if text == b"-" {
            return Ok(Context::default());
        }
        let mut dots = Vec::new();
        for part in text.split(|&byte| byte == b',') {
            if dots.len() == DOTS_MAX {
                return Err(Error::caller(format!("a context can include at most {DOTS_MAX} writes")));
            }
            dots.push(dot(part).ok_or_else(|| {
                Error::caller(format!(
                    "invalid context '{}': expected '-' or a list of dots such as 1-42,2-17, as returned by SIBLINGS and CONTEXT",
                    shown(text)
                ))
            })?);
        }
        // The writes of an earlier shard are gone.
        let latest = dots.iter().map(|(_, epoch)| *epoch).max().unwrap_or(0);
        Ok(Context::from_dots(dots.into_iter().filter(|it| it.1 == latest).map(|it| it.0).collect(), latest))
    }

    /// Reads one write, or `-` for none.
    pub fn parse_dot(text: &[u8]) -> Result<Context, Error> {
        if text == b"-" {
            return Ok(Context::default());
        }
        let (dot, epoch) = dot(text).ok_or_else(|| {
            Error::caller(format!(
                "invalid dot '{}': expected a dot such as 1-42, as returned by SIBLINGS",
                shown(text)
            ))
        })?;
        Ok(Context { dots: vec![dot], epoch })
    }

    /// The writes, in order, each once.
    pub fn dots(&self) -> &[Dot] {
        &self.dots
    }

    /// These writes, or none if the key has moved since they were read.
    pub(crate) fn unless_moved(self, view: &View<'_>, key: &[u8]) -> Context {
        if self.epoch == view.arrival_of(key) { self } else { Context::default() }
    }

    /// The text form of one of its writes.
    pub(crate) fn text_of(&self, dot: Dot) -> String {
        let epoch = if self.epoch > 0 { format!("@{}", self.epoch) } else { String::new() };
        format!("{}-{}{epoch}", dot.replica.0, dot.seq)
    }

    fn from_dots(mut dots: Vec<Dot>, epoch: u64) -> Context {
        dots.sort_unstable();
        dots.dedup();
        Context { epoch: if dots.is_empty() { 0 } else { epoch }, dots }
    }
}

impl fmt::Display for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.dots.is_empty() {
            return f.write_str("-");
        }
        for (at, dot) in self.dots.iter().enumerate() {
            write!(f, "{}{}", if at > 0 { "," } else { "" }, self.text_of(*dot))?;
        }
        Ok(())
    }
}

/// Reads one write and its epoch. Only digits are allowed, and no number may be 0, so that each write has exactly one text.
fn dot(text: &[u8]) -> Option<(Dot, u64)> {
    let (text, epoch) = text.split_at(text.iter().position(|&byte| byte == b'@').unwrap_or(text.len()));
    let dash = text.iter().position(|&byte| byte == b'-')?;
    let number = |digits: &[u8]| {
        let plain = digits.first().is_some_and(|&first| first != b'0') && digits.iter().all(u8::is_ascii_digit);
        if plain { std::str::from_utf8(digits).ok()?.parse::<u64>().ok() } else { None }
    };
    let replica = u16::try_from(number(&text[..dash])?).ok()?;
    Some((Dot::new(ReplicaId(replica), number(&text[dash + 1..])?), epoch.get(1..).map_or(Some(0), number)?))
}

/// The number of values that a cell may hold.
const DOTS_MAX: usize = limits::SIBLINGS_MAX;

#[cfg(test)]
mod tests {
    use lc_core::{Dot, ReplicaId};

    use super::{Context, DOTS_MAX};
    use crate::Error;

    #[test]
    fn a_context_is_a_set_with_one_text() {
        let context = Context::parse(b"2-17,1-42,2-17,2-9").unwrap();
        assert_eq!(context.to_string(), "1-42,2-9,2-17");
        assert_eq!(context, Context::parse(b"2-9,2-17,1-42").unwrap());
        assert_ne!(context, Context::parse(b"2-9,2-17").unwrap());
        assert_eq!(context.dots()[0], Dot::new(ReplicaId(1), 42));
        assert_eq!(Context::parse(b"65535-18446744073709551615").unwrap().to_string(), "65535-18446744073709551615");
    }

    #[test]
    fn nothing_is_a_dash() {
        let nothing = Context::parse(b"-").unwrap();
        assert_eq!((nothing.dots().len(), nothing.to_string().as_str()), (0, "-"));
        assert_eq!(Context::parse_dot(b"-").unwrap(), nothing);
    }

    #[test]
    fn what_is_no_context_is_refused_and_shown() {
        for wrong in [
            "",
            ",",
            "1",
            "1-",
            "-1",
            "1-2,",
            "0-1",
            "1-0",
            "+1-2",
            "1-02",
            "1--2",
            "65536-1",
            "1-18446744073709551616",
            "1:2",
            "1-2@",
            "1-2@0",
        ] {
            let refused = Context::parse(wrong.as_bytes()).unwrap_err().to_string();
            assert!(refused.starts_with(&format!("invalid context '{wrong}'")), "{refused}");
        }
        assert!(Context::parse_dot(b"1-2,1-3").is_err());
    }

    #[test]
    fn the_longest_context_is_as_many_values_as_a_key_may_hold() {
        let text = |count: usize| (1..=count).map(|seq| format!("1-{seq}")).collect::<Vec<_>>().join(",");
        assert_eq!(Context::parse(text(DOTS_MAX).as_bytes()).unwrap().dots().len(), DOTS_MAX);
        assert_eq!(
            Context::parse(text(DOTS_MAX + 1).as_bytes()),
            Err(Error::caller("a context can include at most 8192 writes"))
        );
    }
}
