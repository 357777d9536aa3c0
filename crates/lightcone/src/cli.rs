//! The command line.

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::{Arg, Args, CommandFactory, FromArgMatches, Parser, Subcommand};

pub use crate::client::options::{DEFAULT_AT, DoorOptions};
pub use crate::commands::backup::options::{BackupOptions, RestoreOptions, RestoreTablesOptions};
pub use crate::commands::certificate::options::{CertificateAction, CertificateOptions};
pub use crate::commands::cluster::options::{ClusterAction, ClusterOptions, InitOptions};
pub use crate::commands::conflicts::options::{ConflictsAction, ConflictsOptions};
pub use crate::commands::drill::options::{DrillAction, DrillOptions};
pub use crate::commands::home::options::{HomeAction, HomeOptions};
pub use crate::commands::join::options::JoinOptions;
pub use crate::commands::monitoring_options::{
    AlarmsAction, AlarmsOptions, CostOptions, DashboardsOptions, TopOptions,
};
pub use crate::commands::new_node::options::NewNodeOptions;
pub use crate::commands::plan::options::PlanOptions;
pub use crate::commands::region::options::{RegionAction, RegionOptions};
pub use crate::commands::repair::options::RepairOptions;
pub use crate::commands::rpo::options::RpoOptions;
pub use crate::commands::session::options::{SessionAction, SessionOptions};
pub use crate::commands::stamps::options::{StampsAction, StampsOptions};
pub use crate::commands::stranded::options::{StrandedAction, StrandedOptions};
pub use crate::commands::table::options::{DialOptions, TableAction, TableOptions};

