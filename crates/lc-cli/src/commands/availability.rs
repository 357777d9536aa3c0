//! `lightcone availability`: each table's success rate, compared with a target.

use lc_api::availability::{Availability, TableOutcomes};

use super::monitoring_options::AvailabilityOptions;
use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

/// A success rate in parts per billion, so that a rate that equals its target is compared exactly.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Target(u64);

/// Prints the report. Fails if a table is below the target.
pub async fn run(options: AvailabilityOptions) -> Result<(), Error> {
    let node = NodeEndpoint::open(&options.endpoint)?;
    let path = format!("/v1/availability?window_ms={}", options.window_ms);
    let next = [("not_found", "this node runs an earlier release; upgrade it, or select another node with --at")];
    let answer = node.ask("GET", &path, None, &next).await?;
    let mut report: Availability = answer.parse()?;
    if let Some(name) = &options.table {
        report.tables.retain(|table| table.table == *name);
        if report.tables.is_empty() {
            return Err(Error::Usage(format!("--table {name}: no such table; see `lightcone table list`")));
        }
    }
    terminal::print(&match options.endpoint.json {
        true => format!("{}\n", answer.text),
        false => text(&report, options.target, terminal::bold()),
    })?;
    let missed = report.tables.iter().filter(|table| !options.target.is_met_by(table));
    match missed.map(|table| printable(&table.table)).collect::<Vec<_>>().join(", ") {
        names if names.is_empty() => Ok(()),
        names => Err(Error::Asked(format!("below the target of {}: {names}", percent(options.target.0)))),
    }
}

impl Target {
    /// Parses a percentage such as `99.99` or `99.99%`.
    pub fn parse(text: &str) -> Result<Target, String> {
        let number = text.trim_end_matches('%').trim().parse::<f64>().ok();
        let number = number.filter(|number| *number > 0.0 && *number <= 100.0);
        let number = number.ok_or("must be a percentage above 0 and at most 100, such as 99.99")?;
        Ok(Target((number * (BILLION / 100) as f64).round() as u64))
    }

    fn is_met_by(self, table: &TableOutcomes) -> bool {
        success_rate(table).is_none_or(|rate| rate >= self.0)
    }

    /// The failures as a percentage of those that the target allows; `None` if it allows none.
    fn budget_used(self, table: &TableOutcomes) -> Option<f64> {
        let allowed = (table.succeeded as f64 + table.failed as f64) * (BILLION - self.0) as f64 / BILLION as f64;
        (allowed > 0.0).then(|| 100.0 * table.failed as f64 / allowed)
    }
}

/// Parts per billion, rounded down; `None` without commands.
fn success_rate(table: &TableOutcomes) -> Option<u64> {
    let commands = u128::from(table.succeeded) + u128::from(table.failed);
    (u128::from(table.succeeded) * u128::from(BILLION)).checked_div(commands).map(|rate| rate as u64)
}

fn percent(per_billion: u64) -> String {
    format!("{} %", per_billion as f64 / (BILLION / 100) as f64)
}

fn text(report: &Availability, target: Target, bold: bool) -> String {
    let mut rows = TextTable::new(["table", "commands", "failed", "success rate", "error budget used", "target"]);
    for table in &report.tables {
        let verdict = match success_rate(table) {
            None => "no commands",
            Some(_) if target.is_met_by(table) => "met",
            Some(_) => "MISSED",
        };
        rows.row([
            printable(&table.table),
            table.succeeded.saturating_add(table.failed).to_string(),
            table.failed.to_string(),
            // Rounded down to four decimals, so that a table with failures never shows 100 %.
            success_rate(table).map_or_else(|| "-".to_owned(), |rate| percent(rate / 1000 * 1000)),
            target.budget_used(table).map_or_else(|| "-".to_owned(), |used| format!("{used:.0} %")),
            verdict.to_owned(),
        ]);
    }
    let counted = report.nodes.iter().filter(|node| node.since_ms.is_some()).count();
    let mut text = format!(
        "Commands since {} UTC on {counted} of {} nodes. The target is {}.\n\n{}",
        &utc(report.since_ms)[..MINUTE],
        report.nodes.len(),
        percent(target.0),
        rows.text(bold)
    );
    for node in report.nodes.iter().filter(|node| node.since_ms.is_none()) {
        let region = printable(&node.region);
        text += &format!("\nNode {} of {region} did not respond, so its commands are missing.\n", node.node);
    }
    text
}

const BILLION: u64 = 1_000_000_000;
/// The length of `2026-12-21 10:15`.
const MINUTE: usize = 16;

#[cfg(test)]
mod tests {
    use lc_api::availability::{Availability, CountedNode, TableOutcomes};

    use super::{Target, text};

    fn table(name: &str, succeeded: u64, failed: u64) -> TableOutcomes {
        TableOutcomes { table: name.to_owned(), succeeded, failed }
    }

    #[test]
    fn a_rate_that_equals_the_target_meets_it() {
        for (target, commands) in [("99.9", 1000), ("99.99%", 10_000), ("99.999 %", 100_000)] {
            let target = Target::parse(target).expect("valid");
            assert!(target.is_met_by(&table("a", commands - 1, 1)) && !target.is_met_by(&table("a", commands - 2, 1)));
        }
        assert!(["0", "101", "-1", "NaN", "high", ""].iter().all(|text| Target::parse(text).is_err()));
    }

    #[test]
    fn the_report_names_missed_targets_and_missing_nodes() {
        let node = |node, since_ms| CountedNode { node, region: "oslo".to_owned(), since_ms };
        let tables = vec![table("carts", 99_999_999, 1), table("idle", 0, 0), table("orders", 9990, 10)];
        let report = Availability { since_ms: 0, now_ms: 1, nodes: vec![node(1, Some(0)), node(2, None)], tables };
        let page = text(&report, Target::parse("99.99").expect("valid"), false);
        let lines: Vec<String> =
            page.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        assert_eq!(lines[0], "Commands since 1970-01-01 00:00 UTC on 1 of 2 nodes. The target is 99.99 %.");
        let rows =
            ["carts 100000000 1 99.9999 % 0 % met", "idle 0 0 - - no commands", "orders 10000 10 99.9 % 1000 % MISSED"];
        assert_eq!(lines[3..6], rows);
        assert_eq!(lines[7], "Node 2 of oslo did not respond, so its commands are missing.");
    }
}
