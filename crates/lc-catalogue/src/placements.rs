//! The placement of tables, and how a table moves to other regions.
//!
//! A region may stop holding a table at once. To begin to hold it, the region needs the existing records, so a move takes two steps. First the table gets a
//! target, whose additional regions are arriving: each of them reports when it has all records, and holds the table from then on. Once all regions of
//! the target hold the table, its placement becomes the target. A region begins to hold a key by a wider placement of the key's table, or when a table is
//! declared whose placement is wider than that of `default`.

use std::collections::{BTreeMap, BTreeSet};

use lc_policy::{Failover, Placement, Policy, Topology};

use crate::catalogue::homes::without_home;
use crate::{Refused, Region, dials};

/// Regions by name, as the catalogue keeps them.
pub(crate) type Regions = BTreeMap<String, Region>;

/// A table's dials with its current placement, and its target placement.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Placed {
    pub policy: Policy,
    /// `None`: the table is not moving.
    pub target: Option<Placement>,
}

impl Placed {
    /// The state of a table that is placed in `lies` and is to get these dials.
    pub(crate) fn between(lies: &Placement, wanted: Policy, regions: &Regions) -> Placed {
        if beginning(lies, &wanted.placement, regions).next().is_none() {
            return Placed { policy: wanted, target: None };
        }
        let target = Some(wanted.placement.clone());
        Placed { policy: Policy { placement: lies.clone(), ..wanted }, target }
    }

    /// The table's dials once every region of the target has arrived.
    pub(crate) fn wanted(&self) -> Policy {
        match &self.target {
            None => self.policy.clone(),
            Some(target) => Policy { placement: target.clone(), ..self.policy.clone() },
        }
    }

    /// Regions that are receiving the table's records.
    pub(crate) fn arriving<'a>(&'a self, regions: &'a Regions) -> impl Iterator<Item = &'a str> {
        self.target.iter().flat_map(|target| beginning(&self.policy.placement, target, regions))
    }

    /// The state after `region` has received all records; `None`: the region is not arriving.
    pub(crate) fn arrived(&self, region: &str, regions: &Regions) -> Option<Placed> {
        self.arriving(regions).find(|arriving| *arriving == region)?;
        // A table that is placed everywhere has no arriving regions.
        let Placement::Regions(names) = &self.policy.placement else { return None };
        let mut names = names.clone();
        names.push(region.to_owned());
        names.sort_unstable();
        let policy = Policy { placement: Placement::Regions(names), ..self.policy.clone() };
        Some(Placed { policy, target: self.target.clone() }.settled(regions))
    }

    /// The state after the removal of a region; `regions` are the remaining ones, and `heirs` their names by preference.
    pub(crate) fn without(&self, region: &str, regions: &Regions, heirs: &[String]) -> Placed {
        let placement = off(&self.policy.placement, region);
        let writers = without_home(&self.policy.writers, region, &placement, heirs);
        let failover = self.policy.failover.without(region);
        let policy = Policy { placement, writers, failover, ..self.policy.clone() };
        // If no region of the target remains, the table keeps its placement.
        let target = self.target.as_ref().map(|target| off(target, region)).filter(|target| *target != nowhere());
        Placed { policy, target }.settled(regions)
    }

    /// The same in a smaller cluster. A table that follows its cluster gets lower dials, and any other gets manual failover
    /// if there are too few nodes for another. A consensus table cannot have that.
    pub(crate) fn within(self, topology: &Topology) -> Placed {
        let mut policy = self.policy.fitted_to(topology);
        if !topology.allows_failover() && !policy.consensus {
            policy.failover = Failover::Manual;
        }
        Placed { policy, ..self }
    }

    /// Whether any region holds the table.
    pub(crate) fn lies_somewhere(&self) -> bool {
        self.policy.placement != nowhere()
    }

    /// Places a table that no region holds any more in this region.
    pub(crate) fn anew_in(self, region: &str, regions: &Regions) -> Placed {
        let placement = Placement::Regions(vec![region.to_owned()]);
        Placed { policy: Policy { placement, ..self.policy }, ..self }.settled(regions)
    }

