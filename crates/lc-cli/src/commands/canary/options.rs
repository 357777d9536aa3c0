//! `lightcone canary`.

use clap::{Args, Subcommand};
use lc_core::duration_ms;

use crate::client::options::EndpointOptions;

/// `lightcone canary`.
#[derive(Args, Debug)]
pub struct CanaryOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: CanaryAction,
}

/// Actions on canaries.
#[derive(Subcommand, Debug)]
pub enum CanaryAction {
    /// Raise a region's weight in steps, and set it to 0 if the region does worse than the others. Ends the region's
    /// drain. Exits with status 1 after a rollback. The canary continues if this command is interrupted.
    Start {
        /// The region.
        region: String,
        /// The region's weight in each step: the percentage of its clients that it takes.
        #[arg(long, value_name = "WEIGHTS", value_delimiter = ',', default_value = "5,25,100")]
        steps: Vec<u32>,
        /// The shortest duration of a step.
        #[arg(long, value_name = "TIME", default_value = "5m", value_parser = duration_ms)]
        step_time: u64,
        /// A step lasts until the region has had this many requests.
        #[arg(long, value_name = "N", default_value_t = 100)]
        min_requests: u64,
        /// Return as soon as the canary has started.
        #[arg(long)]
        no_wait: bool,
    },
    /// Show the running or last canary of each region.
    Status,
    /// End a running canary, and set the region's weight to 0.
    Abort {
        /// The region.
        region: String,
    },
}
