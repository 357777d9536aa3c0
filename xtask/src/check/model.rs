//! The step `model`: the rules for failover, locks, leases and SQL in every order of events (`crates/lc-model`), and
//! whether the models would notice if the rules were wrong.

use crate::failure::Failure;
use crate::form::Form;
use crate::tally::{Tally, counted};
use crate::{process, programs};

/// The program's arguments, one run each. `check` tests the rules, and `break` leaves rules out.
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
    &["--model=copies", "check", "absences=0"],
    &["--model=copies", "check", "failovers=0"],
    &["--model=copies", "check", "ack=majority"],
    &["--model=copies", "break", "all"],
    &["--model=locks", "check", "requests=XY,YX"],
    &["--model=locks", "check", "requests=XY,x,y", "timeouts=1", "duplicates=1"],
    &["--model=locks", "check", "requests=XY,y", "failovers=2"],
    &["--model=locks", "check", "requests=XY,Y", "moves=1"],
    &["--model=locks", "break", "all"],
    &["--model=read-leases", "check"],
    &["--model=read-leases", "check", "failovers=0", "moves=1"],
    &["--model=read-leases", "break", "all"],
    &["--model=slot-moves", "check", "writes=1"],
    &["--model=slot-moves", "break", "all"],
    &["--model=shard-transactions", "check", "attempts=2"],
    &["--model=shard-transactions", "break", "all"],
    &["--model=split", "check", "writes=1"],
    &["--model=split", "break", "all"],
    &["--model=sql", "check", "part=commit", "faults=4"],
    &["--model=sql", "check", "part=hot-rows"],
    &["--model=sql", "check", "part=validation", "requests=A,B,ab,ab"],
    &["--model=sql", "check", "part=validation", "requests=Ab,aB,B,ab", "global=true"],
    &["--model=sql", "check", "part=parents"],
    &["--model=sql", "check", "part=deadlocks", "faults=4"],
    &["--model=sql", "check", "part=backdating"],
    &["--model=sql", "check", "part=overlays"],
    &["--model=sql", "break", "all"],
];

/// The long form adds these.
const LONG: &[&[&str]] = &[
    &["--model=locks", "check", "requests=XY,yx", "failovers=0", "attempts=2", "timeouts=1", "duplicates=1"],
    &["--model=locks", "check", "requests=XY,YX", "wait_die=1"],
    &["--model=sql", "check", "part=commit", "faults=12"],
    &["--model=sql", "check", "part=hot-rows", "faults=4"],
    &["--model=sql", "check", "part=backdating", "transactions=4"],
];

/// The time is a bound for a machine that hangs: a harmless mistake is only known to be so once all worlds were seen.
const SOAK: &[&[&str]] = &[
    &["check", "epochs=3", "unfences=1", "seconds=1200"],
    &["check", "epochs=3", "reads=1", "seconds=1200"],
    &["break", "all", "seconds=1200"],
    &["--model=copies", "check", "seconds=1200"],
    &["--model=locks", "check", "requests=Xy,Yx", "timeouts=1", "duplicates=1", "seconds=1200"],
    &["--model=locks", "check", "requests=XY,YX", "failovers=2", "seconds=1200"],
    &["--model=locks", "check", "requests=XY,Y", "moves=1", "timeouts=1", "seconds=1200"],
    &["--model=locks", "check", "requests=XY,X,Y,xy", "failovers=0", "seconds=1200"],
    &["--model=read-leases", "check", "restarts=1", "slow=1", "seconds=1200"],
    &["--model=read-leases", "check", "moves=1", "seconds=1200"],
    &["--model=read-leases", "check", "alters=1", "seconds=1200"],
    &["--model=slot-moves", "check", "losses=2", "seconds=1200"],
    &["--model=shard-transactions", "check", "attempts=4", "locks=4", "seconds=1200"],
    &["--model=shard-transactions", "check", "attempts=2", "restores=1", "seconds=1200"],
    &["--model=split", "check", "seconds=1200"],
    &["--model=split", "check", "writes=1", "attempts=2", "seconds=1200"],
    &["--model=sql", "check", "part=validation", "requests=aB,Ab,A,B,ab", "seconds=1200"],
    &["--model=sql", "check", "part=validation", "requests=Ab,A,B,ab,ab", "global=true", "seconds=1200"],
];

/// Runs the model; each search counts.
pub(super) fn check(form: Form) -> Result<Tally, Failure> {
    let runs = match form {
        Form::Short => SHORT,
        Form::Long => &[SHORT, LONG].concat(),
        Form::Soak => SOAK,
    };
    runs.iter().try_fold(Tally::default(), |sum, arguments| {
        let tally = counted(process::command(programs::tool("lc-model")).args(*arguments))?;
        Ok(sum.and(&tally))
    })
}
