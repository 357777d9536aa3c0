//! `lightcone plan`.

use std::path::PathBuf;

use clap::Args;

use crate::client::options::EndpointOptions;

/// `lightcone plan`.
#[derive(Args, Debug)]
pub struct PlanOptions {
    /// The plan file (see --example). If omitted, --from-cluster plans for the running cluster.
    pub file: Option<PathBuf>,
    /// Print an example plan. With --from-cluster, print the plan of the running cluster.
    #[arg(long, conflicts_with = "file")]
    pub example: bool,
    /// Use measurements from a running cluster, and compare the forecast with them.
    #[arg(long)]
    pub from_cluster: bool,
    /// How long to sample the cluster's write rate, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=600), requires = "from_cluster")]
    pub sample_s: u64,
    /// The node to connect to with --from-cluster.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
}
