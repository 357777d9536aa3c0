//! `lightcone route latencies`.

use std::path::Path;

use lc_route::{Latencies, Network, RouteMap};

use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::output::terminal;
use crate::output::text_table::TextTable;

pub(super) async fn run(node: &NodeEndpoint, import: Option<&Path>, clear: bool, json: bool) -> Result<(), Error> {
    let map = async || node.ask("GET", "/v1/routes", None, &[]).await?.parse::<RouteMap>();
    if let Some(file) = import {
        let text = lc_env::read_text(file).map_err(Error::system(format!("read {}", file.display())))?;
        let networks = parse(&text, &map().await?).map_err(|why| Error::Usage(format!("{}: {why}", file.display())))?;
        let networks: Vec<_> = networks.into_iter().collect();
        let regions_max = networks.iter().map(|(_, regions)| regions.len()).max().unwrap_or(1);
        for part in networks.chunks(ROUND_TRIPS_PER_REQUEST / regions_max) {
            let part: Latencies = part.iter().cloned().collect();
            node.ask("PUT", PATH, Some(&lc_api::to_json(&part)), &[]).await?;
        }
    }
    if clear {
        node.ask("DELETE", PATH, None, &[]).await?;
    }
    let latencies = map().await?.latencies;
    if json {
        return terminal::print(&format!("{}\n", lc_api::to_json(&latencies)));
    }
    if import.is_some() || latencies.is_empty() {
        return terminal::print(&format!("networks with round trips: {}\n", latencies.len()));
    }
    let mut table = TextTable::new(["network", "region", "round trip"]);
    for (network, regions) in &latencies {
        regions.iter().for_each(|(region, ms)| table.row([network.to_string(), region.clone(), format!("{ms} ms")]));
    }
    terminal::print(&table.text(terminal::bold()))
}

/// Checks the whole file first, so that an invalid line imports nothing.
fn parse(text: &str, map: &RouteMap) -> Result<Latencies, String> {
    let mut latencies = Latencies::new();
    for (cells, number) in rows(text) {
        let wrong = |why: &str| format!("line {number}: {why}");
        let [network, region, ms] = cells[..] else {
            return Err(wrong("expected NETWORK,REGION,MILLISECONDS"));
        };
        let network = network.parse::<Network>().map_err(|error| wrong(&error.to_string()))?;
        if network.prefix() > Network::of_client(network.address()).prefix() {
            return Err(wrong("the smallest network is a /24, or a /48 in IPv6"));
        }
        if !map.regions.contains_key(region) {
            return Err(wrong(&format!("region {region:?} does not exist")));
        }
        let ms = ms.parse::<f64>().ok().filter(|ms| (0.0..=60_000.0).contains(ms));
        let ms = ms.ok_or_else(|| wrong("the round trip must be from 0 to 60000 ms, written like 12 or 12.5"))?;
        latencies.entry(network).or_default().insert(region.to_owned(), ms.round() as u32);
    }
    let pairs = latencies.iter().chain(&map.latencies).flat_map(|(network, it)| it.keys().map(move |it| (network, it)));
    if pairs.collect::<std::collections::BTreeSet<_>>().len() > lc_route::LATENCIES_MAX {
        return Err(format!("the cluster stores at most {} round trips; use larger networks", lc_route::LATENCIES_MAX));
    }
    Ok(latencies)
}

/// The cells and line number of each row, except comments, empty rows and a header. Spreadsheets may quote the cells,
/// and separate them with semicolons or tabs.
fn rows(text: &str) -> Vec<(Vec<&str>, usize)> {
    let mut rows = Vec::new();
    for (line, number) in lc_env::list_lines(text) {
        let separator = [';', ',', '\t'].into_iter().find(|it| line.contains(*it)).unwrap_or(',');
        let mut cells: Vec<&str> = line.split(separator).map(|cell| cell.trim().trim_matches('"')).collect();
        cells.truncate(cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1));
        let is_header = |first: &str| rows.is_empty() && first.eq_ignore_ascii_case("network");
        if cells.first().is_some_and(|first| !first.starts_with('#') && !is_header(first)) {
            rows.push((cells, number));
        }
    }
    rows
}

const PATH: &str = "/v1/routes/latencies";
/// Fits into the body of a request.
const ROUND_TRIPS_PER_REQUEST: usize = 600;
