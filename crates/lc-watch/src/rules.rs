//! When a number is an alarm. Each rule looks at one reading; how long a condition must hold is its own too.

pub(crate) mod archive;
mod failover;
mod monitoring;
pub(crate) mod routing;
pub(crate) mod shards;

mod sql;

use std::collections::{BTreeMap, BTreeSet};

use crate::alarm::{Kind, Severity, State};
use crate::reading::{Peer, PoppedTwice, Reading};
use crate::success::Share;

/// A condition that holds now.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Finding {
    pub kind: Kind,
    pub severity: Severity,
    pub state: State,
    pub subject: String,
    pub text: String,
    pub action: String,
    /// How long the condition must hold before it is an alarm, ms.
    pub delay_ms: u64,
}

impl Finding {
    pub(crate) fn new(kind: Kind, severity: Severity, subject: &str, text: String, action: &str) -> Finding {
        let (subject, action) = (subject.to_owned(), action.to_owned());
        Finding { kind, severity, state: State::Firing, subject, text, action, delay_ms: 0 }
    }

    pub(crate) fn after(self, delay_ms: u64) -> Finding {
        Finding { delay_ms, ..self }
    }
}

/// Everything that is wrong in a reading.
pub(crate) fn findings(reading: &Reading, lately: Share) -> Vec<Finding> {
    let mut found = regions(reading);
    found.extend(writes(lately));
    found.extend(promises(reading));
    found.extend(clock(reading));
    found.extend(failover::findings(reading));
    found.extend(monitoring::findings(reading));
    found.extend(disk(reading));
    found.extend(bucket(reading));
    found.extend(damage(reading));
    found.extend(reading.archive.as_ref().and_then(archive::finding));
    found.extend(reading.archive.as_ref().and_then(archive::retention));
    found.extend(routing::findings(&reading.routing));
    found.extend(certificates(reading));
    found.extend(budgets(reading));
    found.extend(popped_twice(reading));
    found.extend(merge_failures(reading));
    found.extend(stalled_erasure(reading));
    found.extend(invalid_indexes(reading).chain(reading.databases.iter().flat_map(sql::findings)));
    if !reading.has_leader {
        let text =
            "the control plane has no known leader: tables and regions cannot be changed; reads and writes continue";
        let action = "run `lightcone status` to check which regions can reach a majority of the voting nodes";
        found.push(Finding::new(Kind::Catalogue, Severity::Warning, "", text.to_owned(), action).after(LEADER_MS));
    }
    found.extend(reading.waiting_table.iter().map(|(table, awaited)| {
        let text = format!("table {table} was restored from a backup, and has no primary until {awaited}");
        let action = "finish the restore: docs/operate/disaster-recovery.md";
        Finding::new(Kind::NoWrites, Severity::Warning, "restore", text, action).after(LEADER_MS)
    }));
    found.extend(reading.removed_voter.iter().map(|text| {
        let action = "start the remaining nodes and the removed one: docs/operate/control-plane.md";
        Finding::new(Kind::Catalogue, Severity::Warning, "removal", text.clone(), action).after(LEADER_MS)
    }));
    found
}

/// Lost regions and nodes, and writes that come late.
fn regions(reading: &Reading) -> Vec<Finding> {
    let names: BTreeSet<&str> = reading.peers.iter().map(|peer| peer.region.as_str()).collect();
    let mut found = Vec::new();
    for region in names {
        let peers: Vec<&Peer> = reading.peers.iter().filter(|peer| peer.region == region).collect();
        let away: Vec<&Peer> = peers.iter().copied().filter(|peer| !peer.is_up).collect();
        let is_own = peers.iter().any(|peer| peer.is_neighbour);
        if away.len() == peers.len() && !is_own {
            let text = format!("{region} is unreachable from this node");
            let action = "`lightcone rpo` shows the writes that only this region has; for tables with their home there, run `lightcone home failover` unless they have already failed over";
            let finding = Finding::new(Kind::RegionLost, Severity::Critical, region, text, action);
            found.push(finding.after(delay_ms(&away, LOST_MS)));
        } else {
            found.extend(away.iter().map(|peer| {
                let text = format!("node {} of {region} is unreachable from this node", peer.node);
                let subject = format!("{region}/{}", peer.node);
                let action = "start or replace the node: docs/operate/failed-node.md";
                Finding::new(Kind::NodeLost, Severity::Warning, &subject, text, action)
                    .after(delay_ms(&[peer], NODE_LOST_MS))
            }));
        }
        found.extend(lag(region, &peers));
    }
    found
}

