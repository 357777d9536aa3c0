//! `lightcone alarms` and `dashboards`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use lc_core::duration_ms;

use crate::cli::EndpointOptions;

/// `lightcone alarms`.
#[derive(Args, Debug)]
pub struct AlarmsOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action. Default: list alarms.
    #[command(subcommand)]
    pub action: Option<AlarmsAction>,
}

/// Actions on alarms.
#[derive(Subcommand, Debug)]
pub enum AlarmsAction {
    /// List active alarms, most severe first.
    List,
    /// Suppress an alarm's notifications temporarily. The alarm is still listed.
    Silence {
        /// The alarm's id, as shown by `list`.
        id: String,
        /// How long to silence the alarm, such as 30m, 2h or 7d.
        #[arg(long = "for", value_name = "TIME", default_value = "1h", value_parser = duration_ms)]
        for_ms: u64,
    },
    /// Resume notifications for a silenced alarm.
    Unsilence {
        /// The alarm's id.
        id: String,
    },
    /// Make the node send a test alarm to each of its webhooks. Exits with status 1 if one does not accept it.
    Test {
        /// Send from this process to the webhooks in this configuration file, without a running node.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
}

/// `lightcone dashboards`.
#[derive(Args, Debug)]
pub struct DashboardsOptions {
    /// Output directory for the two files. Created if it does not exist.
    #[arg(long, value_name = "DIR")]
    pub to: PathBuf,
}
