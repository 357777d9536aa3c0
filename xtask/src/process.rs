//! Running other programs: quietly, loudly, or loudly while remembering what they said.

use std::cell::Cell;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use crate::failure::{Failure, While};
use crate::setup::debian;
use crate::workspace;

/// A command that starts in the workspace root.
pub fn command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(workspace::root()).env(workspace::PROFILE_VARIABLE, workspace::profile());
    command
}

/// The cargo that runs us, so that a toolchain override stays in force.
pub fn cargo() -> Command {
    command(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// `cargo VERB` for the profile by which the programs are built, so that nothing is built for another one as well.
pub fn cargo_to(verb: &str) -> Command {
    let mut command = cargo();
    command.args([verb, "--profile", workspace::profile()]).args(profile_overrides());
    command
}

/// Options for every build of a check that is not incremental. As one codegen unit, a large crate takes about 30 % less
/// processor time, but a change then recompiles all of it.
pub fn profile_overrides() -> Vec<String> {
    let applies = workspace::profile() == "ci" && std::env::var_os("CARGO_INCREMENTAL").is_some_and(|it| it == "0");
    let option = |name: &&str| format!("--config=profile.ci.package.{name}.codegen-units=1");
    if applies { LARGE_CRATES.iter().map(option).collect() } else { Vec::new() }
}

/// The largest crates that the profile `ci` optimises.
const LARGE_CRATES: &[&str] =
    &["lc-crdt", "lc-db", "lc-member", "lc-net", "lc-policy", "lc-raft", "lc-repl", "lc-route", "lc-sim", "lc-store"];

/// Builds `lightcone`, so that [`workspace::program`] is there and new.
pub fn build_server() -> Result<(), Failure> {
    build(&["lightcone"])
}

/// Builds `lightcone` with the feature `bucket`, as the packages have it, and returns a copy that later builds leave
/// alone. The feature changes shared dependencies, so this compiles most crates again.
pub fn build_server_with_buckets() -> Result<std::path::PathBuf, Failure> {
    debian::cxx()?;
    run(cargo_to("build").args(["--bins", "--package", "lightcone", "--features", "bucket"]))?;
    let folder = workspace::programs().join("with-buckets");
    let copy = folder.join("lightcone");
    let copied = std::fs::create_dir_all(folder).and_then(|()| std::fs::copy(workspace::program("lightcone"), &copy));
    copied.during("copy the program").map(|_| copy)
}

/// Builds `lightcone`, the simulator, the model and the load generator.
pub fn build_programs() -> Result<(), Failure> {
    build(&["lightcone", "lc-sim", "lc-model", "lc-bench"])
}

/// Builds an example that a test program runs, as [`workspace::program`] `examples/NAME`. For the whole workspace, as its tests are built: it uses what
/// only tests use, too.
pub fn build_example(name: &str) -> Result<(), Failure> {
    run(cargo_to("build").args(["--workspace", "--example", name]))
}

/// Builds the programs of these packages.
pub fn build(packages: &[&str]) -> Result<(), Failure> {
    debian::cxx()?;
    let packages = packages.iter().flat_map(|package| ["--package", package]);
    run(cargo_to("build").arg("--bins").args(packages))
}

/// Runs it on our terminal; anything but success is a failure.
pub fn run(command: &mut Command) -> Result<(), Failure> {
    let shown = shown(command);
    let status = command.status().during(format!("start `{shown}`"))?;
    succeeded(status, &shown)
}

/// Runs it silently and returns what it printed; its error output is part of the failure.
pub fn output(command: &mut Command) -> Result<String, Failure> {
    let shown = shown(command);
    let output = command.stdin(Stdio::null()).output().during(format!("start `{shown}`"))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let complaint = String::from_utf8_lossy(&output.stderr);
    succeeded(output.status, &shown).map_err(|failure| Failure::new(format!("{failure}\n{text}{complaint}")))?;
    Ok(text)
}

thread_local! {
    static LABEL: Cell<&'static str> = const { Cell::new("") };
}

/// From now on, every line that [`run_remembering`] shows from this thread begins with the label, because other threads print at the same time.
pub fn label_lines(label: &'static str) {
    LABEL.set(label);
}

/// Runs it on our terminal and returns every line as well, both streams in the order they were written, with the status.
pub fn run_remembering(command: &mut Command) -> Result<(ExitStatus, Vec<String>), Failure> {
    let shown = shown(command);
    let (reader, writer) = std::io::pipe().during("open a pipe")?;
    command.stdout(writer.try_clone().during("copy a pipe")?).stderr(writer);
    let mut child = command.spawn().during(format!("start `{shown}`"))?;
    // The command still holds the writing end, and reading would never meet its end.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut lines = Vec::new();
    for line in BufReader::new(reader).split(b'\n') {
        let line = String::from_utf8_lossy(&line.during("read its output")?).into_owned();
        // A closed terminal is no reason to stop the check.
        let _ = match LABEL.get() {
            "" => writeln!(std::io::stdout(), "{line}"),
            label => writeln!(std::io::stdout(), "{label:<10}| {line}"),
        };
        lines.push(line);
    }
    let status = child.wait().during(format!("wait for `{shown}`"))?;
    Ok((status, lines))
}

/// Whether a program of this name can be found.
pub fn on_path(program: &str) -> bool {
    std::env::var_os("PATH").is_some_and(|path| std::env::split_paths(&path).any(|dir| is_file(&dir.join(program))))
}

/// The command as one would type it.
pub fn shown(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    words.map(|word| workspace::shown(Path::new(word))).collect::<Vec<_>>().join(" ")
}

/// Turns a status into our kind of result.
pub fn succeeded(status: ExitStatus, shown: &str) -> Result<(), Failure> {
    if status.success() { Ok(()) } else { Err(Failure::new(format!("`{shown}` exited with {status}"))) }
}

fn is_file(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| metadata.is_file())
}
