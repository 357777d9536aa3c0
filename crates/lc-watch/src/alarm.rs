//! An alarm as people and programs see it.

use serde::{Deserialize, Serialize};

/// Something that a person should look at.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Alarm {
    /// Kind and subject; the same alarm has the same id each time, on every node that raises it.
    pub id: String,
    /// The kind.
    pub kind: Kind,
    /// How soon somebody should look.
    pub severity: Severity,
    /// Whether the condition is known to hold.
    pub state: State,
    /// The region, table, file or node in question; empty for the node itself.
    pub subject: String,
    /// When the condition was first seen, Unix ms.
    pub since_ms: u64,
    /// The condition, with its numbers.
    pub text: String,
    /// The next step.
    pub action: String,
    /// Nobody is told about the alarm until then, Unix ms.
    pub silenced_until_ms: Option<u64>,
}

/// The kinds of alarms.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A region cannot be reached.
    RegionLost,
    /// A node of a region cannot be reached, others of it can.
    NodeLost,
    /// Writes of a region come late.
    Lag,
    /// Clients' writes fail.
    Writes,
    /// A table has too few regions in reach for its promise.
    Promise,
    /// The node's clock is wrong.
    Clock,
    /// The disk is nearly full, is full, has failed or does not respond.
    Disk,
    /// The bucket with the node's records is unavailable.
    Bucket,
    /// Records cannot be read, or an invariant is broken.
    Damage,
    /// Regions have the same writes and other records.
    Differs,
    /// A certificate ends soon.
    Certificate,
    /// A changed file cannot be used.
    File,
    /// A table has sent more bytes than planned.
    Budget,
    /// Workers of several nodes take the same elements of a table's lists.
    PoppedTwice,
    /// Tables and regions cannot be changed.
    Catalogue,
    /// The node refuses writes for a reason that no other alarm names.
    NoWrites,
    /// Another node than the usual one is the primary of a table.
    TemporaryPrimary,
    /// A node does not count as a copy until it has caught up.
    FewerCopies,
    /// A failover has discarded writes, and they are still listed.
    Stranded,
    /// A transaction has kept keys locked for far longer than it should take.
    Locks,
    /// Continuous backup is behind, cannot store a snapshot, or cannot delete old objects.
    ArchiveLag,
    /// A canary was rolled back, and its region still has weight 0.
    Canary,
    /// Endpoints of a service fail their probe.
    Probe,
    /// A region is drained.
    Drain,
    /// Another shard is unreachable or lacks the definitions of shard 0, or the shards do not cover every slot once.
    Shard,
    /// A remote region has been out of contact for long, or its writes are blocked.
    Remote,
    /// The node refuses connections at its limit.
    Clients,
    /// Many sign-ins fail.
    SignIns,
    /// Many writes of a table lose conflicts.
    Conflicts,
    /// A table's merge function fails.
    MergeFunction,
    /// An erasure has long been deleting its keys.
    Erasure,
    /// A SQL index cannot be rebuilt.
    InvalidIndex,
    /// A SQL database survives less than the cluster allows.
    SqlDurability,
    /// A SQL session has long waited for a lock.
    SqlLockWait,
    /// A SQL transaction has long been open.
    SqlTransaction,
    /// Many SQL statements fail.
    SqlErrors,
    /// A link loses packets.
    PacketLoss,
    /// A setting differs between nodes.
    Config,
    /// A webhook takes no notifications.
    Webhook,
    /// Sent only by `lightcone alarms test`.
    Test,
}

/// How soon somebody should look.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// In working hours.
    Warning,
    /// Now.
    Critical,
}

/// Whether the condition holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It holds.
    Firing,
    /// It cannot be told, which needs a look as well.
    Unknown,
}

/// A change that somebody wants to hear of.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "event", content = "alarm", rename_all = "lowercase")]
pub enum News {
    /// An alarm begins, becomes critical, or is no longer silenced.
    Begins(Alarm),
    /// The condition is gone.
    Ends(Alarm),
}

impl Kind {
    /// The kind's name, as in ids.
    pub fn name(self) -> &'static str {
        match self {
            Kind::RegionLost => "region-lost",
            Kind::NodeLost => "node-lost",
            Kind::Lag => "lag",
            Kind::Writes => "writes",
            Kind::Promise => "promise",
            Kind::Clock => "clock",
            Kind::Disk => "disk",
            Kind::Bucket => "bucket",
            Kind::Damage => "damage",
            Kind::Differs => "differs",
            Kind::Certificate => "certificate",
            Kind::File => "file",
            Kind::Budget => "budget",
            Kind::PoppedTwice => "popped-twice",
            Kind::Catalogue => "catalogue",
            Kind::NoWrites => "no-writes",
            Kind::TemporaryPrimary => "temporary-primary",
            Kind::FewerCopies => "fewer-copies",
            Kind::Stranded => "stranded",
            Kind::Locks => "locks",
            Kind::ArchiveLag => "archive-lag",
            Kind::Canary => "canary",
            Kind::Probe => "probe",
            Kind::Drain => "drain",
            Kind::Shard => "shard",
            Kind::Remote => "remote",
            Kind::Clients => "clients",
            Kind::SignIns => "sign-ins",
            Kind::Conflicts => "conflicts",
            Kind::MergeFunction => "merge-function",
            Kind::Erasure => "erasure",
            Kind::InvalidIndex => "invalid-index",
            Kind::SqlDurability => "sql-durability",
            Kind::SqlLockWait => "sql-lock-wait",
            Kind::SqlTransaction => "sql-transaction",
            Kind::SqlErrors => "sql-errors",
            Kind::PacketLoss => "packet-loss",
            Kind::Config => "config",
            Kind::Webhook => "webhook",
            Kind::Test => "test",
        }
    }
}

impl Severity {
    /// The severity's name, as in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Warning => "warning",
            Severity::Critical => "critical",
        }
    }
}

impl News {
    /// The alarm in question.
    pub fn alarm(&self) -> &Alarm {
        let (News::Begins(alarm) | News::Ends(alarm)) = self;
        alarm
    }
}
