//! Capacity: the load that each region must bear while any other one is lost.

use serde::Serialize;

use crate::distances::Distances;
use crate::figures::{count, plain, tenths};
use crate::sizing::{Machines, Storage, storage};
use crate::{Advice, Plan, Region, Table};

/// A region's load in the worst single loss of another one.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Capacity {
    /// The region.
    pub region: String,
    /// Its own requests today, per second.
    pub own_per_s: f64,
    /// The lost region that brings most; `None`: there is no other with a load.
    pub worst_loss: Option<String>,
    /// Requests that come from there.
    pub taken_per_s: f64,
    /// Everything, with growth.
    pub needed_per_s: f64,
    /// Requests that its machines can answer; `None`: not chosen yet.
    pub capacity_per_s: Option<f64>,
    /// Requests beyond that; `None`: unknown.
    pub missing_per_s: Option<f64>,
    /// Machines for all of it.
    pub machines: f64,
    /// Each machine's speed, as a multiple of the reference machine.
    pub machine_size: f64,
    /// Writes of all regions that each node applies, with growth.
    pub applied_writes_per_s: f64,
    /// Each node's disk and memory; `None`: the plan lacks the number of records of a table.
    pub storage: Option<Storage>,
    /// The sum in words.
    pub arithmetic: String,
}

/// The need of every region.
pub(crate) fn capacities(plan: &Plan, distances: &Distances, advice: &[Advice]) -> Vec<Capacity> {
    let losses: Vec<(&str, Vec<(String, f64)>)> =
        plan.regions.iter().map(|lost| (lost.name.as_str(), taken_over(plan, lost, distances))).collect();
    plan.regions.iter().map(|region| capacity(plan, region, &losses, advice)).collect()
}

fn capacity(plan: &Plan, region: &Region, losses: &[(&str, Vec<(String, f64)>)], advice: &[Advice]) -> Capacity {
    let taken = losses.iter().flat_map(|(lost, takers)| {
        takers.iter().filter(|(taker, _)| *taker == region.name).map(move |(_, load)| (*lost, *load))
    });
    let worst = taken.max_by(|(_, one), (_, other)| one.total_cmp(other));
    let (lost, taken_per_s) = worst.unwrap_or(("", 0.0));
    let growth = growth(plan);
    let needed_per_s = (region.requests_per_s + taken_per_s) * growth;
    let missing = |capacity: f64| (needed_per_s - capacity).max(0.0).round();
    let grown = if growth > 1.0 { format!(" x {} for growth", plain(growth)) } else { String::new() };
    let arithmetic = match worst {
        Some(_) => format!("({} own + {} of {lost}){grown}", count(region.requests_per_s), count(taken_per_s)),
        None => format!("{} own{grown}", count(region.requests_per_s)),
    };
    let held = plan.tables.iter().zip(advice).filter(|(_, advice)| advice.policy.placement.holds(&region.name));
    let tables: Vec<&Table> = held.clone().map(|(table, _)| table).collect();
    let applied_writes_per_s = held.fold(0.0, |sum, (_, advice)| sum + advice.writes_per_s);
    let machines = Machines::for_load(plan, needed_per_s, applied_writes_per_s);
    let arithmetic = format!("{arithmetic}; {} writes of all regions{grown}", count(applied_writes_per_s / growth));
    Capacity {
        region: region.name.clone(),
        own_per_s: tenths(region.requests_per_s),
        worst_loss: worst.map(|(lost, _)| lost.to_owned()),
        taken_per_s: tenths(taken_per_s),
        needed_per_s: tenths(needed_per_s),
        capacity_per_s: region.capacity_per_s,
        missing_per_s: region.capacity_per_s.map(missing),
        machines: machines.count,
        machine_size: machines.size,
        applied_writes_per_s: tenths(applied_writes_per_s),
        storage: storage(plan, &tables),
        arithmetic,
    }
}

/// The factor by which all loads grow.
pub(crate) fn growth(plan: &Plan) -> f64 {
    1.0 + plan.figures.growth_percent / 100.0
}

