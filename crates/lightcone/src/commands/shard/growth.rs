//! The commands of `lightcone shard` that manage spares, or begin an operation and follow its progress.

use std::time::Duration;

use clap::{Args, Subcommand};
use lc_api::growth::{Growth, GrowthSettings, NewOperation, Operation};
use lc_api::shards::Shards;
use lc_api::to_json;
use lc_net::Address;
use lc_policy::SlotSet;
use serde_json::Value;

use crate::Error;
use crate::cli::EndpointOptions;
use crate::client::endpoint::{Body, NodeEndpoint};
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;

/// Actions that change the number of shards or their slots.
#[derive(Subcommand, Debug)]
pub enum GrowthAction {
    /// Turn spares into a new shard, with half of the slots of the widest one. Enables shards if necessary.
    Add(RunOptions),
    /// Move slots until all shards have the same number.
    Rebalance(MoveOptions),
    /// Move slots to a shard.
    Move {
        /// The slots, such as 0-99,200-299.
        #[arg(long, value_name = "SLOTS")]
        slots: SlotSet,
        /// The shard that gets them.
        #[arg(long, value_name = "SHARD")]
        to: u16,
        /// How to move.
        #[command(flatten)]
        options: MoveOptions,
    },
    /// Move all slots of a shard to the others, and remove it.
    Remove {
        /// The shard. Shard 0 cannot be removed.
        #[arg(value_name = "SHARD")]
        number: u16,
        /// Remove the shard although it has conflicts or stranded writes, which do not move.
        #[arg(long)]
        discard: bool,
        /// How to move.
        #[command(flatten)]
        options: MoveOptions,
    },
    /// Restore a lost shard from its archive, on spares.
    Restore {
        /// The shard.
        #[arg(value_name = "SHARD")]
        number: u16,
        /// Confirm that all of its nodes are stopped for good.
        #[arg(long, required_unless_present = "dry_run")]
        nodes_are_gone: bool,
        /// The regions whose archives must have the shard. Default: those in which shard 0 archives.
        #[arg(long, value_name = "NAMES", value_delimiter = ',')]
        source_regions: Vec<String>,
        /// Restore even if transactions across shards lose their part in this shard.
        #[arg(long)]
        allow_partial_transactions: bool,
        /// How to run.
        #[command(flatten)]
        options: RunOptions,
    },
    /// Show the spares and the latest operation.
    Status {
        /// Follow the running operation to its end. Exits with status 1 unless it completes.
        #[arg(long)]
        wait: bool,
    },
    /// End the running operation. Slots that have moved stay where they are.
    Cancel,
    /// Choose whether the cluster adds a shard whenever it has enough spares, and rebalances by itself.
    Balance {
        /// The mode.
        #[arg(value_parser = ["manual", "auto"])]
        mode: String,
    },
    /// Remove a spare from the list.
    RemoveSpare {
        /// Its link address.
        #[arg(value_name = "HOST:PORT")]
        address: Address,
    },
}

/// The options of every operation.
#[derive(Args, Debug)]
pub struct RunOptions {
    /// Check the operation and show its steps, but change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Return once the operation has begun. It also continues if the command is interrupted.
    #[arg(long, conflicts_with = "dry_run")]
    no_wait: bool,
}

/// The options of an operation that moves slots.
#[derive(Args, Debug)]
pub struct MoveOptions {
    #[command(flatten)]
    run: RunOptions,
    /// Abort and retry a move whose slots would pause for longer. Default: 4s.
    #[arg(long, value_name = "TIME", value_parser = lc_core::duration_ms)]
    max_pause: Option<u64>,
}

/// Runs an action. If the future is dropped, its operation continues.
pub async fn run(endpoint: &EndpointOptions, action: GrowthAction) -> Result<(), Error> {
    let (node, json) = (NodeEndpoint::open(endpoint)?, endpoint.json);
    let (request, options) = match action {
        GrowthAction::Add(options) => (NewOperation::Add {}, options),
        GrowthAction::Rebalance(options) => (NewOperation::Rebalance { max_pause_ms: options.max_pause }, options.run),
        GrowthAction::Move { slots, to, options } => {
            (NewOperation::Move { slots: slots.to_string(), to, max_pause_ms: options.max_pause }, options.run)
        }
        GrowthAction::Remove { number, discard, options } => {
            if number != 0 && shards(&node).await?.own == Some(number) {
                return Err(Error::Usage(format!(
                    "{} is in shard {number}; connect to a node that stays",
                    node.shown()
                )));
            }
            (NewOperation::Remove { shard: number, discard, max_pause_ms: options.max_pause }, options.run)
        }
        GrowthAction::Restore { number, source_regions, allow_partial_transactions, options, .. } => {
            (NewOperation::Restore { shard: number, source_regions, allow_partial_transactions }, options)
        }
        GrowthAction::Status { wait } => {
            let body = node.ask("GET", STATUS, None, &[]).await?;
            return match body.parse::<Growth>()?.operation.filter(|_| wait) {
                Some(operation) => follow(&node, operation.id, "done", json).await,
                None => print_status(&body, json),
            };
        }
        GrowthAction::Cancel => {
            let operation: Operation = node.ask("DELETE", OPERATIONS, None, &[]).await?.parse()?;
            return follow(&node, operation.id, "cancelled", json).await;
        }
        GrowthAction::Balance { mode } => {
            if mode == "auto" && shards(&node).await?.shards.len() < 2 {
                eprintln!("warning: {}", lc_node::growth::SCRIPTS_WARNING);
            }
            let settings = to_json(&GrowthSettings { balance: mode });
            return print_status(&node.ask("PATCH", STATUS, Some(&settings), &[]).await?, json);
        }
        GrowthAction::RemoveSpare { address } => {
            return print_status(&node.ask("DELETE", &format!("/v1/shards/spares/{address}"), None, &[]).await?, json);
        }
    };
    begin(&node, &request, &options, json).await
}

