//! A plan out of its document: which names there are, and what they may hold.

use super::{Figures, Plan, Prices, regions, tables};
use crate::Error;
use crate::document::{self, Range, Section};

/// Reads the whole text, without judging its wishes.
pub(super) fn read(text: &str) -> Result<Plan, Error> {
    let top = document::parse(text)?;
    top.only(&[SECTIONS, tables::WISHES].concat())?;
    let figures = figures(top.section("figures")?)?;
    let regions = regions::read(top.section("regions")?, &figures)?;
    let tables = tables::read(top.section("tables")?, &top, &regions)?;
    Ok(Plan { tables, regions, prices: prices(top.section("prices")?)?, figures, cluster: None })
}

fn figures(section: Option<&Section>) -> Result<Figures, Error> {
    let Some(section) = section else { return Ok(Figures::default()) };
    section.only(FIGURES)?;
    let usual = Figures::default();
    let number = |name: &str, range: Range, usual: f64| {
        Ok::<f64, Error>(section.number(name, range)?.map_or(usual, |given| given.value))
    };
    let if_any =
        |name: &str, range: Range| Ok::<Option<f64>, Error>(section.number(name, range)?.map(|given| given.value));
    Ok(Figures {
        growth_percent: number("growth_percent", Range::Between(0.0, 10_000.0), usual.growth_percent)?,
        compression_percent: number("compression_percent", Range::Percent, usual.compression_percent)?,
        machine_requests_per_s: number("machine_requests_per_s", Range::Positive, usual.machine_requests_per_s)?,
        machine_replicated_writes_per_s: number(
            "machine_replicated_writes_per_s",
            Range::Positive,
            usual.machine_replicated_writes_per_s,
        )?,
        cached_percent: number("cached_percent", Range::Percent, usual.cached_percent)?,
        requests_per_user_per_s: number("requests_per_user_per_s", Range::Positive, usual.requests_per_user_per_s)?,
        away_percent: number("away_percent", Range::Percent, usual.away_percent)?,
        cache_misses_percent: number("cache_misses_percent", Range::Percent, usual.cache_misses_percent)?,
        clients_know_regions: section
            .flag("clients_know_regions")?
            .map_or(usual.clients_know_regions, |given| given.value),
        dns_ttl_s: if_any("dns_ttl_s", Range::Between(1.0, 3600.0))?,
        warm_up_s: if_any("warm_up_s", Range::Amount)?,
        line_mbit: if_any("line_mbit", Range::Positive)?,
        request_ms: number("request_ms", Range::Positive, usual.request_ms)?,
        steps: number("steps", Range::Between(1.0, 10_000.0), usual.steps)?,
    })
}

fn prices(section: Option<&Section>) -> Result<Prices, Error> {
    let Some(section) = section else { return Ok(Prices::default()) };
    section.only(PRICES)?;
    let usual = Prices::default();
    let if_any = |name: &str| Ok::<Option<f64>, Error>(section.number(name, Range::Amount)?.map(|given| given.value));
    Ok(Prices {
        wan_per_gb: if_any("wan_per_gb")?.map_or(usual.wan_per_gb, |price| (price, price)),
        machine_per_month: if_any("machine_per_month")?,
        outage_per_hour: if_any("outage_per_hour")?,
        outage_hours_per_year: section
            .number("outage_hours_per_year", Range::Between(0.0, 8760.0))?
            .map_or(usual.outage_hours_per_year, |given| given.value),
    })
}

const SECTIONS: &[&str] = &["regions", "tables", "figures", "prices"];
const FIGURES: &[&str] = &[
    "growth_percent",
    "compression_percent",
    "machine_requests_per_s",
    "machine_replicated_writes_per_s",
    "cached_percent",
    "requests_per_user_per_s",
    "away_percent",
    "cache_misses_percent",
    "clients_know_regions",
    "dns_ttl_s",
    "warm_up_s",
    "line_mbit",
    "request_ms",
    "steps",
];
const PRICES: &[&str] = &["wan_per_gb", "machine_per_month", "outage_per_hour", "outage_hours_per_year"];
