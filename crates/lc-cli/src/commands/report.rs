//! `lightcone report`: declares aggregate reports and shows their results.

pub(crate) mod options;

use std::time::Duration;

use lc_api::reports::{NewReport, Report, Reports, Source};

use self::options::{ReportAction, ReportOptions};
use crate::Error;
use crate::client::endpoint::{Body, NodeEndpoint};
use crate::client::http::segment;
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

/// Sends the request and prints the response.
pub async fn run(options: ReportOptions) -> Result<(), Error> {
    let node = NodeEndpoint::open(&options.endpoint)?;
    let print = |body: &Body, text: String| match options.endpoint.json {
        true => terminal::print(&format!("{}\n", body.text)),
        false => terminal::print(&text),
    };
    let body = match options.action {
        ReportAction::Create {
            name,
            table,
            group_by,
            sum,
            clamp,
            person,
            one_record_per_person,
            min_group,
            round_to,
            every,
        } => {
            let new = NewReport {
                tables: table,
                group_by,
                sum,
                clamp,
                person,
                one_record_per_person,
                min_group,
                round_to,
                every_ms: every,
            };
            node.ask("PUT", &path(&name), Some(&lc_api::to_json(&new)), &[]).await?;
            wait_for_results(&node, &name).await?
        }
        ReportAction::Refresh { name } => {
            node.ask("POST", &format!("{}/refresh", path(&name)), None, &[]).await?;
            wait_for_results(&node, &name).await?
        }
        ReportAction::Show { name } => {
            let body = node.ask("GET", &path(&name), None, &[]).await?;
            let report: Report = body.parse()?;
            print(&body, text(&report))?;
            return if report.complete { Ok(()) } else { Err(Error::Asked("the report is incomplete".to_owned())) };
        }
        ReportAction::List => {
            let body = node.ask("GET", "/v1/reports", None, &[]).await?;
            return print(&body, listing(&body.parse::<Reports>()?.reports));
        }
        ReportAction::Drop { name } => {
            let body = node.ask("DELETE", &path(&name), None, &[]).await?;
            return print(&body, body.in_cluster(format!("dropped report {name}\n")));
        }
    };
    print(&body, text(&body.parse()?))
}

fn path(name: &str) -> String {
    format!("/v1/reports/{}", segment(name))
}

/// The report once no result is awaited, or else after a few seconds.
async fn wait_for_results(node: &NodeEndpoint, name: &str) -> Result<Body, Error> {
    let mut tries = 0;
    loop {
        let body = node.ask("GET", &path(name), None, &[]).await?;
        let is_awaited = |source: &Source| ["missing", "outdated"].contains(&source.state.as_str());
        if tries == TRIES_MAX || !body.parse::<Report>()?.sources.iter().any(is_awaited) {
            return Ok(body);
        }
        tries += 1;
        tokio::time::sleep(INTERVAL).await;
    }
}

fn text(report: &Report) -> String {
    let sum = report.sum.as_ref().map(|field| format!("sum of {field}"));
    let headings = [report.group_by.clone().unwrap_or_default(), "records".to_owned()].into_iter().chain(sum);
    let mut groups = TextTable::new(headings.map(|heading| printable(&heading)));
    for group in &report.groups {
        let unnamed = if report.group_by.is_some() { "(none)" } else { "(all)" };
        let sum = report.sum.as_ref().map(|_| group.sum.map_or("withheld".to_owned(), |sum| sum.to_string()));
        groups.row(
            [printable(group.value.as_deref().unwrap_or(unnamed)), group.count.to_string()].into_iter().chain(sum),
        );
    }
    let mut sources = TextTable::new(["table", "regions", "state", "computed (UTC)", ""]);
    for Source { table, regions, state, why, computed_ms, withheld, .. } in &report.sources {
        let note = if *withheld == Some(true) { "small groups withheld" } else { why };
        let computed = computed_ms.map_or("never".to_owned(), utc);
        sources.row([table.as_str(), &regions.join(","), state, &computed, note].map(printable));
    }
    let bold = terminal::bold();
    let groups = if report.groups.is_empty() { "no group to show\n".to_owned() } else { groups.text(bold) };
    let incomplete = match absent(report) {
        names if names.is_empty() => String::new(),
        names => format!("INCOMPLETE: the figures leave out {names}\n"),
    };
    format!(
        "{groups}\n{}{incomplete}each table rounds its counts to {} and withholds groups of fewer than {} {}\n",
        sources.text(bold),
        report.round_to,
        report.min_group,
        if report.person.is_some() { "people" } else { "records" }
    )
}

/// The tables without a result, with their regions.
fn absent(report: &Report) -> String {
    let absent = report.sources.iter().filter(|source| source.withheld.is_none());
    let names: Vec<String> = absent.map(|source| format!("{} ({})", source.table, source.regions.join(", "))).collect();
    printable(&names.join(", "))
}

fn listing(reports: &[Report]) -> String {
    let mut table = TextTable::new(["report", "tables", "group by", "sum", "without a result"]);
    for report in reports {
        let [group_by, sum] = [&report.group_by, &report.sum].map(|field| field.as_deref().unwrap_or("-"));
        table.row([report.name.as_str(), &report.tables.join(","), group_by, sum, &absent(report)].map(printable));
    }
    if reports.is_empty() { "no reports\n".to_owned() } else { table.text(terminal::bold()) }
}

/// Ten seconds: a second holder steps in after five.
const TRIES_MAX: u32 = 50;
const INTERVAL: Duration = Duration::from_millis(200);
