//! `lightcone repair`.

use clap::Args;

use crate::client::options::EndpointOptions;

/// `lightcone repair`.
#[derive(Args, Debug)]
pub struct RepairOptions {
    /// The node whose records are replaced.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The region to copy records from. Default: the nearest region that has all of the node's tables.
    #[arg(long, value_name = "REGION", conflicts_with = "show")]
    pub from: Option<String>,
    /// Start the repair and do not wait for it to finish.
    #[arg(long, conflicts_with = "show")]
    pub no_wait: bool,
    /// Show the differences, the progress of a running repair and the result of the last repair. Does not start a
    /// repair.
    #[arg(long)]
    pub show: bool,
}
