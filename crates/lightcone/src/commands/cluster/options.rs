//! `lightcone cluster`.

use clap::{Args, Subcommand};

use crate::cli::NewNodeOptions;
use crate::server::config::is_label;

/// `lightcone cluster`.
#[derive(Args, Debug)]
pub struct ClusterOptions {
    /// The action.
    #[command(subcommand)]
    pub action: ClusterAction,
}

/// Actions on a whole cluster.
#[derive(Subcommand, Debug)]
pub enum ClusterAction {
    /// Initialize the first node of a new cluster, and the CA that signs all nodes' certificates. Does not start the
    /// node.
    ///
    /// --data can also be the directory of a stopped `lightcone start`, which keeps its data, region, ports and password.
    Init(InitOptions),
}

/// `lightcone cluster init`.
#[derive(Args, Debug)]
pub struct InitOptions {
    /// The node's region: 1 to 40 characters from a-z, 0-9 and '-'.
    #[arg(long, value_name = "NAME", value_parser = label)]
    pub region: String,
    /// The cluster's permanent name, in the same format as a region name. Default: a generated name that is likely to
    /// be unique.
    #[arg(long, value_name = "NAME", value_parser = label)]
    pub cluster: Option<String>,
    /// Create the first node of a further shard, such as for a restore. The directory has the cluster's authority.pem and
    /// authority.key. Add a section `[shard]` to the new node.toml before the node starts.
    #[arg(long, value_name = "DIR", requires = "cluster")]
    pub shard_of: Option<std::path::PathBuf>,
    /// The new node.
    #[command(flatten)]
    pub node: NewNodeOptions,
    /// Print the output as JSON.
    #[arg(long)]
    pub json: bool,
}

/// Parses the name of a region or a cluster.
pub fn label(text: &str) -> Result<String, String> {
    let right = "must be 1 to 40 of a-z, 0-9 and '-', not beginning or ending with '-'";
    if is_label(text) { Ok(text.to_owned()) } else { Err(right.to_owned()) }
}
