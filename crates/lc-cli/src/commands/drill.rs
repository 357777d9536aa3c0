//! `lightcone drill`: tries the loss of a region, and reports what then happened beside what is promised.

pub(crate) mod options;

use std::path::Path;
use std::time::Duration;

use lc_api::drills::{Drill, DrillOrder, DrilledTable, STOPPED};
use lc_api::failover::TableRpo;
use lc_api::to_json;

use self::options::{DrillAction, DrillOptions};
use crate::Error;
use crate::client::endpoint::{Body, NextSteps, NodeEndpoint};
use crate::client::http::Trust;
use crate::client::options::{DEFAULT_AT, EndpointOptions};
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

/// Begins the drill, tells how it goes, and prints the report. A promise that was not kept is an error.
pub async fn run(options: DrillOptions) -> Result<(), Error> {
    let DrillAction::RegionLoss { region, for_ms, dry_run, accept_stop, report } = options.action;
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let order = to_json(&DrillOrder { region: region.clone(), for_ms: Some(for_ms), dry_run, accept_stop });
    if let Some(name) = &report {
        // A place that cannot be written is told before anything happens.
        write(name, "json", "")?;
    }
    let endpoint = leader(endpoint, &region, &options.endpoint).await?;
    let mut body = endpoint.ask("POST", "/v1/drill", Some(&order), NEXT_STEPS).await?;
    if !dry_run {
        body = follow(&endpoint, body).await?;
    }
    let (json, drill): (_, Drill) = (body.json()?, body.parse()?);
    if let Some(name) = &report {
        write(name, "json", &format!("{json:#}\n"))?;
        write(name, "md", &page(&drill))?;
    }
    terminal::print(&if options.endpoint.json { format!("{json}\n") } else { text(&drill, terminal::bold()) })?;
    let is_kept = drill.missed.is_empty() && drill.state != STOPPED;
    if is_kept { Ok(()) } else { Err(Error::Asked("the drill missed its targets; see the report".to_owned())) }
}

/// The endpoint of the node that leads the drill. A node of the region that is to be lost cannot; in the dev cluster the next region's endpoint is known.
async fn leader(endpoint: NodeEndpoint, lost: &str, options: &EndpointOptions) -> Result<NodeEndpoint, Error> {
    if options.at != DEFAULT_AT || endpoint.ask("GET", "/status", None, &[]).await?.json()?["region"] != lost {
        return Ok(endpoint);
    }
    NodeEndpoint::at("--at", NEXT_AT, Trust::Nobody, options.token_file.as_deref())
}

/// Waits for the end of the drill. Ctrl-C calls the region back.
async fn follow(endpoint: &NodeEndpoint, mut body: Body) -> Result<Body, Error> {
    let mut told = String::new();
    while let Drill { ended_ms: None, step, .. } = body.parse()? {
        if step != told {
            eprintln!("{}", printable(&step));
            told = step;
        }
        tokio::select! {
            () = tokio::time::sleep(LOOK) => {}
            _ = tokio::signal::ctrl_c() => {
                eprintln!("bringing the region back");
                // It may have returned just now.
                let _ = endpoint.ask("DELETE", "/v1/drill", None, &[]).await;
            }
        }
        body = endpoint.ask("GET", "/v1/drill", None, &[]).await?;
    }
    Ok(body)
}

fn write(name: &Path, ending: &str, text: &str) -> Result<(), Error> {
    let mut file = name.as_os_str().to_owned();
    file.push(format!(".{ending}"));
    std::fs::write(&file, text).map_err(Error::system(format!("write {}", Path::new(&file).display())))
}

/// The report for a terminal.
fn text(drill: &Drill, bold: bool) -> String {
    let mut text = format!("{}: {}\n", printable(&title(drill)), printable(&drill.step));
    let mut facts = TextTable::new(["", "measured"]);
    times(drill).into_iter().for_each(|row| facts.row(row));
    if drill.began_ms.is_some() {
        text += &format!("\n{}", facts.text(bold));
    }
    if !drill.tables.is_empty() {
        let mut table = TextTable::new(HEADINGS);
        rows(drill).into_iter().for_each(|row| table.row(row));
        text += &format!("\n{}", table.text(bold));
    }
    text += &format!("\n{}\n", printable(&would_have_lost(drill)));
    text += &failed_commands(drill).map(|line| format!("{}\n", printable(&line))).unwrap_or_default();
    for missed in &drill.missed {
        text += &format!("target missed: {}\n", printable(missed));
    }
    text
}

/// The report as a page in Markdown.
fn page(drill: &Drill) -> String {
    let line = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let rule = |count: usize| format!("|{}\n", "---|".repeat(count));
    let mut page = format!("# {}\n\n{}.\n\n", title(drill), printable(&drill.step));
    if let Some(began) = drill.began_ms {
        page += &format!("Started {} UTC.\n\n| | measured |\n{}", utc(began), rule(2));
        times(drill).iter().for_each(|row| page += &line(row));
    }
    if !drill.tables.is_empty() {
        page += &format!("\n{}{}", line(&HEADINGS.map(str::to_owned)), rule(HEADINGS.len()));
        rows(drill).iter().for_each(|row| page += &line(row));
    }
    page += &format!("\n{}\n", would_have_lost(drill));
    page += &failed_commands(drill).map(|line| format!("\n{line}\n")).unwrap_or_default();
    for missed in &drill.missed {
        page += &format!("\n**Target missed:** {}\n", printable(missed));
    }
    page
}

