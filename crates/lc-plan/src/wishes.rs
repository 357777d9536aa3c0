//! Wishes that contradict each other, whatever the dials: only light and the number of regions count here, so that a slow day refuses nothing.

use crate::distances::Distances;
use crate::document::Given;
use crate::figures::{ms, plain};
use crate::{Error, Plan, Region, Table};

/// Refuses the first wish that nothing could fulfil, with the line that it contradicts.
pub(crate) fn check(plan: &Plan) -> Result<(), Error> {
    let distances = Distances::of(plan);
    for table in &plan.tables {
        nothing_lost_needs_a_second_region(plan, table)?;
        nobody_takes_over_for_the_only_region(plan, table)?;
        a_copy_elsewhere_takes_a_round_trip(plan, table, &distances)?;
        one_primary_is_far_from_somebody(plan, table, &distances)?;
    }
    Ok(())
}

fn nothing_lost_needs_a_second_region(plan: &Plan, table: &Table) -> Result<(), Error> {
    let Some(wish) = nothing_lost(table).filter(|_| holders(plan, table).len() < 2) else { return Ok(()) };
    let told = "surviving a region failure without data loss requires a copy in another region";
    Err(Error::at(wish.line, format!("may_lose_s = 0 contradicts {}: {told}", only_region(table))))
}

fn nobody_takes_over_for_the_only_region(plan: &Plan, table: &Table) -> Result<(), Error> {
    let alone = holders(plan, table).len() < 2;
    let Some(wish) = table.wishes.back_within_s.as_ref().filter(|_| alone) else { return Ok(()) };
    let told = "while that region is down, no other region has the records";
    Err(Error::at(
        wish.line,
        format!("back_within_s = {} contradicts {}: {told}", plain(wish.value), only_region(table)),
    ))
}

/// The reason for a single holder: a line of the plan, or its number of regions.
fn only_region(table: &Table) -> String {
    match table.stays_in.first() {
        Some(region) => format!("stays_in in line {}, which leaves only {region}", table.wishes.stays_in_line),
        None => "a plan with one region".to_owned(),
    }
}

fn a_copy_elsewhere_takes_a_round_trip(plan: &Plan, table: &Table, distances: &Distances) -> Result<(), Error> {
    let (Some(lost), Some(write)) = (nothing_lost(table), &table.wishes.write_ms) else { return Ok(()) };
    let holders = holders(plan, table);
    let needs = holders.iter().filter(|region| region.requests_per_s > 0.0).filter_map(|region| {
        let others = holders.iter().filter(|other| other.name != region.name);
        let nearest = others.map(|other| (distances.floor_ms(&region.name, &other.name), other.name.as_str()));
        let (floor_ms, other) = nearest.min_by(|one, other| one.0.total_cmp(&other.0))?;
        Some((floor_ms, region.name.as_str(), other))
    });
    let Some((least_ms, region, other)) = needs.max_by(|one, other| one.0.total_cmp(&other.0)) else { return Ok(()) };
    if write.value >= least_ms {
        return Ok(());
    }
    let expected = distances.ms(region, other);
    Err(Error::at(
        write.line,
        format!(
            "write_ms = {} contradicts may_lose_s = 0 in line {}: to lose nothing in a region failure, each \
             write must wait for another region, and light needs {} from {region} to the nearest, {other}, and \
             back\nset either write_ms = {:.0} (the measured time plus a margin) or may_lose_s = 1 (the last \
             second of writes may be lost)",
            plain(write.value),
            lost.line,
            ms(least_ms),
            expected * 1.2 + 2.0,
        ),
    ))
}

