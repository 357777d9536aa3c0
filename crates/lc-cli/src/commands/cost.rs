//! `lightcone cost`: what a node sends to other regions, by table, and what that costs.

use lc_api::cost::{Cost, TableTraffic};

use super::status::bytes;
use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::commands::monitoring_options::CostOptions;
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// Asks and prints.
pub async fn run(options: CostOptions) -> Result<(), Error> {
    if !(0.0..=1000.0).contains(&options.price_per_gb) {
        return Err(Error::Usage(format!("--price-per-gb {}: must be from 0 to 1000", options.price_per_gb)));
    }
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let answer = endpoint.ask("GET", "/v1/cost", None, &[]).await?;
    let text = match options.endpoint.json {
        true => format!("{}\n", answer.text),
        false => text(&answer.parse()?, options.price_per_gb, terminal::bold()),
    };
    terminal::print(&text)
}

fn text(cost: &Cost, price: f64, bold: bool) -> String {
    let money = |bytes: f64| format!("{:.2}", bytes / 1e9 * price);
    let mut tables =
        TextTable::new(["table", "writes", "sent", "per write", "cost", "per million writes", "budget used"]);
    let mut rows: Vec<&TableTraffic> = cost.tables.iter().collect();
    rows.sort_by_key(|table| std::cmp::Reverse(table.bytes));
    for table in rows {
        let (writes, sent) = (table.writes as f64, table.bytes as f64);
        let each = sent / writes.max(1.0);
        let budget = table.budget_bytes_per_month.map(|budget| budget as f64);
        tables.row([
            printable(&table.table),
            table.writes.to_string(),
            bytes(&table.bytes.into()),
            format!("{each:.0} B"),
            money(sent),
            money(each * 1e6),
            budget.map_or_else(|| "-".to_owned(), |budget| format!("{:.0} %", 100.0 * sent / budget.max(1.0))),
        ]);
    }
    let total: u64 = cost.tables.iter().map(|table| table.bytes).sum();
    let mut links = TextTable::new(["to", "node", "sent since startup"]);
    for link in &cost.links {
        links.row([printable(&link.to), link.node.to_string(), bytes(&link.bytes.into())]);
    }
    format!(
        "{} (node {}) in {}, at {price} per GB. Bytes per table are estimates before compression.\n\n\
         {}\nTotal for this month so far: {}, which costs {}. Each node counts only its own traffic.\n\n\
         On the wire, after compression:\n\
         {}",
        printable(&cost.region),
        cost.node,
        printable(&cost.month),
        tables.text(bold),
        bytes(&total.into()),
        money(total as f64),
        links.text(bold)
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::text;

    #[test]
    fn what_costs_most_comes_first() {
        let cost = json!({
            "region": "oslo", "node": 1, "month": "2026-12", "now_ms": 2, "links_since_ms": 1,
            "tables": [
                { "table": "users", "writes": 10, "bytes": 1000, "budget_bytes_per_month": null },
                { "table": "orders", "writes": 1_000_000, "bytes": 2_000_000_000_u64, "budget_bytes_per_month": 4_000_000_000_u64 },
            ],
            "links": [{ "to": "rome", "node": 2, "bytes": 1_500_000 }],
        });
        let right = "\
oslo (node 1) in 2026-12, at 0.05 per GB. Bytes per table are estimates before compression.

table    writes  sent     per write  cost  per million writes  budget used
orders  1000000  2.0 GB      2000 B   0.10                0.10  50 %
users        10  1.0 kB       100 B   0.00                0.01  -

Total for this month so far: 2.0 GB, which costs 0.10. Each node counts only its own traffic.

On the wire, after compression:
to    node  sent since startup
rome     2  1.5 MB
";
        let page = text(&serde_json::from_value(cost).expect("a cost"), 0.05, false);
        let squeezed = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(squeezed(&page), squeezed(right), "{page}");
    }
}
