//! Quotas through their commands, on replicas whose entries arrive late.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_core::{Level, NodeId, ReplicaId};
use lc_policy::{Homes, Policy, Table, Tables};
use proptest::prelude::{prop_assert, prop_assert_eq, proptest};

use super::allocation::{Position, Urgency, targets, transfers};
use super::{Holder, rebalance};
use crate::testing::{Replica, placed, settle};
use crate::{RecordAccess, Reply};

const REGIONS: [&str; 3] = ["paris", "tokyo", "lima"];

fn regions() -> [Replica; 3] {
    std::array::from_fn(|at| {
        let replica = Replica::new(at as u16 + 1).in_region(REGIONS[at]);
        connect(&replica, at, None);
        replica
    })
}

/// Tells the replica at index `at` that all nodes except `down` are reachable.
fn connect(replica: &Replica, at: usize, down: Option<usize>) {
    let holder = |other: usize| Holder {
        replica: ReplicaId(other as u16 + 1),
        region: REGIONS[other].to_owned(),
        is_local: other == at,
        rtt_ms: (Some(other) != down).then_some(100),
        is_read_only: false,
    };
    replica.quotas.set_holders((0..3).map(holder).collect());
}

/// Does what a member does with each tick.
fn tick(replica: &mut Replica, key: &str) {
    let refused = std::iter::from_fn(|| replica.quotas.next_quota()).filter_map(|(_, it)| it).max_by_key(|it| it.units);
    replica.write(&mut |txn| rebalance(txn, key.as_bytes(), refused).map(|()| Reply::OK)).expect("rebalanced");
}

fn exchange(all: &mut [Replica; 3], key: &str) {
    for _ in 0..3 {
        all.iter_mut().for_each(|replica| tick(replica, key));
        settle(&mut all.each_mut());
    }
}

fn stocked(units: u64) -> [Replica; 3] {
    let mut all = regions();
    assert_eq!(all[0].run(&format!("QUOTA.CREATE stock {units}")), "1");
    settle(&mut all.each_mut());
    all
}

#[track_caller]
fn assert_has(reply: String, parts: &[&str]) {
    assert!(parts.iter().all(|part| reply.contains(part)), "{reply}");
}

#[test]
fn a_refusal_tells_sold_out_from_no_share_and_the_units_follow() {
    let mut all = stocked(9);
    assert_has(all[1].run("QUOTA.RESERVE stock 10"), &["SOLDOUT 10 requested, and 9 left"]);
    assert_has(all[1].run("QUOTA.RESERVE stock 8"), &["NOSHARE", "has 3 of the 9"]);
    assert!(all[1].journal.is_empty());
    exchange(&mut all, "stock");
    assert_eq!(all[1].run("QUOTA.RESERVE stock 8"), "1");
    assert_eq!(all[1].run("QUOTA.ADD stock 4"), "5");
}

#[test]
fn two_requests_for_the_last_units_do_not_block_each_other() {
    let mut all = stocked(6);
    (1..3).for_each(|at| assert_has(all[at].run("QUOTA.RESERVE stock 5"), &["NOSHARE"]));
    exchange(&mut all, "stock");
    assert_eq!(all[1].run("QUOTA.RESERVE stock 5"), "1");
}

#[test]
fn units_move_before_a_busy_node_runs_out_and_not_for_a_single_sale() {
    let mut all = stocked(300);
    all[0].run("QUOTA.RESERVE stock");
    exchange(&mut all, "stock");
    assert!(all[1].journal.is_empty() && all[2].journal.is_empty());
    for left in (0..299).rev() {
        assert_eq!(all[0].run("QUOTA.RESERVE stock"), left.to_string());
        exchange(&mut all, "stock");
    }
}

#[test]
fn a_node_that_returns_after_a_write_off_gives_up_the_rest_of_its_share() {
    let mut all = stocked(300);
    assert_has(all[0].run("QUOTA.WRITEOFF stock REGION lima"), &["no frozen share"]);
    assert_has(all[0].run("QUOTA.WRITEOFF stock REGION nope"), &["only in lima, paris, tokyo"]);
    for (at, replica) in all.iter_mut().enumerate().take(2) {
        connect(replica, at, Some(2));
        assert_has(replica.run("QUOTA.INFO stock"), &["frozen=100"]);
        assert_eq!(replica.run("QUOTA.WRITEOFF stock REGION lima"), "100");
    }
    assert_eq!(all[2].run("QUOTA.RESERVE stock 30"), "270");
    all.iter().enumerate().for_each(|(at, replica)| connect(replica, at, None));
    settle(&mut all.each_mut());
    assert_has(all[2].run("QUOTA.RESERVE stock"), &["NOSHARE"]);
    exchange(&mut all, "stock");
    let totals = ["available=200", "reserved=30", "written_off=70", "used_after_write_off=30"];
    assert_has(all[1].run("QUOTA.INFO stock"), &totals);
    assert_eq!(all[2].run("QUOTA.RESERVE stock"), "199");
}

