//! Keys that end in one region while another one prolongs them, and clocks that differ by less than what makes them apart.

use crate::cluster::Cluster;

const MAX_OFFSET_MS: u64 = 60_000;

fn expired(cluster: &Cluster) -> Vec<u64> {
    cluster.members.iter().map(|member| member.counters().keys_expired).collect()
}

/// A session was renewed in one region while its old end passed in another, which removed it everywhere.
#[test]
fn what_one_region_prolongs_in_time_stays_although_another_that_is_cut_off_sees_it_end() {
    let mut cluster = Cluster::with_offset(3, MAX_OFFSET_MS);
    cluster.pass(1000);
    assert_eq!(cluster.add(0, "login", "ann"), Ok(()));
    assert!(cluster.expire(0, "login", Some(3000)));
    assert_eq!(cluster.set(0, "pass", "7"), Ok(()));
    assert!(cluster.expire(0, "pass", Some(3000)));
    cluster.pass(1000);
    cluster.cut_off = Some(0);
    assert!(cluster.expire(1, "login", Some(3_600_000)));
    assert!(cluster.expire(2, "pass", None));
    assert_eq!(cluster.add(1, "login", "again"), Ok(()));
    cluster.pass(20_000);
    assert_eq!((cluster.get(0, "pass"), cluster.members_of(0, "login")), (None, 0), "its readers see it ended");
    assert_eq!(cluster.members[0].key_count(), 0);
    assert_eq!(cluster.members[0].snapshot().keys_ended, 2);
    cluster.cut_off = None;
    cluster.pass(3000);
    for member in 0..3 {
        assert_eq!(cluster.get(member, "pass").as_deref(), Some("7"), "{member}");
        assert_eq!((cluster.members_of(member, "login"), cluster.members[member].key_count()), (2, 2), "{member}");
    }
    assert_eq!(expired(&cluster), [0, 0, 0]);
    assert!(cluster.is_settled());
}

#[test]
fn a_key_that_is_kept_within_the_way_of_its_end_is_kept() {
    let mut cluster = Cluster::with_offset(2, MAX_OFFSET_MS);
    cluster.pass(1000);
    for key in 0..100 {
        assert_eq!(cluster.set(0, &key.to_string(), "v"), Ok(()));
        assert!(cluster.expire(0, &key.to_string(), Some(1000)));
    }
    cluster.pass(500);
    let mut kept = 0;
    for key in 0..100 {
        cluster.pass(10);
        kept += usize::from(cluster.expire(1, &key.to_string(), None));
    }
    assert!((40..60).contains(&kept), "{kept}");
    cluster.pass(3000);
    for member in 0..2 {
        let there = (0..100).filter(|key| cluster.get(member, &key.to_string()).is_some()).count();
        assert_eq!((there, cluster.members[member].key_count()), (kept, kept as u64), "{member}");
        assert_eq!(cluster.members[member].snapshot().keys_ended, 0, "the others are removed");
    }
    assert_eq!(expired(&cluster), [100 - kept as u64, 0], "once, by the region that chose the end");
}

#[test]
fn a_region_that_is_away_holds_removal_up_and_nothing_is_removed_twice_when_it_is_back() {
    let mut cluster = Cluster::with_offset(3, MAX_OFFSET_MS);
    cluster.pass(1000);
    cluster.cut_off = Some(2);
    for key in 0..600 {
        let end_ms = cluster.true_ms() + 2000;
        assert_eq!(cluster.set_until(key % 2, &key.to_string(), "v", end_ms), Ok(()));
    }
    cluster.pass(30_000);
    assert_eq!(expired(&cluster), [0, 0, 0]);
    assert_eq!((cluster.members[0].key_count(), cluster.members[0].snapshot().keys_ended), (0, 600));
    cluster.cut_off = None;
    cluster.pass(5000);
    assert_eq!(expired(&cluster), [300, 300, 0]);
    assert!(cluster.members.iter().all(|member| member.snapshot().keys_ended == 0));
    assert!(cluster.is_settled());
}

