//! `lightcone stranded`: lists, replays and drops writes that a failover discarded, and exports writes that only a
//! removed region has.

pub(crate) mod options;
mod order;

use lc_api::stranded::{StrandedWrite, StrandedWrites, TableElsewhere};
use lc_api::to_json;
use lc_env::{Clock, RealClock};
use serde_json::{Value, json};

use self::options::{StrandedAction, StrandedOptions};
use self::order::Order;
use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::client::http::segment;
use crate::output::shown::{printable, shortened, shown};
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

type Print<'a> = &'a mut dyn FnMut(&str) -> Result<(), Error>;

/// Requests the stranded writes and prints them.
pub async fn run(options: StrandedOptions) -> Result<(), Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let mut print = |text: &str| terminal::print(text);
    match &options.action {
        StrandedAction::List { table } => {
            return list(&endpoint, table.as_deref(), options.endpoint.json, &mut print).await;
        }
        StrandedAction::Replay { writes, table, .. } | StrandedAction::Drop { writes, table, .. } => {
            return settle(&endpoint, &options, (table.as_deref(), writes), &mut print).await;
        }
        StrandedAction::Export => {}
    }
    let summary = export(&endpoint, &mut print).await?;
    // Printed to standard error, because a program may read the lines on standard output.
    eprintln!("{summary}");
    Ok(())
}

/// Passes page after page to `print`; returns a summary in words.
async fn export(endpoint: &NodeEndpoint, print: Print<'_>) -> Result<String, Error> {
    let (mut count, mut unsure, mut after) = (0, 0, String::new());
    loop {
        let body = endpoint.ask("GET", &format!("/v1/stranded{after}"), None, &[]).await?;
        let writes = body.list("writes")?;
        let lines: String = writes.iter().map(|write| format!("{write}\n")).collect();
        print(&lines)?;
        count += writes.len();
        unsure += writes.iter().filter(|write| write["elsewhere"] == "unknown").count();
        let page = body.json()?;
        match &page["next"] {
            Value::String(next) => after = format!("?after={}", segment(next)),
            _ => {
                count += export_noted(endpoint, print).await?;
                return Ok(summary(count, unsure, page["complete"] != false));
            }
        }
    }
}

/// Calls `visit` with each page of the writes that failovers discarded. Returns the tables that this region cannot list.
async fn each_page(
    endpoint: &NodeEndpoint,
    table: Option<&str>,
    visit: &mut dyn FnMut(&[StrandedWrite]) -> Result<(), Error>,
) -> Result<Vec<TableElsewhere>, Error> {
    let of_table = table.map_or(String::new(), |table| format!("&table={}", segment(table)));
    let mut path = format!("/v1/stranded-writes?limit={PAGE_WRITES}{of_table}");
    // A node of an older release refuses `limit`, and answers with the whole list without it.
    let unpaged = format!("/v1/stranded-writes{}", of_table.replacen('&', "?", 1));
    let mut bytes = match endpoint.fetch(&path, &[]).await {
        Ok(bytes) => bytes,
        Err(_) => endpoint.ask("GET", &unpaged, None, &[]).await?.text.into_bytes(),
    };
    loop {
        let Ok(page) = serde_json::from_slice::<StrandedWrites>(&bytes) else {
            return Err(Error::Asked(
                "the response is not a list of stranded writes; is it a Lightcone node?".to_owned(),
            ));
        };
        visit(&page.writes)?;
        let Some(next) = &page.next else {
            return Ok(page.tables_elsewhere);
        };
        path = format!("/v1/stranded-writes?limit={PAGE_WRITES}{of_table}&after={}", segment(next));
        bytes = endpoint.fetch(&path, &[]).await?;
    }
}

/// Prints the operations of writes that failovers discarded.
async fn export_noted(endpoint: &NodeEndpoint, print: Print<'_>) -> Result<usize, Error> {
    let mut count = 0;
    let mut print_page = |writes: &[StrandedWrite]| {
        let mut lines = String::new();
        for write in writes {
            for mut operation in write.operations.clone() {
                (operation["table"], operation["decided_ms"]) = (json!(write.table), json!(write.decided_ms));
                (operation["dot"], operation["elsewhere"]) = (json!(write.id), "no".into());
                lines += &format!("{operation}\n");
                count += 1;
            }
        }
        print(&lines)
    };
    each_page(endpoint, None, &mut print_page).await?;
    Ok(count)
}

