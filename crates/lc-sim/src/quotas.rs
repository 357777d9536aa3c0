//! `sim --quotas`: a bounded counter and a rate limit in three regions.

use lc_sim::{QuotaBug, QuotaOptions, QuotaReport, QuotaScenario};

use crate::Options;
use crate::kind::{Kind, Shown};

#[derive(Clone, Copy)]
pub(crate) struct Quotas(QuotaOptions);

impl Quotas {
    pub(crate) fn new(options: &Options) -> Quotas {
        let (nodes_per_region, without_faults) = (options.nodes_per_region.map(usize::from), options.faults == "none");
        Quotas(QuotaOptions { nodes_per_region, without_faults, slices: options.slices, ..QuotaOptions::default() })
    }
}

impl Kind for Quotas {
    type Bug = QuotaBug;
    type Report = QuotaReport;

    const OPTION: &'static str = "--quotas";
    const ABOUT: &'static str = "quotas";
    const BUGS: &'static [QuotaBug] = &QuotaBug::ALL;

    fn run(self, seed: u64, bug: Option<QuotaBug>, keep_trace: bool) -> QuotaReport {
        QuotaScenario::run(seed, QuotaOptions { bug, keep_trace, ..self.0 })
    }

    fn shown(report: &QuotaReport) -> Shown<'_> {
        let QuotaReport { seed, simulated, trace, trace_hash, violations, refused, .. } = report;
        Shown { seed: *seed, simulated: *simulated, trace, trace_hash: *trace_hash, violations, refused }
    }

    fn add(sum: &mut QuotaReport, report: &QuotaReport) {
        sum.simulated += report.simulated;
        sum.reservations += report.reservations;
        sum.sold += report.sold;
        sum.unanswered += report.unanswered;
        sum.allowed += report.allowed;
        sum.limited += report.limited;
        sum.faults += report.faults;
        report.refused.iter().for_each(|(code, count)| *sum.refused.entry(code).or_default() += count);
    }

    fn counts(sum: &QuotaReport) -> Vec<(&'static str, u64)> {
        vec![
            ("reservations", sum.reservations),
            ("units sold", sum.sold),
            ("units unanswered", sum.unanswered),
            ("rate allowed", sum.allowed),
            ("rate refused", sum.limited),
            ("faults", sum.faults),
        ]
    }
}
