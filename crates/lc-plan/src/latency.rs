//! Latency: the time that each setting of `ack` and `read` adds in each region, and a table's own.

use lc_policy::{Ack, Home, Latency, Measured, Policy, Read, Writers, explain};
use serde::Serialize;

use crate::distances::Distances;
use crate::document::Given;
use crate::figures::tenths;
use crate::{Plan, Wishes};

/// One setting of a dial, and the time that it adds in each region.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Setting {
    /// `ack` or `read`.
    pub dial: &'static str,
    /// The setting, as `table create` takes it.
    pub setting: String,
    /// For each region, in the order of the plan.
    pub added: Vec<Added>,
}

/// The time that a setting adds in a region.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Added {
    /// The region.
    pub region: String,
    /// By light.
    pub floor_ms: Option<f64>,
    /// To expect.
    pub ms: Option<f64>,
}

/// The settings of a dial that stay within a budget, each with the regions where it does.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Fit {
    /// `ack` or `read`.
    pub dial: &'static str,
    /// The budget.
    pub within_ms: f64,
    /// Settings with their regions.
    pub settings: Vec<(String, Vec<String>)>,
}

/// The time that a table's clients in a region wait, its own disk among it.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Expected {
    /// The region.
    pub region: String,
    /// The region that serves its clients; another one where the table may not lie in their own.
    pub served_by: String,
    /// A write, by light in fibre.
    pub write_floor_ms: f64,
    /// A write.
    pub write_ms: f64,
    /// A read, by light in fibre.
    pub read_floor_ms: f64,
    /// A read.
    pub read_ms: f64,
}

/// Every setting of `ack` and `read` that waits for a different number of regions.
pub(crate) fn settings(distances: &Distances) -> Vec<Setting> {
    let count = u8::try_from(distances.expected.regions.len()).unwrap_or(u8::MAX);
    let ack = |ack: Ack| setting("ack", ack.to_string(), &Policy { ack, ..Policy::default() }, distances);
    let read = |read: Read| setting("read", read.to_string(), &Policy { read, ..Policy::default() }, distances);
    let acks = std::iter::once(ack(Ack::Local)).chain((2..=count).map(|regions| ack(Ack::Regions(regions))));
    let reads = std::iter::once(read(Read::Session)).chain((2..=count).map(|regions| read(Read::Quorum(regions))));
    acks.chain(reads).collect()
}

fn setting(dial: &'static str, setting: String, policy: &Policy, distances: &Distances) -> Setting {
    let explained = explain(policy, &distances.expected, &Measured::default());
    let added = explained.floors.into_iter().map(|each| {
        let (floor_ms, ms) = match dial {
            "ack" => (each.write_floor_ms, each.write_measured_ms),
            _ => (each.read_floor_ms, each.read_measured_ms),
        };
        Added { region: each.region, floor_ms, ms }
    });
    Setting { dial, setting, added: added.collect() }
}

/// The settings that fit each budget of the plan: the database's part of a request, and the tables' own wishes.
pub(crate) fn fits(plan: &Plan, step_ms: f64, settings: &[Setting]) -> Vec<Fit> {
    let wishes = |of: fn(&Wishes) -> &Option<Given<f64>>| {
        let of_tables = plan.tables.iter().filter_map(|table| of(&table.wishes).as_ref().map(|given| given.value));
        let mut budgets: Vec<f64> = of_tables.chain([step_ms]).collect();
        budgets.sort_unstable_by(f64::total_cmp);
        budgets.dedup();
        budgets
    };
    let writes = wishes(|wishes| &wishes.write_ms).into_iter().map(|budget| fit("ack", budget, settings));
    let reads = wishes(|wishes| &wishes.read_ms).into_iter().map(|budget| fit("read", budget, settings));
    writes.chain(reads).collect()
}

fn fit(dial: &'static str, within_ms: f64, settings: &[Setting]) -> Fit {
    // A write has its own disk to wait for.
    let own_ms = if dial == "ack" { DISK_MS } else { 0.0 };
    let regions = |setting: &Setting| {
        let added = setting.added.iter().filter(|added| added.ms.is_some_and(|ms| ms + own_ms <= within_ms));
        added.map(|added| added.region.clone()).collect::<Vec<String>>()
    };
    let of_dial = settings.iter().filter(|setting| setting.dial == dial);
    let fitting = of_dial.map(|setting| (setting.setting.clone(), regions(setting)));
    Fit { dial, within_ms, settings: fitting.filter(|(_, regions)| !regions.is_empty()).collect() }
}

/// The time that clients of every region wait for a table with these dials.
pub(crate) fn expected(plan: &Plan, policy: &Policy, distances: &Distances) -> Vec<Expected> {
    let floors = explain(&at_home(policy), &distances.expected, &Measured::default()).floors;
    plan.regions.iter().filter_map(|region| in_region(&region.name, policy, &floors, distances)).collect()
}

fn in_region(region: &str, policy: &Policy, floors: &[Latency], distances: &Distances) -> Option<Expected> {
    let holds = |name: &str| policy.placement.holds(name);
    let server = match holds(region) {
        true => region,
        false => distances.nearest(region).find(|name| holds(name))?,
    };
    let (way_floor_ms, way_ms) = (distances.floor_ms(region, server), distances.ms(region, server));
    let waits = floors.iter().find(|each| each.region == server)?;
    Some(Expected {
        region: region.to_owned(),
        served_by: server.to_owned(),
        write_floor_ms: tenths(way_floor_ms + waits.write_floor_ms?),
        write_ms: tenths(way_ms + waits.write_measured_ms? + DISK_MS),
        read_floor_ms: tenths(way_floor_ms + waits.read_floor_ms?),
        read_ms: tenths(way_ms + waits.read_measured_ms?),
    })
}

