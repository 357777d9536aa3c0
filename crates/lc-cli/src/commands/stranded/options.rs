//! `lightcone stranded`.

use clap::{Args, Subcommand};

use crate::client::options::EndpointOptions;

/// `lightcone stranded`.
#[derive(Args, Debug)]
pub struct StrandedOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: StrandedAction,
}

/// Actions on writes that a failover discarded, or that only a removed region has.
#[derive(Subcommand, Debug)]
pub enum StrandedAction {
    /// List the writes that a failover discarded, oldest first. They have no effect until they are replayed.
    List {
        /// Include only writes to this table.
        #[arg(long)]
        table: Option<String>,
    },
    /// Execute stranded writes again. A write that would replace a later value is skipped, and stays on the list.
    Replay {
        /// The ids of the writes, as shown by `list`. Default: all stranded writes.
        writes: Vec<String>,
        /// Include only writes to this table.
        #[arg(long)]
        table: Option<String>,
        /// Replay writes even if they overwrite later values.
        #[arg(long)]
        over: bool,
    },
    /// Remove stranded writes from the list permanently.
    Drop {
        /// The ids of the writes, as shown by `list`.
        #[arg(required_unless_present = "all")]
        writes: Vec<String>,
        /// Include only writes to this table.
        #[arg(long)]
        table: Option<String>,
        /// Drop all stranded writes.
        #[arg(long, conflicts_with = "writes")]
        all: bool,
    },
    /// Print the operations that no other region has as JSON lines, in the order in which this region received them.
    /// The writes that `list` shows follow.
    Export,
}
