//! Rejects a backup that cannot be merged because a placement changed between it and another backup.
//!
//! A node's version vector also covers the writes to tables that it does not store. So no region may gain a table by a
//! restore, because it would never fetch those writes. Nor may it lose a table of which it has the latest records.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use lc_policy::{DEFAULT_TABLE, Policy, parent_of};

use super::RestoredTable;
use super::origins::SEE_CONFLICTS;
use crate::{Catalogue, Origin, Refused};

/// A backup's place among those that the cluster has accepted.
#[derive(Clone, Copy)]
pub(super) struct Age {
    /// Whether it was the first to bring the latest users and restrictions, which can be from after its records.
    pub is_newest: bool,
    /// Whether it has all restrictions that any other backup has.
    pub knows_restrictions: bool,
    /// Whether its records are from an earlier or a later moment.
    pub moment: Ordering,
}

struct Placements<'a>(BTreeMap<&'a str, &'a Policy>);

impl<'a> Placements<'a> {
    fn of(catalogue: &'a Catalogue) -> Placements<'a> {
        Placements(catalogue.declared().filter_map(|table| Some((table.name(), table.policy()?))).collect())
    }

    /// The keys of a table that is not declared belong to the enclosing table.
    fn holds(&self, table: &str, region: &str) -> bool {
        let mut names = [Some(table), parent_of(table), Some(DEFAULT_TABLE)].into_iter().flatten();
        names.find_map(|name| self.0.get(name)).is_none_or(|policy| policy.placement.holds(region))
    }
}

impl Catalogue {
    /// `after` is this catalogue with the backup's `tables`.
    pub(super) fn check_placements(
        &self,
        after: &Catalogue,
        (origin, age): (&Origin, Age),
        tables: &[RestoredTable],
    ) -> Result<(), Refused> {
        let backup = Placements(tables.iter().map(|table| (table.name.as_str(), &table.policy)).collect());
        let (old, new, own) = (Placements::of(self), Placements::of(after), origin.region.as_str());
        let has_all_tables = Some(tables.len()) == origin.table_count;
        let names: BTreeSet<&str> = backup.0.keys().chain(new.0.keys().filter(|_| has_all_tables)).copied().collect();
        let others = self.active_nodes().filter(|node| self.has_records(node) && node.id.0 != origin.writes.node);
        let regions: BTreeSet<&str> = others.map(|node| node.region.as_str()).collect();
        for name in names {
            let only_in = |one: &Placements<'_>, other: &Placements<'_>| {
                regions.iter().find(|region| one.holds(name, region) && !other.holds(name, region))
            };
            let (has, should_have) = (backup.holds(name, own), new.holds(name, own));
            let why = if should_have && !has {
                format!("it is placed in {own}, but was not at the time of this node's backup; {START_EMPTY}")
            } else if let Some(region) = only_in(&old, &new).filter(|_| age.moment.is_lt() && !age.is_newest) {
                format!("{region} has a later backup with its keys, which this backup excludes there; {START_EMPTY}")
            } else if let Some(region) = only_in(&new, &old).filter(|_| age.moment.is_gt()) {
                format!("{region} has started without it, but this later backup places it there; {START_AGAIN}")
            } else if has && !should_have && age.moment.is_gt() && after.has_restored_dials(name) {
                format!("this node has its latest records, but an earlier backup excludes {own}; {START_AGAIN}")
            } else {
                continue;
            };
            return Err(Refused::Policy {
                table: name.to_owned(),
                why: format!("{why}; the table starts empty unless an accepted backup has it; {SEE_CONFLICTS}"),
                not_yet: false,
            });
        }
        Ok(())
    }
}

const START_EMPTY: &str = "stop this node, move its data directory away, and start it empty or from a later backup";
const START_AGAIN: &str = "restore the cluster again: begin with this backup, and let the regions with earlier backups join without a restore";