#[test]
fn a_new_incarnation_does_not_inherit_the_share() {
    let all = stocked(300);
    let mut renewed = Replica::new(ReplicaId::new(NodeId(3), 1).0);
    connect(&renewed, 2, None);
    renewed.pull(&all[0]);
    assert_has(renewed.run("QUOTA.RESERVE stock"), &["NOSHARE", "(100 frozen)"]);
    assert_eq!(renewed.run("QUOTA.WRITEOFF stock RETIRED"), "100");
    assert_eq!(renewed.run("QUOTA.WRITEOFF stock RETIRED"), "0");
}

/// Lima goes to another shard, and Paris inherits its shares.
fn split_off_lima(all: &mut [Replica; 3]) {
    settle(&mut all.each_mut());
    for replica in &all[..2] {
        replica.quotas.set_holders(replica.quotas.holders(|region| region != "lima"));
        replica.quotas.set_heirs(vec![(ReplicaId(3), ReplicaId(1))]);
    }
}

#[test]
fn after_a_split_the_share_of_the_other_half_is_sold_exactly_once() {
    let mut all = stocked(300);
    assert_eq!(all[2].run("QUOTA.RESERVE stock 30"), "270");
    split_off_lima(&mut all);
    let [mut paris, mut tokyo, _] = all;
    assert_has(tokyo.run("QUOTA.RESERVE stock 101"), &["NOSHARE", "has 100 of the 270 left (0 frozen)"]);
    assert_eq!(tokyo.run("QUOTA.WRITEOFF stock RETIRED"), "0");
    assert_eq!(tokyo.run("QUOTA.RESERVE stock 100"), "170");
    assert_has(paris.run("QUOTA.RESERVE stock 171"), &["NOSHARE"]);
    assert_eq!(paris.run("QUOTA.RESERVE stock 170"), "100");
    settle(&mut [&mut paris, &mut tokyo]);
    assert_has(paris.run("QUOTA.RESERVE stock"), &["SOLDOUT"]);
    // A restored cluster knows of no heirs.
    tokyo.quotas.set_heirs(Vec::new());
    assert_has(tokyo.run("QUOTA.INFO stock"), &["total=300 ", "reserved=300 ", "available=0 "]);
}

#[test]
fn after_a_split_a_rate_limit_keeps_the_rest_of_its_window() {
    let mut all = regions();
    assert!(all.iter_mut().all(|replica| replica.run("RATELIMIT api 30 1000").ends_with("allowed]")));
    split_off_lima(&mut all);
    assert_has(all[0].run("RATELIMIT api 30 1000 18"), &["allowed"]);
    assert_has(all[0].run("RATELIMIT api 30 1000"), &["noshare"]);
}

#[test]
fn a_deletion_wins_over_a_concurrent_sale_and_a_new_counter_starts_afresh() {
    for deletion in ["DEL stock", "FLUSHALL", "PEXPIRE stock 0"] {
        for is_recreated in [false, true] {
            let mut all = stocked(300);
            all[0].run(deletion);
            if is_recreated {
                all[0].run("QUOTA.CREATE stock 30");
            }
            all[1].run("QUOTA.ADD stock 500");
            settle(&mut all.each_mut());
            let expected = if is_recreated { "SOLDOUT 31 requested, and 30 left" } else { "NOQUOTA" };
            assert_has(all[1].run("QUOTA.RESERVE stock 31"), &[expected]);
            exchange(&mut all, "stock");
            assert_eq!(all[2].rows.is_empty(), !is_recreated);
        }
    }
}

#[test]
fn ordinary_commands_cannot_change_or_copy_a_quota() {
    let [mut paris, ..] = stocked(9);
    for line in ["INCR stock", "HSET stock a 1", "GET stock", "SETBIT stock 1 1", "RATELIMIT stock 5 1000"] {
        assert_has(paris.run(line), &["WRONGTYPE"]);
    }
    for line in ["COPY stock other", "RENAME stock other", "MOVE stock 1", "DUMP stock"] {
        assert_has(paris.run(line), &["cannot be copied"]);
    }
    assert_eq!((paris.run("TYPE stock"), paris.run("DBSIZE"), paris.journal.len()), ("quota".into(), "1".into(), 1));
    assert_has(paris.run("EVAL \"redis.call('QUOTA.RESERVE', KEYS[1]) error('no')\" 1 stock"), &["ERR"]);
    assert_eq!(paris.run("QUOTA.RESERVE stock"), "8");
}

