//! The loss of a region in time: until its users are served again (RTO), and the writes that it takes along (RPO).

use lc_policy::{Explanation, Policy, Writers};
use serde::Serialize;

use crate::distances::Distances;
use crate::figures::{count, seconds};
use crate::lag::lag_s;
use crate::{Plan, Table};

/// A table's way back after the loss of a region.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Failover {
    /// The table.
    pub table: String,
    /// One after the other.
    pub phases: Vec<Phase>,
    /// The shortest sum, s.
    pub least_s: f64,
    /// The longest sum, s; `None`: as long as the region is away.
    pub most_s: Option<f64>,
    /// Age of the oldest acknowledged write that is lost, s; `None`: all records are.
    pub lost_s: Option<f64>,
    /// Acknowledged writes that are lost; `None`: all records are.
    pub lost_writes: Option<f64>,
    /// The reason for the loss, with its arithmetic.
    pub lost_words: String,
}

/// A part of the way back.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Phase {
    /// The event.
    pub name: &'static str,
    /// The least, s.
    pub least_s: f64,
    /// The most, s.
    pub most_s: f64,
}

/// The timeline of a table with these dials.
pub(crate) fn failover(
    plan: &Plan,
    table: &Table,
    policy: &Policy,
    explained: &Explanation,
    distances: &Distances,
) -> Failover {
    let phases = phases(policy, explained, plan);
    let least_s = phases.iter().map(|phase| phase.least_s).sum();
    let most_s = phases.iter().map(|phase| phase.most_s).sum();
    let loss = loss(plan, table, policy, explained, distances);
    let has_others = explained.regions > 1;
    Failover {
        table: table.name.clone(),
        phases: if has_others { phases } else { Vec::new() },
        least_s: if has_others { least_s } else { 0.0 },
        most_s: has_others.then_some(most_s),
        lost_s: loss.seconds,
        lost_writes: loss.writes,
        lost_words: loss.words,
    }
}

/// The TTL of Lightcone's name servers, from the plan or else from the running cluster.
pub(crate) fn dns_ttl_s(plan: &Plan) -> Option<f64> {
    plan.figures.dns_ttl_s.or_else(|| plan.cluster.as_ref()?.dns_ttl_s.map(f64::from))
}

fn phases(policy: &Policy, explained: &Explanation, plan: &Plan) -> Vec<Phase> {
    let figures = &plan.figures;
    let phase = |name, (least_s, most_s): (f64, f64)| Phase { name, least_s, most_s };
    let has_one_primary = policy.writers != Writers::Any;
    // lc-policy knows whether writes and reads go on by themselves: not if each one needs the lost region, or if nobody replaces a lost home.
    let needs_a_person = explained.failures_write == 0 || explained.failures_read == 0;
    let mut phases = Vec::new();
    if needs_a_person {
        phases.push(phase("an operator responds and removes the region", PERSON_S));
    } else if has_one_primary {
        phases.push(phase("the home's failure is detected", HOME_NOTICED_S));
    }
    // Where every region already accepts writes, only the clients have to move.
    if has_one_primary {
        phases.push(phase("the table fails over", HOME_REPLACED_S));
    }
    match (figures.clients_know_regions, dns_ttl_s(plan)) {
        (true, _) => phases.push(phase("clients switch to the next region", CLIENTS_S)),
        (false, Some(ttl_s)) => {
            phases.push(phase("the name servers detect the failure", NAME_SERVERS_S));
            phases.push(phase("cached DNS records expire", (0.0, ttl_s)));
        }
        (false, None) => {
            phases.push(phase("health checks fail three times", CHECKS_S));
            phases.push(phase("cached DNS records expire", DNS_S));
        }
    }
    let warm_up_s = figures.warm_up_s.map_or(WARM_UP_S, |seconds| (seconds, seconds));
    if warm_up_s.1 > 0.0 {
        phases.push(phase("the application warms up", warm_up_s));
    }
    phases
}

struct Loss {
    seconds: Option<f64>,
    writes: Option<f64>,
    words: String,
}

/// A write is lost with its region as long as no other one has it.
fn loss(plan: &Plan, table: &Table, policy: &Policy, explained: &Explanation, distances: &Distances) -> Loss {
    if explained.regions < 2 {
        let words = "everything: no other region stores the table".to_owned();
        return Loss { seconds: None, writes: None, words };
    }
    if explained.write_acks > 1 {
        let words = format!("nothing: {} regions store a write before OK", explained.write_acks);
        return Loss { seconds: Some(0.0), writes: Some(0.0), words };
    }
    let holders = plan.regions.iter().filter(|region| policy.placement.holds(&region.name));
    let alone: Vec<(&str, f64, f64)> = holders
        .filter_map(|region| {
            let nearest = distances.nearest(&region.name).find(|name| policy.placement.holds(name))?;
            Some((region.name.as_str(), lag_s(plan, distances, &region.name, nearest), table.writes_per_s(region)))
        })
        .collect();
    let longest_s = alone.iter().map(|(_, lag_s, _)| *lag_s).fold(0.0, f64::max);
    let worst = alone.iter().max_by(|one, other| (one.1 * one.2).total_cmp(&(other.1 * other.2)));
    let &(region, lag_s, writes_per_s) = worst.expect("at least two regions hold the table");
    let writes = (lag_s * writes_per_s).ceil();
    let words = format!(
        "at most the last {}; in {region} {} writes/s x {} = {}",
        seconds(longest_s),
        count(writes_per_s),
        seconds(lag_s),
        count(writes)
    );
    Loss { seconds: Some(longest_s), writes: Some(writes), words }
}

