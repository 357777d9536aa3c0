//! `sim --failover`: home tables whose primary fails.

use lc_sim::{FailoverBug, FailoverOptions, FailoverReport, FailoverScenario, Violation};

use crate::Options;
use crate::kind::{Kind, Shown};

#[derive(Clone, Copy)]
pub(crate) struct Failovers(pub FailoverOptions);

impl Failovers {
    pub(crate) fn new(options: &Options) -> Failovers {
        let nodes_per_region = options.nodes_per_region.map(usize::from);
        Failovers(FailoverOptions {
            regions: options.regions,
            nodes_per_region,
            slices: options.slices,
            ..FailoverOptions::default()
        })
    }
}

impl Kind for Failovers {
    type Bug = FailoverBug;
    type Report = FailoverReport;

    const OPTION: &'static str = "--failover";
    const ABOUT: &'static str = "the failover scenario";
    const BUGS: &'static [FailoverBug] = &FailoverBug::ALL;

    fn run(self, seed: u64, bug: Option<FailoverBug>, keep_trace: bool) -> FailoverReport {
        let every = |period| seed.is_multiple_of(period) && bug.is_none();
        let options = FailoverOptions { bug, blocks: every(3), narrow_links: every(5), keep_trace, ..self.0 };
        FailoverScenario::run(seed, options)
    }

    fn shown(report: &FailoverReport) -> Shown<'_> {
        let FailoverReport { seed, simulated, trace, trace_hash, violations, refused, .. } = report;
        Shown { seed: *seed, simulated: *simulated, trace, trace_hash: *trace_hash, violations, refused }
    }

    fn found(report: &FailoverReport) -> Option<&Violation> {
        report.falsehood()
    }

    fn add(sum: &mut FailoverReport, report: &FailoverReport) {
        sum.add(report);
    }

    fn counts(sum: &FailoverReport) -> Vec<(&'static str, u64)> {
        vec![
            ("commands", sum.commands),
            ("acknowledged", sum.acknowledged),
            ("held writes", sum.held),
            ("strong reads", sum.strong_reads),
            ("transactions", sum.transactions),
            ("pipelined", sum.pipelined),
            ("popped", sum.popped),
            ("hang-ups", sum.hang_ups),
            ("put back", sum.put_back),
            ("failbacks", sum.failbacks),
            ("disk faults", sum.disk_faults),
            ("blocked nodes", sum.blocks),
            ("outages", sum.outages),
            ("faults", sum.faults),
            ("fences", sum.fences),
            ("take-overs", sum.take_overs),
            ("homes back", sum.reopened),
            ("handovers", sum.handovers),
            ("planned moves", sum.moves),
            ("stranded writes", sum.stranded),
            ("acked, stranded", sum.stranded_acknowledged),
        ]
    }
}
