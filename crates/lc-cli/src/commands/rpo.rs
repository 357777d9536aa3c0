//! `lightcone rpo`: the writes that would be lost if a region vanished now.

pub(crate) mod options;

use lc_api::failover::{RegionRpo, Rpo, TableRpo};
use lc_api::to_json;

use self::options::RpoOptions;
use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::client::http::segment;
use crate::output::shown::{printable, shown};
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// Asks and prints.
pub async fn run(options: RpoOptions) -> Result<(), Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let region = options.region.as_ref().map(|region| format!("region={}&", segment(region))).unwrap_or_default();
    let body = endpoint.ask("GET", &format!("/v1/rpo?{region}keys={}", options.keys), None, &[]).await?;
    let text = if options.endpoint.json {
        format!("{}\n", body.text)
    } else {
        text(&body.parse::<Rpo>()?.regions, terminal::bold())
    };
    terminal::print(&text)
}

fn text(regions: &[RegionRpo], bold: bool) -> String {
    let mut table = TextTable::new(["failed region", "writes", "tables", "keys", "oldest", "known"]);
    regions.iter().for_each(|region| table.row(row(region)));
    let mut text = table.text(bold);
    for key in regions.iter().flat_map(|region| &region.tables).flat_map(|table| table.names.iter().flatten()) {
        text += &format!("{}\n", shown(&to_json(key)));
    }
    text
}

fn row(region: &RegionRpo) -> [String; 6] {
    let name = |table: &TableRpo| {
        // No other region has the table.
        let part = if table.whole_table { " (entire table)" } else { "" };
        format!("{}{part}", printable(&table.table))
    };
    let names = region.tables.iter().map(name).collect::<Vec<_>>().join(", ");
    let is_least = region.tables.iter().any(|table| table.at_least);
    let writes = match region.writes {
        Some(writes) => format!("{}{writes}", if is_least { "at least " } else { "" }),
        None => "unknown".to_owned(),
    };
    let known = match (region.known, region.said_ms) {
        (true, _) => "now".to_owned(),
        (false, Some(said_ms)) => format!("{} ago (unreachable)", ago(region, said_ms)),
        (false, None) => "never (unreachable)".to_owned(),
    };
    [
        printable(&region.region),
        writes,
        if names.is_empty() { "-".to_owned() } else { names },
        region.tables.iter().map(|table| table.keys).sum::<u64>().to_string(),
        region.oldest_ms.map_or("-".to_owned(), |oldest_ms| ago(region, oldest_ms)),
        known,
    ]
}

/// How long before the answer something was, with its unit.
fn ago(region: &RegionRpo, at_ms: u64) -> String {
    let ms = region.now_ms.saturating_sub(at_ms);
    if ms < 10_000 { format!("{ms} ms") } else { format!("{} s", ms / 1000) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::text;

    #[test]
    fn a_region_that_does_not_answer_shows_what_it_said_last() {
        let regions = [
            json!({ "region": "oslo", "known": true, "said_ms": 90_000, "now_ms": 90_000, "writes": 0, "oldest_ms": null, "tables": [{ "table": "own", "writes": null, "whole_table": true, "at_least": false, "keys": 0 }] }),
            json!({
                "region": "rome", "known": false, "said_ms": 70_000, "now_ms": 90_000, "writes": 3, "oldest_ms": 69_950,
                "tables": [{ "table": "orders", "writes": 3, "whole_table": false, "at_least": false, "oldest_ms": 69_950, "keys": 2, "names": ["orders:1", "orders:2"] }],
            }),
        ];
        let regions = regions.map(|region| serde_json::from_value(region).expect("a region"));
        let right = "\
failed region  writes  tables              keys  oldest  known
oslo                0  own (entire table)     0       -  now
rome                3  orders                 2    20 s  20 s ago (unreachable)
orders:1
orders:2
";
        assert_eq!(text(&regions, false), right);
    }
}
