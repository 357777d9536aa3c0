//! `lightcone alarms`, `availability`, `cost`, `top` and `dashboards`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use lc_core::duration_ms;

use super::availability::Target;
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

/// `lightcone availability`.
#[derive(Args, Debug)]
pub struct AvailabilityOptions {
    /// The node to connect to. It collects the counts of its peers.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The share of commands that must succeed.
    #[arg(long, value_name = "PERCENT", default_value = "99.99", value_parser = Target::parse)]
    pub target: Target,
    /// How far back commands are counted, from 1m to 31d.
    #[arg(long = "window", value_name = "TIME", default_value = "30d", value_parser = window_ms)]
    pub window_ms: u64,
    /// Compare only this table with the target.
    #[arg(long, value_name = "NAME")]
    pub table: Option<String>,
}

fn window_ms(text: &str) -> Result<u64, String> {
    let ms = duration_ms(text).ok().filter(|ms| (60_000..=lc_watch::WINDOW_MS_MAX).contains(ms));
    ms.ok_or_else(|| "must be from 1m to 31d, such as 15m, 24h or 30d".to_owned())
}

/// `lightcone cost`.
#[derive(Args, Debug)]
pub struct CostOptions {
    /// The node whose outbound traffic is shown.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// Price per gigabyte of traffic between regions. Cloud providers charge 0.02 to 0.09 dollars.
    #[arg(long, value_name = "MONEY", default_value_t = 0.05)]
    pub price_per_gb: f64,
}

/// `lightcone top`.
#[derive(Args, Debug)]
pub struct TopOptions {
    /// The node to connect to. It also reports on its peers.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// Print one screen and exit.
    #[arg(long)]
    pub once: bool,
}

/// `lightcone dashboards`.
#[derive(Args, Debug)]
pub struct DashboardsOptions {
    /// Output directory for the two files. Created if it does not exist.
    #[arg(long, value_name = "DIR")]
    pub to: PathBuf,
}
