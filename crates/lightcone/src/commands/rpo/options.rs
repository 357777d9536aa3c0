//! `lightcone rpo`.

use clap::Args;

use crate::cli::DoorOptions;

/// `lightcone rpo`.
#[derive(Args, Debug)]
pub struct RpoOptions {
    /// The node to connect to. Any node can answer.
    #[command(flatten)]
    pub door: DoorOptions,
    /// The region assumed to fail. Default: each region in turn.
    pub region: Option<String>,
    /// Also list the affected keys.
    #[arg(long)]
    pub keys: bool,
}
