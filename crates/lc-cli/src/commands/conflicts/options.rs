//! `lightcone conflicts`.

use clap::{Args, Subcommand};

use crate::client::options::EndpointOptions;

/// `lightcone conflicts`.
#[derive(Args, Debug)]
pub struct ConflictsOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// Include only this table.
    #[arg(long, value_name = "NAME")]
    pub table: Option<String>,
    /// Keep printing new conflicts until interrupted.
    #[arg(long)]
    pub follow: bool,
    /// Maximum number of conflicts to list. The most recent are shown.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub limit: u32,
    /// The action on a conflict. Default: list conflicts.
    #[command(subcommand)]
    pub action: Option<ConflictsAction>,
}

/// Actions on a single conflict.
#[derive(Subcommand, Debug)]
pub enum ConflictsAction {
    /// Show a conflict with both values in full.
    Show {
        /// The conflict's id, as shown by `lightcone conflicts`.
        id: String,
    },
    /// Restore the losing value by writing it again with the current timestamp.
    Restore {
        /// The conflict's id, as shown by `lightcone conflicts`.
        id: String,
    },
}
