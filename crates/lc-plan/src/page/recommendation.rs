//! The first lines: how to declare the tables, why, and whether the wishes are fulfilled.

use super::Section;
use crate::Forecast;

/// Each table with its preset and the reasons, then the commands.
pub(super) fn tables(forecast: &Forecast) -> Section {
    let mut section = Section::new("Recommended", ["table", "preset", "because"]);
    for advice in &forecast.tables {
        let (first, others) = advice.why.split_first().expect("every choice has a reason");
        section.row([advice.table.clone(), advice.preset.to_owned(), first.clone()]);
        others.iter().for_each(|why| section.row([String::new(), String::new(), why.clone()]));
    }
    section.notes = forecast.tables.iter().map(|advice| advice.create.clone()).collect();
    section
}

/// Each wish with its answer.
pub(super) fn wishes(forecast: &Forecast) -> Section {
    let mut section = Section::new("Your requirements", ["table", "requirement", "met", "forecast"]);
    for advice in &forecast.tables {
        for answer in &advice.answers {
            let kept = if answer.is_met { "yes" } else { "NO" };
            section.row([advice.table.clone(), answer.wish.clone(), kept.to_owned(), answer.forecast.clone()]);
        }
    }
    section
}

/// Presets that the regions of the plan cannot support.
pub(super) fn not_yet(forecast: &Forecast) -> Section {
    let mut section =
        Section::new("Not possible in these regions", ["table", "preset", "closest supported", "because"]);
    for advice in &forecast.tables {
        for refused in &advice.not_yet {
            let reason = refused.reason.clone();
            section.row([advice.table.clone(), refused.preset.to_owned(), refused.nearest.to_owned(), reason]);
        }
    }
    section
}
