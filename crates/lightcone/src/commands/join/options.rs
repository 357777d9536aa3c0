//! `lightcone join`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::NewNodeOptions;

/// `lightcone join`.
#[derive(Args, Debug)]
pub struct JoinOptions {
    /// The HTTP endpoint of a node that admits new nodes, as printed by `lightcone region invite`.
    #[arg(long, value_name = "URL")]
    pub to: String,
    /// The one-time invitation token. To keep it out of the process list, give '@' followed by the path of a file with
    /// the token on its first line.
    #[arg(long, value_name = "TOKEN")]
    pub token: String,
    /// Join as a spare, which stores nothing until `lightcone shard add` or a restore makes it a node of a shard. With
    /// shards, the invitation must come from shard 0.
    #[arg(long)]
    pub spare: bool,
    /// The new node.
    #[command(flatten)]
    pub node: NewNodeOptions,
    /// Print the output as JSON.
    #[arg(long)]
    pub json: bool,
    /// For HTTPS: the CA certificate (PEM) to trust, if the endpoint's certificate was not signed by the cluster's CA.
    #[arg(long, value_name = "FILE")]
    pub authority: Option<PathBuf>,
    /// File with the endpoint's HTTP API token on its first line, if the endpoint requires a token.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
}
