//! The scan with which a state transfer compares records.

use lc_crdt::DigestScan;
use lc_db::testing::Replica;

/// The sorted digests, and the most that one step has read.
fn scan(replica: &Replica, rows_max: usize) -> (Vec<(u32, u64)>, usize) {
    let (mut scan, mut digests, mut most, mut is_done) = (DigestScan::new(7), Vec::new(), 0, false);
    while !is_done {
        let before = digests.len();
        let add = &mut |hash, digest| digests.push((hash, digest));
        is_done = scan.advance(&replica.rows, rows_max, &|key| key != b"skipped", add).expect("rows in memory");
        most = most.max(digests.len() - before);
    }
    digests.sort_unstable();
    (digests, most)
}

#[test]
fn a_large_collection_is_hashed_in_several_steps() {
    let mut replica = Replica::new(1);
    for line in ["MSET a 1 b 2", "SADD set 1 2 3 4 5 6 7", "RPUSH list 1 2 3 4 5", "HSET hash f v", "SADD skipped 1 2"]
    {
        replica.run(line);
    }
    let (all, _) = scan(&replica, usize::MAX);
    assert_eq!(all.len(), 5 + 7 + 5 + 1);
    for rows_max in 1..8 {
        let (digests, most) = scan(&replica, rows_max);
        assert!(digests == all && most <= rows_max, "{rows_max}: {most}");
    }
}
