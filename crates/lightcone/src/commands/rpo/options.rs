//! `lightcone rpo`.

use clap::Args;

use crate::cli::DoorOptions;

/// `lightcone rpo`.
#[derive(Args, Debug)]
pub struct RpoOptions {
    /// Which node to ask: any.
    #[command(flatten)]
    pub door: DoorOptions,
    /// The region that might be lost; without it, each.
    pub region: Option<String>,
    /// Name the keys, too.
    #[arg(long)]
    pub keys: bool,
}
