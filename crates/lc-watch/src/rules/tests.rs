use super::{Finding, by_id, findings};
use crate::alarm::{Severity, State};
use crate::reading::{Budget, Certificate, Peer, Reading, Shortfall};
use crate::success::Share;

const QUIET: Share = Share { writes: 0, failed: 0 };

fn calm() -> Reading {
    Reading { has_leader: true, disk_free_bytes: Some(1 << 40), disk_reserve_bytes: 1 << 26, ..Reading::default() }
}

fn peer(node: u16, region: &str, is_up: bool, lag_ms: Option<u64>) -> Peer {
    Peer { node, region: region.to_owned(), is_up, lag_ms, ..Peer::default() }
}

/// Ids with severities, as text.
fn told(reading: &Reading, lately: Share) -> Vec<String> {
    by_id(findings(reading, lately)).iter().map(|(id, finding)| format!("{id} {:?}", finding.severity)).collect()
}

fn of_peers(peers: Vec<Peer>) -> Vec<String> {
    told(&Reading { peers, ..calm() }, QUIET)
}

#[test]
fn a_calm_node_has_no_alarm() {
    assert_eq!(of_peers(vec![peer(2, "oslo", true, Some(120)), peer(3, "rome", true, Some(29_999))]), [""; 0]);
}

#[test]
fn an_erasure_may_take_ten_minutes() {
    let after = |deleting_ms| told(&Reading { deleting_ms, ..calm() }, QUIET);
    assert_eq!((after(599_999), after(600_000)), (vec![], vec!["erasure Warning".to_owned()]));
}

#[test]
fn lag_is_that_of_the_slowest_reachable_node() {
    let of = |one, other| of_peers(vec![peer(2, "oslo", true, Some(one)), peer(3, "oslo", true, Some(other))]);
    assert_eq!(of(100, 30_000), ["lag:oslo Warning"]);
    assert_eq!(of(300_000, 100), ["lag:oslo Critical"]);
}

/// The writes of a lost machine may be here by way of its neighbour, so its own silence says nothing about them.
#[test]
fn a_lost_machine_is_no_lag_and_no_lost_region() {
    let peers = vec![peer(2, "oslo", false, Some(900_000)), peer(3, "oslo", true, Some(100))];
    assert_eq!(of_peers(peers), ["node-lost:oslo/2 Warning"]);
}

#[test]
fn a_lost_region_is_one_alarm_and_then_late() {
    assert_eq!(of_peers(vec![peer(2, "oslo", false, Some(2000))]), ["region-lost:oslo Critical"]);
    assert_eq!(
        of_peers(vec![peer(2, "oslo", false, Some(400_000)), peer(3, "oslo", false, Some(90_000))]),
        ["lag:oslo Warning", "region-lost:oslo Critical"]
    );
}

#[test]
fn a_region_that_was_never_heard_is_unknown_and_not_well() {
    let found = findings(&Reading { peers: vec![peer(2, "oslo", false, None)], ..calm() }, QUIET);
    let lag: Vec<&Finding> = found.iter().filter(|finding| finding.state == State::Unknown).collect();
    assert!(lag.len() == 1 && lag[0].text.contains("unknown"), "{found:?}");
}

#[test]
fn one_write_in_a_thousand_may_fail_and_few_writes_say_nothing() {
    let of = |writes, failed| told(&calm(), Share { writes, failed });
    assert_eq!(of(1000, 1), [""; 0]);
    assert_eq!(of(999, 500), [""; 0]);
    assert_eq!(of(10_000, 11), ["writes Warning"]);
    assert_eq!(of(10_000, 101), ["writes Critical"]);
}

#[test]
fn files_disks_and_budgets_are_told_with_their_numbers() {
    let certificate = |name: &str, days_left| Certificate { name: name.to_owned(), days_left };
    let reading = Reading {
        certificates: vec![
            certificate("link certificate", 6.5),
            certificate("http certificate", 29.0),
            certificate("old", -3.0),
        ],
        disk_free_bytes: Some(200_000_000),
        budgets: vec![
            Budget { table: "orders".to_owned(), sent_bytes: 45_000_000, budget_bytes: 50_000_000 },
            Budget { table: "users".to_owned(), sent_bytes: 1, budget_bytes: 50_000_000 },
        ],
        shortfalls: vec![Shortfall {
            table: "money".to_owned(),
            text: "ack=regions(3), and 2 are in reach".to_owned(),
        }],
        ..calm()
    };
    let texts: Vec<String> = findings(&reading, QUIET).into_iter().map(|finding| finding.text).collect();
    assert_eq!(
        texts,
        [
            "table money: ack=regions(3), and 2 are in reach",
            "200 MB are free on the disk; writes are refused below 67 MB",
            "the link certificate expires in 6 days",
            "the http certificate expires in 29 days",
            "the old expired 3 days ago",
            "table orders: 45 MB sent to other regions this month, 90 % of its budget of 50 MB",
        ]
    );
    assert_eq!(told(&Reading { disk_refuses: Some("full".to_owned()), ..calm() }, QUIET), ["disk Critical"]);
    assert!(findings(&reading, QUIET).iter().any(|finding| finding.severity == Severity::Critical));
}

#[test]
fn elements_that_were_popped_twice_are_told_for_ten_minutes() {
    let told = |elements, now_ms| {
        let popped_twice = vec![crate::PoppedTwice { table: "jobs".to_owned(), elements, last_ms: 1000 }];
        findings(&Reading { popped_twice, now_ms, ..calm() }, QUIET).pop().map(|finding| finding.text)
    };
    assert!(told(7, 600_999).is_some_and(|text| text.starts_with("table jobs: 7 list elements")));
    assert_eq!((told(7, 601_000), told(0, 2000)), (None, None));
}