fn title(drill: &Drill) -> String {
    format!("Drill: outage of {} for {}", printable(&drill.region), seconds(drill.for_ms))
}

fn times(drill: &Drill) -> Vec<[String; 2]> {
    let times = [
        ("time to detect the failure", drill.detected_ms),
        ("time to reroute traffic", drill.rerouted_ms),
        ("time until DNS answers expire", drill.dns_moved_ms),
        ("outage duration", drill.away_ms),
        ("time to rejoin", drill.returned_ms),
    ];
    times.map(|(what, ms)| [what.to_owned(), time(ms)]).into()
}

const HEADINGS: [&str; 10] = [
    "table",
    "failed over to",
    "first write after failover",
    "target",
    "longest pause",
    "writes",
    "refused",
    "unknown",
    "lost",
    "stale reads",
];

fn rows(drill: &Drill) -> Vec<[String; 10]> {
    let row = |of: &DrilledTable| {
        [
            printable(&of.table),
            of.decided_by.as_deref().map_or("-".to_owned(), printable),
            time(of.first_write_ms),
            if of.takes_over { time(of.promised_ms) } else { "waits".to_owned() },
            seconds(of.longest_pause_ms),
            of.writes.to_string(),
            of.refused.to_string(),
            of.unknown.to_string(),
            of.lost.map_or("-".to_owned(), |lost| lost.to_string()),
            format!("{} of {}", of.stale_reads, of.reads),
        ]
    };
    drill.tables.iter().map(row).collect()
}

/// `None` until the drill has ended. The counts are unknown if a node did not report them, or runs an earlier release.
fn failed_commands(drill: &Drill) -> Option<String> {
    drill.ended_ms?;
    let counts = match &drill.failed_commands {
        None => "unknown".to_owned(),
        Some(tables) if tables.is_empty() => "none".to_owned(),
        Some(tables) => {
            tables.iter().map(|(table, count)| format!("{count} of {table}")).collect::<Vec<_>>().join(", ")
        }
    };
    Some(format!("Commands that failed during the drill, of all clients on all nodes: {counts}."))
}

fn would_have_lost(drill: &Drill) -> String {
    let region = printable(&drill.region);
    let Some(at_risk) = drill.would_have_lost.as_ref().filter(|at_risk| at_risk.writes.is_some()) else {
        return format!("The number of writes that a real failure of {region} would have lost is unknown.");
    };
    if at_risk.tables.is_empty() {
        return format!("A real failure of {region} at the start of the drill would have lost no writes.");
    }
    let of_table = |of: &TableRpo| match (of.whole_table, of.writes) {
        (true, _) => format!("all of {}", printable(&of.table)),
        (false, Some(writes)) => format!("{writes} of {}", printable(&of.table)),
        (false, None) => format!("an unknown number of {}", printable(&of.table)),
    };
    let of_tables = at_risk.tables.iter().map(of_table).collect::<Vec<_>>().join(", ");
    format!("Writes that a real failure of {region} at the start of the drill would have lost: {of_tables}.")
}

fn time(ms: Option<u64>) -> String {
    ms.map_or("-".to_owned(), seconds)
}

fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1000, ms % 1000 / 100)
}

const LOOK: Duration = Duration::from_millis(300);
const NEXT_STEPS: NextSteps<'static> = &[("conflict", "the drill was not started")];
/// The second region of the dev world.
const NEXT_AT: &str = "http://127.0.0.1:8002";

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{page, text};

    #[test]
    fn a_report_sets_measured_beside_promised() {
        let drill = json!({
            "region": "oslo", "state": "done", "step": "oslo executes writes as before", "began_ms": 1_000, "for_ms": 60_000, "away_ms": 60_010,
            "detected_ms": 1_100, "returned_ms": 450,
            "would_have_lost": {
                "region": "oslo", "known": true, "now_ms": 1_000, "writes": 3,
                "tables": [{ "table": "orders", "writes": 3, "whole_table": false, "at_least": false, "keys": 2 }],
            },
            "tables": [{
                "table": "orders", "takes_over": true, "decided_by": "rome", "first_write_ms": 1_640, "promised_ms": 3_000, "longest_pause_ms": 2_050,
                "writes": 900, "refused": 0, "unknown": 1, "lost": 0, "reads": 900, "stale_reads": 12, "is_back": true,
            }],
            "rerouted_ms": 1200, "dns_moved_ms": 11_200,
            "missed": ["orders: 1 acknowledged write is missing"],
        });
        let drill = serde_json::from_value(drill).expect("a drill");
        let right = "\
Drill: outage of oslo for 60.0 s: oslo executes writes as before

                               measured
time to detect the failure        1.1 s
time to reroute traffic           1.2 s
time until DNS answers expire    11.2 s
outage duration                  60.0 s
time to rejoin                    0.4 s

table   failed over to  first write after failover  target  longest pause  writes  refused  unknown  lost  stale reads
orders  rome                                 1.6 s   3.0 s          2.0 s     900        0        1     0    12 of 900

Writes that a real failure of oslo at the start of the drill would have lost: 3 of orders.
target missed: orders: 1 acknowledged write is missing
";
        assert_eq!(text(&drill, false), right);
        assert!(page(&drill).contains("| orders | rome | 1.6 s | 3.0 s |"));
    }
}
