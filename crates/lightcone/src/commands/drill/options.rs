//! `lightcone drill`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::DoorOptions;
use crate::commands::stamps::options::duration_ms;

/// `lightcone drill`.
#[derive(Args, Debug)]
pub struct DrillOptions {
    /// Which node leads the drill: one of another region.
    #[command(flatten)]
    pub door: DoorOptions,
    /// The action.
    #[command(subcommand)]
    pub action: DrillAction,
}

/// Losses that can be tried.
#[derive(Subcommand, Debug)]
pub enum DrillAction {
    /// Let a region act as if it were lost: it answers no clients, gives the others all that it has, and is then silent. Other regions take over its tables;
    /// afterwards it gets them back. Ctrl-C calls it back at once.
    RegionLoss {
        /// The region.
        region: String,
        /// How long it is away: from 5s to 30m.
        #[arg(long = "for", value_name = "TIME", default_value = "60s", value_parser = duration_ms)]
        for_ms: u64,
        /// Only check whether the others could take over, and show what a real loss would take along now.
        #[arg(long)]
        dry_run: bool,
        /// Go on though writes of some tables stop for the time: those with failover=manual, and those with ack=all.
        #[arg(long)]
        accept_stop: bool,
        /// Write the report to NAME.json and, as a page to read, to NAME.md.
        #[arg(long, value_name = "NAME")]
        report: Option<PathBuf>,
    },
}