/// Prints the list page by page. As JSON it is one object, however many pages there are.
async fn list(endpoint: &NodeEndpoint, table: Option<&str>, is_json: bool, print: Print<'_>) -> Result<(), Error> {
    let mut count = 0;
    let mut print_page = |writes: &[StrandedWrite]| {
        let is_first = count == 0;
        count += writes.len();
        match (writes, is_json) {
            ([], _) => Ok(()),
            (_, false) => print(&format!("{}{}", if is_first { "" } else { "\n" }, rows(writes, terminal::bold()))),
            (_, true) => {
                let writes: Vec<String> = writes.iter().map(|write| to_json(write).to_string()).collect();
                print(&format!("{}{}", if is_first { JSON_START } else { "," }, writes.join(",")))
            }
        }
    };
    let elsewhere = each_page(endpoint, table, &mut print_page).await?;
    if is_json {
        let start = if count == 0 { JSON_START } else { "" };
        return print(&format!("{start}],\"tables_elsewhere\":{}}}\n", to_json(&elsewhere)));
    }
    print(&footer(count, &elsewhere))
}

/// Replays or drops the named writes, or all, oldest first.
async fn settle(
    endpoint: &NodeEndpoint,
    options: &StrandedOptions,
    (table, wanted): (Option<&str>, &[String]),
    print: Print<'_>,
) -> Result<(), Error> {
    let (mut chosen, mut order) = (Vec::new(), Order::default());
    let mut choose = |writes: &[StrandedWrite]| {
        for write in writes.iter().filter(|write| wanted.is_empty() || wanted.contains(&write.id)) {
            chosen.push((printable(&write.table), printable(&write.id)));
            order.push(write);
        }
        Ok(())
    };
    let elsewhere = each_page(endpoint, table, &mut choose).await?;
    if let Some(unknown) = wanted.iter().find(|id| chosen.iter().all(|(_, found)| found != *id)) {
        return Err(Error::Usage(format!(
            "no stranded write has the id {unknown}; `lightcone stranded list` shows the ids"
        )));
    }
    for (at, (table, id)) in chosen.iter().enumerate() {
        let path = format!("/v1/stranded-writes/{}/{}", segment(table), segment(id));
        let done = match (&options.action, order.obstacle(at, RealClock::default().wall_ms())) {
            (StrandedAction::Replay { .. }, Some(obstacle)) => {
                let left_out = order.operations(at);
                json!({ "id": id, "table": table, "replayed": 0, "left_out": left_out, "held_back": obstacle })
            }
            (StrandedAction::Replay { over, .. }, None) => {
                let body = json!({ "over": over, "in_order": wanted.is_empty() });
                endpoint.ask("POST", &format!("{path}/replay"), Some(&body), &[]).await?.json()?
            }
            _ => endpoint.ask("DELETE", &path, None, &[]).await?.json()?,
        };
        let outcome = outcome(&done);
        if outcome == NEWER_VALUES || done["held_back"].is_string() {
            order.skip(at);
        }
        let error = done["error"].as_str().map(|error| format!(" ({})", printable(error))).unwrap_or_default();
        print(&if options.endpoint.json { format!("{done}\n") } else { format!("{table} {id}: {outcome}{error}\n") })?;
    }
    if options.endpoint.json || !wanted.is_empty() { Ok(()) } else { print(&footer(chosen.len(), &elsewhere)) }
}

