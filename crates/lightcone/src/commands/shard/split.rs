//! `lightcone shard split`.

use clap::Args;
use lc_api::splits::{NewSplit, SplitResult};
use lc_api::to_json;

use crate::Error;
use crate::cli::EndpointOptions;
use crate::client::endpoint::NodeEndpoint;
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// `lightcone shard split`.
#[derive(Args, Debug)]
pub struct SplitOptions {
    /// The ids of the nodes that form the new shard. Default: the newer half of each region's nodes.
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    pub nodes: Vec<u16>,
    /// Check that the shard can be split and show the result, but change nothing.
    #[arg(long)]
    pub dry_run: bool,
}

/// Splits the shard and prints both halves. If the future is dropped, the split continues.
pub async fn run(endpoint: &EndpointOptions, options: SplitOptions) -> Result<(), Error> {
    let request = to_json(&NewSplit { nodes: options.nodes, dry_run: options.dry_run });
    let body = NodeEndpoint::open(endpoint)?.ask("POST", "/v1/shards/split", Some(&request), &[]).await?;
    if endpoint.json {
        return terminal::print(&format!("{}\n", body.text));
    }
    let SplitResult { kept, new, paused_ms, .. } = body.parse()?;
    let summary = match paused_ms {
        Some(ms) => format!("split shard {}; writes paused for {ms} ms", kept.number),
        None => format!("shard {} can be split; nothing was changed", kept.number),
    };
    let mut table = TextTable::new(["shard", "slots", "nodes"]);
    for half in [kept, new] {
        let nodes: Vec<String> = half.nodes.iter().map(u16::to_string).collect();
        table.row([half.number.to_string(), printable(&half.slots), nodes.join(",")]);
    }
    terminal::print(&format!("{}\n{}", body.in_cluster(summary), table.text(terminal::bold())))
}
