//! Which node an operator's command asks.

use std::path::PathBuf;

use clap::Args;

/// The HTTP endpoint of a dev cluster's first region.
pub const DEFAULT_AT: &str = "http://127.0.0.1:8001";

/// The address and credentials of a node's HTTP API.
#[derive(Args, Clone, Debug)]
pub struct EndpointOptions {
    /// URL of the node's HTTP API.
    #[arg(long, value_name = "URL", env = "LIGHTCONE_AT", default_value = DEFAULT_AT, global = true)]
    pub at: String,
    /// Print the output as JSON.
    #[arg(long, global = true)]
    pub json: bool,
    /// In a cluster with shards, the shard that the command is about. Any node relays the request, except a change feed.
    #[arg(long, value_name = "N", global = true)]
    pub shard: Option<u16>,
    /// For HTTPS: the CA certificate (PEM) that signed the node's certificate.
    #[arg(long, value_name = "FILE", env = "LIGHTCONE_AUTHORITY", global = true)]
    pub authority: Option<PathBuf>,
    /// File with the node's HTTP API token, or a user's NAME:PASSWORD, on its first line.
    #[arg(long, value_name = "FILE", env = "LIGHTCONE_TOKEN_FILE", global = true)]
    pub token_file: Option<PathBuf>,
}
