//! `lightcone cluster`.

use clap::{Args, Subcommand};

use crate::cli::NewNodeOptions;
use crate::server::config::is_label;

/// `lightcone cluster`.
#[derive(Args, Debug)]
pub struct ClusterOptions {
    /// The action.
    #[command(subcommand)]
    pub action: ClusterAction,
}

/// Actions on a whole cluster.
#[derive(Subcommand, Debug)]
pub enum ClusterAction {
    /// Make the first node of a new cluster, with an authority that signs all others in. Starts nothing.
    Init(InitOptions),
}

/// `lightcone cluster init`.
#[derive(Args, Debug)]
pub struct InitOptions {
    /// The node's region: 1 to 40 of a-z, 0-9 and '-'.
    #[arg(long, value_name = "NAME", value_parser = label)]
    pub region: String,
    /// The cluster's name, for good, of the same characters; without it, one that no other cluster is likely to have.
    #[arg(long, value_name = "NAME", value_parser = label)]
    pub cluster: Option<String>,
    /// The node that is to be.
    #[command(flatten)]
    pub node: NewNodeOptions,
    /// As JSON, for programs.
    #[arg(long)]
    pub json: bool,
}

fn label(text: &str) -> Result<String, String> {
    let right = "must be 1 to 40 of a-z, 0-9 and '-', not beginning or ending with '-'";
    if is_label(text) { Ok(text.to_owned()) } else { Err(right.to_owned()) }
}