/// Lightcone: one database in every region of the world.
#[derive(Parser, Debug)]
#[command(name = "lightcone", version, about)]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// Reads the command line, and ends the program if that is wrong. An environment variable that is set to nothing counts as not set.
    pub fn read() -> Cli {
        let is_empty = |name: &OsStr| std::env::var_os(name).is_some_and(|value| value.is_empty());
        let matches = without_variables(Cli::command(), &is_empty).get_matches();
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

/// The command and its subcommands, with options that no longer look at the environment variables of these names.
fn without_variables(command: clap::Command, named: &dyn Fn(&OsStr) -> bool) -> clap::Command {
    let plain =
        |option: Arg| if option.get_env().is_some_and(named) { option.env(None::<&'static str>) } else { option };
    command.mut_args(plain).mut_subcommands(|inner| without_variables(inner, named))
}

/// The command.
#[derive(Subcommand, Debug)]
pub enum Command {
    /// Begin a cluster on real machines: make its first node.
    Cluster(ClusterOptions),
    /// Run one node.
    Server(ServerOptions),
    /// Run a whole world of regions on this machine, one process each, as far apart as the real ones.
    Dev(DevOptions),
    /// Plan regions and tables before they are there: dials, latency, capacity, failover and cost, with the arithmetic.
    Plan(PlanOptions),
    /// Break and heal the dev world: cut links, slow them, lose packets, kill and start regions or single nodes.
    Fault(FaultOptions),
    /// Show how a node is, and how far the others are behind it.
    Status(StatusOptions),
    /// Watch regions, links and rates in a terminal.
    Top(TopOptions),
    /// List what needs a person, and silence it for a time.
    Alarms(AlarmsOptions),
    /// Show what a node sends to other regions, by table, and what that costs.
    Cost(CostOptions),
    /// Write a dashboard for Grafana and alert rules for Prometheus.
    Dashboards(DashboardsOptions),
    /// Declare tables, change their dials while they are used, and see what each dial promises and costs.
    Table(TableOptions),
    /// Give the decision on a table's writes to another region, or to one in place of a region that is lost.
    Home(HomeOptions),
    /// Show writes that lost against a concurrent one, and put their values back.
    Conflicts(ConflictsOptions),
    /// Show values that a clock ahead of the time has stamped, and write them anew.
    Stamps(StampsOptions),
    /// Replace what differs from another region by what that region has, while everybody goes on writing.
    Repair(RepairOptions),
    /// Show the cluster's regions and nodes, invite new ones, take old ones out.
    Region(RegionOptions),
    /// Try the loss of a region, and measure what then happens.
    Drill(DrillOptions),
    /// Show what would be lost if a region vanished now.
    Rpo(RpoOptions),
    /// Show and settle writes that only a lost region had.
    Stranded(StrandedOptions),
    /// Rotate the key that signs session tokens.
    Session(SessionOptions),
    /// Make this machine a node of a cluster that invited it.
    Join(JoinOptions),
    /// Show and renew the certificates of the node on this machine; replace the authority that signs them.
    Certificate(CertificateOptions),
    /// Take a backup of one region while it goes on: consistent, checked, and in increments.
    Backup(BackupOptions),
    /// Make a node's data directory from a backup, before its first start.
    Restore(RestoreOptions),
    /// Declare a backup's tables in the cluster that was restored from it.
    RestoreTables(RestoreTablesOptions),
    /// Everything about node.toml.
    Config(ConfigOptions),
}

/// `lightcone server`.
#[derive(Args, Debug)]
pub struct ServerOptions {
    /// The node's configuration: see `lightcone config example`.
    #[arg(long, value_name = "FILE")]
    pub config: PathBuf,
    /// Stop in order when standard input, a pipe, ends; for a supervisor that holds its other end.
    #[arg(long)]
    pub exit_with_stdin: bool,
    /// Say that nobody wrote with another copy of the data directory since this one. Needed once, after the directory was moved, or if it lies on
    /// another device and no other region is in reach. A region that has more of this node's writes stops it all the same.
    #[arg(long)]
    pub only_copy: bool,
}

/// `lightcone dev`.
#[derive(Args, Debug)]
pub struct DevOptions {
    /// Regions, at least one; see the error for an unknown one for all names.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = "us-east,eu-west,ap-northeast")]
    pub regions: Vec<String>,
    /// Nodes in each region, each in a zone of its own: a, b and so on. Node number n, counted from 1, has its region's ports + 100 (n - 1), and
    /// `lightcone fault` calls it REGION/n.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=9))]
    pub nodes_per_region: u16,
    /// Where data, certificates and logs lie, kept for the next time; without it in a temporary directory, removed at the end.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Region number k, counted from 0, takes Redis clients on this port + k.
    #[arg(long, value_name = "PORT", default_value_t = 7001)]
    pub resp_base: u16,
    /// Region number k, counted from 0, answers HTTP on this port + k.
    #[arg(long, value_name = "PORT", default_value_t = 8001)]
    pub http_base: u16,
    /// Where `lightcone fault` finds this world.
    #[arg(long, value_name = "PORT", default_value_t = CONTROL_PORT)]
    pub control_port: u16,
    /// Every measured round trip is multiplied by this; 0: no distance.
    #[arg(long, value_name = "FACTOR", default_value_t = 1.0)]
    pub rtt_scale: f64,
    /// Up to this much is added to each way, ms.
    #[arg(long, value_name = "MS", default_value_t = 0.5)]
    pub jitter_ms: f64,
    /// Chance of each packet to be lost, percent.
    #[arg(long, value_name = "PERCENT", default_value_t = 0.0)]
    pub loss_percent: f64,
    /// Rate of each link and direction, megabits per second; unlimited without it.
    #[arg(long, value_name = "MBIT")]
    pub bandwidth_mbit: Option<f64>,
}

/// `lightcone fault`.
#[derive(Args, Debug)]
pub struct FaultOptions {
    /// The dev world's control port.
    #[arg(long, value_name = "PORT", default_value_t = CONTROL_PORT, global = true)]
    pub control_port: u16,
    /// The fault, or its end.
    #[command(subcommand)]
    pub fault: Fault,
}

/// The fault, or its end.
#[derive(Subcommand, Debug)]
pub enum Fault {
    /// Cut two regions from each other, or one from everyone; its own nodes stay together.
    Cut {
        /// One region, or one node of it such as eu-west/2.
        a: String,
        /// The other; without it every other.
        b: Option<String>,
    },
    /// Undo cuts, slowness and loss: everywhere, around one region, or between two. Returns once the regions have what they missed, within 10 s.
    Heal {
        /// One region or node; without it everywhere.
        a: Option<String>,
        /// The other; without it every other.
        b: Option<String>,
        /// Return at once.
        #[arg(long)]
        no_wait: bool,
    },
    /// Make the round trip between two regions this long.
    Slow {
        /// One region or node.
        a: String,
        /// The other.
        b: String,
        /// Round trip, ms.
        #[arg(long, value_name = "MS")]
        rtt_ms: f64,
    },
    /// Lose this share of packets between two regions, each way.
    Loss {
        /// One region or node.
        a: String,
        /// The other.
        b: String,
        /// 0 to 100.
        #[arg(long, value_name = "PERCENT")]
        percent: f64,
    },
    /// Kill a region's processes with SIGKILL, or one of them.
    Kill {
        /// The region, or one node of it such as eu-west/2.
        region: String,
    },
    /// Start what was killed or ended of a region; returns once it is healthy.
    Start {
        /// The region, or one node of it.
        region: String,
    },
    /// Show regions and links as they are now.
    List {
        /// As JSON, for programs.
        #[arg(long)]
        json: bool,
    },
}

/// `lightcone status`.
#[derive(Args, Debug)]
pub struct StatusOptions {
    /// Which node to ask.
    #[command(flatten)]
    pub door: DoorOptions,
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
    /// Print a node.toml with every setting, its meaning and its default.
    Example,
    /// Print the page about every setting, as in docs/reference/configuration.md.
    Page,
    /// Check a file without starting anything.
    Check {
        /// The file.
        file: PathBuf,
    },
}

/// Where `lightcone dev` takes orders unless told otherwise.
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
    fn an_option_does_not_look_at_a_variable_that_is_empty() {
        let command = without_variables(Cli::command(), &|name| name == "LIGHTCONE_AT");
        let status = command.find_subcommand("status").expect("a command");
        let variables: Vec<&str> =
            status.get_arguments().filter_map(Arg::get_env).filter_map(|name| name.to_str()).collect();
        assert_eq!(variables, ["LIGHTCONE_AUTHORITY", "LIGHTCONE_TOKEN_FILE"]);
    }
}
