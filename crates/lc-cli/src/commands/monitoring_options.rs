//! `lightcone availability`, `cost` and `top`.

use clap::Args;
use lc_core::duration_ms;

use super::availability::Target;
use crate::client::options::EndpointOptions;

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
