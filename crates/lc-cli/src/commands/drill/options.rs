//! `lightcone drill`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use lc_core::duration_ms;

use crate::client::options::EndpointOptions;

/// `lightcone drill`.
#[derive(Args, Debug)]
pub struct DrillOptions {
    /// The node that coordinates the drill. It must be in another region.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: DrillAction,
}

/// Failures that a drill can simulate.
#[derive(Subcommand, Debug)]
pub enum DrillAction {
    /// Simulate a region failure. The region stops serving clients, replicates all its writes and then goes silent. Its
    /// tables fail over to other regions and return after the drill. Ctrl-C ends the drill immediately.
    RegionLoss {
        /// The region.
        region: String,
        /// Duration of the outage, from 5s to 30m.
        #[arg(long = "for", value_name = "TIME", default_value = "60s", value_parser = duration_ms)]
        for_ms: u64,
        /// Only check whether failover is possible, and show the writes that a real failure would lose now.
        #[arg(long)]
        dry_run: bool,
        /// Run the drill even though tables with failover=manual or ack=all cannot accept writes during it.
        #[arg(long)]
        accept_stop: bool,
        /// Save the report as NAME.json and, in readable form, as NAME.md.
        #[arg(long, value_name = "NAME")]
        report: Option<PathBuf>,
    },
}
