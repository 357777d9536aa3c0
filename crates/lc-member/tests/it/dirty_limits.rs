//! A node whose flushes are behind stops taking data from its peers, and continues after a flush.

use lc_db::{Expiry, Txn};
use lc_member::SliceSettings;

use crate::cluster::Cluster;
use crate::fixtures::flush_rows;

const SENDER: usize = 0;
const RECEIVER: usize = 1;
const MIB: usize = 1 << 20;

/// The receiver gets 20 MiB, and may have three times its `dirty_bytes_max` of 1 MiB.
fn catch_up(entries: usize, is_state_transfer: bool) {
    let mut cluster = Cluster::with(2, |settings| settings.dirty_bytes_max = MIB);
    cluster.unlink(RECEIVER);
    let value = "v".repeat(20 * MIB / entries);
    for number in 0..entries {
        cluster.set(SENDER, &format!("key{number}"), &value).unwrap();
    }
    cluster.link(RECEIVER);
    cluster.pass(3000);
    assert_eq!(cluster.members[RECEIVER].is_transferring(), is_state_transfer);
    assert!(cluster.members[RECEIVER].dirty_bytes() > 3 * MIB);
    flush_until_settled(&mut cluster);
}

fn flush_until_settled(cluster: &mut Cluster) {
    for _ in 0..200 {
        let receiver = &mut cluster.members[RECEIVER];
        while receiver.has_backlog() {
            receiver.apply_slice();
        }
        assert!(receiver.dirty_bytes() < 5 * MIB, "{}", receiver.dirty_bytes());
        flush_rows(receiver, false);
        cluster.pass(1000);
    }
    assert!(cluster.is_settled());
}

#[test]
fn entries_wait_for_a_flush() {
    catch_up(1000, false);
}

/// The sender's own timeout has grown to 16 s by then.
#[test]
fn dropped_entries_arrive_one_round_trip_after_the_flush() {
    let mut cluster = Cluster::with(2, |settings| settings.dirty_bytes_max = MIB);
    cluster.set(SENDER, "large", &"v".repeat(4 * MIB)).unwrap();
    cluster.pass(500);
    cluster.set(SENDER, "dropped", "1").unwrap();
    cluster.pass(17_000);
    assert_eq!(cluster.get(RECEIVER, "dropped"), None);

    let receiver = &mut cluster.members[RECEIVER];
    let (job, _) = receiver.begin_flush(false).unwrap();
    receiver.finish_flush(job.run()).unwrap();
    cluster.pass(60);
    assert_eq!(cluster.get(RECEIVER, "dropped").as_deref(), Some("1"));
}

#[test]
fn a_state_transfer_waits_for_a_flush() {
    catch_up(5000, true);
}

/// No flush can run while large entries are queued, so their rows have to count before they are applied.
#[test]
fn large_entries_wait_before_they_are_applied() {
    let mut cluster = Cluster::with(2, |settings| {
        settings.dirty_bytes_max = MIB;
        settings.slices = Some(SliceSettings { entry_rows_max: 8, ..SliceSettings::default() });
    });
    cluster.unlink(RECEIVER);
    let value = [b'v'; 10_000];
    for entry in 0..200 {
        let keys = || (0..10).map(|number| format!("key{entry}:{number}"));
        let write =
            &mut |txn: &mut Txn<'_>| keys().try_for_each(|key| txn.set_string(key.as_bytes(), &value, Expiry::Never));
        cluster.write(SENDER, write).unwrap();
    }
    cluster.link(RECEIVER);
    flush_until_settled(&mut cluster);
}
