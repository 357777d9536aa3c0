//! Alarms about nodes that cannot write, and about the results of failovers.

use std::collections::BTreeMap;

use super::Finding;
use crate::alarm::{Kind, Severity};
use crate::reading::{Reading, TemporaryPrimary};

/// The findings of this file.
pub(super) fn findings(reading: &Reading) -> Vec<Finding> {
    let own = own_disk(reading).or_else(|| no_writes(reading));
    own.into_iter()
        .chain(old_lock(reading))
        .chain(disks_of_peers(reading))
        .chain(temporary(reading))
        .chain(fewer_copies(reading))
        .chain(two_clusters(reading))
        .chain(stranded(reading))
        .collect()
}

fn own_disk(reading: &Reading) -> Option<Finding> {
    let text = format!("the disk of {} rejects writes: {}", reading.data_dir, reading.disk_failure.as_ref()?);
    let action = "check the disk; after an error, repair or replace it and restart the node: docs/operate/disk.md";
    Some(Finding::new(Kind::Disk, Severity::Critical, "", text, action))
}

/// A full disk and a wrong clock have alarms of their own.
fn no_writes(reading: &Reading) -> Option<Finding> {
    let is_explained = reading.disk_refuses.is_some() || !reading.clock_trouble.is_empty();
    let why = reading.refuses_writes.clone().filter(|_| !is_explained)?;
    let action = "`lightcone status` on this node shows the cause and any progress; send its clients to another node";
    Some(Finding::new(Kind::NoWrites, Severity::Critical, "", why, action).after(NO_WRITES_MS))
}

/// A node with a broken disk may be unable to report it.
fn disks_of_peers(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    reading.broken_disks.iter().map(|disk| {
        let text = format!("node {} of {} rejects writes: {}", disk.node, disk.region, disk.fault);
        let action = "`lightcone status` on that node has the details: docs/operate/disk.md";
        Finding::new(Kind::Disk, Severity::Critical, &format!("{}/{}", disk.region, disk.node), text, action)
    })
}

fn temporary(reading: &Reading) -> Vec<Finding> {
    let mut by_table: BTreeMap<&str, Vec<&TemporaryPrimary>> = BTreeMap::new();
    reading.temporary_primaries.iter().for_each(|it| by_table.entry(&it.table).or_default().push(it));
    let finding = |(table, all): (&str, Vec<&TemporaryPrimary>)| {
        let words = |it: &&TemporaryPrimary| {
            format!(
                "node {} in {} is the temporary primary for {} (node {})",
                it.node, it.region, it.home, it.home_node
            )
        };
        let text = format!("table {table}: {}", all.iter().map(words).collect::<Vec<_>>().join("; "));
        let (action, delay_ms) = match all.iter().find(|it| !it.returns) {
            Some(it) => {
                (format!("once all nodes are up: `lightcone home move {table} --to '{}'`", it.move_to), STAYS_MS)
            }
            None => ("the table returns once its usual primary is healthy and has caught up".to_owned(), RETURNS_MS),
        };
        Finding::new(Kind::TemporaryPrimary, Severity::Warning, table, text, &action).after(delay_ms)
    };
    by_table.into_iter().map(finding).collect()
}

fn fewer_copies(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    reading.uncounted_nodes.iter().map(|it| {
        let action = "start that node if it is down; it counts once it has caught up: docs/operate/two-copies.md";
        let finding = Finding::new(Kind::FewerCopies, Severity::Warning, &it.node.to_string(), it.text.clone(), action);
        finding.after(if it.is_joining { JOINS_MS } else { 0 })
    })
}

fn two_clusters(reading: &Reading) -> Option<Finding> {
    let action = "send all clients to one side now, because both accept writes: docs/operate/control-plane.md";
    Some(Finding::new(Kind::Catalogue, Severity::Critical, "split", reading.two_clusters.clone()?, action))
}