fn outcome(done: &Value) -> &'static str {
    let left_out = done["left_out"].as_array().map_or(&[][..], Vec::as_slice);
    let is_positional = |operation: &Value| operation["type"] == "list" || operation["type"] == "stream";
    match done["replayed"].as_u64() {
        None => "dropped",
        Some(_) if done["retried"] == true => "dropped, because its client's retry has been applied",
        Some(_) if left_out.is_empty() => "replayed",
        Some(_) if done["held_back"] == order::EXPIRY => {
            "not replayed, because its expiry would delete a key that later stranded writes use; discard it with \
             `stranded drop`, or replay it alone by its id"
        }
        Some(_) if done["held_back"].is_string() => {
            "held back behind an earlier write of its keys; replay or drop that write first"
        }
        Some(replayed) if done["error"].is_string() => match replayed {
            0 => "not replayed, because it has failed; discard it with `stranded drop`",
            _ => {
                "replayed only in part, because a command has failed; check its keys, then discard it with `stranded drop`"
            }
        },
        Some(_) if left_out[0]["has_other_type"] == true => {
            "not replayed, because a key has a value of another type now; delete that key, or discard the write with \
             `stranded drop`"
        }
        Some(_) if left_out[0]["in_other_shard"] == true => {
            "not replayed, because it has keys of another shard; run its commands manually unless that shard lists it \
             too, then discard it with `stranded drop`"
        }
        Some(_) if left_out[0]["part_of_copy"] == true => {
            "not replayed, because it is only the end of a large COPY or RENAME; repeat that command manually, then \
             discard the write with `stranded drop`"
        }
        Some(_) if left_out.iter().any(|operation| operation["operation"] == "clear") => {
            "not replayed, because it is a FLUSHALL; discard the write with `stranded drop`"
        }
        Some(_) if left_out.iter().any(is_positional) => {
            "not replayed, because it changes existing elements of a list or stream; repeat it manually, then \
             discard it with `stranded drop`"
        }
        Some(_) => NEWER_VALUES,
    }
}

const NEWER_VALUES: &str = "not replayed, because its keys have newer values; pass --over to overwrite them, or discard \
    the write with `stranded drop`";

/// Says that the list is empty, and which tables it leaves out.
fn footer(count: usize, elsewhere: &[TableElsewhere]) -> String {
    let mut text = match (count, elsewhere) {
        (0, []) => "no stranded writes\n".to_owned(),
        (0, _) => "no stranded writes in the tables of this region\n".to_owned(),
        _ => String::new(),
    };
    for table in elsewhere {
        let (table, regions) = (printable(&table.table), printable(&table.regions.join(", ")));
        text += &format!("table {table} is not placed in this region; list its stranded writes in {regions}\n");
    }
    text
}

fn rows(writes: &[StrandedWrite], bold: bool) -> String {
    let mut table = TextTable::new(["write", "table", "executed", "commands"]);
    for write in writes {
        let commands: Vec<String> = match &write.commands {
            Some(commands) => commands.iter().map(|command| printable(command)).collect(),
            // A node of an older release sends only the operations.
            None => write.operations.iter().map(operation).collect(),
        };
        table.row([
            printable(&write.id),
            printable(&write.table),
            utc(write.decided_ms),
            shortened(&commands.join("; "), COMMANDS_CHARS),
        ]);
    }
    table.text(bold)
}

/// `increment orders:count by 1`.
fn operation(operation: &Value) -> String {
    let part = |name: &str, before: &str| match &operation[name] {
        Value::Null => String::new(),
        value => format!("{before}{}", printable(&shown(value))),
    };
    let to = if operation["operation"] == "set" { " to " } else { " " };
    part("operation", "") + &part("key", " ") + &part("field", " ") + &part("by", " by ") + &part("value", to)
}

const COMMANDS_CHARS: usize = 100;
const PAGE_WRITES: usize = 10_000;
const JSON_START: &str = "{\"writes\":[";