/// A link counts as down only after seconds of silence, and that time is part of the outage.
fn delay_ms(unreachable: &[&Peer], outage_ms: u64) -> u64 {
    let is_silent = |peer: &&Peer| peer.silent_ms.is_some_and(|ms| ms >= outage_ms);
    if unreachable.iter().all(is_silent) { 0 } else { outage_ms }
}

/// The age of a region's writes that are missing here: that of its slowest reachable node, or the latest news if none is reachable.
fn lag(region: &str, peers: &[&Peer]) -> Option<Finding> {
    let up: Vec<&&Peer> = peers.iter().filter(|peer| peer.is_up).collect();
    let lag_ms = match up.is_empty() {
        true => peers.iter().filter_map(|peer| peer.lag_ms).min(),
        false => {
            up.iter().map(|peer| peer.lag_ms).collect::<Option<Vec<u64>>>().and_then(|lags| lags.into_iter().max())
        }
    };
    let action =
        "the link may be too slow for the write rate: `lightcone status` shows the send queue and the round-trip time";
    let Some(lag_ms) = lag_ms else {
        let text =
            format!("replication lag from {region} is unknown: no message received from it since this node started");
        let finding = Finding::new(Kind::Lag, Severity::Warning, region, text, action).after(UNKNOWN_MS);
        return Some(Finding { state: State::Unknown, ..finding });
    };
    let severity = match lag_ms {
        LAG_CRITICAL_MS.. => Severity::Critical,
        LAG_MS.. => Severity::Warning,
        _ => return None,
    };
    let text = format!("replication lag from {region} is up to {}", time(lag_ms));
    Some(Finding::new(Kind::Lag, severity, region, text, action))
}

fn writes(Share { writes, failed }: Share) -> Option<Finding> {
    // Thousandths: 99.9 % of them have to succeed.
    if writes < WRITES_MIN || failed * 1000 <= writes {
        return None;
    }
    let severity = if failed * 100 > writes { Severity::Critical } else { Severity::Warning };
    let percent = 100.0 * failed as f64 / writes as f64;
    let text = format!("{failed} of {writes} writes failed in the last 5 minutes ({percent:.2} %)");
    let action =
        "the errors returned to clients give the cause; `lightcone status` shows whether this node accepts writes";
    Some(Finding::new(Kind::Writes, severity, "", text, action))
}

fn promises(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    reading.shortfalls.iter().map(|shortfall| {
        let text = format!("table {}: {}", shortfall.table, shortfall.text);
        let action =
            "restore the unreachable regions, or lower the table's ack or read dial with `lightcone table alter`";
        Finding::new(Kind::Promise, Severity::Critical, &shortfall.table, text, action).after(LOST_MS)
    })
}

fn clock(reading: &Reading) -> Option<Finding> {
    let action = "correct the clock, and check that chrony or another time service is running";
    let is_wrong = !reading.clock_trouble.is_empty();
    is_wrong.then(|| Finding::new(Kind::Clock, Severity::Critical, "", reading.clock_trouble.clone(), action))
}

