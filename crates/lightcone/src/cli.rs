//! The command line.

pub mod groups;
#[cfg(test)]
mod released_names;
mod suggestions;

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::{Arg, Args, FromArgMatches, Parser, Subcommand};

pub use crate::client::options::EndpointOptions;
pub use crate::commands::archive::ArchiveOptions;
pub use crate::commands::backup::options::{BackupOptions, RestoreOptions, RestoreTablesOptions};
pub use crate::commands::certificate::options::{CertificateAction, CertificateOptions};
pub use crate::commands::cluster::options::{ClusterAction, ClusterOptions, InitOptions};
pub use crate::commands::docs::options::DocsOptions;
pub use crate::commands::edge::options::EdgeOptions;
pub use crate::commands::erase::options::EraseOptions;
pub use crate::commands::gateway::options::GatewayOptions;
pub use crate::commands::join::options::JoinOptions;
pub use crate::commands::keys::KeysOptions;
pub use crate::commands::monitoring_options::{AlarmsAction, AlarmsOptions, DashboardsOptions};
pub use crate::commands::new_node::options::NewNodeOptions;
pub use crate::commands::region::options::{RegionAction, RegionOptions};
pub use crate::commands::shell_help::{CompletionsOptions, ManOptions};

/// Lightcone: a multi-region database for PostgreSQL and Redis clients.
#[derive(Parser, Debug)]
#[command(name = "lightcone", version, long_version = LONG_VERSION, about)]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// Reads the command line, and ends the program if that is wrong. An environment variable that is set to nothing counts as not set.
    pub fn read() -> Cli {
        let is_empty = |name: &OsStr| std::env::var_os(name).is_some_and(|value| value.is_empty());
        let matches = without_variables(groups::command(), &is_empty).try_get_matches().unwrap_or_else(|error| {
            let words: Vec<String> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into()).collect();
            suggestions::improve(error, &groups::command(), &words).exit()
        });
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

