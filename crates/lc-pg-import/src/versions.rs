//! Which tables must be compared again, and which materialized views refreshed.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use crate::connection::Connection;
use crate::error::Result;
use crate::literal;
use crate::source::Slot;

/// A row of `source/versions.sql`.
#[derive(Deserialize)]
pub(crate) struct Version {
    pub oid: u32,
    pub ident: String,
    pub owner: String,
    version: String,
}

/// By oid.
pub(crate) type Versions = BTreeMap<u32, Version>;

pub(crate) async fn read(source: &mut Connection, slot: &Slot) -> Result<Versions> {
    let query = include_str!("source/versions.sql").replace(":name", &literal(&slot.name));
    Ok(source.records::<Version>(&query).await?.into_iter().map(|it| (it.oid, it)).collect())
}

/// The versions of the source's tables and views that this process has found, or made, equal in the target.
#[derive(Default)]
pub(crate) struct Verified {
    versions: BTreeMap<u32, String>,
    /// Tables in which a change has given another row than at the source. A comparison that is under way has older
    /// snapshots, so it must not clear them.
    suspects: BTreeSet<u32>,
}

impl Verified {
    /// Not while a comparison is under way.
    pub fn is_outdated(&mut self, present: &Version) -> bool {
        if self.suspects.remove(&present.oid) {
            self.versions.remove(&present.oid);
        }
        self.versions.get(&present.oid) != Some(&present.version)
    }

    /// The version must have been read before the rows.
    pub fn record(&mut self, equal: &Version) {
        self.versions.insert(equal.oid, equal.version.clone());
    }

    pub fn suspect(&mut self, oid: u32) {
        self.suspects.insert(oid);
    }
}

#[cfg(test)]
mod tests {
    use super::{Verified, Version};

    #[test]
    fn a_comparison_does_not_clear_a_suspicion_that_arises_during_it() {
        let table = Version { oid: 7, ident: String::new(), owner: String::new(), version: "1".to_owned() };
        let mut verified = Verified::default();
        verified.suspect(7);
        verified.record(&table);
        assert!(verified.is_outdated(&table) && verified.is_outdated(&table));
        verified.record(&table);
        assert!(!verified.is_outdated(&table));
        assert!(verified.is_outdated(&Version { version: "2".to_owned(), ..table }));
    }
}