#[test]
fn bad_input_and_unfit_tables_are_refused() {
    let [mut paris, ..] = stocked(9);
    for line in ["QUOTA.RESERVE stock 0", "QUOTA.ADD stock -1", "RATELIMIT r 5 0", "RATELIMIT r 5 1000 6"] {
        assert_has(paris.run(line), &["must be from"]);
    }
    assert_has(paris.run("QUOTA.ADD stock 1000000000000000"), &["at most"]);
    assert_has(Replica::new(1).at_level(Level::HANDOVER).run("QUOTA.CREATE stock 1"), &["NOTYET"]);
    paris.tables = with_home(Level::NEWEST, &[("cache", "lru(1MiB)")]);
    assert_has(paris.run("QUOTA.CREATE t:a 1"), &["is a cache table"]);
    paris.tables = with_home(Level(Level::SAFE_DEFAULTS.0 - 1), &[]);
    assert_has(paris.run("QUOTA.CREATE t:a 1"), &["NOTYET"]);
}

fn table_t(policy: Policy) -> Tables {
    Tables::new(1, vec![Table { name: "t".to_owned(), version: 1, policy, placement_version: 0, target: None }])
}

/// Every replica of these tests takes itself for the primary, so a test chooses it by where it sends a command.
fn with_home(level: Level, dials: &[(&str, &str)]) -> Arc<Tables> {
    let policy = Policy::from_words(dials.iter().copied().chain([("writers", "home(paris)")])).expect("valid");
    let homes = Homes { nodes: [("paris".to_owned(), NodeId(0))].into(), ..Homes::default() };
    Arc::new(table_t(policy).at_level(level).with_homes(homes))
}

fn give_home(all: &mut [Replica; 3]) {
    settle(&mut all.each_mut());
    all.iter_mut().for_each(|replica| replica.tables = with_home(Level::NEWEST, &[]));
}

/// Does not wait until the replicas have each other's writes.
fn take_home(all: &mut [Replica; 3]) {
    let floor = all.iter().filter_map(|it| it.journal.last()).map(|it| (it.dot.replica, it.dot.seq)).collect();
    let homes = Homes { floors: [("t".to_owned(), floor)].into(), ..Homes::default() };
    let tables = Arc::new(table_t(Policy::default()).at_level(Level::NEWEST).with_homes(homes));
    all.iter_mut().for_each(|replica| replica.tables = tables.clone());
}

#[test]
fn a_counter_is_exact_at_each_primary_and_keeps_its_units_when_the_home_comes_and_goes() {
    let mut all = regions();
    all[0].run("QUOTA.CREATE t:a 90");
    settle(&mut all.each_mut());
    assert_eq!(all[2].run("QUOTA.RESERVE t:a 10"), "80");
    give_home(&mut all);
    connect(&all[0], 0, Some(2));
    assert_eq!(all[0].run("QUOTA.RESERVE t:a 60"), "20", "the share of an unreachable node counts too");
    assert_has(all[0].run("QUOTA.INFO t:a"), &["available=20", "frozen=0", "state=home"]);
    connect(&all[0], 0, None);
    settle(&mut all.each_mut());
    assert_has(all[1].run("QUOTA.RESERVE t:a 21"), &["SOLDOUT"]);
    assert_eq!(all[1].run("QUOTA.RESERVE t:a 15"), "5");
    take_home(&mut all);
    assert_has(all[0].run("QUOTA.RESERVE t:a 20"), &["UNAVAILABLE"]);
    settle(&mut all.each_mut());
    assert_has(all[0].run("QUOTA.RESERVE t:a 5"), &["NOSHARE"]);
    exchange(&mut all, "t:a");
    assert_eq!(all[0].run("QUOTA.RESERVE t:a 4"), "1");
    give_home(&mut all);
    assert_eq!(all[2].run("QUOTA.RESERVE t:a 1"), "0");
    assert_has(all[2].run("QUOTA.INFO t:a"), &["total=90", "reserved=90"]);
}

