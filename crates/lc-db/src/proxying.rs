//! What a cache in front of a node needs to know about commands and keys.

use bytes::Bytes;

use crate::arguments::Args;
use crate::commands::consistency::with::command_of;
use crate::commands::{argument_keys, find};
use crate::databases::{self, Named};

/// The keys that a request may read or write.
#[derive(PartialEq, Debug, Default)]
pub struct Access {
    /// Its keys, each with the prefix of its database.
    pub keys: Vec<Bytes>,
    /// Whether it may change records.
    pub writes: bool,
    /// Whether it removes keys that it does not name.
    pub flushes: bool,
}

impl Access {
    /// Analyses a request of a client that has selected `database`. An invalid request accesses nothing.
    pub fn of(words: Args<'_>, database: u8) -> Access {
        let Some((command, args)) = words.split_first().and_then(|(name, args)| Some((find(name)?, args))) else {
            return Access::default();
        };
        if command.name == "with" {
            let inner = command_of(args).unwrap_or_default();
            let is_nested = inner.first().is_some_and(|name| name.eq_ignore_ascii_case(b"with"));
            return if is_nested { Access::default() } else { Access::of(inner, database) };
        }
        if !command.arity.allows(args.len()) {
            return Access::default();
        }
        let flushes = matches!(command.name, "flushall" | "flushdb");
        let Ok(Named { command, args }) = databases::named(command, args, database) else { return Access::default() };
        let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
        let keys = argument_keys(command, &args).into_iter().map(Bytes::copy_from_slice).collect();
        Access { keys, writes: command.run.writes(), flushes }
    }
}

/// The prefix with which database 0 shows the keys of a database; `None` if there is no such database.
pub fn database_prefix(number: u8) -> Option<&'static [u8]> {
    (number < databases::COUNT_OF_DATABASES).then(|| databases::prefix(number))
}

/// Whether a key matches a pattern in the syntax of `KEYS`.
pub fn matches_pattern(pattern: &[u8], key: &[u8]) -> bool {
    crate::glob::matches(pattern, key)
}

#[cfg(test)]
mod tests {
    use super::Access;

    fn access(line: &str, database: u8) -> Access {
        Access::of(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>(), database)
    }

    #[test]
    fn keys_are_found_behind_options_and_in_other_databases() {
        let written = Access { keys: vec!["db2:a".into(), "db2:b".into()], writes: true, flushes: false };
        assert_eq!(access("WITH ID 7 MSET a 1 b 2", 2), written);
        assert_eq!(access("MOVE a 3", 0).keys, ["a", "db3:a"]);
        assert_eq!(access("EVAL x 1 a b", 0).keys, ["a"]);
        assert!(!access("GET a", 0).writes && access("FLUSHDB", 1).flushes);
        assert_eq!([access("MOVE a", 0), access("NOSUCH a", 0)], [Access::default(), Access::default()]);
    }
}
