//! The metrics that the server adds to those of its node, and the list of both for dashboards and the manual.

use lc_node::{Alert, Sample, SampleKind, Section, Severity};

/// The description of a metric.
#[derive(Clone, Copy)]
pub struct Metric {
    /// The dashboard's row.
    pub section: Section,
    /// The name, with the unit last.
    pub name: &'static str,
    /// The help text.
    pub help: &'static str,
    /// The Prometheus type.
    pub kind: SampleKind,
    /// The alert rule, if it has one.
    pub alert: Option<Alert>,
}

/// Every metric that `/metrics` serves.
pub fn all() -> impl Iterator<Item = Metric> {
    let of_node = lc_node::metrics().map(|metric| Metric {
        section: metric.section,
        name: metric.name,
        help: metric.help,
        kind: metric.kind,
        alert: metric.alert,
    });
    of_node.chain(OF_SERVER.iter().copied())
}

const OF_SERVER: &[Metric] = &[
    ALARM_ACTIVE,
    WEBHOOK_DELIVERED,
    WEBHOOK_FAILURES,
    WEBHOOK_DROPPED,
    WEBHOOK_PENDING,
    SPANS_SENT,
    SPANS_DROPPED,
    CERTIFICATE_DAYS_LEFT,
    FILE_NOT_TAKEN,
    ARCHIVE_LAG,
    ARCHIVE_FAILURES,
    DNS_QUERIES,
    DNS_UNLOCATED,
    SQL_SESSIONS,
    SQL_REFUSED,
    SQL_FORWARDED,
    SQL_PANICS,
    SQL_ERRORS,
    SQL_SLOW,
    SQL_TEMPORARY,
    SQL_LOCK_WAITS,
    SQL_LOCK_WAIT,
    SQL_TRANSACTION_AGE,
];

pub const ALARM_ACTIVE: Metric = gauge(
    "lightcone_alarm_active",
    "1 for each active alarm of this node, and 0 for each silenced one.",
)
.with(Alert {
    name: "AlarmActive",
    severity: Severity::Warning,
    // The other alarms have rules of their own.
    condition: "{}{kind=~\"conflicts|merge-function|erasure|invalid-index|sql-.*|packet-loss|config|webhook|archive-lag|canary|probe|drain|remote\"} == 1",
    lasts: "0m",
    text: "has the alarm {{ $labels.alarm }}: see `lightcone alarms`",
});
pub const WEBHOOK_DELIVERED: Metric =
    counter("lightcone_webhook_delivered_total", "Alarm notifications that the webhook accepted.");
pub const WEBHOOK_FAILURES: Metric =
    counter("lightcone_webhook_failures_total", "Failed attempts to deliver a notification. Each is retried.");
pub const WEBHOOK_DROPPED: Metric =
    counter("lightcone_webhook_dropped_total", "Notifications that were given up a day after their alarm ended.");
pub const WEBHOOK_PENDING: Metric = gauge("lightcone_webhook_pending", "Notifications that are not delivered yet.");
pub const SPANS_SENT: Metric = counter("lightcone_spans_sent_total", "Spans that the trace collector accepted.");
pub const SPANS_DROPPED: Metric = counter(
    "lightcone_spans_dropped_total",
    "Spans that were lost, by reason: `queue_full`, or `export_failed` if the collector did not accept them.",
)
.with(Alert {
    name: "SpansDropped",
    severity: Severity::Warning,
    condition: "increase({}[10m]) > 0",
    lasts: "15m",
    text: "is dropping spans of traces",
});
pub const CERTIFICATE_DAYS_LEFT: Metric =
    gauge("lightcone_certificate_days_left", "Days until the certificate expires. Negative if it has expired.").with(
        Alert {
            name: "CertificateExpiring",
            severity: Severity::Critical,
            condition: "{} < 14",
            lasts: "0m",
            text: "has a certificate that expires within two weeks",
        },
    );
pub const FILE_NOT_TAKEN: Metric = gauge(
    "lightcone_file_not_taken",
    "1 while a changed certificate or secret cannot be loaded and the previous version is still in use.",
)
.with(Alert {
    name: "ReloadFailed",
    severity: Severity::Warning,
    condition: "{} == 1",
    lasts: "5m",
    text: "cannot load a changed certificate or secret",
});
pub const ARCHIVE_LAG: Metric = gauge(
    "lightcone_archive_lag_seconds",
    "Age of the latest state that the archive can restore. Absent until the archive has caught up after a start.",
);
pub const ARCHIVE_FAILURES: Metric = counter(
    "lightcone_archive_failures_total",
    "Failed attempts to write to the archive or to delete its old objects. Each is retried.",
);
pub const DNS_QUERIES: Metric = counter(
    "lightcone_dns_queries_total",
    "DNS queries by result: `answered`, `no_such_name`, `refused`, `invalid`, `not_ready` or `rate_limited`.",
);
pub const DNS_UNLOCATED: Metric =
    counter("lightcone_dns_unlocated_total", "DNS address queries whose client has no known location.");
pub const SQL_SESSIONS: Metric =
    gauge("lightcone_sql_sessions", "Open SQL sessions by origin: `client`, or `forwarded` by another node.")
        .of_clients();
pub const SQL_REFUSED: Metric =
    counter("lightcone_sql_refused_total", "SQL sessions that were refused because of sql.connections_max.")
        .of_clients();
pub const SQL_FORWARDED: Metric =
    counter("lightcone_sql_forwarded_total", "SQL requests that were sent to a primary. Each is one round trip.")
        .of_clients();
pub const SQL_PANICS: Metric =
    counter("lightcone_sql_panics_total", "SQL sessions that a bug has ended. The log has the details.").of_clients();
pub const SQL_TEMPORARY: Metric =
    gauge("lightcone_sql_temporary_bytes", "The size of the files into which SQL statements have spilled.")
        .of_clients();
pub const SQL_ERRORS: Metric = counter(
    "lightcone_sql_errors_total",
    "Failed SQL statements by `class`, the first two characters of the SQLSTATE.",
)
.of_clients();
pub const SQL_SLOW: Metric =
    counter("lightcone_sql_slow_statements_total", "SQL statements that took sql.slow_statement_ms or longer.")
        .of_clients();
pub const SQL_LOCK_WAITS: Metric =
    gauge("lightcone_sql_lock_waits", "SQL sessions that wait for a lock on this node, by `database`.").of_clients();
pub const SQL_LOCK_WAIT: Metric =
    gauge("lightcone_sql_lock_wait_seconds", "The longest of those waits, by `database`.").of_clients();
pub const SQL_TRANSACTION_AGE: Metric =
    gauge("lightcone_sql_transaction_age_seconds", "The age of this node's oldest open transaction, by `database`.")
        .of_clients();

impl Metric {
    /// One value of the metric.
    pub fn sample(&self, labels: &[(&'static str, &str)], value: f64) -> Sample {
        let labels = labels.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        Sample { name: self.name, part: "", help: self.help, kind: self.kind, labels, value }
    }

    const fn of_clients(self) -> Metric {
        Metric { section: Section::Clients, ..self }
    }

    const fn with(self, alert: Alert) -> Metric {
        Metric { alert: Some(alert), ..self }
    }
}

const fn gauge(name: &'static str, help: &'static str) -> Metric {
    Metric { section: Section::Monitoring, name, help, kind: SampleKind::Gauge, alert: None }
}

const fn counter(name: &'static str, help: &'static str) -> Metric {
    Metric { kind: SampleKind::Counter, ..gauge(name, help) }
}
