//! The databases that an import selects, and their numbers in Lightcone.
//!
//! Keys keep the source's numbers throughout the import. Only the `SELECT` that a node gets has the new one.

use std::fmt;
use std::sync::Arc;

use super::DATABASES;

/// Pairs of a source's number and Lightcone's. Without any, all databases keep their numbers.
#[derive(Clone, Default)]
pub(super) struct Databases(Arc<[(u64, u64)]>);

/// One value of `--database`.
pub(super) fn parse_pair(text: &str) -> Result<(u64, u64), String> {
    let (from, to) = text.split_once(':').unwrap_or((text, text));
    match (from.parse::<u32>(), to.parse()) {
        (Ok(from), Ok(to @ ..DATABASES)) => Ok((from.into(), to)),
        (Ok(from), Ok(_)) => Err(format!("Lightcone has only the databases 0 to 15; choose one, as in {from}:1")),
        _ => Err("expected a number, such as 3, or the source's number and Lightcone's, such as 3:0".to_owned()),
    }
}

impl Databases {
    pub(super) fn new(mut pairs: Vec<(u64, u64)>) -> Result<Databases, String> {
        pairs.sort_unstable();
        for (at, (from, to)) in pairs.iter().enumerate() {
            match pairs[..at].iter().find(|earlier| earlier.0 == *from || earlier.1 == *to) {
                Some((other, _)) if other == from => return Err(format!("--database: {from} is named twice")),
                Some((other, _)) => return Err(format!("--database: {other} and {from} cannot both become {to}")),
                None => {}
            }
        }
        Ok(Databases(pairs.into()))
    }

    /// The source's databases that are named.
    pub(super) fn named(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.0.iter().map(|(from, _)| *from)
    }

    pub(super) fn selects(&self, database: u64) -> bool {
        self.0.is_empty() || self.named().any(|named| named == database)
    }

    pub(super) fn renumbered(&self, database: u64) -> u64 {
        self.0.iter().find(|(from, _)| *from == database).map_or(database, |(_, to)| *to)
    }
}

/// The options, each after a space.
impl fmt::Display for Databases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(from, to)| write!(f, " --database {from}:{to}"))
    }
}