fn stranded(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    reading.stranded_writes.iter().map(|(table, count)| {
        let writes = if *count == 1 { "write" } else { "writes" };
        let text = format!(
            "table {table}: a failover or a new home discarded {count} {writes}, which may have been acknowledged"
        );
        let action = "`lightcone stranded list` shows them; replay or drop each: docs/operate/stranded.md";
        Finding::new(Kind::Stranded, Severity::Warning, table, text, action)
    })
}

/// Locks never expire, so they stay for as long as their coordinator is neither reachable nor replaced.
fn old_lock(reading: &Reading) -> Option<Finding> {
    let seconds = (reading.oldest_lock_ms >= OLD_LOCK_MS).then_some(reading.oldest_lock_ms / 1000)?;
    let text =
        format!("a transaction has kept keys of this node locked for {seconds} s; their writes and strong reads fail");
    let action = "run `lightcone status`, and restore the links to the other primaries: docs/concepts/transactions.md";
    Some(Finding::new(Kind::Locks, Severity::Warning, "", text, action))
}

/// A lock outlives the failover of its coordinator, which takes a few seconds.
const OLD_LOCK_MS: u64 = 10_000;
/// A node that starts or returns usually takes writes by then.
const NO_WRITES_MS: u64 = 20_000;
/// A node that joins a small database has its data by then.
const JOINS_MS: u64 = 10_000;
const STAYS_MS: u64 = 5000;
/// A node that is restarted has its tables back by then.
const RETURNS_MS: u64 = 60_000;

#[cfg(test)]
mod tests {
    use super::findings;
    use crate::reading::{BrokenDisk, Reading, TemporaryPrimary};
    use crate::rules::by_id;

    fn ids(reading: &Reading) -> Vec<(String, u64)> {
        by_id(findings(reading)).into_iter().map(|(id, finding)| (id, finding.delay_ms)).collect()
    }

    #[test]
    fn a_node_that_takes_no_writes_has_one_alarm_that_names_the_cause() {
        let refuses = Reading { refuses_writes: Some("why".into()), data_dir: "/data".into(), ..Reading::default() };
        assert_eq!(ids(&refuses), [("no-writes".to_owned(), 20_000)]);
        let failed = Reading { disk_failure: Some("sync: I/O error".into()), ..refuses.clone() };
        assert_eq!(ids(&failed), [("disk".to_owned(), 0)]);
        assert_eq!(findings(&failed)[0].text, "the disk of /data rejects writes: sync: I/O error");
        assert_eq!(ids(&Reading { disk_refuses: Some("full".into()), ..refuses }), []);
        let disk = BrokenDisk { node: 2, region: "oslo".into(), fault: "its disk has failed".into() };
        assert_eq!(ids(&Reading { broken_disks: vec![disk], ..Reading::default() }), [("disk:oslo/2".to_owned(), 0)]);
    }

    #[test]
    fn a_temporary_primary_is_reported_sooner_if_it_needs_an_operator() {
        for (returns, delay_ms) in [(false, 5000), (true, 60_000)] {
            let temporary = TemporaryPrimary { table: "orders".into(), returns, ..TemporaryPrimary::default() };
            let reading = Reading { temporary_primaries: vec![temporary], ..Reading::default() };
            assert_eq!(ids(&reading), [("temporary-primary:orders".to_owned(), delay_ms)]);
        }
    }

    #[test]
    fn a_lock_is_an_alarm_once_it_has_outlasted_a_failover() {
        let after = |oldest_lock_ms| ids(&Reading { oldest_lock_ms, ..Reading::default() });
        assert_eq!((after(4000), after(10_000)), (Vec::new(), vec![("locks".to_owned(), 0)]));
    }

    #[test]
    fn two_clusters_are_an_alarm_at_once() {
        let reading = Reading { two_clusters: Some("why".into()), ..Reading::default() };
        assert_eq!(ids(&reading), [("catalogue:split".to_owned(), 0)]);
    }

    #[test]
    fn stranded_writes_are_an_alarm_of_their_table() {
        let reading = Reading { stranded_writes: [("orders".to_owned(), 3)].into(), ..Reading::default() };
        assert_eq!(ids(&reading), [("stranded:orders".to_owned(), 0)]);
    }
}
