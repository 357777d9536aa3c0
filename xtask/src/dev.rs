//! `cargo xtask dev`: build, then become `lightcone dev`.

use std::io::IsTerminal;
use std::os::unix::process::CommandExt;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use crate::failure::Failure;
use crate::{cargo, process, programs, workspace};

/// Builds the binary and turns this process into it, so that Ctrl-C and the exit status are its own.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    let (release, arguments): (Vec<&String>, Vec<&String>) = arguments.iter().partition(|it| *it == "--release");
    if !release.is_empty() {
        workspace::build_as("release");
    }
    let (binary, is_quick) = (programs::server(), workspace::profile() == cargo::QUICK_PROFILE);
    if !binary.exists() {
        let minutes = if is_quick { "6 to 12" } else { "10 or more" };
        eprintln!(
            "Building Lightcone. The first build takes {minutes} minutes on two cores; later starts take seconds."
        );
    }
    let has_bucket = arguments.iter().any(|it| it.starts_with("--bucket"));
    with_elapsed_time(|| cargo::build_only_server(workspace::profile(), has_bucket))?;
    if is_quick {
        eprintln!("This build compiles quickly and runs slowly. For measurements, use `cargo xtask dev --release`.");
    }
    let error = process::command(&binary).arg("dev").args(arguments).exec();
    Err(Failure::new(format!("start {}: {error}", workspace::shown(&binary))))
}

/// Prints a line each minute, because cargo's progress bar stands still during a large crate, and logs lack the bar.
fn with_elapsed_time<T>(build: impl FnOnce() -> T) -> T {
    let (building, ended) = mpsc::sync_channel::<()>(0);
    let start = Instant::now();
    let erase_bar = if std::io::stderr().is_terminal() { "\r\x1b[K" } else { "" };
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while ended.recv_timeout(Duration::from_secs(60)) == Err(RecvTimeoutError::Timeout) {
                eprintln!("{erase_bar}{:>12} {} min", "Elapsed", start.elapsed().as_secs() / 60);
            }
        });
        let built = build();
        drop(building);
        built
    })
}
