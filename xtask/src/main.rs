//! The project's tasks: `cargo xtask dev` starts a dev cluster, `cargo xtask check` does everything CI does.
//!
//! In:    the workspace, and what is already installed on the machine.
//! Out:   a running world, a verdict with a table, or a page of numbers.
//! Never: edits a source file (`bench --write` edits one marked block of docs/reference/benchmarks.md, `console` writes built files, and both say so).
//! Proof: CI runs `cargo xtask check`; the rules that judge code have tests beside them.
//! Start: `COMMANDS` below and `suites::SUITES`, then `check::steps::STEPS`.

// Tasks measure and wait in real time; the seams of lc-env are for the database.
#![allow(clippy::disallowed_methods)]

mod bench;
mod cargo;
mod check;
mod clients;
mod console;
mod crates;
mod dev;
mod failure;
mod features;
mod form;
mod fuzz;
mod graph;
mod house;
mod job;
mod kept;
mod manual;
mod optimize;
mod package;
mod process;
mod programs;
mod runnable_docs;
mod setup;
mod sim;
mod suites;
mod tally;
mod test;
mod workspace;
mod world;

use std::process::ExitCode;

use failure::Failure;

/// A task: its name, what it is for, and the function that does it with the remaining arguments.
type Task = (&'static str, &'static str, fn(&[String]) -> Result<(), Failure>);

const COMMANDS: &[Task] = &[
    (
        "dev",
        "build and start a three-region dev cluster on this machine; --release optimises it, and other arguments go to \
         `lightcone dev`",
        dev::run,
    ),
    (
        "check",
        "run the checks that every change must pass; `check STEP…` runs selected steps, --list lists them; \
         --changed runs those that a change affects; --long runs all tests, in parts with --minutes N and --resume; \
         --soak searches for new faults",
        check::run,
    ),
    ("test", "run one crate's Rust tests: `test CRATE [FILTER…]`", test::run),
    ("sim", "run the simulator (arguments go to lc-sim, e.g. --seeds 100)", sim::run),
    (
        "fuzz",
        "run fuzz targets for a minute each: `fuzz [--seconds N] [TARGET…]`; --seeds regenerates the seed inputs",
        fuzz::run,
    ),
    (
        "clients",
        "run redis-py's own tests, Node clients, redis-cli and redis-benchmark; `clients NAME…` selects clients",
        clients::run,
    ),
    (
        "console",
        "rebuild the embedded web console from console/; --pictures also updates the screenshots in docs/images",
        console::run,
    ),
    ("optimize", "build target/optimized/lightcone with profile-guided optimisation", optimize::run),
    (
        "package",
        "build the tarball, Debian package, container image, Helm chart and Compose file in target/packages; \
         --binary FILE packages a built program, --only KIND,… some kinds, --out DIR elsewhere",
        package::run,
    ),
    ("manual", "build the manual and the contributors' book as searchable sites under target/manual", manual::run),
    ("docs", "run the marked command blocks of README.md and docs/", runnable_docs::run),
    (
        "bench",
        "benchmark against Redis; --short for a quick run, --only throughput, instructions or sql (TPC-H and TPC-C against PostgreSQL), \
         --binary FILE measures a built program, \
         --write updates docs/reference/benchmarks.md",
        bench::run,
    ),
    ("setup", "install the tools that the other tasks need", setup::run),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((name, rest)) = arguments.split_first() else {
        print_usage();
        return ExitCode::FAILURE;
    };
    let task = COMMANDS.iter().find(|(known, _, _)| known == name).map(|(_, _, task)| task(rest));
    let Some(done) = task.or_else(|| suites::named(name).map(|suite| suite.run(rest))) else {
        print_usage();
        return if name == "help" || name == "--help" { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("xtask {name}: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn print_usage() {
    eprintln!("cargo xtask COMMAND\n");
    let suites = suites::SUITES.iter().map(|suite| (suite.name, suite.usage));
    for (name, purpose) in COMMANDS.iter().map(|(name, purpose, _)| (*name, *purpose)).chain(suites) {
        eprintln!("  {name:<13}{purpose}");
    }
}
