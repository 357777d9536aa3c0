//! `lightcone start`.

use std::path::PathBuf;

use clap::Args;

/// `lightcone start`.
#[derive(Args, Debug)]
pub struct StartOptions {
    /// The server's directory. The first start needs one that is empty or does not exist.
    #[arg(long, value_name = "DIR", env = "LIGHTCONE_DATA")]
    pub data: PathBuf,
}
