//! Load and loss: capacity, the way back after the loss of a region, and the price of everything.

use super::Section;
use crate::Forecast;
use crate::figures::{bytes, count, dollars, ms, span};

/// The need of each region while another one is lost.
pub(super) fn capacity(forecast: &Forecast) -> Section {
    let title = "Capacity with any one region down";
    let mut section =
        Section::new(title, ["region", "required requests/s", "has", "missing", "machines", "arithmetic"]);
    for each in &forecast.capacities {
        let known = |number: Option<f64>| number.map_or("-".to_owned(), count);
        section.row([
            each.region.clone(),
            count(each.needed_per_s),
            known(each.capacity_per_s),
            known(each.missing_per_s.filter(|missing| *missing > 0.0)),
            count(each.machines),
            each.arithmetic.clone(),
        ]);
    }
    section
}

/// The phases of each table's way back, and its loss.
pub(super) fn failover(forecast: &Forecast) -> Section {
    let mut section = Section::new("Region failure timeline", ["table", "phase", "duration"]);
    for advice in &forecast.tables {
        let failover = &advice.failover;
        let mut name = failover.table.clone();
        for phase in &failover.phases {
            section.row([std::mem::take(&mut name), phase.name.to_owned(), span(phase.least_s, phase.most_s)]);
        }
        let all = match failover.most_s {
            Some(most_s) => span(failover.least_s, most_s),
            None => "until the region is back".to_owned(),
        };
        section.row([name, "recovery time (RTO)".to_owned(), all]);
        section.row([String::new(), "data loss (RPO)".to_owned(), failover.lost_words.clone()]);
    }
    section
}

/// The same load under each pattern.
pub(super) fn patterns(forecast: &Forecast) -> Section {
    let headings = ["pattern", "WAN", "machines", "price", "read", "write", "lost in a region failure", "WAN formula"];
    let mut section = Section::new("Cost per month, compared with alternatives", headings);
    for pattern in &forecast.patterns {
        section.row([
            pattern.name.to_owned(),
            bytes(pattern.wan_bytes_per_month),
            count(pattern.machines),
            dollars(pattern.dollars_per_month),
            ms(pattern.read_ms),
            ms(pattern.write_ms),
            pattern.lost_with_region.to_owned(),
            pattern.arithmetic.to_owned(),
        ]);
    }
    if let Some(outage) = &forecast.outage {
        let verdict = if outage.pays {
            "additional regions pay for themselves"
        } else {
            "additional regions do NOT pay for themselves"
        };
        section.notes.push(format!("{verdict}: {}", outage.arithmetic));
    }
    section
}

/// The figures behind all of it.
pub(super) fn figures(forecast: &Forecast) -> Section {
    let mut section = Section::new("Assumptions: [figures] and [prices] of the plan", ["setting", "value", "from"]);
    for figure in &forecast.figures {
        section.row([figure.setting.to_owned(), figure.value.clone(), figure.source.to_owned()]);
    }
    section
}
