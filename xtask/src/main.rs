//! The project's chores: `cargo xtask dev` starts a world, `cargo xtask check` does everything CI does.
//!
//! In:    the workspace, and what is already installed on the machine.
//! Out:   a running world, a verdict with a table, or a page of numbers.
//! Never: edits a source file (`bench --write` edits one marked block of docs/reference/benchmarks.md, `console` writes built files, and both say so).
//! Proof: CI runs `cargo xtask check`; the rules that judge code have tests beside them.
//! Start: `COMMANDS` below and `stories::STORIES`, then `check::steps::STEPS`.

// Chores measure and wait in real time; the seams of lc-env are for the database.
#![allow(clippy::disallowed_methods)]

mod bench;
mod check;
mod clients;
mod console;
mod dev;
mod failure;
mod form;
mod fuzz;
mod graph;
mod house;
mod kept;
mod manual;
mod process;
mod runnable_docs;
mod setup;
mod sim;
mod stories;
mod tally;
mod workspace;
mod world;

use std::process::ExitCode;

use failure::Failure;

/// A chore: its name, what it is for, and the function that does it with the remaining arguments.
type Chore = (&'static str, &'static str, fn(&[String]) -> Result<(), Failure>);

const COMMANDS: &[Chore] = &[
    ("dev", "build, then start a three-region world on this machine (arguments go to `lightcone dev`)", dev::run),
    (
        "check",
        "what every change has to pass; --long does all there is, `check STEP…` some steps, --list names them",
        check::run,
    ),
    ("sim", "the simulator (arguments go to lc-sim, e.g. --seeds 100)", sim::run),
    ("fuzz", "fuzz targets, a minute each: `fuzz [--seconds N] [TARGET…]`; --seeds writes the seeds anew", fuzz::run),
    (
        "clients",
        "redis-py's own tests, Node clients, redis-cli, redis-benchmark; `clients NAME…` for some",
        clients::run,
    ),
    (
        "console",
        "builds the web console that the server contains anew from console/; --pictures: also those in docs/images",
        console::run,
    ),
    ("manual", "builds the manual as a searchable site under target/manual", manual::run),
    ("docs", "runs the marked command blocks of README.md and docs/", runnable_docs::run),
    (
        "bench",
        "the numbers beside Redis; --short for a quick look, --write to put them into docs/reference/benchmarks.md",
        bench::run,
    ),
    ("setup", "only installs what the other chores need", setup::run),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((name, rest)) = arguments.split_first() else {
        print_usage();
        return ExitCode::FAILURE;
    };
    let chore = COMMANDS.iter().find(|(known, _, _)| known == name).map(|(_, _, chore)| chore(rest));
    let Some(done) = chore.or_else(|| stories::named(name).map(|story| story.play(rest))) else {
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
    let stories = stories::STORIES.iter().map(|story| (story.name, story.usage));
    for (name, purpose) in COMMANDS.iter().map(|(name, purpose, _)| (*name, *purpose)).chain(stories) {
        eprintln!("  {name:<9}{purpose}");
    }
}