/// The regions that take a lost one's load, with today's requests of each: by the given shares, or the nearest ones that have capacity.
fn taken_over(plan: &Plan, lost: &Region, distances: &Distances) -> Vec<(String, f64)> {
    if !lost.lost_to.is_empty() {
        let share = |(name, percent): &(String, f64)| (name.clone(), lost.requests_per_s * percent / 100.0);
        return lost.lost_to.iter().map(share).collect();
    }
    let mut left = lost.requests_per_s;
    let mut takers: Vec<(String, f64)> = Vec::new();
    for name in distances.nearest(&lost.name) {
        let spare = plan.region(name).map_or(0.0, |region| spare(plan, region));
        let load = left.min(spare);
        takers.push((name.to_owned(), load));
        left -= load;
    }
    // The rest fits nowhere. It shows as missing where most users would go.
    if let Some((_, load)) = takers.first_mut() {
        *load += left;
    }
    takers.retain(|(_, load)| *load > 0.0);
    takers
}

/// Today's requests that a region can take beside its own, so that all of them can still grow.
fn spare(plan: &Plan, region: &Region) -> f64 {
    let capacity = region.capacity_per_s.map(|capacity| capacity / growth(plan));
    capacity.map_or(f64::INFINITY, |capacity| (capacity - region.requests_per_s).max(0.0))
}

#[cfg(test)]
mod tests {
    use super::Capacity;
    use crate::{Plan, forecast};

    fn needs(text: &str) -> Vec<Capacity> {
        let plan = Plan::parse(&format!("[figures]\ngrowth_percent = 0\n{text}")).expect("a right plan");
        forecast(&plan).capacities
    }

    #[test]
    fn the_others_need_twice_their_load_when_the_largest_region_is_lost() {
        // us-east is lost with 50,000 requests/s: 60 % go to Europe, 40 % to Asia.
        // Europe: 30,000 + 30,000 = 60,000. Asia: 20,000 + 20,000 = 40,000.
        let needs = needs(
            "[regions.us-east]\nrequests_per_s = 50_000\nlost_to = { eu-west = 60, ap-northeast = 40 }\n\
             [regions.eu-west]\nrequests_per_s = 30_000\nlost_to = { us-east = 100 }\n\
             [regions.ap-northeast]\nrequests_per_s = 20_000\nlost_to = { us-east = 100 }\n",
        );
        let needed: Vec<f64> = needs.iter().map(|each| each.needed_per_s).collect();
        assert_eq!(needed, [80_000.0, 60_000.0, 40_000.0]);
        assert_eq!(needs[1].arithmetic, "(30,000 own + 30,000 of us-east); 10,000 writes of all regions");
        // Replicated writes take a third of each machine: (6 - 6,000 own writes / 30,000) / (2 / 3) = 8.7.
        assert_eq!((needs[1].worst_loss.as_deref(), needs[1].machines), (Some("us-east"), 9.0));
    }

    fn three_equal(capacity: u32) -> Vec<Capacity> {
        needs(
            &["us-east", "eu-west", "ap-northeast"]
                .map(|name| format!("[regions.{name}]\nrequests_per_s = 1000\ncapacity_per_s = {capacity}\n"))
                .concat(),
        )
    }

    #[test]
    fn three_equal_regions_need_half_as_much_again() {
        // 1,000 of the lost one / 2 others = 500 more for each: 1,500.
        let needed: Vec<f64> = three_equal(1500).iter().map(|each| each.needed_per_s).collect();
        assert_eq!(needed, [1500.0; 3]);
        assert!(three_equal(1500).iter().all(|each| each.missing_per_s == Some(0.0)));
        // With 1,400 each: 400 + 400 of the 1,000 fit, and 200 are missing where most users would go.
        let missing: f64 = three_equal(1400).iter().filter_map(|each| each.missing_per_s).sum();
        assert!(missing >= 200.0, "{missing}");
    }

    #[test]
    fn a_fourth_region_does_instead_of_larger_ones() {
        // 3,000 / 4 = 750 each; 750 of the lost one / 3 others = 250 more: 1,000, as much as each of three had before.
        let regions = ["us-east", "eu-west", "ap-northeast", "sa-east"]
            .map(|name| format!("[regions.{name}]\nrequests_per_s = 750\ncapacity_per_s = 1000\n"));
        let needs = needs(&regions.concat());
        assert!(needs.iter().all(|each| (each.needed_per_s, each.missing_per_s) == (1000.0, Some(0.0))), "{needs:?}");
    }

    #[test]
    fn the_nearest_region_takes_everything_where_nobody_said_its_capacity() {
        let needs = needs("[regions.us-east]\nrequests_per_s = 100\n[regions.eu-west]\n[regions.ap-northeast]\n");
        // us-east to eu-west is nearer than to ap-northeast.
        let needed: Vec<f64> = needs.iter().map(|each| each.needed_per_s).collect();
        assert_eq!(needed, [100.0, 100.0, 0.0]);
    }
}
