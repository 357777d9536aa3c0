//! `lightcone top`: the cluster at a glance, in a terminal, redrawn each second.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::time::Duration;

use lc_api::alarms::Alarm;
use serde::Deserialize;
use serde_json::Value;

use super::status::{bytes, duration};
use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::commands::monitoring_options::TopOptions;
use crate::output::shown::{printable, shown};
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// Draws until it is interrupted; once if nobody watches a terminal.
pub async fn run(options: TopOptions) -> Result<(), Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let once = options.once || options.endpoint.json || !io::stdout().is_terminal();
    // The first look makes the node ask the others, and begins to measure rates.
    let (mut before, _) = look(&endpoint).await?;
    loop {
        tokio::time::sleep(EVERY).await;
        let (tables, overview) = look(&endpoint).await?;
        if options.endpoint.json {
            return terminal::print(&format!("{overview}\n"));
        }
        let page = page(&overview, &busiest(&before, &tables), terminal::bold());
        if once {
            return terminal::print(&page);
        }
        terminal::print(&format!("{CLEAR}{page}\nPress Ctrl-C to quit.\n"))?;
        before = tables;
    }
}

type Writes = BTreeMap<String, u64>;

async fn look(endpoint: &NodeEndpoint) -> Result<(Writes, Value), Error> {
    let overview = endpoint.ask("GET", "/v1/overview", None, &[]).await?.json()?;
    let tables = endpoint.ask("GET", "/v1/cost", None, &[]).await?.list("tables")?;
    let writes = tables.iter().map(|table| (shown(&table["table"]), table["writes"].as_u64().unwrap_or_default()));
    Ok((writes.collect(), overview))
}

/// The tables with the most writes between two looks, a second apart.
fn busiest(before: &Writes, now: &Writes) -> Vec<(String, u64)> {
    let since = |(name, writes): (&String, &u64)| {
        (name.clone(), writes.saturating_sub(before.get(name).copied().unwrap_or_default()))
    };
    let mut rates: Vec<(String, u64)> = now.iter().map(since).filter(|(_, writes)| *writes > 0).collect();
    rates.sort_by_key(|(_, writes)| std::cmp::Reverse(*writes));
    rates.truncate(TABLES_SHOWN);
    rates
}

fn page(overview: &Value, busiest: &[(String, u64)], bold: bool) -> String {
    let rate =
        |name: &str| overview["rates"][name].as_f64().map_or_else(|| "-".to_owned(), |rate| format!("{rate:.0}"));
    let now_ms = overview["now_ms"].as_u64().unwrap_or_default();
    let alarms = Vec::<Alarm>::deserialize(&overview["alarms"]);
    let mut text = format!(
        "{} seen from {} (node {}): {}\n\
         {} commands/s, {} writes/s, {} conflicts/s, {}/s to other regions; {} clients, {} keys\n\n",
        shown(&overview["cluster"]),
        shown(&overview["region"]),
        shown(&overview["node"]),
        alarms.map_or_else(|_| "alarms unknown".to_owned(), |alarms| headline(&alarms, now_ms)),
        rate("commands_per_s"),
        rate("writes_per_s"),
        rate("conflicts_per_s"),
        bytes(&overview["rates"]["wan_bytes_per_s"]),
        shown(&overview["clients"]),
        shown(&overview["keys"]),
    );
    text += &regions(overview).text(bold);
    text.push('\n');
    text += &links(overview).text(bold);
    if !busiest.is_empty() {
        let mut tables = TextTable::new(["table", "writes/s here"]);
        busiest.iter().for_each(|(name, writes)| tables.row([name.clone(), writes.to_string()]));
        text += &format!("\n{}", tables.text(bold));
    }
    text
}

fn regions(overview: &Value) -> TextTable {
    let mut table = TextTable::new(["region", "node", "zone", "state"]);
    for region in overview["regions"].as_array().into_iter().flatten() {
        for node in region["nodes"].as_array().into_iter().flatten() {
            let state = match (node["reachable"] == true, node["takes_writes"].as_bool()) {
                (false, _) => "unreachable".to_owned(),
                (true, Some(true)) => "accepts writes".to_owned(),
                (true, Some(false)) => format!("rejects writes: {}", shown(&node["trouble"])),
                (true, None) => "reachable".to_owned(),
            };
            table.row([shown(&region["name"]), shown(&node["node"]), shown(&node["zone"]), state]);
        }
    }
    table
}

fn links(overview: &Value) -> TextTable {
    let mut table = TextTable::new(["from", "to", "round trip", "light minimum", "lag", "unconfirmed"]);
    let ms = |value: &Value| value.as_f64().map_or_else(|| "-".to_owned(), |ms| format!("{ms:.0} ms"));
    for link in overview["links"].as_array().into_iter().flatten() {
        // The last report of a node that has since become unreachable says nothing about the present.
        let is_current =
            node_of(overview, &link["from"], &link["from_node"]).0.is_none_or(|node| node["reachable"] == true);
        let current = |name: &str| if is_current { link[name].clone() } else { Value::Null };
        let round_trip = match (is_current, link["up"] == true) {
            (false, _) => "unknown".to_owned(),
            (true, false) => "down".to_owned(),
            (true, true) => ms(&link["rtt_ms"]),
        };
        table.row([
            end(overview, &link["from"], &link["from_node"]),
            end(overview, &link["to"], &link["to_node"]),
            round_trip,
            ms(&link["floor_ms"]),
            ms(&current("lag_ms")),
            current("unconfirmed").as_u64().map_or_else(|| "-".to_owned(), |count| count.to_string()),
        ]);
    }
    table
}

