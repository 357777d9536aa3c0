//! `lightcone route record`: the operator's DNS records.

use lc_route::Record;
use serde::Deserialize;

use super::options::DnsRecordAction;
use crate::Error;
use crate::client::endpoint::{Body, NodeEndpoint};
use crate::client::http::segment;
use crate::output::shown::printable;
use crate::output::text_table::TextTable;

#[derive(Deserialize)]
struct Records {
    records: Vec<Record>,
}

/// Sends the request, and returns the response as text and as it came. If the future is dropped, a change may be made.
pub(super) async fn run(node: &NodeEndpoint, action: DnsRecordAction, bold: bool) -> Result<(String, Body), Error> {
    let (verb, body) = match action {
        DnsRecordAction::List => {
            let body = node.ask("GET", PATH, None, &[]).await?;
            return Ok((list(&body.parse::<Records>()?.records, bold), body));
        }
        DnsRecordAction::Add { name, kind, value, ttl } => {
            let mut record = Record::new(&name, kind, &value);
            record.ttl_s = ttl.unwrap_or(record.ttl_s);
            ("added", node.ask("POST", PATH, Some(&lc_api::to_json(&record)), &[]).await?)
        }
        DnsRecordAction::Remove { name, kind, value } => {
            let value = value.map(|value| format!("&value={}", segment(&value))).unwrap_or_default();
            let path = format!("{PATH}?name={}&type={kind}{value}", segment(&name));
            ("removed", node.ask("DELETE", &path, None, &[]).await?)
        }
    };
    let line = |it: &Record| format!("{verb} {} {} {}\n", printable(&it.name), it.kind, printable(&it.value));
    let lines: Vec<String> = body.parse::<Records>()?.records.iter().map(line).collect();
    Ok((body.in_cluster(lines.concat()), body))
}

fn list(records: &[Record], bold: bool) -> String {
    if records.is_empty() {
        return "no records; `lightcone route record add` adds one\n".to_owned();
    }
    let mut table = TextTable::new(["name", "type", "ttl", "value"]);
    for record in records {
        table.row([
            printable(&record.name),
            record.kind.to_string(),
            format!("{} s", record.ttl_s),
            printable(&record.value),
        ]);
    }
    table.text(bold)
}

const PATH: &str = "/v1/dns/records";
