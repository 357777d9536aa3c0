//! The context of a key: the writes that a reader was shown, so that a later write can replace exactly these.

use std::fmt;

use lc_core::{Dot, ReplicaId, limits};
use lc_crdt::{Head, Sibling, WriteName};

use crate::arguments::shown;
use crate::{Error, View};

/// A set of writes, as text `1-42,2-17`: the replica and sequence number of each, in order; `-` if there are none.
///
/// Dots repeat between shards. So a write that follows a move of its key has the move's epoch, as in `1-42@3`. A moved value
/// keeps the names of its writes. The patches of a bitmap or a HyperLogLog appear as their digest, which no move changes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Context {
    /// Sorted and without duplicates, so that equal sets compare equal.
    writes: Vec<WriteName>,
}

impl Context {
    /// Marks the increment whose sequence number is the digest of a string's patches. No replica has this id.
    pub(crate) const PATCHES: ReplicaId = ReplicaId(0);

    /// The writes behind the current string of a key: those of its values, and the latest increment of each replica.
    pub fn of(view: &View<'_>, key: &[u8], head: &Head) -> Context {
        let epoch = view.arrival_of(key);
        let values = head.string.siblings.iter().flat_map(|value| Context::of_value(epoch, value).writes);
        let counts = head.string.counts.iter().map(|count| match count.replica {
            Context::PATCHES => WriteName { epoch: DIGEST_EPOCH, dot: Dot::new(ReplicaId(1), count.seq) },
            replica => WriteName { epoch, dot: Dot::new(replica, count.seq) },
        });
        Context::of_writes(values.chain(counts).collect())
    }

    /// The writes behind one value of a key that has arrived in this epoch.
    pub(crate) fn of_value(epoch: u64, value: &Sibling) -> Context {
        let own = value.former.is_empty().then_some(WriteName { epoch, dot: value.dot });
        Context { writes: value.former.iter().copied().chain(own).collect() }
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
        Ok(Context::of_writes(dots))
    }

    /// Reads one write, or `-` for none.
    pub fn parse_dot(text: &[u8]) -> Result<Context, Error> {
        if text == b"-" {
            return Ok(Context::default());
        }
        let write = dot(text).ok_or_else(|| {
            Error::caller(format!(
                "invalid dot '{}': expected a dot such as 1-42, as returned by SIBLINGS",
                shown(text)
            ))
        })?;
        Ok(Context { writes: vec![write] })
    }

    /// The writes, in order, each once.
    pub(crate) fn writes(&self) -> &[WriteName] {
        &self.writes
    }

    /// Whether it has all writes of the other one.
    pub(crate) fn includes(&self, other: &Context) -> bool {
        other.writes.iter().all(|write| self.writes.binary_search(write).is_ok())
    }

    /// The text form of one write.
    pub(crate) fn text_of(WriteName { epoch, dot }: WriteName) -> String {
        let epoch = if epoch > 0 { format!("@{epoch}") } else { String::new() };
        format!("{}-{}{epoch}", dot.replica.0, dot.seq)
    }

    fn of_writes(mut writes: Vec<WriteName>) -> Context {
        writes.sort_unstable();
        writes.dedup();
        Context { writes }
    }
}

impl fmt::Display for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.writes.is_empty() {
            return f.write_str("-");
        }
        for (at, write) in self.writes.iter().enumerate() {
            write!(f, "{}{}", if at > 0 { "," } else { "" }, Context::text_of(*write))?;
        }
        Ok(())
    }
}

/// Reads one write and its epoch. Only digits are allowed, and no number may be 0, so that each write has exactly one text.
fn dot(text: &[u8]) -> Option<WriteName> {
    let (text, epoch) = text.split_at(text.iter().position(|&byte| byte == b'@').unwrap_or(text.len()));
    let dash = text.iter().position(|&byte| byte == b'-')?;
    let number = |digits: &[u8]| {
        let plain = digits.first().is_some_and(|&first| first != b'0') && digits.iter().all(u8::is_ascii_digit);
        if plain { std::str::from_utf8(digits).ok()?.parse::<u64>().ok() } else { None }
    };
    let replica = u16::try_from(number(&text[..dash])?).ok()?;
    let dot = Dot::new(ReplicaId(replica), number(&text[dash + 1..])?);
    Some(WriteName { epoch: epoch.get(1..).map_or(Some(0), number)?, dot })
}

/// No move has this epoch, so a digest is never taken for a write.
const DIGEST_EPOCH: u64 = i64::MAX as u64;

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
        assert_eq!(context.writes[0].dot, Dot::new(ReplicaId(1), 42));
        assert_eq!(Context::parse(b"65535-18446744073709551615").unwrap().to_string(), "65535-18446744073709551615");
    }

    #[test]
    fn nothing_is_a_dash() {
        let nothing = Context::parse(b"-").unwrap();
        assert_eq!((nothing.writes.len(), nothing.to_string().as_str()), (0, "-"));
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
        assert_eq!(Context::parse(text(DOTS_MAX).as_bytes()).unwrap().writes.len(), DOTS_MAX);
        assert_eq!(
            Context::parse(text(DOTS_MAX + 1).as_bytes()),
            Err(Error::caller("a context can include at most 8192 writes"))
        );
    }
}
