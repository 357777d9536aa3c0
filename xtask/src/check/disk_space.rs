//! Whether the disk has space for what a run builds: one that fills up in the middle fails with a compiler's error.

use std::process::Command;

use crate::{process, workspace};

/// Warns if disk space may run out. Existing build output counts as free space, because it is overwritten.
pub(super) fn warn_if_scarce() {
    let (Some(free), Some(built)) = (free_kib(), built_kib()) else { return };
    if free + built < NEEDED_KIB {
        let gib = |kib: u64| kib as f64 / f64::from(1 << 20);
        println!(
            "warning: a full run builds about {:.0} GiB, but only {:.1} GiB are free and {:.1} GiB already \
             built. Free up disk space if a step fails.",
            gib(NEEDED_KIB),
            gib(free),
            gib(built)
        );
    }
}

fn free_kib() -> Option<u64> {
    let table = process::output(Command::new("df").arg("-kP").arg(workspace::root())).ok()?;
    table.lines().last()?.split_whitespace().nth(3)?.parse().ok()
}

fn built_kib() -> Option<u64> {
    let sum = process::output(Command::new("du").arg("-sk").arg(workspace::target())).ok()?;
    sum.split_whitespace().next()?.parse().ok()
}

/// A run from a clean clone left 3.7 GiB without the caches of incremental builds; the rest is an allowance for those.
const NEEDED_KIB: u64 = 8 << 20;
