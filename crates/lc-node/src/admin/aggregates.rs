//! Declares aggregate reports, and combines the results of their tables.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use lc_api::reports::{self as api, Group, NewReport, Reports, Source};
use lc_catalogue::{Catalogue, Report, ReportChange, ReportDefinition, ReportResult};
use lc_core::Level;

use super::{Refusal, RefusalKind};
use crate::Node;
use crate::aggregates::sources;

impl Node {
    /// Declares a report. If the future is dropped, it may still be declared.
    pub async fn create_report(&self, name: &str, new: NewReport) -> Result<api::Report, Refusal> {
        if !self.reaches_level(if new.person.is_some() { Level::LIFECYCLE } else { Level::CONSENSUS }).await {
            return Err(Refusal::unavailable(
                "reports can be created once every node runs a release that supports them",
            ));
        }
        let NewReport { tables, group_by, sum, clamp, person, one_record_per_person, min_group, round_to, every_ms } =
            new;
        if let Some(unknown) = tables.iter().find(|table| !self.has_table(table)) {
            return Err(Refusal::new(RefusalKind::NoSuchTable, format!("there is no table {unknown:?}")));
        }
        if person.is_some() == one_record_per_person {
            return Err(Refusal::invalid(NEEDS_PERSON));
        }
        let min_group = min_group.unwrap_or(MIN_GROUP);
        let (round_to, every_ms) = (round_to.unwrap_or(ROUND_TO.min(min_group)), every_ms.unwrap_or(EVERY_MS));
        let tables = tables.into_iter().collect();
        let definition = ReportDefinition { tables, group_by, sum, clamp, person, min_group, round_to, every_ms };
        if self.control_plane.catalogue().reports().get(name).is_some_and(|report| report.definition != definition) {
            let text = format!("report {name:?} already exists with another definition; drop it first");
            return Err(Refusal::new(RefusalKind::Exists, text));
        }
        self.change_reports(ReportChange::Create { name: name.to_owned(), definition }).await?;
        self.aggregate_report(name)
    }

    /// Removes a report, and returns its last state. If the future is dropped, it may still be removed.
    pub async fn drop_report(&self, name: &str) -> Result<api::Report, Refusal> {
        let report = self.aggregate_report(name)?;
        self.change_reports(ReportChange::Drop { name: name.to_owned() }).await.map(|()| report)
    }

    /// Makes a new computation due. If the future is dropped, that may still happen.
    pub async fn refresh_report(&self, name: &str) -> Result<api::Report, Refusal> {
        self.aggregate_report(name)?;
        self.change_reports(ReportChange::Refresh { name: name.to_owned() }).await?;
        self.aggregate_report(name)
    }

    /// Every report, from this node's copy of the catalogue.
    pub fn aggregate_reports(&self) -> Reports {
        let (catalogue, now_ms) = (self.control_plane.catalogue(), self.right_ms());
        Reports { reports: catalogue.reports().iter().map(|(name, it)| shown(&catalogue, name, it, now_ms)).collect() }
    }

    /// One report, from this node's copy of the catalogue.
    pub fn aggregate_report(&self, name: &str) -> Result<api::Report, Refusal> {
        let catalogue = self.control_plane.catalogue();
        let unknown = || Refusal::not_found(format!("there is no report {name:?}"));
        Ok(shown(&catalogue, name, catalogue.reports().get(name).ok_or_else(unknown)?, self.right_ms()))
    }
}

/// Nothing in the records tells whether a group's records all belong to one person.
const NEEDS_PERSON: &str = "a report must know whose records it counts, or else a group could be one person: give either \
    the field that identifies a record's person (--person), or state that nobody has several records \
    (--one-record-per-person)";

fn shown(catalogue: &Catalogue, name: &str, report: &Report, now_ms: u64) -> api::Report {
    let (definition, tables) = (report.definition.clone(), catalogue.tables());
    // A partitioned table is listed only if it has records outside its partitions.
    let has_records = |result: &ReportResult| result.has_withheld || !result.groups.is_empty();
    let listed = sources(&report.definition, &tables).filter(|table| {
        !table.policy.residency.is_partitioned || report.results.get(&table.name).is_some_and(has_records)
    });
    let present = listed.map(|table| {
        let holders = catalogue.regions().filter(|region| table.is_held_in(&region.name));
        Source { regions: holders.map(|region| region.name.clone()).collect(), ..source(report, &table.name, now_ms) }
    });
    let dropped = report.definition.tables.iter().filter(|table| tables.named(table).is_none());
    let sources: Vec<Source> = present.chain(dropped.map(|table| missing(table, "the table was dropped"))).collect();
    api::Report {
        name: name.to_owned(),
        tables: definition.tables.into_iter().collect(),
        group_by: definition.group_by,
        sum: definition.sum,
        clamp: definition.clamp,
        person: definition.person,
        min_group: definition.min_group,
        round_to: definition.round_to,
        every_ms: definition.every_ms,
        complete: sources.iter().all(|source| source.withheld.is_some()),
        groups: combined(report, &sources),
        sources,
    }
}

fn missing(table: &str, why: &str) -> Source {
    Source { table: table.to_owned(), state: "missing".to_owned(), why: why.to_owned(), ..Source::default() }
}

fn source(report: &Report, table: &str, now_ms: u64) -> Source {
    let Some(result) = report.results.get(table) else { return missing(table, "no result yet") };
    let is_overdue = now_ms > report.due_ms(table).saturating_add(GRACE_MS);
    let state = match () {
        () if result.error.is_some() => "failed",
        () if is_overdue || result.requested_ms != report.requested_ms => "outdated",
        () => "current",
    };
    Source {
        table: table.to_owned(),
        regions: Vec::new(),
        state: state.to_owned(),
        why: result.error.clone().unwrap_or_default(),
        computed_ms: Some(result.computed_ms),
        computed_in: Some(result.region.clone()),
        withheld: result.error.is_none().then_some(result.has_withheld),
    }
}

fn combined(report: &Report, sources: &[Source]) -> Vec<Group> {
    let mut groups = BTreeMap::new();
    for source in sources.iter().filter(|source| source.withheld.is_some()) {
        for part in report.results.get(&source.table).into_iter().flat_map(|result| &result.groups) {
            let new = || Group { value: part.value.clone(), sum: Some(0.0), ..Group::default() };
            let group = groups.entry(&part.value).or_insert_with(new);
            group.count += part.count;
            group.sum = group.sum.zip(part.sum).map(|(sum, more)| ((sum + more) * 1e6).round() / 1e6);
            group.counts.insert(source.table.clone(), part.count);
        }
    }
    let mut groups: Vec<Group> = groups.into_values().collect();
    groups.sort_by_key(|group| Reverse(group.count));
    groups
}

const MIN_GROUP: u32 = 20;
const ROUND_TO: u32 = 10;
const EVERY_MS: u64 = 3_600_000;
/// The time that a computation may take before the previous result counts as outdated.
const GRACE_MS: u64 = 60_000;