#[test]
fn an_unused_counter_of_a_home_goes_to_the_node_that_created_it() {
    let mut all = regions();
    give_home(&mut all);
    all[1].run("QUOTA.CREATE t:a 9");
    settle(&mut all.each_mut());
    take_home(&mut all);
    assert_has(all[0].run("QUOTA.RESERVE t:a 1"), &["NOSHARE"]);
    assert_eq!(all[1].run("QUOTA.RESERVE t:a 9"), "0");
}

#[test]
fn a_window_allows_exactly_its_limit_while_the_home_comes_and_goes() {
    let mut all = regions();
    let take = |replica: &mut Replica, units: u64| replica.run(&format!("RATELIMIT t:r 30 1000000 {units}"));
    assert_has(take(&mut all[2], 4), &["[1 26 ", "allowed"]);
    give_home(&mut all);
    assert_has(take(&mut all[0], 27), &["[0 26 ", "exhausted"]);
    assert_has(take(&mut all[0], 20), &["[1 6 ", "allowed"]);
    settle(&mut all.each_mut());
    assert_has(take(&mut all[1], 4), &["[1 2 ", "allowed"]);
    settle(&mut all.each_mut());
    take_home(&mut all);
    assert_has(take(&mut all[2], 1), &["noshare"]);
    assert_has(take(&mut all[1], 2), &["[1 0 ", "allowed"]);
    give_home(&mut all);
    all[0].now_ms += 1_000_000;
    assert_has(take(&mut all[0], 30), &["[1 0 ", "allowed"]);
}

#[test]
fn only_regions_of_the_placement_get_shares() {
    let [paris, ..] = regions();
    let mut paris = paris.under(placed(&[("eu", "paris")]));
    paris.run("QUOTA.CREATE eu:stock 10");
    assert_eq!(paris.run("QUOTA.RESERVE eu:stock 10"), "0");
}

#[test]
fn a_rate_limit_says_when_to_retry_and_leaves_no_rows() {
    let mut all = regions();
    all.iter_mut().for_each(|replica| replica.now_ms += 250);
    assert_eq!(all[0].run("RATELIMIT api 9 1000 3"), "[1 6 0 750 allowed]");
    assert_eq!(all[0].run("RATELIMIT api 9 1000 6"), "[0 6 150 750 noshare]");
    exchange(&mut all, "api");
    assert_eq!(all[0].run("RATELIMIT api 9 1000 6"), "[1 0 0 750 allowed]");
    assert_eq!(all[0].run("RATELIMIT api 9 1000"), "[0 0 750 750 exhausted]");
    assert_has(all[0].run("RATELIMIT api 9 2000"), &["a window of 1000 ms"]);
    all[0].now_ms += 750;
    assert_eq!(all[0].run("RATELIMIT api 9 1000 6"), "[1 3 0 1000 allowed]", "the share was prepared");
    all[0].now_ms += 3000;
    all[0].write(&mut |txn| txn.remove_due(b"api").map(|()| Reply::OK)).expect("removed");
    assert!(all[0].rows.is_empty());
}

#[test]
fn spare_units_wait_a_minute_for_a_retry() {
    for (pause_ms, expected) in [(50_000, "79"), (70_000, "NOSHARE")] {
        let mut all = stocked(300);
        assert_has(all[2].run("QUOTA.RESERVE stock 220"), &["NOSHARE"]);
        exchange(&mut all, "stock");
        all.iter_mut().for_each(|replica| replica.now_ms += pause_ms);
        assert_eq!(all[0].run("QUOTA.RESERVE stock"), "299");
        exchange(&mut all, "stock");
        assert_eq!(all[2].run("QUOTA.RESERVE stock 220").split(' ').next(), Some(expected));
    }
}

#[test]
fn an_abandoned_request_yields_to_a_later_one() {
    for (line, pause_ms) in [("RATELIMIT api 1 1000", 1000), ("RATELIMIT api 1 31536000000", 5000)] {
        let mut all = regions();
        assert_has(all[1].run(line), &["noshare"]);
        exchange(&mut all, "api");
        all.iter_mut().for_each(|replica| replica.now_ms += pause_ms);
        assert_has(all[2].run(line), &["noshare"]);
        exchange(&mut all, "api");
        assert_has(all[2].run(line), &["allowed"]);
    }
}

#[test]
fn a_wait_that_ends_without_units_gives_the_usual_refusal_and_writes_nothing() {
    let [_, mut tokyo, _] = stocked(9);
    assert_has(tokyo.run("WITH ID a QUOTA.RESERVE stock 8 WAIT 100"), &["NOSHARE"]);
    assert_has(tokyo.run("WITH ID b RATELIMIT api 1 1000 WAIT 100"), &["noshare"]);
    assert!(tokyo.journal.is_empty());
}

