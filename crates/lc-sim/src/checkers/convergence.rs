//! Regions with equal vectors have equal digests and key counts, no alarms, and no member that gave up.

use crate::history::History;
use crate::region::Region;
use crate::report::Violation;

pub(crate) fn check(regions: &[Region], _history: &History) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut report = |what: String| violations.push(Violation { checker: "convergence", what });
    let snapshots: Vec<_> = regions
        .iter()
        .filter_map(|region| region.machine.member.as_ref().map(|member| (region.node, member.snapshot())))
        .collect();
    for (node, snapshot) in &snapshots {
        if let Err(why) = snapshot.health.executes_writes() {
            report(format!("{node}: {why}"));
        }
        // A divergence that has ended is a violation all the same.
        let counters = &snapshot.counters;
        if counters.divergences + counters.recounts_differed + counters.repaired_stretches > 0 {
            report(format!("{node} found other records than were written: {counters:?}"));
        }
        if let Some(alarm) = snapshot.health.last_alarm() {
            report(format!("{node}: {alarm:?}"));
        }
    }
    for pair in snapshots.windows(2) {
        let ((a, left), (b, right)) = (&pair[0], &pair[1]);
        // Each region notices at its own time which keys have ended.
        let [left_keys, right_keys] = [left, right].map(|one| one.keys + one.keys_ended);
        let digests_differ = left.digest != right.digest && !left.digest_pending && !right.digest_pending;
        if left.applied == right.applied && (digests_differ || left_keys != right_keys) {
            report(format!(
                "{a} and {b} have equal vectors {} but digests {:x}, {:x} and keys {}, {}",
                left.applied, left.digest, right.digest, left_keys, right_keys
            ));
        }
    }
    violations
}
