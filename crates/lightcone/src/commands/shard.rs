//! `lightcone shard`: lists, adds, rebalances and removes shards.

mod growth;
mod split;

use clap::{Args, Subcommand};
use lc_api::shards::{Shard, ShardNode, Shards};

use crate::Error;
use crate::cli::EndpointOptions;
use crate::client::endpoint::NodeEndpoint;
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// `lightcone shard`.
#[derive(Args, Debug)]
pub struct ShardOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: ShardAction,
}

/// Actions on shards.
#[derive(Subcommand, Debug)]
pub enum ShardAction {
    /// List the shards with their slots, keys and nodes. Exits with status 1 if they need an operator.
    List,
    /// Spares and operations.
    #[command(flatten)]
    Growth(growth::GrowthAction),
    /// Make the cluster shard 0, so that it can be split. `shard add` does this by itself. This cannot be undone.
    Enable,
    /// Split the shard in two while clients keep running. Half of its nodes become a new shard, with the upper half of
    /// its slots. Writes pause for about a second. `shard add` does this with spares.
    Split(split::SplitOptions),
}

/// Sends the request and prints the response.
pub async fn run(options: ShardOptions) -> Result<(), Error> {
    let method = match options.action {
        ShardAction::List => "GET",
        ShardAction::Enable => "POST",
        ShardAction::Growth(action) => return growth::run(&options.endpoint, action).await,
        ShardAction::Split(split) => return split::run(&options.endpoint, split).await,
    };
    let body = NodeEndpoint::open(&options.endpoint)?.ask(method, "/v1/shards", None, &[]).await?;
    let shards: Shards = body.parse()?;
    terminal::print(&match shards.own {
        _ if options.endpoint.json => format!("{}\n", body.text),
        None => "shards are not enabled; see `lightcone shard add --help`\n".to_owned(),
        Some(_) if method == "POST" => body.in_cluster("shards are enabled\n".to_owned()) + &table(&shards),
        Some(_) => table(&shards),
    })?;
    if shards.problems.is_empty() { Ok(()) } else { Err(Error::Asked(printable(&shards.problems.join("; ")))) }
}

fn table(shards: &Shards) -> String {
    let known = |value: Option<String>| value.map_or("unknown".to_owned(), |text| printable(&text));
    let node = |it: &ShardNode| {
        format!("{} in {}{}", it.node, printable(&it.region), if it.up == Some(false) { " (down)" } else { "" })
    };
    let mut table = TextTable::new(["shard", "slots", "keys", "release", "format", "nodes"]);
    for Shard { shard, slots, keys, release, level, nodes } in &shards.shards {
        table.row([
            shard.to_string(),
            printable(slots),
            known(keys.map(|keys| keys.to_string())),
            known(release.clone()),
            known(level.map(|level| level.to_string())),
            nodes.iter().map(node).collect::<Vec<_>>().join(", "),
        ]);
    }
    table.text(terminal::bold())
}
