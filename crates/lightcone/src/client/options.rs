//! Which node an operator's command asks.

use std::path::PathBuf;

use clap::Args;

/// The door of a dev world's first region.
pub const DEFAULT_AT: &str = "http://127.0.0.1:8001";

/// Where a node's HTTP door is, and how to come in.
#[derive(Args, Clone, Debug)]
pub struct DoorOptions {
    /// The node's HTTP door.
    #[arg(long, value_name = "URL", env = "LIGHTCONE_AT", default_value = DEFAULT_AT, global = true)]
    pub at: String,
    /// As JSON, for programs.
    #[arg(long, global = true)]
    pub json: bool,
    /// For https: the certificate, PEM, that signed the node's.
    #[arg(long, value_name = "FILE", env = "LIGHTCONE_AUTHORITY", global = true)]
    pub authority: Option<PathBuf>,
    /// A file whose first line is the node's token.
    #[arg(long, value_name = "FILE", env = "LIGHTCONE_TOKEN_FILE", global = true)]
    pub token_file: Option<PathBuf>,
}
