//! `lightcone stranded`.

use clap::{Args, Subcommand};

use crate::cli::DoorOptions;

/// `lightcone stranded`.
#[derive(Args, Debug)]
pub struct StrandedOptions {
    /// Which node to ask.
    #[command(flatten)]
    pub door: DoorOptions,
    /// The action.
    #[command(subcommand)]
    pub action: StrandedAction,
}

/// Actions on writes that a failover discarded, or that only a removed region has.
#[derive(Subcommand, Debug)]
pub enum StrandedAction {
    /// List acknowledged writes that a failover discarded, oldest first. They have no effect until they are replayed.
    List {
        /// Only of this table.
        #[arg(long)]
        table: Option<String>,
    },
    /// Execute stranded writes again. A write that would replace a later value is skipped, and stays on the list.
    Replay {
        /// The writes, as `list` names them; none: all.
        writes: Vec<String>,
        /// Only of this table.
        #[arg(long)]
        table: Option<String>,
        /// Replace later values, too.
        #[arg(long)]
        over: bool,
    },
    /// Remove stranded writes from the list permanently.
    Drop {
        /// The writes, as `list` names them.
        #[arg(required_unless_present = "all")]
        writes: Vec<String>,
        /// Only of this table.
        #[arg(long)]
        table: Option<String>,
        /// All of them.
        #[arg(long, conflicts_with = "writes")]
        all: bool,
    },
    /// Print as JSON what no other region has, one operation a line, in the order in which it came to the region; then what `list` lists.
    Export,
}
