//! A node whose flushes are behind stops taking data from its peers, and continues after a flush.

use crate::cluster::Cluster;

const SENDER: usize = 0;
const RECEIVER: usize = 1;
const MIB: usize = 1 << 20;

/// The receiver gets 20 MiB, and may have three times its `dirty_bytes_max` of 1 MiB.
fn catch_up(entries: usize, is_state_transfer: bool) {
    let mut cluster = Cluster::of(2);
    cluster.unlink(RECEIVER);
    let value = "v".repeat(20 * MIB / entries);
    for number in 0..entries {
        cluster.set(SENDER, &format!("key{number}"), &value).unwrap();
    }
    cluster.link(RECEIVER);
    cluster.pass(3000);
    assert_eq!(cluster.members[RECEIVER].is_transferring(), is_state_transfer);
    assert!(cluster.members[RECEIVER].dirty_bytes() > 3 * MIB);

    for _ in 0..100 {
        let receiver = &mut cluster.members[RECEIVER];
        assert!(receiver.dirty_bytes() < 5 * MIB, "{}", receiver.dirty_bytes());
        if let Some((job, _)) = receiver.begin_flush(false) {
            receiver.finish_flush(job.run()).unwrap();
        }
        cluster.pass(1000);
    }
    assert!(cluster.is_settled());
}

#[test]
fn entries_wait_for_a_flush() {
    catch_up(1000, false);
}

#[test]
fn a_state_transfer_waits_for_a_flush() {
    catch_up(5000, true);
}
