//! The audit report as text for a reader who does not know the database.

use std::collections::BTreeSet;

use lc_api::audit::{Flow, Report};

use super::options::NO_END_MS;
use crate::output::shown::{UNKNOWN, printable};
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

/// Each node's verdict, and its problems.
pub(super) fn verification(report: &Report) -> String {
    let rows = report.nodes.iter().map(|log| {
        let witnesses: Vec<String> = log.witnesses.iter().map(|node| format!("node {node}")).collect();
        [
            log.node.to_string(),
            log.region.clone(),
            log.status.clone(),
            log.records.map_or(UNKNOWN.to_owned(), |records| records.to_string()),
            if witnesses.is_empty() { "none".to_owned() } else { witnesses.join(", ") },
            log.head.clone().unwrap_or("-".to_owned()),
        ]
    });
    let mut text = table(["node", "region", "log", "records", "witnesses", "last record"], rows);
    for log in &report.nodes {
        if log.status == "unreachable" {
            text +=
                &printable(&format!("node {} in {} did not respond, so its records are missing", log.node, log.region));
            text += "\n";
        }
        text.extend(log.problems.iter().map(|problem| format!("node {}: {}\n", log.node, printable(problem))));
    }
    text += &omitted(report, "");
    if report.enabled == Some(false) {
        text += "The audit log is off now.\n";
    }
    text
}

/// A line about the regions that the report leaves out, if there are any.
fn omitted(report: &Report, bullet: &str) -> String {
    match printable(&report.regions_omitted.join(", ")) {
        regions if regions.is_empty() => regions,
        regions => format!("{bullet}Not included: the logs of {regions}. Run this command there too.\n"),
    }
}

/// The whole report.
pub(super) fn report(report: &Report) -> String {
    let from = if report.from_ms == 0 { "the start of the log".to_owned() } else { time(report.from_ms) };
    let to = if report.to_ms >= NO_END_MS { "its end".to_owned() } else { time(report.to_ms) };
    let flows = |crosses_border: bool| {
        let rows = report.flows.iter().filter(move |flow| flow.crosses_border == crosses_border).map(flow_row);
        table(["from", "to", "table", "reason", "messages", "bytes"], rows)
    };
    let access = report.access.iter().map(|it| {
        let table = if it.table == "*" { "(listings and exports)" } else { &it.table };
        let [reads, writes, refused] = [it.reads, it.writes, it.refused].map(|count| count.to_string());
        [table.to_owned(), it.user.clone(), it.region.clone(), reads, writes, refused]
    });
    let refusals = report.refusals.iter().map(|it| {
        let why = match it.code.as_str() {
            "NOPERM" => "not permitted",
            "ELSEWHERE" => "data is not stored in this region",
            "WRONGPASS" => "wrong name or password",
            other => other,
        };
        [it.user.clone(), it.region.clone(), it.action.clone(), why.to_owned(), it.count.to_string()]
    });
    let changes = report.changes.iter().map(|it| {
        let by = if it.user.is_empty() { &it.region } else { &it.user };
        [time(it.at_ms), it.kind.clone(), by.clone(), it.detail.clone()]
    });
    let mut changes = table(["time", "kind", "by", "what"], changes);
    if report.changes_omitted > 0 {
        changes += &format!("{} later events are left out; choose a shorter period.\n", report.changes_omitted);
    }
    let sections = [
        ("Integrity of the logs", verification(report)),
        ("Data sent across borders (between regions without a common jurisdiction)", flows(true)),
        ("Data sent between regions of one jurisdiction", flows(false)),
        ("Access to restricted tables", table(["table", "user", "region", "reads", "writes", "refused"], access)),
        ("Refused requests", table(["user", "region", "action", "why", "count"], refusals)),
        ("Changes and other events", changes),
    ];
    let mut text = format!("Audit report from {from} to {to}. Times are in UTC.\n\n{}", findings(report));
    text.extend(sections.iter().enumerate().map(|(at, (title, body))| format!("\n{}. {title}\n\n{body}", at + 1)));
    text
}

/// What a reader wants to know first.
fn findings(report: &Report) -> String {
    let (logs, verified) = (report.nodes.len(), report.nodes.iter().filter(|log| log.status == "verified").count());
    let mut text = match verified == logs {
        true => format!("- Logs verified: all {logs}.\n"),
        false => format!("- Logs verified: only {verified} of {logs}. THIS REPORT MAY BE INCOMPLETE OR WRONG.\n"),
    };
    text += &omitted(report, "- ");
    let crossed = |are_global: bool| {
        let flows = report.flows.iter().filter(|it| it.crosses_border && (it.reason == "global_fields") == are_global);
        let names: BTreeSet<&str> = flows.map(|it| it.table.as_str()).filter(|table| *table != "*").collect();
        if names.is_empty() { "none".to_owned() } else { printable(&Vec::from_iter(names).join(", ")) }
    };
    text += &format!("- Restricted tables recorded in replication or requests across a border: {}.\n", crossed(false));
    text += &format!("- Restricted tables whose global fields were copied across a border: {}.\n", crossed(true));
    let count = |kind: &str| report.changes.iter().filter(|change| change.kind == kind).count();
    let refused = report.refusals.iter().fold(0_u64, |sum, it| sum.saturating_add(it.count));
    text + &format!(
        "- Refused requests: {refused}. Policy changes: {}. Gaps in the log: {}.\n",
        count("policy"),
        count("gap")
    )
}

fn flow_row(flow: &Flow) -> [String; 6] {
    let table = match flow.table.as_str() {
        "*" if flow.crosses_border && flow.reason != "transfer" => "(unrestricted)",
        "*" => "(any that the receiver may store)",
        table => table,
    };
    let Flow { from, to, reason, frames, bytes, .. } = flow;
    [from.clone(), to.clone(), table.to_owned(), reason.clone(), frames.to_string(), bytes.to_string()]
}

fn table<const COLUMNS: usize>(headings: [&str; COLUMNS], rows: impl Iterator<Item = [String; COLUMNS]>) -> String {
    let (mut table, mut rows) = (TextTable::new(headings), rows.peekable());
    if rows.peek().is_none() {
        return "None recorded.\n".to_owned();
    }
    rows.for_each(|row| table.row(row.map(|cell| printable(&cell))));
    table.text(terminal::bold())
}

fn time(ms: u64) -> String {
    utc(ms).split('.').next().unwrap_or_default().to_owned()
}