/// Delivers the next entry of one replica to another, if its dependencies are there.
fn deliver(all: &mut [Replica; 3], from: usize, to: usize) {
    let next = all[from].journal.iter().find(|entry| !all[to].vector.covers(entry.dot)).cloned();
    if let Some(entry) = next.filter(|entry| all[to].vector.covers_all(&entry.deps)) {
        all[to].receive(&entry);
    }
}

proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(64))]

    #[test]
    fn a_counter_is_never_oversold_and_every_unit_is_accounted_for(
        steps in proptest::collection::vec((0..16u8, 0..3usize, 1..3usize, 1..9u64), 0..150),
    ) {
        let (mut all, mut stock, mut sold) = (regions(), 40, 0);
        for (action, at, offset, units) in steps {
            let other = (at + offset) % 3;
            all[at].run("QUOTA.CREATE stock 40");
            all[at].now_ms += 100 * units;
            match action {
                0..5 if all[at].run(&format!("QUOTA.RESERVE stock {units}")).parse::<u64>().is_ok() => sold += units,
                0..8 => tick(&mut all[at], "stock"),
                8..14 => (0..units).for_each(|_| deliver(&mut all, other, at)),
                14 => stock += u64::from(all[at].run("QUOTA.ADD stock 1").parse::<u64>().is_ok()),
                _ => {
                    connect(&all[at], at, (units < 3).then_some(other));
                    all[at].run(&format!("QUOTA.WRITEOFF stock REGION {}", REGIONS[other]));
                }
            }
            prop_assert!(sold <= stock);
        }
        all[0].run("QUOTA.CREATE stock 40");
        all.iter().enumerate().for_each(|(at, replica)| connect(replica, at, None));
        exchange(&mut all, "stock");
        for _ in 0..4 * stock {
            all[2].now_ms += 5000;
            match all[2].run("QUOTA.RESERVE stock").split(' ').next() {
                Some("NOSHARE") => exchange(&mut all, "stock"),
                Some("SOLDOUT") => break,
                _ => sold += 1,
            }
        }
        prop_assert!(sold <= stock);
        let totals = [format!("total={stock} "), format!("reserved={sold} "), format!("written_off={}}}", stock - sold)];
        assert_has(all[2].run("QUOTA.INFO stock"), &totals.each_ref().map(String::as_str));
    }

    #[test]
    fn no_window_exceeds_the_limit_whatever_the_clocks_show(
        steps in proptest::collection::vec((0..12u8, 0..3usize, 1..3usize, 1..5u64), 0..200),
    ) {
        let (mut all, mut windows) = (regions(), BTreeMap::<u64, u64>::new());
        for (action, at, offset, units) in steps {
            match action {
                0..5 if all[at].run(&format!("RATELIMIT api 10 1000 {units}")).ends_with("allowed]") => {
                    let at_ms = all[at].journal.last().expect("written").hlc.ms();
                    *windows.entry(at_ms / 1000).or_default() += units;
                }
                0..7 => tick(&mut all[at], "api"),
                7..11 => (0..units).for_each(|_| deliver(&mut all, (at + offset) % 3, at)),
                _ => all[at].now_ms = all[at].now_ms + units.pow(6) - 300,
            }
        }
        prop_assert!(windows.values().all(|units| *units <= 10), "{windows:?}");
    }

    #[test]
    fn targets_divide_all_units_and_transfers_come_to_rest(
        nodes in proptest::collection::vec((0..1000u64, 0..9999u64, 0..500u64, 0..30u64), 1..7),
    ) {
        let position = |((share, weight, forecast, need), id): ((u64, u64, u64, u64), u16)| {
            let urgency = [Urgency::Recent, Urgency::EarlierWindow, Urgency::Old, Urgency::Expired][weight as usize % 4];
            Position { replica: ReplicaId(id), share, weight: weight + forecast, forecast, need, urgency }
        };
        let mut positions: Vec<Position> = nodes.into_iter().zip(0..).map(position).collect();
        prop_assert_eq!(targets(&positions).iter().sum::<u128>(), positions.iter().map(|it| u128::from(it.share)).sum());
        let due = |all: &[Position]| -> Vec<_> { all.iter().map(|it| transfers(all, it.replica)).collect() };
        for _ in 0..10 {
            for (from, moves) in due(&positions).into_iter().enumerate() {
                for (to, units) in moves {
                    positions[from].share -= units;
                    positions[usize::from(to.0)].share += units;
                }
            }
        }
        prop_assert!(due(&positions).iter().all(Vec::is_empty));
    }
}