async fn begin(node: &NodeEndpoint, request: &NewOperation, options: &RunOptions, json: bool) -> Result<(), Error> {
    let path = format!("{OPERATIONS}{}", if options.dry_run { "?dry_run" } else { "" });
    let body = node.ask("POST", &path, Some(&to_json(request)), &[]).await?;
    let operation: Operation = body.parse()?;
    let waits = !options.dry_run && !options.no_wait && operation.ended_ms.is_none();
    operation.warnings.iter().for_each(|warning| eprintln!("warning: {}", printable(warning)));
    if !json {
        let end = if options.dry_run { "nothing was changed\n" } else { "" };
        terminal::print(&(body.in_cluster(described(&operation)) + end))?;
    } else if !waits {
        terminal::print(&format!("{}\n", body.text))?;
    }
    if waits { follow(node, operation.id, "done", json).await } else { Ok(()) }
}

/// Prints the progress on standard error, and then the result. Fails unless the operation ends in the `wanted` state.
async fn follow(node: &NodeEndpoint, id: u64, wanted: &str, json: bool) -> Result<(), Error> {
    let (mut shown, mut failures) = (String::new(), 0);
    let (operation, unchanged) = loop {
        match fetch(node, id).await {
            Ok(ended) if ended.0.ended_ms.is_some() => break ended,
            Ok((Operation { steps, steps_done, progress, .. }, _)) => {
                let line = format!("step {} of {}: {}", steps_done + 1, steps.len(), printable(&progress));
                if line != shown && !progress.is_empty() && !json {
                    eprintln!("{line}");
                }
                (shown, failures) = (line, 0);
            }
            Err(_) if failures < FAILURES_MAX => failures += 1,
            Err(error) => {
                return Err(Error::Asked(format!(
                    "{error}\nthe operation continues; see `lightcone shard status --wait`"
                )));
            }
        }
        tokio::time::sleep(POLL).await;
    };
    let text = if json { format!("{unchanged}\n") } else { headline(&operation) + &super::table(&shards(node).await?) };
    terminal::print(&text)?;
    match (operation.state.as_str(), operation.progress.as_str()) {
        (state, _) if state == wanted => Ok(()),
        (state, "") => Err(Error::Asked(format!("operation {id} is {}", printable(state)))),
        (_, why) => Err(Error::Asked(printable(why))),
    }
}

/// An operation, and its JSON as the node has sent it.
async fn fetch(node: &NodeEndpoint, id: u64) -> Result<(Operation, Value), Error> {
    let body = node.ask("GET", STATUS, None, &[]).await?;
    let mut all = [body.json()?["operation"].clone()].into_iter().chain(body.list("earlier")?);
    let found = all.find(|it| it["id"] == id).and_then(|it| Some((serde_json::from_value(it.clone()).ok()?, it)));
    found.ok_or_else(|| Error::Asked(format!("{} does not know operation {id}", node.shown())))
}

async fn shards(node: &NodeEndpoint) -> Result<Shards, Error> {
    Ok(node.ask("GET", "/v1/shards", None, &[]).await?.parse()?)
}

fn print_status(body: &Body, json: bool) -> Result<(), Error> {
    if json {
        return terminal::print(&format!("{}\n", body.text));
    }
    let Growth { balance, spares, operation, .. } = body.parse()?;
    let mut table = TextTable::new(["spare", "region", "zone", "state"]);
    for spare in &spares {
        let state = spare.trouble.as_ref().map_or(spare.state.clone(), |why| format!("{} ({why})", spare.state));
        table.row([spare.address.as_str(), &spare.region, spare.zone.as_deref().unwrap_or("-"), &state].map(printable));
    }
    let spares = if spares.is_empty() { "no spares\n".to_owned() } else { table.text(terminal::bold()) };
    let operation = operation.as_ref().map(described).unwrap_or_default();
    terminal::print(&body.in_cluster(format!("balance={}\n{spares}{operation}", printable(&balance))))
}

fn headline(operation: &Operation) -> String {
    let idle = if operation.steps.is_empty() { "; no slot has to move" } else { "" };
    printable(&format!("operation {} ({}): {}{idle}", operation.id, operation.kind, operation.state)) + "\n"
}

fn described(operation: &Operation) -> String {
    let lines = operation.steps.iter().enumerate().map(|(at, step)| {
        let state = match &operation.progress {
            _ if at < operation.steps_done => " (done)".to_owned(),
            progress if at == operation.steps_done && !progress.is_empty() => format!(" ({progress})"),
            _ => String::new(),
        };
        printable(&format!("  {}. {}{state}", at + 1, step.text)) + "\n"
    });
    std::iter::once(headline(operation)).chain(lines).collect()
}

const STATUS: &str = "/v1/shards/growth";
const OPERATIONS: &str = "/v1/shards/operations";
const POLL: Duration = Duration::from_millis(250);
/// At least half a minute, for a restart of the node.
const FAILURES_MAX: u32 = 120;
