//! Applies changes of aggregate reports.

use std::collections::{BTreeMap, BTreeSet};

use super::{Catalogue, Done};
use crate::{Command, Outcome, Refused, Report, ReportChange, ReportDefinition, ReportResult, names};

impl Catalogue {
    /// The aggregate reports, by name.
    pub fn reports(&self) -> &BTreeMap<String, Report> {
        &self.reports
    }

    /// Whether the name of a group, which every node gets, may be a value of one person in this table.
    pub(super) fn may_report_a_person(&self, table: &str) -> bool {
        let mut definitions = self.reports.values().map(|report| &report.definition);
        definitions.any(|it| it.includes(table) && it.group_by.is_some() && it.person.is_none())
    }

    /// Removes the results of these tables, which makes new ones due. The results of dropped tables go too, because
    /// their keys may belong to one of these by now.
    pub(super) fn withdraw_results(&mut self, tables: &BTreeSet<String>) {
        let is_declared = |table: &String| self.tables.get(table).is_some_and(|it| it.policy().is_some());
        for report in self.reports.values_mut() {
            report.results.retain(|table, _| is_declared(table) && !tables.contains(table));
        }
    }

    pub(super) fn change_reports(&mut self, command: &Command, change: &ReportChange) -> Result<Done, Refused> {
        if self.level() < change.level() {
            return Err(Refused::bounds("format level", self.level().0, "reports need every node to be upgraded"));
        }
        let mut after = self.reports.clone();
        match change {
            ReportChange::Create { name, definition } => {
                names::check_place("report name", name)?;
                check(definition)?;
                let new =
                    Report { definition: definition.clone(), requested_ms: command.at_ms, results: BTreeMap::new() };
                if after.entry(name.clone()).or_insert(new).definition != *definition {
                    return Err(Refused::bounds("report name", name, "another report has it; drop that one first"));
                }
            }
            ReportChange::Drop { name } => drop(after.remove(name)),
            ReportChange::Refresh { name } => {
                after.entry(name.clone()).and_modify(|it| it.requested_ms = it.requested_ms.max(command.at_ms));
            }
            ReportChange::Publish { name, table, result } => {
                if let Some(report) = after.get_mut(name).filter(|report| accepts(report, table, result)) {
                    report.results.retain(|table, _| self.history(table).is_some_and(|it| it.policy().is_some()));
                    report.results.insert(table.clone(), result.clone());
                }
            }
        }
        let bytes = serde_json::to_vec(&after).map_or(usize::MAX, |json| json.len());
        if after.len() > REPORTS_MAX || bytes > BYTES_MAX {
            let right = format!("{REPORTS_MAX} reports with {} KiB of results fit; drop a report", BYTES_MAX >> 10);
            return Err(Refused::Full { what: "this report".to_owned(), right });
        }
        let changed = after != self.reports;
        self.change_setup(|catalogue| catalogue.reports = after);
        Ok(Done { changed, outcome: Outcome::Noted })
    }
}

/// Each period has one result. Two results from different moments could reveal a single record by their difference.
fn accepts(report: &Report, table: &str, result: &ReportResult) -> bool {
    let is_due = result.requested_ms == report.requested_ms && result.computed_ms >= report.due_ms(table);
    is_due && report.definition.includes(table)
}

fn check(definition: &ReportDefinition) -> Result<(), Refused> {
    let ReportDefinition { tables, group_by, sum, clamp, person, min_group, round_to, every_ms } = definition;
    if let Some(field) =
        group_by.iter().chain(sum).chain(person).find(|field| !(1..=FIELD_BYTES_MAX).contains(&field.len()))
    {
        let right = format!("it must have 1 to {FIELD_BYTES_MAX}");
        return Err(Refused::bounds("bytes of a field's name", field.len(), right));
    }
    Err(match () {
        () if tables.is_empty() => Refused::bounds("tables", 0, "a report needs a table"),
        () if *min_group < MIN_GROUP_MIN => {
            Refused::bounds("min_group", min_group, format!("groups of fewer than {MIN_GROUP_MIN} are always withheld"))
        }
        () if !(1..=*min_group).contains(round_to) => {
            Refused::bounds("round_to", round_to, "it must be from 1 to min_group, so that no count is rounded to 0")
        }
        () if *every_ms < EVERY_MS_MIN => Refused::bounds("every_ms", every_ms, "the shortest interval is 1 minute"),
        () if clamp.is_some() && sum.is_none() => Refused::bounds("clamp", "set", "the report has no sum"),
        () if person.is_some() && person == group_by => {
            Refused::bounds("person", "the field of group_by", "every group would be one person, and be withheld")
        }
        () if *clamp == Some(0) => Refused::bounds("clamp", 0, "it must be at least 1"),
        () => return Ok(()),
    })
}

const REPORTS_MAX: usize = 32;
const BYTES_MAX: usize = 128 * 1024;
const FIELD_BYTES_MAX: usize = 128;
const MIN_GROUP_MIN: u32 = 5;
const EVERY_MS_MIN: u64 = 60_000;

#[cfg(test)]
mod tests;
