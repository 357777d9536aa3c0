//! `lightcone repair`: replaces a node's diverging records by those of another region.

pub(crate) mod options;

use std::fmt::Write;
use std::io::{IsTerminal, stderr};
use std::time::Duration;

use lc_api::repairs::NewRepair;
use lc_api::to_json;
use serde_json::Value;

use self::options::RepairOptions;
use super::status::{bytes, differences, duration, how_far};
use crate::Error;
use crate::client::endpoint::{Body, NextSteps, NodeEndpoint};
use crate::output::shown::{UNKNOWN, printable, shown};
use crate::output::terminal;

/// Begins a repair and waits for its end, or shows the present state. If the future is dropped, the repair continues on the node.
pub async fn run(options: RepairOptions) -> Result<(), Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let (body, page) = if options.show {
        let body = endpoint.ask("GET", "/v1/repairs", None, &[]).await?;
        let page = overview(&body.json()?);
        (body, page)
    } else {
        let begun = begin(&endpoint, options.from.as_deref()).await?;
        let waited = if options.no_wait { None } else { Some(wait(&endpoint, options.endpoint.json).await?) };
        let page = ended(&waited.as_ref().unwrap_or(&begun).json()?["repair"]);
        let page = begun.in_cluster(page);
        (waited.unwrap_or(begun), page)
    };
    let told = body.json()?;
    terminal::print(&if options.endpoint.json { format!("{}\n", body.text) } else { page })?;
    match told["repair"]["state"].as_str() {
        Some("given_up") if !options.show => Err(Error::Asked(format!(
            "the repair was aborted: {}; records that it already replaced stay replaced, and the next repair \
             starts from the beginning",
            told["repair"]["why"].as_str().map_or(UNKNOWN.to_owned(), printable)
        ))),
        _ => Ok(()),
    }
}

async fn begin(endpoint: &NodeEndpoint, from: Option<&str>) -> Result<Body, Error> {
    let wish = to_json(&NewRepair { from: from.map(str::to_owned) });
    endpoint.ask("POST", "/v1/repairs", Some(&wish), NEXT_STEPS).await
}

async fn wait(endpoint: &NodeEndpoint, quiet: bool) -> Result<Body, Error> {
    let (mut pause, mut told_at) = (PAUSE_MIN, String::new());
    loop {
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
        let body = endpoint.ask("GET", "/v1/repairs", None, &[]).await?;
        let now = body.json()?;
        match now["repair"]["state"].as_str() {
            Some("replacing" | "counting") => {}
            Some(_) => return Ok(body),
            None => {
                return Err(Error::Asked("the node restarted during the repair; run the repair again".to_owned()));
            }
        }
        let line = progress(&now);
        if !quiet && stderr().is_terminal() && line != told_at {
            eprintln!("{line}");
        }
        told_at = line;
    }
}

fn progress(now: &Value) -> String {
    match (now["repair"]["state"].as_str(), now["filling"]["kind"].as_str()) {
        (Some("counting"), _) => "all differing records are replaced; recomputing the digest".to_owned(),
        (_, Some("repair")) => how_far(&now["filling"]),
        _ => "writing the replaced records to disk".to_owned(),
    }
}

fn ended(repair: &Value) -> String {
    let from = shown(&repair["from"]);
    match repair["state"].as_str() {
        Some("done") => {
            let replaced = &repair["replaced"];
            let what = match replaced["records"].as_u64() {
                Some(0) => "no differences found".to_owned(),
                _ => format!("{} replaced", differences(replaced)),
            };
            format!(
                "repaired from {from} in {}: {what}; {} received\n",
                duration(&repair["seconds"]),
                bytes(&repair["bytes"])
            )
        }
        Some("given_up") => format!("{} replaced from {from} before it ended\n", differences(&repair["replaced"])),
        _ => format!("started a repair from {from}; `lightcone repair --show` shows its progress\n"),
    }
}

fn overview(told: &Value) -> String {
    let mut text = String::new();
    for region in told["diverged"].as_array().map(Vec::as_slice).unwrap_or_default() {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "differs from {}: {}", shown(&region["region"]), differences(&region["found"]));
    }
    if text.is_empty() {
        text.push_str("no reachable region is known to have different records\n");
    }
    match told["repair"]["state"].as_str() {
        None => text.push_str("no repair since the node was started\n"),
        Some("replacing" | "counting") => {
            let _ = writeln!(text, "repair from {} in progress: {}", shown(&told["repair"]["from"]), progress(told));
        }
        Some(_) => {
            let _ = write!(text, "last repair: {}", ended(&told["repair"]));
        }
    }
    text
}

const NEXT_STEPS: NextSteps<'static> = &[
    ("not_found", "`lightcone region list` shows the regions"),
    ("repair_under_way", "`lightcone repair --show` shows its progress"),
    ("catching_up", "`lightcone status` shows its progress"),
    ("unreachable", "`lightcone status` shows which regions this node can reach; select another region with --from"),
    ("conflict", "wait until that region has received the table, or select another region with --from"),
];

const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{ended, overview, progress};

    #[test]
    fn what_became_of_a_repair_is_one_line() {
        let replaced = json!({ "records": 2, "stretches": 2, "rows": 3, "tables": { "users": 2 }, "examples": ["users:1"], "more": false });
        let done = json!({ "from": "oslo", "state": "done", "seconds": 3, "bytes": 480, "replaced": replaced });
        assert_eq!(
            ended(&done),
            "repaired from oslo in 3 s: 2 records in users, such as users:1 replaced; 480 B received\n"
        );
        let nothing =
            json!({ "from": "oslo", "state": "done", "seconds": 0, "bytes": 0, "replaced": { "records": 0 } });
        assert_eq!(ended(&nothing), "repaired from oslo in 0 s: no differences found; 0 B received\n");
    }

    #[test]
    fn what_goes_on_is_told_as_far_as_it_is_known() {
        let filling = json!({ "kind": "repair", "from": "oslo", "bytes": 10, "share_left": 0.5 });
        let told = json!({ "repair": { "from": "oslo", "state": "replacing" }, "filling": filling, "diverged": [] });
        assert_eq!(progress(&told), "from oslo, 10 B so far, 50 % remaining");
        assert_eq!(
            overview(&told),
            "no reachable region is known to have different records\nrepair from oslo in progress: from oslo, 10 B so far, 50 % remaining\n"
        );
        let told = json!({ "repair": null, "filling": null, "diverged": [{ "region": "rome", "found": null }] });
        assert_eq!(
            overview(&told),
            "differs from rome: the differences are not known yet\nno repair since the node was started\n"
        );
    }
}