fn disk(reading: &Reading) -> Option<Finding> {
    let action = "free up disk space: docs/operate/disk.md";
    // A flush that waits for a bucket also stops writes, and has its own alarm.
    let is_full = reading.disk_free_bytes.is_some_and(|free| free < reading.disk_reserve_bytes);
    if let Some(why) = reading.disk_refuses.as_ref().filter(|_| is_full || reading.bucket_outage.is_none()) {
        return Some(Finding::new(Kind::Disk, Severity::Critical, "", why.clone(), action));
    }
    let free = reading.disk_free_bytes?;
    let near = reading.disk_reserve_bytes.saturating_mul(RESERVES_MIN);
    let text = || {
        let (free, reserve) = (megabytes(free), megabytes(reading.disk_reserve_bytes));
        format!("{free} MB are free on the disk; writes are refused below {reserve} MB")
    };
    (free < near).then(|| Finding::new(Kind::Disk, Severity::Warning, "", text(), action).after(DISK_MS))
}

fn bucket(reading: &Reading) -> Option<Finding> {
    let action =
        "restore access to the bucket, and send clients to another node meanwhile: docs/operate/object-storage.md";
    Some(Finding::new(Kind::Bucket, Severity::Critical, "", reading.bucket_outage.clone()?, action))
}

fn damage(reading: &Reading) -> Vec<Finding> {
    let mut found = Vec::new();
    if let Some(why) = &reading.damage {
        let action = "follow the recovery steps in docs/operate/disk.md";
        found.push(Finding::new(Kind::Damage, Severity::Critical, "records", why.clone(), action).after(DAMAGE_MS));
    }
    if reading.invariants_broken > 0 {
        let text = "an invariant was violated: see `trouble` in `lightcone status`, and the log";
        let action = "keep the log and the data directory, and report the bug";
        found.push(Finding::new(Kind::Damage, Severity::Critical, "", text.to_owned(), action));
    }
    found.extend(reading.differing.iter().map(|region| {
        let text = format!("{region} has applied the same writes but has different records");
        let action = "run `lightcone repair` in the region whose records are wrong";
        Finding::new(Kind::Differs, Severity::Critical, region, text, action)
    }));
    found
}

fn certificates(reading: &Reading) -> Vec<Finding> {
    let mut found = Vec::new();
    let renew = "run `lightcone certificate renew` or replace the file; the node reloads it automatically";
    for certificate in reading.certificates.iter().filter(|certificate| certificate.days_left < CERTIFICATE_DAYS) {
        let severity = match certificate.days_left < CERTIFICATE_CRITICAL_DAYS {
            true => Severity::Critical,
            false => Severity::Warning,
        };
        let text = match certificate.days_left {
            days if days < 0.0 => format!("the {} expired {:.0} days ago", certificate.name, -days),
            days => format!("the {} expires in {:.0} days", certificate.name, days.floor()),
        };
        found.push(Finding::new(Kind::Certificate, severity, &certificate.name, text, renew));
    }
    found.extend(reading.files_not_taken.iter().map(|(name, why)| {
        let text = format!("the new {name} was not loaded, and the previous version is still in use: {why}");
        Finding::new(Kind::File, Severity::Warning, name, text, "replace the file with a valid version")
    }));
    found
}

fn budgets(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    let near = |budget: &&crate::Budget| budget.sent_bytes >= budget.budget_bytes / 100 * BUDGET_PERCENT;
    reading.budgets.iter().filter(near).map(|budget| {
        let percent = 100.0 * budget.sent_bytes as f64 / budget.budget_bytes.max(1) as f64;
        let (sent, bound) = (megabytes(budget.sent_bytes), megabytes(budget.budget_bytes));
        let text = format!(
            "table {}: {sent} MB sent to other regions this month, {percent:.0} % of its budget of {bound} MB",
            budget.table
        );
        let action = "`lightcone cost` shows which tables send the most; traffic is not blocked";
        Finding::new(Kind::Budget, Severity::Warning, &budget.table, text, action)
    })
}

fn popped_twice(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    let is_recent = |popped: &&PoppedTwice| popped.elements > 0 && reading.now_ms < popped.last_ms + POPPED_TWICE_MS;
    reading.popped_twice.iter().filter(is_recent).map(|PoppedTwice { table, elements, .. }| {
        let text = format!("table {table}: {elements} list elements were popped or removed twice, on different nodes");
        let action = "keep queues in a table with a home region, which delivers each job once: docs/guides/queues.md";
        Finding::new(Kind::PoppedTwice, Severity::Warning, table, text, action)
    })
}