/// A node's entry in the overview, and the number of nodes in its region.
fn node_of<'a>(overview: &'a Value, region: &Value, id: &Value) -> (Option<&'a Value>, usize) {
    let regions = overview["regions"].as_array().into_iter().flatten().filter(|other| other["name"] == *region);
    let nodes: Vec<&Value> = regions.filter_map(|region| region["nodes"].as_array()).flatten().collect();
    (nodes.iter().copied().find(|node| node["node"] == *id), nodes.len())
}

/// One end of a link: its region, and the node's id if the region has several nodes.
fn end(overview: &Value, region: &Value, id: &Value) -> String {
    match node_of(overview, region, id).1 {
        0 | 1 => shown(region),
        _ => format!("{} (node {})", shown(region), shown(id)),
    }
}

/// Moves the cursor to the first place and clears everything behind it, which flickers less than clearing first.
const CLEAR: &str = "\x1b[H\x1b[J";
const EVERY: Duration = Duration::from_secs(1);
const TABLES_SHOWN: usize = 8;

/// For the first line: the most severe alarm, and how many more there are.
pub fn headline(alarms: &[Alarm], now_ms: u64) -> String {
    let active: Vec<&Alarm> = alarms.iter().filter(|alarm| alarm.silenced_until_ms.is_none()).collect();
    let Some(first) = active.first() else { return "no alarms".to_owned() };
    let since = duration(&(now_ms.saturating_sub(first.since_ms) / 1000).into());
    let more = if active.len() > 1 { format!("; {} more: lightcone alarms", active.len() - 1) } else { String::new() };
    format!("{} for {since}: {}{more}", printable(&first.severity).to_uppercase(), printable(&first.text))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::{busiest, links, page};

    #[test]
    fn a_page_begins_with_what_needs_a_person() {
        let overview = json!({
            "cluster": "shop", "region": "oslo", "node": 1, "now_ms": 60_000, "keys": 7, "clients": 2,
            "rates": { "commands_per_s": 120, "writes_per_s": 3, "conflicts_per_s": null, "wan_bytes_per_s": 5120 },
            "alarms": [{ "id": "region-lost:rome", "kind": "region-lost", "subject": "rome", "state": "firing", "action": "see rpo", "severity": "critical", "text": "rome is unreachable from this node", "since_ms": 50_000, "silenced_until_ms": null }],
            "regions": [
                { "name": "oslo", "nodes": [{ "node": 1, "zone": "a", "reachable": true, "takes_writes": true }] },
                { "name": "rome", "nodes": [{ "node": 2, "zone": "node-2", "reachable": false, "takes_writes": null }] },
            ],
            "links": [{ "from": "oslo", "to": "rome", "up": false, "rtt_ms": null, "floor_ms": 20.1, "lag_ms": 10_000, "unconfirmed": 4 }],
        });
        let right = "\
shop seen from oslo (node 1): CRITICAL for 10 s: rome is unreachable from this node
120 commands/s, 3 writes/s, - conflicts/s, 5.1 kB/s to other regions; 2 clients, 7 keys

region  node  zone    state
oslo       1  a       accepts writes
rome       2  node-2  unreachable

from  to    round trip  light minimum       lag  unconfirmed
oslo  rome  down                20 ms  10000 ms            4

table   writes/s here
orders              3
";
        assert_eq!(page(&overview, &[("orders".to_owned(), 3)], false), right);
    }

    #[test]
    fn links_name_their_nodes_and_those_of_an_unreachable_node_are_unknown() {
        let node = |node, reachable| json!({ "node": node, "reachable": reachable });
        let link = |from, from_node, to, to_node| {
            json!({
                "from": from, "from_node": from_node, "to": to, "to_node": to_node,
                "up": true, "rtt_ms": 40, "lag_ms": 9, "unconfirmed": 0,
            })
        };
        let overview = json!({
            "regions": [
                { "name": "oslo", "nodes": [node(1, true), node(2, true)] },
                { "name": "rome", "nodes": [node(3, false)] },
            ],
            "links": [link("oslo", 1, "oslo", 2), link("rome", 3, "oslo", 2)],
        });
        let text = links(&overview).text(false);
        let rows = text.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        let expected = ["oslo (node 1) oslo (node 2) 40 ms - 9 ms 0", "rome oslo (node 2) unknown - - -"];
        assert_eq!(rows.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn the_busiest_tables_are_those_with_the_most_new_writes() {
        let of = |pairs: &[(&str, u64)]| {
            pairs.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect::<BTreeMap<_, _>>()
        };
        let (before, now) = (of(&[("a", 100), ("b", 5)]), of(&[("a", 101), ("b", 50), ("c", 0)]));
        assert_eq!(busiest(&before, &now), [("b".to_owned(), 45), ("a".to_owned(), 1)]);
    }
}