/// Money and unique names have one home region, and all other regions are a round trip away.
fn one_primary_is_far_from_somebody(plan: &Plan, table: &Table, distances: &Distances) -> Result<(), Error> {
    let Some(write) = table.wishes.write_ms.as_ref().filter(|_| table.exact) else { return Ok(()) };
    let holders = holders(plan, table);
    let homes = holders.iter().filter(|region| table.home.as_ref().is_none_or(|home| *home == region.name));
    let farthest = homes.filter_map(|home| {
        let users = holders.iter().filter(|region| region.requests_per_s > 0.0);
        let ways = users.map(|region| (distances.floor_ms(&region.name, &home.name), region.name.as_str()));
        let (floor_ms, region) = ways.max_by(|one, other| one.0.total_cmp(&other.0))?;
        Some((floor_ms, region, home.name.as_str()))
    });
    let Some((least_ms, region, home)) = farthest.min_by(|one, other| one.0.total_cmp(&other.0)) else { return Ok(()) };
    if write.value >= least_ms {
        return Ok(());
    }
    Err(Error::at(
        write.line,
        format!(
            "write_ms = {} contradicts exact = true in line {}: one region executes all writes, and even from \
             the most central one, {home}, light needs {} to {region} and back\n\
             either set write_ms = {:.0} (the measured time plus a margin) or remove exact from the table",
            plain(write.value),
            table.wishes.exact_line,
            ms(least_ms),
            distances.ms(region, home) * 1.2 + 2.0,
        ),
    ))
}

fn nothing_lost(table: &Table) -> Option<&Given<f64>> {
    table.wishes.may_lose_s.as_ref().filter(|wish| wish.value == 0.0)
}

fn holders<'a>(plan: &'a Plan, table: &Table) -> Vec<&'a Region> {
    plan.regions.iter().filter(|region| table.may_lie_in(&region.name)).collect()
}

#[cfg(test)]
mod tests {
    use crate::Plan;

    const REGIONS: &str = "[regions.us-east]\nrequests_per_s = 100\n[regions.eu-west]\nrequests_per_s = 100\n";

    fn refused(top: &str) -> String {
        Plan::parse(&format!("{top}\n{REGIONS}")).expect_err(top).to_string()
    }

    #[test]
    fn writes_under_10_ms_and_nothing_lost_with_a_region_contradict_each_other() {
        let error = refused("may_lose_s = 0\n\nwrite_ms = 10");
        assert!(error.starts_with("line 3: write_ms = 10 contradicts may_lose_s = 0 in line 1: "), "{error}");
        assert!(error.contains("light needs 6") && error.contains("write_ms = 1"), "{error}");
        Plan::parse(&format!("may_lose_s = 1\nwrite_ms = 10\n{REGIONS}")).expect("a second may be lost");
        Plan::parse(&format!("may_lose_s = 0\nwrite_ms = 90\n{REGIONS}")).expect("enough for the ocean");
        // Two regions of one coast are near enough.
        let near = "may_lose_s = 0\nwrite_ms = 10\n[regions.us-east]\nusers = 1\n[regions.us-east-2]\nusers = 1\n";
        Plan::parse(near).expect("light needs less");
    }

    #[test]
    fn one_region_alone_loses_everything_and_nobody_takes_over() {
        let error = refused("stays_in = \"eu-west\"\nmay_lose_s = 0");
        assert!(
            error.starts_with("line 2: may_lose_s = 0 contradicts stays_in in line 1, which leaves only eu-west"),
            "{error}"
        );
        let error = refused("back_within_s = 60\nstays_in = [\"eu-west\"]");
        assert!(error.starts_with("line 1: back_within_s = 60 contradicts stays_in in line 2"), "{error}");
        let error = Plan::parse("may_lose_s = 0\n[regions.us-east]\nusers = 1\n").expect_err("alone").to_string();
        assert!(error.starts_with("line 1: may_lose_s = 0 contradicts a plan with one region"), "{error}");
    }

    #[test]
    fn one_primary_cannot_be_near_to_everybody() {
        let error = refused("exact = true\nwrite_ms = 20");
        assert!(error.starts_with("line 2: write_ms = 20 contradicts exact = true in line 1"), "{error}");
    }
}
