//! `lightcone rpo`.

use clap::Args;

use crate::client::options::EndpointOptions;

/// `lightcone rpo`.
#[derive(Args, Debug)]
pub struct RpoOptions {
    /// The node to connect to. Any node can answer.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The region assumed to fail. Default: each region in turn.
    pub region: Option<String>,
    /// Also list the affected keys.
    #[arg(long)]
    pub keys: bool,
}
