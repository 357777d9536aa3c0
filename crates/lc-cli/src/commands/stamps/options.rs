//! `lightcone timestamps`.

use clap::{Args, Subcommand};
use lc_core::duration_ms;

use crate::client::options::EndpointOptions;

/// `lightcone timestamps`.
#[derive(Args, Debug)]
pub struct StampsOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// Include only values whose timestamps are more than this far ahead of the node's clock, such as 500ms, 1s, 2m or
    /// 3h.
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration_ms, global = true)]
    pub ahead: u64,
    /// Include only this table.
    #[arg(long, value_name = "NAME", global = true)]
    pub table: Option<String>,
    /// Maximum number of values to list.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub limit: u32,
    /// The action. Default: list the values.
    #[command(subcommand)]
    pub action: Option<StampsAction>,
}

/// Actions on values whose timestamps are in the future.
#[derive(Subcommand, Debug)]
pub enum StampsAction {
    /// Rewrite values with timestamps from the node's clock, so that later writes in other regions win again.
    Rewrite {
        /// The keys to rewrite.
        #[arg(value_name = "KEY", required_unless_present = "all", conflicts_with = "all")]
        keys: Vec<String>,
        /// Rewrite all listed keys.
        #[arg(long)]
        all: bool,
    },
}