/// The policy as it acts on the records of a region's own users. Where each record has its home, theirs is here: it waits for the same copies as if every
/// region accepted writes, and knows the latest write by itself.
fn at_home(policy: &Policy) -> Policy {
    match (&policy.writers, policy.read) {
        (Writers::Home(Home::Segment(_) | Home::Hash(_) | Home::Unsaid), read) => {
            let read = if read == Read::Strong { Read::Session } else { read };
            Policy { writers: Writers::Any, read, ..policy.clone() }
        }
        (Writers::Home(Home::Region(_)) | Writers::Any, _) => policy.clone(),
    }
}

/// The parts of one request of a user, in ms, apart from the database. Reference figures for a service behind a load balancer.
const REQUEST_PARTS: [(&str, f64); 4] =
    [("DNS and TLS", 30.0), ("load balancer", 5.0), ("application", 50.0), ("transit", 15.0)];

/// The time that one request of a user has for the database.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Budget {
    /// The whole request.
    pub request_ms: f64,
    /// The time without the database.
    pub other_ms: f64,
    /// Requests to the database, one after the other.
    pub steps: f64,
    /// The time for each of them.
    pub step_ms: f64,
    /// The sum in words.
    pub arithmetic: String,
}

/// Divides the time of a request between its parts.
pub(crate) fn budget(request_ms: f64, steps: f64) -> Budget {
    let other_ms: f64 = REQUEST_PARTS.iter().map(|(_, ms)| ms).sum();
    let step_ms = tenths((request_ms - other_ms).max(0.0) / steps);
    let parts: Vec<String> = REQUEST_PARTS.iter().map(|(name, ms)| format!("{ms} {name}")).collect();
    let divided = if steps > 1.0 { format!(", / {steps} sequential steps = {step_ms} ms") } else { String::new() };
    let left_ms = (request_ms - other_ms).max(0.0);
    let arithmetic = format!("{request_ms} ms - {} = {left_ms} ms for the database{divided}", parts.join(" - "));
    Budget { request_ms, other_ms, steps, step_ms, arithmetic }
}

/// An estimate of a durable write on one node.
pub(crate) const DISK_MS: f64 = 1.0;

#[cfg(test)]
mod tests {
    use super::{budget, expected, fits, settings};
    use crate::Plan;
    use crate::distances::Distances;

    fn three() -> (Plan, Distances) {
        let plan =
            Plan::parse("[regions.us-east]\nusers = 1\n[regions.eu-west]\n[regions.ap-northeast]\n").expect("right");
        let distances = Distances::of(&plan);
        (plan, distances)
    }

    #[test]
    fn each_further_region_adds_the_way_to_the_next_nearest() {
        let (_, distances) = three();
        let settings = settings(&distances);
        let names: Vec<&str> = settings.iter().map(|each| each.setting.as_str()).collect();
        assert_eq!(names, ["local", "regions(2)", "regions(3)", "session", "quorum(2)", "quorum(3)"]);
        // us-east: 84 ms to eu-west, 164 ms to ap-northeast.
        let in_us_east: Vec<f64> = settings.iter().map(|each| each.added[0].ms.expect("known")).collect();
        let (near, far) = (distances.ms("us-east", "eu-west"), distances.ms("us-east", "ap-northeast"));
        assert!(near < far);
        assert_eq!(in_us_east, [0.0, near, far, 0.0, near, far]);
    }

    #[test]
    fn a_budget_is_kept_by_the_settings_that_stay_within_it() {
        let (plan, distances) = three();
        // 84 ms to the nearest other region + 1 ms for the disk, from us-east and from eu-west.
        let fits = fits(&plan, 85.0, &settings(&distances));
        let settings: Vec<(&str, usize)> =
            fits[0].settings.iter().map(|(setting, regions)| (setting.as_str(), regions.len())).collect();
        assert_eq!((fits[0].dial, settings), ("ack", vec![("local", 3), ("regions(2)", 2)]));
    }

    #[test]
    fn a_record_at_home_waits_for_its_majority_only() {
        let (plan, distances) = three();
        let policy =
            lc_policy::Policy::from_words([("writers", "home(segment(2))"), ("ack", "majority")]).expect("right");
        let waits = expected(&plan, &policy, &distances);
        // Two of three regions: the nearest other one, and 1 ms for the disk.
        assert_eq!(waits[0].write_ms, distances.ms("us-east", "eu-west") + 1.0);
        assert_eq!(waits[0].read_ms, 0.0);
    }

    #[test]
    fn clients_outside_the_placement_ask_the_nearest_region_that_has_the_table() {
        let (plan, distances) = three();
        let policy = lc_policy::Policy::from_words([("placement", "eu-west")]).expect("right");
        let waits = expected(&plan, &policy, &distances);
        assert_eq!((waits[0].served_by.as_str(), waits[0].read_ms), ("eu-west", distances.ms("us-east", "eu-west")));
        assert_eq!((waits[1].served_by.as_str(), waits[1].read_ms), ("eu-west", 0.0));
    }

    #[test]
    fn a_request_has_what_its_other_parts_leave() {
        // 200 - DNS and TLS 30 - load balancer 5 - application 50 - transit 15 = 100: a local read of 20 and a write to another region of 80.
        assert_eq!(budget(200.0, 1.0).step_ms, 100.0);
        // A page of 20 requests one after the other: 100 / 20 = 5 ms each, so none of them may cross an ocean.
        assert_eq!(budget(200.0, 20.0).step_ms, 5.0);
        assert_eq!(budget(80.0, 1.0).step_ms, 0.0);
    }
}
