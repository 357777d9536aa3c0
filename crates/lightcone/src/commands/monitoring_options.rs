//! `lightcone alarms`, `cost`, `top` and `dashboards`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::stamps::options::duration_ms;
use crate::cli::DoorOptions;

/// `lightcone alarms`.
#[derive(Args, Debug)]
pub struct AlarmsOptions {
    /// Which node to ask.
    #[command(flatten)]
    pub door: DoorOptions,
    /// The action; none: list them.
    #[command(subcommand)]
    pub action: Option<AlarmsAction>,
}

/// Actions on alarms.
#[derive(Subcommand, Debug)]
pub enum AlarmsAction {
    /// List what needs a person, the gravest first.
    List,
    /// Tell nobody of an alarm for some time; it is still listed.
    Silence {
        /// The alarm, as `list` names it.
        id: String,
        /// For how long: 30m, 2h, 7d.
        #[arg(long = "for", value_name = "TIME", default_value = "1h", value_parser = duration_ms)]
        for_ms: u64,
    },
    /// Tell of a silenced alarm again.
    Unsilence {
        /// The alarm.
        id: String,
    },
}

/// `lightcone cost`.
#[derive(Args, Debug)]
pub struct CostOptions {
    /// Which node to ask: what it has sent.
    #[command(flatten)]
    pub door: DoorOptions,
    /// The price of a gigabyte between regions; providers take 0.02 to 0.09 dollars.
    #[arg(long, value_name = "MONEY", default_value_t = 0.05)]
    pub price_per_gb: f64,
}

/// `lightcone top`.
#[derive(Args, Debug)]
pub struct TopOptions {
    /// Which node to ask: it knows the others.
    #[command(flatten)]
    pub door: DoorOptions,
    /// Print one page and end.
    #[arg(long)]
    pub once: bool,
}

/// `lightcone dashboards`.
#[derive(Args, Debug)]
pub struct DashboardsOptions {
    /// Where the two files go; made if it is not there.
    #[arg(long, value_name = "DIR")]
    pub to: PathBuf,
}