/// The command and its subcommands, with options that no longer look at the environment variables of these names.
fn without_variables(command: clap::Command, named: &dyn Fn(&OsStr) -> bool) -> clap::Command {
    let plain =
        |option: Arg| if option.get_env().is_some_and(named) { option.env(None::<&'static str>) } else { option };
    command.mut_args(plain).mut_subcommands(|inner| without_variables(inner, named))
}

/// The command. Each one is listed in [`groups::GROUPS`]. An alias is the name that an earlier release used.
#[derive(Subcommand, Debug)]
pub enum Command {
    /// Run a single server that needs no configuration.
    ///
    /// It serves SQL, the Redis protocol and the console. The first start creates the directory. Options are saved
    /// there, so a later start needs only --data. `lightcone cluster init` makes it the first node of a cluster.
    Start(Box<crate::commands::start::options::StartOptions>),
    /// Create a production cluster and its first node.
    Cluster(ClusterOptions),
    /// Run one node.
    Server(ServerOptions),
    /// Run a proxy that routes HTTP requests between regions.
    Gateway(Box<GatewayOptions>),
    /// Run a three-region cluster on this machine.
    ///
    /// Each node of this dev cluster is a process, and the latency between regions is realistic.
    Dev(DevOptions),
    /// Run a Redis cache in a place that has no replica.
    Edge(EdgeOptions),
    /// Serve collaborative documents to Yjs editors.
    ///
    /// The subcommands create the editors' tickets, and show or delete a document.
    #[command(alias = "docs")]
    Documents(Box<DocsOptions>),
    /// Inject partitions, delays and crashes into the dev cluster.
    Fault(FaultOptions),
    /// List or silence alarms, and test webhooks.
    Alarms(AlarmsOptions),
    /// Generate a Grafana dashboard and Prometheus alert rules.
    Dashboards(DashboardsOptions),
    /// List, invite, drain and remove regions and nodes.
    Region(RegionOptions),
    /// List shards, or split the keys among more of them.
    ///
    /// Each shard has its own nodes in every region.
    Shard(crate::commands::shard::ShardOptions),
    /// Delete a replaced node's records from object storage.
    Bucket(crate::commands::bucket::BucketOptions),
    /// Erase keys permanently from all nodes and from restores.
    ///
    /// Covers every node's records, journal, conflict ledger and stranded writes.
    Erase(EraseOptions),
    /// Add this machine to a cluster with an invitation token.
    Join(JoinOptions),
    /// Show or renew TLS certificates, or rotate their CA.
    ///
    /// Works on the certificates of the local node. CA stands for certificate authority.
    Certificate(CertificateOptions),
    /// Show or rotate the keys that encrypt a node's files.
    #[command(alias = "keys")]
    Encryption(KeysOptions),
    /// Take a full or incremental backup of a running region.
    ///
    /// The backup is consistent and verified.
    Backup(BackupOptions),
    /// List the times that a continuous backup can restore.
    #[command(alias = "archive")]
    RestorePoints(ArchiveOptions),
    /// Restore a node's data from a backup or an archive.
    ///
    /// Run it before the node's first start.
    Restore(RestoreOptions),
    /// Create a backup's tables in a running cluster.
    ///
    /// Creates the tables that the cluster lacks. A restored cluster does not need this.
    RestoreTables(RestoreTablesOptions),
    /// Copy data in from PostgreSQL, Redis, Valkey or an RDB file.
    ///
    /// From a running server, it can follow the writes until the cut-over. It verifies all rows or keys.
    Import(Box<lc_migration::ImportOptions>),
    /// Copy all keys out to Redis, Valkey or an RDB file.
    Export(Box<lc_migration::ExportOptions>),
    /// Check node.toml, or print an example of it.
    Config(ConfigOptions),
    /// Print a shell's completion script.
    Completions(CompletionsOptions),
    /// Print the man page, or write all man pages to a directory.
    Man(ManOptions),
    /// The commands that only speak HTTP.
    #[command(flatten)]
    Client(lc_cli::Command),
}

/// `lightcone server`.
#[derive(Args, Debug)]
pub struct ServerOptions {
    /// The node's configuration file. See `lightcone config example`.
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Shut down gracefully when standard input is closed. For supervisors that hold the other end of the pipe.
    #[arg(long)]
    pub exit_with_stdin: bool,
    /// Confirm that no other copy of the data directory has accepted writes since this copy did. Needed once after the
    /// directory was moved, or if it is on a different device and no other region is reachable. The node still refuses
    /// writes if another region has more of this node's writes.
    #[arg(long)]
    pub only_copy: bool,
    /// After `region reinitialize-node`: go on without the writes to restricted tables that only the lost data directory
    /// had. Restore the node's newest backup first.
    #[arg(long)]
    pub give_up_lost_writes: bool,
}

/// `lightcone dev`.
#[derive(Args, Debug)]
pub struct DevOptions {
    /// Comma-separated regions, at least one. An unknown name gives an error that lists the valid names.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = "us-east,eu-west,ap-northeast")]
    pub regions: Vec<String>,
    /// Nodes per region, each in its own zone (a, b and so on). Node n, counted from 1, uses its region's ports + 100
    /// (n - 1). `lightcone fault` calls that node REGION/n.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub nodes_per_region: u16,
    /// Shards, each with its own nodes in every region. Each further shard's ports follow those of the last node before
    /// it, 100 higher. Cluster clients use a node's Redis port + 25. `lightcone fault` calls the nodes of shard 1 REGION/s1.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub shards: u16,
    /// Spares per region, for `lightcone shard add`. Their ports and their names REGION/n follow those of the region's
    /// nodes.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=8), conflicts_with = "remote")]
    pub spares: u16,
    /// Directory for data, certificates and logs, kept between runs. Default: a temporary directory that is removed on
    /// exit.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// First Redis port. Region k, counted from 0, listens on this port + k.
    #[arg(long, value_name = "PORT", default_value_t = 7001)]
    pub resp_base: u16,
    /// First HTTP port. Region k, counted from 0, listens on this port + k.
    #[arg(long, value_name = "PORT", default_value_t = 8001)]
    pub http_base: u16,
    /// First PostgreSQL port, or `off`. Region k, counted from 0, listens on this port + k. Default: --http-base + 1000,
    /// or no SQL if one of those ports is taken.
    #[arg(long, value_name = "PORT", env = "LIGHTCONE_DEV_SQL_BASE")]
    pub sql_base: Option<String>,
    /// The dev cluster's control port, which `lightcone fault` connects to.
    #[arg(long, value_name = "PORT", default_value_t = CONTROL_PORT)]
    pub control_port: u16,
    /// The dials of the table `default` and of new key tables in a new cluster: consistent, as in one Redis, or
    /// active-active, with which every region executes writes, so that locks and queues do not work.
    #[arg(long, value_name = "KIND", env = "LIGHTCONE_DEV_KEYS", default_value_t)]
    pub keys: lc_policy::Keys,
    /// Multiplier for the measured round-trip times between regions. 0 disables the emulated latency.
    #[arg(long, value_name = "FACTOR", default_value_t = 1.0)]
    pub rtt_scale: f64,
    /// Maximum random delay added in each direction, in milliseconds.
    #[arg(long, value_name = "MS", default_value_t = 0.5)]
    pub jitter_ms: f64,
    /// Probability that a packet is dropped, in percent.
    #[arg(long, value_name = "PERCENT", default_value_t = 0.0)]
    pub loss_percent: f64,
    /// Bandwidth of each link in each direction, in megabits per second. Default: unlimited.
    #[arg(long, value_name = "MBIT")]
    pub bandwidth_mbit: Option<f64>,
    /// Share of the machine's memory that the regions' nodes divide among them, in percent.
    #[arg(long, value_name = "PERCENT", default_value_t = 50.0)]
    pub memory_percent: f64,
    /// Turn on continuous backup of all nodes to this directory, which is created if it does not exist.
    #[arg(long, value_name = "DIR")]
    pub archive: Option<PathBuf>,
    /// Encrypt the files of all nodes, with a key file for each region in the data directory.
    #[arg(long)]
    pub encrypt: bool,
    /// Add remote regions, on the ports after those of the last region. The Moon has a link with a delay of 1.28 s
    /// times --rtt-scale. Mars exchanges bundles.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = ["moon", "mars"])]
    pub remote: Vec<String>,
    /// How many times faster than light the bundles travel. The real delay to Mars is about 750 s.
    #[arg(long, value_name = "FACTOR", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub mars_speedup: u32,
    /// Records in object storage.
    #[command(flatten)]
    pub bucket: Box<crate::dev::BucketOptions>,
    /// Name servers, gateways and an edge.
    #[command(flatten)]
    pub routing: Box<crate::dev::RoutingOptions>,
}

/// `lightcone fault`.
#[derive(Args, Debug)]
pub struct FaultOptions {
    /// The dev cluster's control port.
    #[arg(long, value_name = "PORT", default_value_t = CONTROL_PORT, global = true)]
    pub control_port: u16,
    /// The fault to inject or clear.
    #[command(subcommand)]
    pub fault: Fault,
}

/// The fault to inject or clear.
#[derive(Subcommand, Debug)]
pub enum Fault {
    /// Partition two regions from each other, or isolate one region.
    ///
    /// Nodes within a region stay connected.
    Cut {
        /// A region, or a single node such as eu-west/2.
        a: String,
        /// The other region or node. Default: all others.
        b: Option<String>,
    },
    /// Clear partitions, added latency and packet loss.
    ///
    /// Clears them everywhere, around one region, or between two regions. Waits up to 10 s for the regions to catch up.
    Heal {
        /// A region or node. Default: the whole cluster.
        a: Option<String>,
        /// The other region or node. Default: all others.
        b: Option<String>,
        /// Do not wait for the regions to catch up.
        #[arg(long)]
        no_wait: bool,
    },
    /// Set the round-trip time between two regions.
    Slow {
        /// A region or node.
        a: String,
        /// The other region or node.
        b: String,
        /// Round-trip time, in milliseconds.
        #[arg(long, value_name = "MS")]
        rtt_ms: f64,
    },
    /// Drop a percentage of the packets between two regions, in both directions.
    Loss {
        /// A region or node.
        a: String,
        /// The other region or node.
        b: String,
        /// Percentage of packets to drop, from 0 to 100.
        #[arg(long, value_name = "PERCENT")]
        percent: f64,
    },
    /// Kill all nodes and the gateway of a region, or a single node, with SIGKILL.
    Kill {
        /// A region, or a single node such as eu-west/2.
        region: String,
    },
    /// Start a region's stopped nodes and wait until they are healthy.
    Start {
        /// A region, or a single node such as eu-west/2.
        region: String,
    },
    /// Show the current state of regions and links.
    List {
        /// Print the output as JSON.
        #[arg(long)]
        json: bool,
    },
}

/// `lightcone config`.
#[derive(Args, Debug)]
pub struct ConfigOptions {
    /// The action.
    #[command(subcommand)]
    pub action: ConfigAction,
}

/// Actions on configuration.
#[derive(Subcommand, Debug)]
pub enum ConfigAction {
    /// Print a node.toml with every setting, its description and its default.
    Example,
    /// Print the reference of all settings as Markdown.
    #[command(alias = "page")]
    Reference,
    /// Check a configuration file without starting a node.
    ///
    /// Rejects a configuration that the server would reject on this machine.
    Check {
        /// The configuration file.
        file: PathBuf,
        /// Print the output as JSON.
        #[arg(long)]
        json: bool,
    },
}

/// What `--version` prints after the name. The version stays the second word of a single line, and `-V` omits the commit.
const LONG_VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("LIGHTCONE_COMMIT"), ")");
/// The default control port of `lightcone dev`.
const CONTROL_PORT: u16 = 8000;

#[cfg(test)]
mod tests {
    use clap::{Arg, CommandFactory};

    use super::{Cli, without_variables};

    #[test]
    fn the_command_line_holds_together() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_long_version_only_appends_the_commit() {
        let (short, long) = (Cli::command().render_version(), Cli::command().render_long_version());
        assert_eq!(short, concat!("lightcone ", env!("CARGO_PKG_VERSION"), "\n"));
        assert_eq!(long, format!("{} ({})\n", short.trim_end(), env!("LIGHTCONE_COMMIT")));
    }

    #[test]
    fn an_option_does_not_look_at_a_variable_that_is_empty() {
        let command = without_variables(Cli::command(), &|name| name == "LIGHTCONE_AT");
        let status = command.find_subcommand("status").expect("a command");
        let variables: Vec<&str> =
            status.get_arguments().filter_map(Arg::get_env).filter_map(|name| name.to_str()).collect();
        assert_eq!(variables, ["LIGHTCONE_AUTHORITY", "LIGHTCONE_TOKEN_FILE"]);
    }
}
