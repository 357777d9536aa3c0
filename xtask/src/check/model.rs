//! The step `model`: the rules for home tables in every order of events (`crates/lc-model`), and whether the model would notice if they were wrong.

use crate::failure::Failure;
use crate::form::Form;
use crate::tally::{Tally, counted};
use crate::{process, workspace};

/// The program's arguments, one run each. The first look at the rules, also at whether some region decides again; the last leaves out one rule of each kind.
const SHORT: &[&[&str]] = &[
    &["check", "heal=1"],
    &["check", "epochs=3"],
    &[
        "break",
        "OwnFenceIgnored",
        "LeaseWithoutEpoch",
        "PromiseForgotten",
        "FenceForgotten",
        "AnySuccessor",
        "TailKept",
        "AcksOfOtherEpochs",
        "FencesNotCounted",
        "MoveSkipsNoEpoch",
        "MarksNotReplicated",
        "ReadWithoutLease",
        "NoUnfence",
    ],
];

/// The time is a bound for a machine that hangs: a harmless mistake is only known to be so once all worlds were seen.
const LONG: &[&[&str]] = &[
    &["check", "heal=1"],
    &["check", "epochs=3", "unfences=1", "seconds=1200"],
    &["check", "epochs=3", "reads=1", "seconds=1200"],
    &["break", "all", "seconds=1200"],
];

/// Builds the model and runs it; each search counts.
pub(super) fn check(form: Form) -> Result<Tally, Failure> {
    process::build_programs()?;
    let runs = if form == Form::Short { SHORT } else { LONG };
    runs.iter().try_fold(Tally::default(), |sum, arguments| {
        let tally = counted(process::command(workspace::program("lc-model")).args(*arguments))?;
        Ok(sum.and(&tally))
    })
}
