//! `sim --placement`: worlds of tables that not every region may have.

use lc_sim::{PlacementBug, PlacementOptions, PlacementReport, PlacementScenario};

use crate::Options;
use crate::kind::{Kind, Shown};

#[derive(Clone, Copy)]
pub(crate) struct Placements(PlacementOptions);

impl Placements {
    pub(crate) fn new(options: &Options) -> Placements {
        let nodes_per_region = options.nodes_per_region.map(usize::from);
        Placements(PlacementOptions { nodes_per_region, slices: options.slices, ..PlacementOptions::default() })
    }
}

impl Kind for Placements {
    type Bug = PlacementBug;
    type Report = PlacementReport;

    const OPTION: &'static str = "--placement";
    const ABOUT: &'static str = "placements";
    const BUGS: &'static [PlacementBug] = &PlacementBug::ALL;

    fn run(self, seed: u64, bug: Option<PlacementBug>, keep_trace: bool) -> PlacementReport {
        PlacementScenario::run(seed, PlacementOptions { bug, keep_trace, ..self.0 })
    }

    fn shown(report: &PlacementReport) -> Shown<'_> {
        let PlacementReport { seed, simulated, trace, trace_hash, violations, refused, .. } = report;
        Shown { seed: *seed, simulated: *simulated, trace, trace_hash: *trace_hash, violations, refused }
    }

    fn add(sum: &mut PlacementReport, report: &PlacementReport) {
        sum.simulated += report.simulated;
        sum.commands += report.commands;
        sum.acknowledged += report.acknowledged;
        sum.held += report.held;
        sum.looks += report.looks;
        sum.quorum_reads += report.quorum_reads;
        sum.travels += report.travels;
        sum.changes += report.changes;
        sum.arrivals += report.arrivals;
        sum.faults += report.faults;
        sum.lost += report.lost;
        sum.incomplete += report.incomplete;
        sum.stripped += report.stripped;
        sum.answers += report.answers;
        sum.compared += report.compared;
        sum.rows_removed += report.rows_removed;
        report.refused.iter().for_each(|(code, count)| *sum.refused.entry(code).or_default() += count);
    }

    fn counts(sum: &PlacementReport) -> Vec<(&'static str, u64)> {
        vec![
            ("commands", sum.commands),
            ("acknowledged", sum.acknowledged),
            ("held writes", sum.held),
            ("owed members", sum.looks),
            ("quorum reads", sum.quorum_reads),
            ("sessions moved", sum.travels),
            ("changes", sum.changes),
            ("arrivals", sum.arrivals),
            ("faults", sum.faults),
            ("regions lost", sum.lost),
            ("incomplete writes", sum.incomplete),
            ("entries stripped", sum.stripped),
            ("answers", sum.answers),
            ("digests compared", sum.compared),
            ("rows removed", sum.rows_removed),
        ]
    }
}