/// Most regions agree after a second that a home is lost, and the next one begins 0.4 to 1.7 s later: docs/reference/benchmarks.md has measured medians.
const HOME_NOTICED_S: (f64, f64) = (1.0, 1.0);
const HOME_REPLACED_S: (f64, f64) = (0.4, 1.7);
/// From a silent node, noticed within a second, to an endpoint whose probes fail.
const NAME_SERVERS_S: (f64, f64) = (1.0, 5.0);
/// Reference figures of services behind other DNS services.
const CHECKS_S: (f64, f64) = (10.0, 30.0);
const PERSON_S: (f64, f64) = (180.0, 600.0);
const DNS_S: (f64, f64) = (300.0, 900.0);
const WARM_UP_S: (f64, f64) = (60.0, 180.0);
/// A client or gateway that knows all regions gives up one and takes the next.
const CLIENTS_S: (f64, f64) = (2.0, 2.0);

#[cfg(test)]
mod tests {
    use lc_policy::{Measured, Policy, explain};

    use super::{Failover, failover};
    use crate::Plan;
    use crate::distances::Distances;

    fn after(figures: &str, dials: &[(&str, &str)]) -> Failover {
        let text = format!(
            "writes_percent = 10\n[figures]\n{figures}\n[regions.us-east]\nrequests_per_s = 10_000\n[regions.eu-west]\n[regions.ap-northeast]\n"
        );
        let plan = Plan::parse(&text).expect("a right plan");
        let distances = Distances::of(&plan);
        let policy =
            Policy::from_words(dials.iter().copied()).expect("right dials").with_auto_failover(&distances.expected);
        let explained = explain(&policy, &distances.expected, &Measured::default());
        failover(&plan, &plan.tables[0], &policy, &explained, &distances)
    }

    #[test]
    fn a_home_is_replaced_within_seconds_and_clients_that_know_all_regions_follow() {
        // 1 noticed + 0.4 to 1.7 replaced + 2 clients = 3.4 to 4.7 s.
        let home = after("clients_know_regions = true\nwarm_up_s = 0", &[("writers", "home(us-east)")]);
        assert!((home.least_s - 3.4).abs() < 1e-9 && (home.most_s.expect("an end") - 4.7).abs() < 1e-9, "{home:?}");
    }

    #[test]
    fn tables_that_every_region_writes_only_wait_for_their_clients() {
        let any = after("clients_know_regions = true\nwarm_up_s = 0", &[]);
        assert_eq!((any.least_s, any.most_s), (2.0, Some(2.0)));
        // Behind DNS: 10 to 30 checks + 300 to 900 DNS + 60 to 180 warm-up = 370 to 1,110 s.
        let dns = after("", &[]);
        assert_eq!((dns.least_s, dns.most_s), (370.0, Some(1110.0)));
    }

    #[test]
    fn lightcones_name_servers_move_users_within_their_ttl() {
        // 1 to 5 detection + 0 to 10 TTL.
        let own = after("dns_ttl_s = 10\nwarm_up_s = 0", &[]);
        assert_eq!((own.least_s, own.most_s), (1.0, Some(15.0)));
    }

    #[test]
    fn writes_or_reads_that_need_every_region_wait_for_a_person() {
        // 180 to 600 for somebody + 2 clients = 182 to 602 s.
        for dials in [("ack", "all"), ("read", "quorum(3)"), ("read", "bounded(5s)")] {
            let waits = after("clients_know_regions = true\nwarm_up_s = 0", &[dials]);
            assert_eq!((waits.least_s, waits.most_s), (182.0, Some(602.0)), "{dials:?}");
        }
    }

    #[test]
    fn a_narrow_line_leaves_more_behind() {
        // 1,000 writes/s x 540 bytes x 50 % x 8 bits = 2.16 Mbit/s on a line of 2: 0.08 x 3,600 s = 288 s of writes wait after an hour.
        let narrow = after("line_mbit = 2", &[]);
        assert!((narrow.lost_s.expect("known") - 288.0).abs() < 0.1, "{narrow:?}");
    }

    #[test]
    fn a_lost_region_takes_along_what_was_still_on_its_way() {
        // us-east to eu-west: 84 / 2 + 2 = 44 ms; x 1,000 writes/s = 44 writes.
        let any = after("", &[]);
        assert_eq!(any.lost_writes, Some(44.0), "{any:?}");
        // ap-northeast is the farthest from its nearest neighbour: 163.5 / 2 + 2 = 83.75 ms.
        assert!((any.lost_s.expect("known") - 0.083_75).abs() < 1e-9, "{any:?}");
        assert_eq!(after("", &[("ack", "regions(2)")]).lost_writes, Some(0.0));
        // The only region that has the table takes all records along, and nobody can say for how long.
        let alone = after("", &[("placement", "us-east")]);
        assert_eq!((alone.lost_writes, alone.most_s), (None, None));
    }
}
