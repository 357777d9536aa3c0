//! Jurisdictions and partitions. No change of a table, a region or a node may leave a table's data in a region outside
//! its `within` jurisdiction.

use std::collections::BTreeSet;

use lc_core::Level;
use lc_policy::{DEFAULT_TABLE, Placement, Policy, parent_of};

use super::{Catalogue, Done};
use crate::placements::Placed;
use crate::{NodeClaim, Outcome, Refused, TableHistory, limits, names};

impl Catalogue {
    /// The table that has the keys of `name` while `name` is not declared: a partition's parent, or `default`.
    pub(super) fn enclosing(&self, name: &str) -> (&str, Placed) {
        let parent = parent_of(name).and_then(|parent| self.history(parent));
        parent.and_then(|it| Some((it.name(), it.placed()?))).unwrap_or_else(|| (DEFAULT_TABLE, self.default_placed()))
    }

    /// Replaces a region's jurisdictions. Its nodes' configuration does not change them afterwards.
    pub(super) fn set_jurisdictions(&mut self, name: &str, jurisdictions: &BTreeSet<String>) -> Result<Done, Refused> {
        if !self.regions.contains_key(name) {
            let known = self.regions.keys().cloned().collect();
            return Err(Refused::NoSuchRegion { region: names::shown(name), known });
        }
        if self.level() < Level::CONSENSUS {
            return Err(Refused::bounds("jurisdictions", "cannot be set yet", NOT_YET));
        }
        if jurisdictions.len() > limits::JURISDICTIONS_MAX {
            let right = format!("a region is in at most {}", limits::JURISDICTIONS_MAX);
            return Err(Refused::bounds("jurisdictions", jurisdictions.len(), right));
        }
        jurisdictions.iter().try_for_each(|jurisdiction| names::check_place("jurisdiction", jurisdiction))?;
        self.check_region_may_hold(name, jurisdictions)?;
        let region = self.regions.get_mut(name).expect("checked above");
        let changed = !region.is_pinned || region.jurisdictions != *jurisdictions;
        (region.is_pinned, region.jurisdictions) = (true, jurisdictions.clone());
        Ok(Done { changed, outcome: Outcome::Noted })
    }

    /// Whether a node's configuration may replace its region's jurisdictions.
    pub(super) fn accepts_claimed_jurisdictions(&self, claim: &NodeClaim) -> bool {
        let is_constrained = |table: &TableHistory| table.policy().is_some_and(|it| it.residency.within.is_some());
        self.regions.get(&claim.region).is_none_or(|region| {
            !region.is_pinned && (region.jurisdictions.is_empty() || !self.declared().any(is_constrained))
        })
    }

    /// Refuses a new node that would receive a table although it is not in that table's jurisdiction.
    pub(super) fn check_new_node(&self, claim: &NodeClaim) -> Result<(), Refused> {
        match self.regions.get(&claim.region) {
            Some(region) if claim.jurisdictions.is_empty() => {
                self.check_region_may_hold(&claim.region, &region.jurisdictions)
            }
            _ => self.check_region_may_hold(&claim.region, &claim.jurisdictions),
        }
    }

    fn check_region_may_hold(&self, region: &str, jurisdictions: &BTreeSet<String>) -> Result<(), Refused> {
        for (table, placed) in self.declared().filter_map(|table| Some((table.name(), table.placed()?))) {
            let receives = placed.policy.placement.holds(region) || placed.wanted().placement.holds(region);
            let mut constraints = self.constraints(table, &placed.policy);
            if let Some(within) = constraints.find(|within| receives && !jurisdictions.contains(*within)) {
                let why = format!(
                    "within={within}: its placement includes {region}, so the jurisdictions of {region} must include \
                     {within}"
                );
                return Err(refused(table, why));
            }
        }
        Ok(())
    }

