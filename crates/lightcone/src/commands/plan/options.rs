//! `lightcone plan`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::DoorOptions;

/// `lightcone plan`.
#[derive(Args, Debug)]
pub struct PlanOptions {
    /// The plan: see --example. Without it, --from-cluster plans for the running cluster.
    pub file: Option<PathBuf>,
    /// Print a plan to begin with; with --from-cluster, that of the running cluster.
    #[arg(long, conflicts_with = "file")]
    pub example: bool,
    /// Reckon with what a running cluster measures, and set the forecast beside it.
    #[arg(long)]
    pub from_cluster: bool,
    /// How long to count the cluster's writes, seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=600), requires = "from_cluster")]
    pub sample_s: u64,
    /// Which node to ask with --from-cluster.
    #[command(flatten)]
    pub door: DoorOptions,
}
