//! `lightcone rpo`: the writes that would be lost if a region vanished now.

pub(crate) mod options;

use serde_json::Value;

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
    let text =
        if options.endpoint.json { format!("{}\n", body.text) } else { text(&body.list("regions")?, terminal::bold()) };
    terminal::print(&text)
}

fn text(regions: &[Value], bold: bool) -> String {
    let mut table = TextTable::new(["failed region", "writes", "tables", "keys", "oldest", "known"]);
    for region in regions {
        let tables = region["tables"].as_array().map(Vec::as_slice).unwrap_or_default();
        let name = |table: &Value| {
            // No other region has the table.
            let part = if table["whole_table"] == true { " (entire table)" } else { "" };
            format!("{}{part}", shown(&table["table"]))
        };
        let names = tables.iter().map(name).collect::<Vec<_>>().join(", ");
        let keys: u64 = tables.iter().filter_map(|table| table["keys"].as_u64()).sum();
        let is_least = tables.iter().any(|table| table["at_least"] == true);
        let writes = match region["writes"].as_u64() {
            Some(writes) => format!("{}{writes}", if is_least { "at least " } else { "" }),
            None => "unknown".to_owned(),
        };
        let known = match (region["known"] == true, ago(region, "said_ms")) {
            (true, _) => "now".to_owned(),
            (false, Some(ago)) => format!("{ago} ago (unreachable)"),
            (false, None) => "never (unreachable)".to_owned(),
        };
        let oldest = ago(region, "oldest_ms").unwrap_or_else(|| "-".to_owned());
        table.row([
            shown(&region["region"]),
            writes,
            if names.is_empty() { "-".to_owned() } else { names },
            keys.to_string(),
            oldest,
            known,
        ]);
    }
    let mut text = table.text(bold);
    for of_table in regions.iter().filter_map(|region| region["tables"].as_array()).flatten() {
        for key in of_table["names"].as_array().into_iter().flatten() {
            text += &format!("{}\n", printable(&shown(key)));
        }
    }
    text
}

/// How long before the answer something was, with its unit.
fn ago(region: &Value, name: &str) -> Option<String> {
    let ms = region["now_ms"].as_u64()?.saturating_sub(region[name].as_u64()?);
    Some(if ms < 10_000 { format!("{ms} ms") } else { format!("{} s", ms / 1000) })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::text;

    #[test]
    fn a_region_that_does_not_answer_shows_what_it_said_last() {
        let regions = [
            json!({ "region": "oslo", "known": true, "said_ms": 90_000, "now_ms": 90_000, "writes": 0, "oldest_ms": null, "tables": [{ "table": "own", "writes": null, "whole_table": true, "keys": 0 }] }),
            json!({
                "region": "rome", "known": false, "said_ms": 70_000, "now_ms": 90_000, "writes": 3, "oldest_ms": 69_950,
                "tables": [{ "table": "orders", "writes": 3, "at_least": false, "oldest_ms": 69_950, "keys": 2, "names": ["orders:1", "orders:2"] }],
            }),
        ];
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