fn merge_failures(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    let recent = reading.merge_failures.iter().filter(|(_, _, last_ms)| reading.now_ms < last_ms + MERGE_FAILURE_MS);
    recent.map(|(table, cause, _)| {
        let text = format!("table {table}: the merge function {cause}; readers got the newest value instead");
        let action = "`lightcone table alter TABLE --merge-file FILE --dry-run` shows the keys and the errors";
        Finding::new(Kind::MergeFunction, Severity::Warning, table, text, action)
    })
}

fn stalled_erasure(reading: &Reading) -> Option<Finding> {
    let minutes = Some(reading.deleting_ms / 60_000).filter(|minutes| *minutes >= 10)?;
    let text = format!("an erasure has not deleted its keys after {minutes} minutes, and they accept no writes");
    let action = "`lightcone erase status` names the nodes that it waits for, and why";
    Some(Finding::new(Kind::Erasure, Severity::Warning, "", text, action))
}

fn invalid_indexes(reading: &Reading) -> impl Iterator<Item = Finding> + '_ {
    reading.invalid_indexes.iter().map(|(database, index, cause)| {
        let text = format!("index {index} of database {database} cannot be rebuilt: {cause}");
        let action = "correct the rows that REINDEX INDEX names; copy a table that is partitioned by hashtext into a new \
            one: docs/reference/sql-operations.md";
        Finding::new(Kind::InvalidIndex, Severity::Warning, &format!("{database}.{index}"), text, action)
    })
}

/// The ids of findings, with the worst of each.
pub(crate) fn by_id(found: Vec<Finding>) -> BTreeMap<String, Finding> {
    let mut by_id: BTreeMap<String, Finding> = BTreeMap::new();
    for finding in found {
        let id = match finding.subject.as_str() {
            "" => finding.kind.name().to_owned(),
            subject => format!("{}:{subject}", finding.kind.name()),
        };
        match by_id.get(&id) {
            Some(other) if other.severity >= finding.severity => {}
            _ => drop(by_id.insert(id, finding)),
        }
    }
    by_id
}

fn time(ms: u64) -> String {
    match ms / 1000 {
        s @ 0..120 => format!("{s} s"),
        s @ 120..7200 => format!("{} min", s / 60),
        s => format!("{} h", s / 3600),
    }
}

fn megabytes(bytes: u64) -> u64 {
    bytes / 1_000_000
}

/// Writes that come so late need a look, and from the second bound on one at once.
const LAG_MS: u64 = 30_000;
const LAG_CRITICAL_MS: u64 = 5 * 60 * 1000;
/// A link that breaks is usually back within a second or two.
const LOST_MS: u64 = 5000;
/// A node that is restarted or upgraded is back by then.
const NODE_LOST_MS: u64 = 60_000;
/// Another region that starts at the same time is heard by then.
const UNKNOWN_MS: u64 = 60_000;
/// An election takes a second or two, and several in a row may fail.
const LEADER_MS: u64 = 30_000;
/// Fewer writes say nothing about a share of 99.9 %.
const WRITES_MIN: u64 = 1000;
/// The disk is nearly full below this multiple of the free space at which writes are refused.
const RESERVES_MIN: u64 = 4;
/// Compaction needs space for some seconds.
const DISK_MS: u64 = 30_000;
/// Lost records usually come back from another region by then.
const DAMAGE_MS: u64 = 60_000;
const CERTIFICATE_DAYS: f64 = 30.0;
const CERTIFICATE_CRITICAL_DAYS: f64 = 7.0;
/// The part of a budget from which on it is told.
const BUDGET_PERCENT: u64 = 80;
/// The alarm about elements that were popped twice ends so long after the last one.
const POPPED_TWICE_MS: u64 = 600_000;
/// The alarm about a merge function ends so long after its last failure.
const MERGE_FAILURE_MS: u64 = 600_000;

#[cfg(test)]
mod tests;
