//! `lightcone join`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::NewNodeOptions;

/// `lightcone join`.
#[derive(Args, Debug)]
pub struct JoinOptions {
    /// The HTTP door of a node that admits others, as `lightcone region invite` printed it.
    #[arg(long, value_name = "URL")]
    pub to: String,
    /// The one-time token; or '@' and a file whose first line it is, so that it does not show among processes.
    #[arg(long, value_name = "TOKEN")]
    pub token: String,
    /// The node that is to be.
    #[command(flatten)]
    pub node: NewNodeOptions,
    /// As JSON, for programs.
    #[arg(long)]
    pub json: bool,
    /// For https, if another authority than the cluster's signed the door's certificate: that authority's, PEM.
    #[arg(long, value_name = "FILE")]
    pub authority: Option<PathBuf>,
    /// A file whose first line is the door's own token, if it asks for one.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
}
