//! `lightcone top`: the cluster at a glance, in a terminal, redrawn each second.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::time::Duration;

use lc_api::alarms::Alarm;
use lc_api::cost::Cost;
use lc_api::overview::{Link, Overview, Rates, SeenNode};

use super::status::{bytes, duration};
use crate::Error;
use crate::client::endpoint::{Body, NodeEndpoint};
use crate::commands::monitoring_options::TopOptions;
use crate::output::shown::{UNKNOWN, printable};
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
            return terminal::print(&format!("{}\n", overview.json()?));
        }
        let page = page(&overview.parse()?, &busiest(&before, &tables), terminal::bold());
        if once {
            return terminal::print(&page);
        }
        terminal::print(&format!("{CLEAR}{page}\nPress Ctrl-C to quit.\n"))?;
        before = tables;
    }
}

type Writes = BTreeMap<String, u64>;

async fn look(endpoint: &NodeEndpoint) -> Result<(Writes, Body), Error> {
    let overview = endpoint.ask("GET", "/v1/overview", None, &[]).await?;
    let cost: Cost = endpoint.ask("GET", "/v1/cost", None, &[]).await?.parse()?;
    Ok((cost.tables.iter().map(|table| (printable(&table.table), table.writes)).collect(), overview))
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

fn page(overview: &Overview, busiest: &[(String, u64)], bold: bool) -> String {
    let Rates { commands_per_s, writes_per_s, conflicts_per_s, wan_bytes_per_s } = overview.rates;
    let mut text = format!(
        "{} seen from {} (node {}): {}\n\
         {} commands/s, {} writes/s, {} conflicts/s, {}/s to other regions; {} clients, {} keys\n\n",
        printable(&overview.cluster),
        printable(&overview.region),
        overview.node,
        headline(&overview.alarms, overview.now_ms),
        count(commands_per_s),
        count(writes_per_s),
        count(conflicts_per_s),
        bytes(&wan_bytes_per_s.into()),
        overview.clients,
        overview.keys,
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

fn regions(overview: &Overview) -> TextTable {
    let mut table = TextTable::new(["region", "node", "zone", "state"]);
    for region in &overview.regions {
        for node in &region.nodes {
            let state = match (node.reachable, node.takes_writes) {
                (false, _) => "unreachable".to_owned(),
                (true, Some(true)) => "accepts writes".to_owned(),
                (true, Some(false)) => format!("rejects writes: {}", printable(&node.trouble)),
                (true, None) => "reachable".to_owned(),
            };
            let zone = printable(node.zone.as_deref().unwrap_or(UNKNOWN));
            table.row([printable(&region.name), node.node.to_string(), zone, state]);
        }
    }
    table
}

fn links(overview: &Overview) -> TextTable {
    let mut table = TextTable::new(["from", "to", "round trip", "light minimum", "lag", "unconfirmed"]);
    overview.links.iter().for_each(|link| table.row(link_row(overview, link)));
    table
}

fn link_row(overview: &Overview, link: &Link) -> [String; 6] {
    let ms = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), |ms| format!("{ms:.0} ms"));
    // The last report of a node that has since become unreachable says nothing about the present.
    let is_current = nodes_of(overview, &link.from).iter().all(|node| node.node != link.from_node || node.reachable);
    let round_trip = match (is_current, link.up) {
        (false, _) => UNKNOWN.to_owned(),
        (true, false) => "down".to_owned(),
        (true, true) => ms(link.rtt_ms),
    };
    [
        end(overview, &link.from, link.from_node),
        end(overview, &link.to, link.to_node),
        round_trip,
        ms(link.floor_ms),
        ms(link.lag_ms.filter(|_| is_current).map(|lag_ms| lag_ms as f64)),
        count(is_current.then_some(link.unconfirmed)),
    ]
}

fn nodes_of<'a>(overview: &'a Overview, region: &str) -> &'a [SeenNode] {
    overview.regions.iter().find(|other| other.name == region).map(|region| &region.nodes[..]).unwrap_or_default()
}

/// One end of a link: its region, and the node's id if the region has several nodes.
fn end(overview: &Overview, region: &str, id: u16) -> String {
    match nodes_of(overview, region).len() {
        0 | 1 => printable(region),
        _ => format!("{} (node {id})", printable(region)),
    }
}

fn count(count: Option<u64>) -> String {
    count.map_or_else(|| "-".to_owned(), |count| count.to_string())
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

    use serde_json::{Value, json};

    use super::{Overview, busiest, links, page};

    /// An overview with these fields, and with any value for the others.
    fn completed(mut overview: Value) -> Overview {
        let complete = |object: &mut Value, others: Value| {
            for (name, value) in others.as_object().expect("an object") {
                object.as_object_mut().expect("an object").entry(name).or_insert(value.clone());
            }
        };
        let others = json!({
            "cluster": "", "region": "", "node": 1, "version": "", "now_ms": 0, "dev_world": false, "keys": 0,
            "clients": 0, "access": "full", "rates": {}, "alarms": [],
        });
        complete(&mut overview, others);
        for region in overview["regions"].as_array_mut().expect("regions") {
            complete(region, json!({ "state": "active", "reachable": true }));
            for node in region["nodes"].as_array_mut().expect("nodes") {
                complete(node, json!({ "trouble": "" }));
            }
        }
        for link in overview["links"].as_array_mut().expect("links") {
            complete(link, json!({ "from_node": 1, "to_node": 2, "sent_bytes": 0, "reported_ms_ago": 0 }));
        }
        serde_json::from_value(overview).expect("an overview")
    }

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
        assert_eq!(page(&completed(overview), &[("orders".to_owned(), 3)], false), right);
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
        let text = links(&completed(overview)).text(false);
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
