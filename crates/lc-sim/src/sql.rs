//! `sim --sql`: SQL sessions under the faults of the failover scenario.

use lc_sim::{FailoverOptions, FailoverReport, FailoverScenario, SqlBug, Violation};

use crate::Options;
use crate::failover::Failovers;
use crate::kind::{Kind, Shown};

#[derive(Clone, Copy)]
pub(crate) struct Sql(FailoverOptions);

impl Sql {
    pub(crate) fn new(&Options { regions, nodes_per_region, slices, .. }: &Options) -> Sql {
        let nodes_per_region = nodes_per_region.map(usize::from);
        Sql(FailoverOptions { regions, nodes_per_region, slices, ..FailoverOptions::default() })
    }
}

impl Kind for Sql {
    type Bug = SqlBug;
    type Report = FailoverReport;

    const OPTION: &'static str = "--sql";
    const ABOUT: &'static str = "the SQL workload";
    const BUGS: &'static [SqlBug] = &SqlBug::ALL;

    fn run(self, seed: u64, bug: Option<SqlBug>, keep_trace: bool) -> FailoverReport {
        FailoverScenario::run_sql(seed, FailoverOptions { keep_trace, ..self.0 }, bug)
    }

    fn shown(report: &FailoverReport) -> Shown<'_> {
        Failovers::shown(report)
    }

    fn found(report: &FailoverReport) -> Option<&Violation> {
        report.falsehood()
    }

    fn add(sum: &mut FailoverReport, report: &FailoverReport) {
        Failovers::add(sum, report);
        sum.transfers += report.transfers;
        sum.audits += report.audits;
    }

    fn counts(sum: &FailoverReport) -> Vec<(&'static str, u64)> {
        vec![
            ("commands", sum.commands),
            ("transfers", sum.transfers),
            ("audits", sum.audits),
            ("faults", sum.faults),
            ("failovers", sum.take_overs),
            ("handovers", sum.handovers),
            ("planned moves", sum.moves),
        ]
    }
}