fn summary(count: usize, unsure: usize, complete: bool) -> String {
    let mut text = format!("{count} operations that no other region is known to have");
    if unsure > 0 {
        text += &format!("; for {unsure} of them, some regions have not confirmed that they are missing");
    }
    if !complete {
        text += "\nthe list is incomplete because older journal entries were deleted; `lightcone backup` saves this \
            node's current records";
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{NodeEndpoint, export, list, summary};
    use crate::client::http::Trust;
    use crate::client::test_endpoint::{TestEndpoint, problem};
    use crate::commands::parse;

    #[tokio::test]
    async fn every_page_is_printed_one_operation_a_line() {
        let endpoint = TestEndpoint::open(|path, _| {
            if path.contains("stranded-writes") {
                let operation = json!({ "operation": "increment", "key": "orders:n", "by": "1" });
                return (200, json!({ "writes": [{ "id": "2-9", "table": "orders", "decided_ms": 5, "operations": [operation] }] }));
            }
            let first = json!({ "writes": [{ "key": "a", "elsewhere": "no" }], "next": "77", "complete": true });
            let last = json!({ "writes": [{ "key": "b", "elsewhere": "unknown" }], "next": null, "complete": true });
            (200, if path.contains("after") { last } else { first })
        })
        .await;
        let options: super::StrandedOptions = parse(&["export", "--at", &endpoint.url()]).expect("right options");
        let mut printed = String::new();
        let mut print = |lines: &str| {
            printed += lines;
            Ok(())
        };
        let said =
            export(&NodeEndpoint::open(&options.endpoint).expect("an endpoint"), &mut print).await.expect("two pages");
        let mut lines = printed.lines();
        assert_eq!(lines.next(), Some("{\"elsewhere\":\"no\",\"key\":\"a\"}"));
        assert_eq!(lines.next(), Some("{\"elsewhere\":\"unknown\",\"key\":\"b\"}"));
        assert!(lines.next().is_some_and(|line| line.contains("\"dot\":\"2-9\"") && line.contains("orders:n")));
        assert_eq!(
            said,
            "3 operations that no other region is known to have; for 1 of them, some regions have not confirmed that they are missing"
        );
        let asked: Vec<String> = endpoint.asked().into_iter().map(|(asked, _)| asked).collect();
        assert_eq!(asked, ["GET /v1/stranded", "GET /v1/stranded?after=77", "GET /v1/stranded-writes?limit=10000"]);
    }

    /// The output of `stranded list` for a node that responds like this.
    async fn listed(is_json: bool, respond: impl Fn(&str, &Value) -> (u16, Value) + Send + Sync + 'static) -> String {
        let node = TestEndpoint::open(respond).await;
        let node = NodeEndpoint::at("--at", &node.url(), Trust::Nobody, None).expect("a valid URL");
        let mut printed = String::new();
        let mut print = |text: &str| {
            printed += text;
            Ok(())
        };
        list(&node, None, is_json, &mut print).await.expect("a list");
        printed
    }

    #[tokio::test]
    async fn the_list_of_an_older_node_is_read() {
        let older = include_str!("../../../lc-api/tests/golden/9eb22f9/stranded_writes.json");
        let respond = |request: &str, _: &Value| match request.contains("limit") {
            true => problem(400, "invalid", "unknown parameter"),
            false => (200, serde_json::from_str(older).expect("JSON")),
        };
        let text = listed(false, respond).await;
        assert!(text.contains("increment t:n by 1") && text.contains("delete t:a"), "{text}");
        let json = listed(true, respond).await;
        assert_eq!(json.replace(",\"tables_elsewhere\":[]", ""), older);
    }

    #[tokio::test]
    async fn json_output_keeps_the_fields_of_a_newer_node_on_every_page() {
        let write = |id: &str| json!({ "id": id, "table": "t", "decided_ms": 5, "operations": [{ "new": 1 }], "client": { "name": id } });
        let elsewhere = json!([{ "table": "eu", "regions": ["oslo"], "count": 7 }]);
        let last = json!({ "writes": [write("2-2")], "next": null, "tables_elsewhere": elsewhere });
        let first = json!({ "writes": [write("2-1")], "next": "7", "tables_elsewhere": elsewhere });
        let json =
            listed(true, move |request, _| (200, if request.contains("after") { &last } else { &first }.clone()));
        let json: Value = serde_json::from_str(&json.await).expect("one JSON object");
        assert_eq!(json, json!({ "writes": [write("2-1"), write("2-2")], "tables_elsewhere": elsewhere }));
    }

    #[test]
    fn a_journal_that_begins_too_late_is_said() {
        assert!(summary(0, 0, false).contains("the list is incomplete"));
    }
}