    /// Checks that the table's dials can be kept, both now and at its target.
    pub(crate) fn check(&self, table: &str, topology: &Topology) -> Result<(), Refused> {
        dials::check(table, &self.wanted(), topology)?;
        let Some(target) = &self.target else { return Ok(()) };
        let lies = &self.policy.placement;
        dials::check(table, &self.policy, topology).map_err(|refused| match refused {
            Refused::Policy { table, why, not_yet } => {
                let why = format!(
                    "{why}; until the records have been copied to the new regions, the dials must be valid for the \
                        current placement, {lies}: widen it first with only placement={target}, and change the other \
                        dials after the copy"
                );
                Refused::Policy { table, why, not_yet }
            }
            other => other,
        })
    }

    /// Makes the target the placement, if all its regions hold the table.
    fn settled(self, regions: &Regions) -> Placed {
        if self.target.is_none() || self.arriving(regions).next().is_some() {
            return self;
        }
        Placed { policy: self.wanted(), target: None }
    }
}

/// Checks that a table can be dropped. Its keys go back to its parent or to `default`, so the same regions must hold both tables: otherwise some regions would begin to hold
/// keys without their records, and others would have to remove keys that nobody asked them to remove.
pub(crate) fn check_dropped(
    table: &str,
    (heir, default): (&str, Placed),
    old: &Placed,
    regions: &Regions,
) -> Result<(), Refused> {
    for (name, placed) in [(heir, &default), (table, old)] {
        if let Some(target) = &placed.target {
            let (arriving, lies) = (names(placed.arriving(regions)), &placed.policy.placement);
            let why = format!(
                "its keys would return to table {heir:?} while table {name:?} is moving to {target}: wait \
                    until the records have been copied to {arriving}, or give {name:?} placement={lies} to cancel the \
                    move"
            );
            return Err(refused(table, why));
        }
    }
    let lies = &default.policy.placement;
    if holders(lies, regions) != holders(&old.policy.placement, regions) {
        let here = &old.policy.placement;
        let why = format!(
            "it is stored in {here}, and its keys would return to table {heir:?}, which is stored in {lies}: give \
            it placement={lies} first"
        );
        return Err(refused(table, why));
    }
    if old.policy.writers != default.policy.writers {
        let (writers, now) = (&default.policy.writers, &old.policy.writers);
        let why = format!(
            "it has writers={now}, and its keys would return to table {heir:?}, which has writers={writers}: \
                give it writers={writers} first"
        );
        return Err(refused(table, why));
    }
    Ok(())
}

/// The refusal to remove the only region that has a table's records, before another one has them.
pub(crate) fn refuse_last(table: &str, placed: &Placed, region: &str, regions: &Regions) -> Refused {
    let instead = match names(placed.arriving(regions)) {
        none if none.is_empty() => {
            "widen its placement first, and remove the region after the records have been copied".to_owned()
        }
        arriving => format!("wait until the records have been copied to {arriving}"),
    };
    let lost = "if the region has failed permanently, name a region in which to reinitialize the table without records \
        (--anew-in REGION)";
    refused(table, format!("only region {region} stores its records: {instead}; {lost}"))
}

/// Whether the placement names only existing regions.
pub(crate) fn is_known(placement: &Placement, regions: &Regions) -> bool {
    match placement {
        Placement::Everywhere => true,
        Placement::Regions(names) => names.iter().all(|name| regions.contains_key(name)),
    }
}

/// Regions that hold the table under `wanted` but not under `lies`.
fn beginning<'a>(lies: &'a Placement, wanted: &'a Placement, regions: &'a Regions) -> impl Iterator<Item = &'a str> {
    regions.keys().map(String::as_str).filter(|region| wanted.holds(region) && !lies.holds(region))
}

fn holders<'a>(placement: &Placement, regions: &'a Regions) -> BTreeSet<&'a str> {
    regions.keys().map(String::as_str).filter(|region| placement.holds(region)).collect()
}

/// The placement without this region.
fn off(placement: &Placement, region: &str) -> Placement {
    match placement {
        Placement::Everywhere => Placement::Everywhere,
        Placement::Regions(names) => Placement::Regions(names.iter().filter(|name| *name != region).cloned().collect()),
    }
}

fn nowhere() -> Placement {
    Placement::Regions(Vec::new())
}

fn refused(table: &str, why: String) -> Refused {
    Refused::Policy { table: table.to_owned(), why, not_yet: false }
}

fn names<'a>(regions: impl Iterator<Item = &'a str>) -> String {
    regions.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests;
