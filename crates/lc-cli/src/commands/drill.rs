//! `lightcone drill`: tries the loss of a region, and reports what then happened beside what is promised.

pub(crate) mod options;

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use self::options::{DrillAction, DrillOptions};
use crate::Error;
use crate::client::endpoint::{NextSteps, NodeEndpoint};
use crate::client::http::Trust;
use crate::client::options::{DEFAULT_AT, EndpointOptions};
use crate::output::shown::{printable, shown};
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

/// Begins the drill, tells how it goes, and prints the report. A promise that was not kept is an error.
pub async fn run(options: DrillOptions) -> Result<(), Error> {
    let DrillAction::RegionLoss { region, for_ms, dry_run, accept_stop, report } = options.action;
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let order = json!({ "region": region, "for_ms": for_ms, "dry_run": dry_run, "accept_stop": accept_stop });
    if let Some(name) = &report {
        // A place that cannot be written is told before anything happens.
        write(name, "json", "")?;
    }
    let endpoint = leader(endpoint, &region, &options.endpoint).await?;
    let drill = endpoint.ask("POST", "/v1/drill", Some(&order), NEXT_STEPS).await?;
    let mut drill = drill.json()?;
    if !dry_run {
        drill = follow(&endpoint, drill).await?;
    }
    if let Some(name) = &report {
        write(name, "json", &format!("{drill:#}\n"))?;
        write(name, "md", &page(&drill))?;
    }
    terminal::print(&if options.endpoint.json { format!("{drill}\n") } else { text(&drill, terminal::bold()) })?;
    let missed = drill["missed"].as_array().map_or(0, Vec::len);
    let is_kept = missed == 0 && drill["state"] != "stopped";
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
async fn follow(endpoint: &NodeEndpoint, mut drill: Value) -> Result<Value, Error> {
    let mut told = String::new();
    while drill["ended_ms"].is_null() {
        let step = shown(&drill["step"]);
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
        drill = endpoint.ask("GET", "/v1/drill", None, &[]).await?.json()?;
    }
    Ok(drill)
}

fn write(name: &Path, ending: &str, text: &str) -> Result<(), Error> {
    let mut file = name.as_os_str().to_owned();
    file.push(format!(".{ending}"));
    std::fs::write(&file, text).map_err(Error::system(format!("write {}", Path::new(&file).display())))
}

/// The report for a terminal.
fn text(drill: &Value, bold: bool) -> String {
    let mut text = format!("{}: {}\n", printable(&title(drill)), printable(&shown(&drill["step"])));
    let mut facts = TextTable::new(["", "measured"]);
    times(drill).into_iter().for_each(|row| facts.row(row));
    if drill["began_ms"].is_u64() {
        text += &format!("\n{}", facts.text(bold));
    }
    if !tables(drill).is_empty() {
        let mut table = TextTable::new(HEADINGS);
        rows(drill).into_iter().for_each(|row| table.row(row));
        text += &format!("\n{}", table.text(bold));
    }
    text += &format!("\n{}\n", printable(&would_have_lost(drill)));
    text += &failed_commands(drill).map(|line| format!("{}\n", printable(&line))).unwrap_or_default();
    for missed in missed(drill) {
        text += &format!("target missed: {}\n", printable(&missed));
    }
    text
}

/// The report as a page in Markdown.
fn page(drill: &Value) -> String {
    let line = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let rule = |count: usize| format!("|{}\n", "---|".repeat(count));
    let mut page = format!("# {}\n\n{}.\n\n", title(drill), shown(&drill["step"]));
    if let Some(began) = drill["began_ms"].as_u64() {
        page += &format!("Started {} UTC.\n\n| | measured |\n{}", utc(began), rule(2));
        times(drill).iter().for_each(|row| page += &line(row));
    }
    if !tables(drill).is_empty() {
        page += &format!("\n{}{}", line(&HEADINGS.map(str::to_owned)), rule(HEADINGS.len()));
        rows(drill).iter().for_each(|row| page += &line(row));
    }
    page += &format!("\n{}\n", would_have_lost(drill));
    page += &failed_commands(drill).map(|line| format!("\n{line}\n")).unwrap_or_default();
    for missed in missed(drill) {
        page += &format!("\n**Target missed:** {missed}\n");
    }
    page
}

fn title(drill: &Value) -> String {
    let away = drill["for_ms"].as_u64().unwrap_or_default();
    format!("Drill: outage of {} for {}", shown(&drill["region"]), seconds(away))
}

fn times(drill: &Value) -> Vec<[String; 2]> {
    let times = [
        ("time to detect the failure", &drill["detected_ms"]),
        ("time to reroute traffic", &drill["rerouted_ms"]),
        ("time until DNS answers expire", &drill["dns_moved_ms"]),
        ("outage duration", &drill["away_ms"]),
        ("time to rejoin", &drill["returned_ms"]),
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

fn rows(drill: &Value) -> Vec<[String; 10]> {
    let row = |of: &Value| {
        let promised = if of["takes_over"] == true { time(&of["promised_ms"]) } else { "waits".to_owned() };
        let decided_by = of["decided_by"].as_str().map_or("-".to_owned(), |_| shown(&of["decided_by"]));
        let lost = of["lost"].as_u64().map_or("-".to_owned(), |lost| lost.to_string());
        [
            shown(&of["table"]),
            decided_by,
            time(&of["first_write_ms"]),
            promised,
            time(&of["longest_pause_ms"]),
            of["writes"].to_string(),
            of["refused"].to_string(),
            of["unknown"].to_string(),
            lost,
            format!("{} of {}", of["stale_reads"], of["reads"]),
        ]
    };
    tables(drill).iter().map(row).collect()
}

fn tables(drill: &Value) -> &[Value] {
    drill["tables"].as_array().map(Vec::as_slice).unwrap_or_default()
}

fn missed(drill: &Value) -> Vec<String> {
    drill["missed"].as_array().into_iter().flatten().map(shown).collect()
}

/// `None` until the drill has ended, and for a node of an earlier release.
fn failed_commands(drill: &Value) -> Option<String> {
    let by_table = drill.get("failed_commands").filter(|_| drill["ended_ms"].is_u64())?;
    let counts = match by_table.as_object() {
        None => "unknown".to_owned(),
        Some(tables) if tables.is_empty() => "none".to_owned(),
        Some(tables) => {
            tables.iter().map(|(table, count)| format!("{count} of {table}")).collect::<Vec<_>>().join(", ")
        }
    };
    Some(format!("Commands that failed during the drill, of all clients on all nodes: {counts}."))
}

fn would_have_lost(drill: &Value) -> String {
    let region = shown(&drill["region"]);
    let of_tables = drill["would_have_lost"]["tables"].as_array().into_iter().flatten();
    let of_table = |of: &Value| match of["whole_table"] == true {
        true => format!("all of {}", shown(&of["table"])),
        false => format!("{} of {}", of["writes"], shown(&of["table"])),
    };
    let of_tables: Vec<String> = of_tables.map(of_table).collect();
    match (drill["would_have_lost"]["writes"].as_u64(), of_tables.is_empty()) {
        (None, _) => format!("The number of writes that a real failure of {region} would have lost is unknown."),
        (_, true) => format!("A real failure of {region} at the start of the drill would have lost no writes."),
        _ => {
            format!(
                "Writes that a real failure of {region} at the start of the drill would have lost: {}.",
                of_tables.join(", ")
            )
        }
    }
}

fn time(ms: &Value) -> String {
    ms.as_u64().map_or("-".to_owned(), seconds)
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
            "detected_ms": 1_100, "returned_ms": 450, "would_have_lost": { "writes": 3, "tables": [{ "table": "orders", "writes": 3 }] },
            "tables": [{
                "table": "orders", "takes_over": true, "decided_by": "rome", "first_write_ms": 1_640, "promised_ms": 3_000, "longest_pause_ms": 2_050,
                "writes": 900, "refused": 0, "unknown": 1, "lost": 0, "reads": 900, "stale_reads": 12, "is_back": true,
            }],
            "rerouted_ms": 1200, "dns_moved_ms": 11_200,
            "missed": ["orders: 1 acknowledged write is missing"],
        });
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