#[test]
fn what_has_waited_for_the_retention_is_removed_and_counted() {
    let mut cluster = Cluster::with(2, |settings| settings.disk.journal_retain_ms = 10_000);
    cluster.pass(1000);
    cluster.cut_off = Some(1);
    let end_ms = cluster.true_ms() + 1000;
    assert_eq!(cluster.set_until(0, "a", "v", end_ms), Ok(()));
    cluster.pass(10_000);
    assert_eq!(expired(&cluster), [0, 0]);
    cluster.pass(2000);
    assert_eq!((expired(&cluster)[0], cluster.members[0].counters().keys_removed_early), (1, 1));
    assert_eq!(cluster.members[0].snapshot().keys_ended, 0);
}

/// A write over an ended set must not see the old members, so they go, whatever another region has done; a plain value is replaced in any case.
#[test]
fn a_write_over_what_has_ended_replaces_it_and_is_counted_where_that_takes_more_along_than_a_value() {
    let mut cluster = Cluster::with_offset(2, MAX_OFFSET_MS);
    assert_eq!((cluster.add(0, "set", "old"), cluster.set(0, "string", "old")), (Ok(()), Ok(())));
    assert!(cluster.expire(0, "set", Some(2000)) && cluster.expire(0, "string", Some(2000)));
    cluster.pass(1000);
    cluster.cut_off = Some(0);
    assert!(cluster.expire(1, "set", None) && cluster.expire(1, "string", None));
    cluster.pass(2000);
    assert_eq!((cluster.add(0, "set", "new"), cluster.set(0, "string", "new")), (Ok(()), Ok(())));
    cluster.cut_off = None;
    cluster.pass(3000);
    for member in 0..2 {
        assert_eq!((cluster.members_of(member, "set"), cluster.get(member, "string").as_deref()), (1, Some("new")));
    }
    assert_eq!(cluster.members.iter().map(|member| member.counters().keys_removed_early).sum::<u64>(), 1);
}

#[test]
fn a_node_alone_removes_at_once() {
    let mut cluster = Cluster::of(1);
    cluster.pass(1000);
    let end_ms = cluster.true_ms() + 1000;
    assert_eq!(cluster.set_until(0, "a", "v", end_ms), Ok(()));
    cluster.pass(1200);
    assert_eq!((expired(&cluster), cluster.members[0].counters().keys_removed_early), (vec![1], 0));
}

/// A region 50 s ahead took the keys of all others for ended, and removed them everywhere.
#[test]
fn a_clock_ahead_ends_nothing_too_early_and_what_it_lets_end_ends_in_time() {
    let mut cluster = Cluster::with_offset(3, MAX_OFFSET_MS);
    cluster.skew_ms[0] = 50_000;
    cluster.pass(1000);
    assert_eq!((cluster.set(1, "theirs", "v"), cluster.set(0, "own", "v")), (Ok(()), Ok(())));
    assert!(cluster.expire(1, "theirs", Some(30_000)) && cluster.expire(0, "own", Some(30_000)));
    cluster.pass(29_000);
    for member in 0..3 {
        let seen = ["theirs", "own"].map(|key| cluster.get(member, key).is_some());
        assert_eq!(seen, [true, true], "{member}");
    }
    cluster.pass(2000);
    for member in 0..3 {
        let seen = ["theirs", "own"].map(|key| cluster.get(member, key).is_some());
        assert_eq!(seen, [false, false], "{member}");
    }
    assert_eq!(expired(&cluster), [1, 1, 0]);
    assert!(cluster.latest_stamp_ms() <= cluster.true_ms() + 1000, "nor does it get into stamps");
}

#[test]
fn of_two_clocks_the_earlier_one_counts_also_behind_a_cut() {
    let mut cluster = Cluster::with_offset(2, MAX_OFFSET_MS);
    cluster.skew_ms[0] = 50_000;
    cluster.pass(1000);
    assert_eq!(cluster.set(1, "a", "v"), Ok(()));
    assert!(cluster.expire(1, "a", Some(100_000)));
    cluster.pass(1000);
    cluster.cut_off = Some(0);
    cluster.pass(90_000);
    assert!(cluster.get(0, "a").is_some() && cluster.get(1, "a").is_some());
    cluster.pass(15_000);
    assert_eq!((cluster.get(0, "a"), cluster.get(1, "a")), (None, None));
}
