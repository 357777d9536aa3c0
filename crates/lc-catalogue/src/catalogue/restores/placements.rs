//! Rejects a backup that cannot be merged because a placement changed between it and another backup.
//!
//! A node's version vector also covers the writes to tables that it does not store. So no region may gain a table by a
//! restore, because it would never fetch those writes. Nor may it lose a table of which it has the latest records.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use lc_policy::Tables;

use super::origins::SEE_CONFLICTS;
use crate::{Catalogue, Origin, Refused};

/// A backup's place among those that the cluster has accepted.
#[derive(Clone, Copy)]
pub(super) struct Age {
    /// Whether it was the first to bring the latest users and restrictions, which can be from after its records.
    pub is_newest: bool,
    /// Whether it has all restrictions that any other backup has.
    pub knows_restrictions: bool,
    /// Whether another backup has all restrictions that it has.
    pub others_know_restrictions: bool,
    /// Whether its records are from an earlier or a later moment.
    pub moment: Ordering,
}

impl Catalogue {
    /// `after` is this catalogue with the tables of the `backup`.
    pub(super) fn check_placements(
        &self,
        after: &Catalogue,
        (origin, age): (&Origin, Age),
        backup: &Tables,
    ) -> Result<(), Refused> {
        let (old, new, own) = (self.tables(), after.tables(), origin.region.as_str());
        let listed = backup.iter().filter(|_| origin.table_names.is_some());
        let tables = listed.chain(old.iter().filter(|table| origin.covers(&table.name)));
        let names: BTreeSet<&str> = tables.map(|table| table.name.as_str()).collect();
        let others = self.active_nodes().filter(|node| self.has_records(node) && node.id.0 != origin.writes.node);
        let regions: BTreeSet<&str> = others.map(|node| node.region.as_str()).collect();
        // A parent is dropped with its last partition, which may be in the next part.
        let is_deferred = |name: &str| {
            let is_left = backup.named(name).is_none() && new.named(name).is_some();
            is_left && origin.next_table().is_some_and(|next| next.starts_with(name))
        };
        for name in names.into_iter().filter(|name| !is_deferred(name)) {
            let holds = |tables: &Tables, region: &str| tables.named_or_enclosing(name).is_held_in(region);
            let only_in = |one, other| regions.iter().find(|region| holds(one, region) && !holds(other, region));
            let (has, should_have) = (holds(backup, own), holds(&new, own));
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