    /// The jurisdictions that a table must stay in: its own, and for a partition also that of its parent.
    fn constraints<'a>(&'a self, table: &str, policy: &'a Policy) -> impl Iterator<Item = &'a str> + use<'a> {
        let parent = parent_of(table).and_then(|parent| self.history(parent)?.policy());
        [Some(policy), parent].into_iter().flatten().filter_map(|policy| policy.residency.within.as_deref())
    }

    /// Refuses a placement or a target outside the table's jurisdictions.
    pub(super) fn check_within(&self, table: &str, placed: &Placed) -> Result<(), Refused> {
        self.constraints(table, &placed.policy).try_for_each(|within| self.check_stays_in(table, placed, within))
    }

    fn check_stays_in(&self, table: &str, placed: &Placed, within: &str) -> Result<(), Refused> {
        // A restored table can name a region that has not joined yet. That region is checked when it joins.
        let is_outside = |name: &&String| self.regions.get(*name).is_some_and(|it| !it.jurisdictions.contains(within));
        for placement in std::iter::once(&placed.policy.placement).chain(&placed.target) {
            let outside = match placement {
                Placement::Everywhere => Some("placement=everywhere".to_owned()),
                Placement::Regions(names) => {
                    names.iter().find(is_outside).map(|name| format!("{name}, which is not in that jurisdiction"))
                }
            };
            if let Some(outside) = outside {
                return Err(refused(table, format!("within={within} forbids {outside}")));
            }
        }
        Ok(())
    }

    /// Checks the residency dials of a table that is declared or altered.
    pub(super) fn check_residency(&self, table: &str, placed: &Placed) -> Result<(), Refused> {
        let residency = &placed.policy.residency;
        if residency.is_default() && parent_of(table).is_none() {
            return Ok(());
        }
        if self.level() < Level::CONSENSUS {
            let why = format!("partitions and residency dials: not yet: {NOT_YET}");
            return Err(Refused::Policy { table: table.to_owned(), why, not_yet: true });
        }
        if table == DEFAULT_TABLE {
            return Err(refused(table, "residency dials are for named tables; create one".to_owned()));
        }
        self.check_partition(table, &placed.policy)?;
        self.check_within(table, placed)?;
        let Some(within) = &residency.within else { return Ok(()) };
        self.partitions_of(table).try_for_each(|(name, partition)| self.check_stays_in(name, &partition, within))
    }

    fn check_partition(&self, table: &str, policy: &Policy) -> Result<(), Refused> {
        let Some(parent) = parent_of(table) else { return Ok(()) };
        let why = match self.history(parent).and_then(TableHistory::policy) {
            _ if parent == DEFAULT_TABLE => "the default table cannot have partitions".to_owned(),
            None => format!("a partition needs its parent table; run `lightcone table create {parent}` first"),
            Some(_) if lc_policy::sql_database(table).is_some() => return Ok(()),
            Some(dials) if !dials.hash_tags || !policy.hash_tags => {
                format!("a partition and its parent table {parent:?} need hash_tags=on")
            }
            Some(_) if policy.residency.is_partitioned => "partitioned=on: a partition has no partitions".to_owned(),
            Some(_) => return Ok(()),
        };
        Err(refused(table, why))
    }

    /// Refuses to drop a table whose keys would lose a residency rule, or whose partitions would lose their parent.
    pub(super) fn check_residency_of_drop(&self, table: &str, policy: &Policy) -> Result<(), Refused> {
        let why = match (self.partitions_of(table).next(), &policy.residency.within) {
            (Some((partition, _)), _) => format!("drop its partition {partition:?} first"),
            (None, Some(within)) => format!("its keys would lose within={within}: give it within=anywhere first"),
            _ if !policy.residency.global_fields.is_empty() => "give it global_fields=none first".to_owned(),
            _ => return Ok(()),
        };
        Err(refused(table, why))
    }

    pub(super) fn partitions_of<'a>(&'a self, table: &'a str) -> impl Iterator<Item = (&'a str, Placed)> {
        let partitions = self.declared().filter(move |other| parent_of(other.name()) == Some(table));
        partitions.filter_map(|partition| Some((partition.name(), partition.placed()?)))
    }

    /// A restored table's dials without the regions that have joined and are outside its jurisdictions. Refusing the
    /// table instead would leave its keys in `default`, which is placed everywhere.
    pub(super) fn confined(&self, table: &str, policy: &Policy) -> Policy {
        let is_outside = |name: &String| {
            // Founding nodes list their peers without jurisdictions, which are known once those peers have started.
            let has_started = self.active_nodes().any(|node| node.region == *name && node.has_started());
            let region = self.regions.get(name).filter(|region| has_started || !region.jurisdictions.is_empty());
            region.is_some_and(|it| self.constraints(table, policy).any(|within| !it.jurisdictions.contains(within)))
        };
        let mut confined = policy.clone();
        if let Placement::Regions(names) = &mut confined.placement {
            names.retain(|name| !is_outside(name));
        }
        confined
    }
}

fn refused(table: &str, why: String) -> Refused {
    Refused::Policy { table: table.to_owned(), why, not_yet: false }
}

const NOT_YET: &str = "the cluster reaches the format level for this shortly after every node runs a release that \
    supports it";

#[cfg(test)]
mod tests;
