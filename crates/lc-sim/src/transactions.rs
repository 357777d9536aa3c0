//! `sim --transactions`, `--sql` and `--shards`: transactions over consensus tables. `sim --history`: their checker alone.

use std::fmt::Debug;
use std::marker::PhantomData;
use std::path::Path;
use std::process::ExitCode;

use lc_sim::checkers::serializability;
use lc_sim::{FailoverOptions, FailoverReport, FailoverScenario, ShardBug, SqlBug, TransactionBug, Violation};

use crate::failover::Failovers;
use crate::kind::{Kind, Shown};
use crate::{Options, exit};

/// A workload of transactions in the failover scenario, as the type of its seeded bugs.
pub(crate) trait Workload: Copy + Debug + Send + 'static {
    const OPTION: &'static str;
    const ABOUT: &'static str;
    const BUGS: &'static [Self];
    const RUN: fn(u64, FailoverOptions, Option<Self>) -> FailoverReport;

    /// The sums that only this workload has.
    fn counts(_sum: &FailoverReport) -> Vec<(&'static str, u64)> {
        Vec::new()
    }
}

impl Workload for TransactionBug {
    const OPTION: &'static str = "--transactions";
    const ABOUT: &'static str = "the transaction workload";
    const BUGS: &'static [Self] = &Self::ALL;
    const RUN: fn(u64, FailoverOptions, Option<Self>) -> FailoverReport = FailoverScenario::run_transactions;
}

impl Workload for SqlBug {
    const OPTION: &'static str = "--sql";
    const ABOUT: &'static str = "the SQL workloads";
    const BUGS: &'static [Self] = &Self::ALL;
    const RUN: fn(u64, FailoverOptions, Option<Self>) -> FailoverReport = FailoverScenario::run_sql;
}

impl Workload for ShardBug {
    const OPTION: &'static str = "--shards";
    const ABOUT: &'static str = "several shards";
    const BUGS: &'static [Self] = &Self::ALL;
    const RUN: fn(u64, FailoverOptions, Option<Self>) -> FailoverReport = FailoverScenario::run_shards;

    fn counts(sum: &FailoverReport) -> Vec<(&'static str, u64)> {
        vec![
            ("several shards", sum.across_shards),
            ("active writes", sum.acknowledged),
            ("slot moves", sum.slot_moves),
            ("aborted moves", sum.aborted_moves),
        ]
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Transactions<W>(FailoverOptions, PhantomData<W>);

impl<W> Transactions<W> {
    pub(crate) fn new(options: &Options) -> Self {
        Transactions(Failovers::new(options).0, PhantomData)
    }
}

impl<W: Workload> Kind for Transactions<W> {
    type Bug = W;
    type Report = FailoverReport;

    const OPTION: &'static str = W::OPTION;
    const ABOUT: &'static str = W::ABOUT;
    const BUGS: &'static [W] = W::BUGS;

    fn run(self, seed: u64, bug: Option<W>, keep_trace: bool) -> FailoverReport {
        W::RUN(seed, FailoverOptions { keep_trace, ..self.0 }, bug)
    }

    fn shown(report: &FailoverReport) -> Shown<'_> {
        Failovers::shown(report)
    }

    fn found(report: &FailoverReport) -> Option<&Violation> {
        report.falsehood()
    }

    fn add(sum: &mut FailoverReport, report: &FailoverReport) {
        sum.add(report);
    }

    fn counts(sum: &FailoverReport) -> Vec<(&'static str, u64)> {
        let shared = vec![
            ("commands", sum.commands),
            ("transactions", sum.transactions),
            ("several primaries", sum.spanning),
            ("read-only", sum.strong_reads),
            ("transfers", sum.transfers),
            ("audits", sum.audits),
            ("faults", sum.faults),
            ("blocked nodes", sum.blocks),
            ("failovers", sum.take_overs),
            ("failbacks", sum.failbacks),
            ("handovers", sum.handovers),
            ("planned moves", sum.moves),
        ];
        [shared, W::counts(sum)].concat()
    }
}

/// Exits with 0 if the history is strictly serializable, with 1 if it is not, and with 2 if it cannot be read.
pub(crate) fn check_history(path: &Path) -> ExitCode {
    let lines = match std::fs::read_to_string(path) {
        Ok(lines) => lines,
        Err(error) => {
            eprintln!("cannot read {}: {error}", path.display());
            return ExitCode::from(2);
        }
    };
    let violations = serializability::check(&lines);
    violations.iter().for_each(|violation| println!("{}", violation.what));
    println!("{} lines, {} violations", lines.lines().count(), violations.len());
    exit(violations.is_empty())
}
