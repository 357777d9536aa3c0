//! The commands in our documents, run as written. A fenced block marked `sh run` is run line by line:
//!
//! - `cargo xtask dev …` and `lightcone dev …` are started, and are ready before the next line;
//! - `command   # => text` must print `text`, within ten seconds, since regions agree a moment later. In `text`, `…`
//!   stands for any output;
//! - every other line must succeed; what follows a lone `#` is for the reader.
//!
//! A block marked `sh run pasted` is run as a whole, as its reader pastes it, and has no comments, which zsh would take for arguments. If the next
//! block is marked `text`, its lines must be printed, in this order, among others.
//!
//! One document is one world: what its first block starts, its last block may use. A document whose first line starts
//! none gets the one of `cargo xtask dev`.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use crate::failure::{Failure, While};
use crate::job::Job;
use crate::setup::{self, debian};
use crate::tally::Tally;
use crate::{cargo, process, workspace, world};

/// How long a line has to print what it promises.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A line to run, and what it must print, if it promises something.
#[derive(Debug, PartialEq, Eq)]
struct Line {
    number: usize,
    command: String,
    prints: Option<String>,
    /// Whether this is a whole block, which is run only once.
    pasted: bool,
}

/// Runs all documents, or those that are named.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    cargo::build_only_server(workspace::profile(), false)?;
    let tally = run_documents(&documents(arguments)?)?;
    println!("total: {} passed, {} failed", tally.passed, tally.failed);
    if tally.failed == 0 {
        Ok(())
    } else {
        Err(Failure::new("a documented command failed or printed unexpected output"))
    }
}

/// All documents, with the build that a newcomer has. They use the same ports, so they are one job.
pub fn jobs() -> Result<Vec<Job>, Failure> {
    cargo::build_only_server(workspace::profile(), false)?;
    Ok(vec![Job::new("", || run_documents(&documents(&[])?))])
}

fn documents(named: &[String]) -> Result<Vec<PathBuf>, Failure> {
    if !named.is_empty() {
        return Ok(named.iter().map(|name| workspace::root().join(name)).collect());
    }
    Ok([vec![workspace::root().join("README.md")], workspace::files_under(&["docs"], "md")].concat())
}

fn run_documents(documents: &[PathBuf]) -> Result<Tally, Failure> {
    debian::redis()?;
    let programs = search_path()?;
    let mut tally = Tally::default();
    for path in documents {
        let text = std::fs::read_to_string(path).during(format!("read {}", workspace::shown(path)))?;
        let lines = runnable_lines(&text);
        if !lines.is_empty() {
            println!("--- {}", workspace::shown(path));
            tally = tally.and(&run_document(&lines, &programs));
        }
    }
    if tally.passed == 0 { Err(Failure::new("no document has a block marked `sh run`")) } else { Ok(tally) }
}

/// Stops at the first line that does not hold: what comes after it builds on it. At least one line.
fn run_document(lines: &[Line], programs: &OsStr) -> Tally {
    let mut world = None;
    let mut passed = 0;
    let given = Line { number: lines[0].number, command: "cargo xtask dev".to_owned(), prints: None, pasted: false };
    let given = (!starts_a_world(&lines[0].command)).then_some(&given);
    for line in given.into_iter().chain(lines) {
        match run_line(line, programs, &mut world) {
            Ok(()) => passed += 1,
            Err(failure) => {
                println!("line {}: {failure}", line.number);
                return Tally { passed, failed: 1, ..Tally::default() };
            }
        }
    }
    Tally::passed(passed)
}

fn run_line(line: &Line, programs: &OsStr, world: &mut Option<Running>) -> Result<(), Failure> {
    println!("$ {}", line.command);
    if starts_a_world(&line.command) {
        *world = None;
        *world = Some(Running::start(&line.command, programs)?);
        return Ok(());
    }
    let Some(prints) = &line.prints else {
        return process::output(&mut shell(&line.command, programs)).map(drop);
    };
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let printed = process::output(&mut shell(&line.command, programs));
        let holds = |text: &String| if line.pasted { has_in_order(text, prints) } else { matches(text, prints) };
        if printed.as_ref().is_ok_and(holds) {
            return Ok(());
        }
        if line.pasted || Instant::now() > deadline {
            return Err(Failure::new(format!("expected `{prints}` but got {printed:?}")));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Whether all lines of `wanted` are lines of `text`, in the same order.
fn has_in_order(text: &str, wanted: &str) -> bool {
    let mut lines = text.lines();
    wanted.lines().all(|wanted| lines.any(|line| line == wanted))
}

/// Whether `text` is what was promised. A promise with `…` also takes any white space for a space.
fn matches(text: &str, promised: &str) -> bool {
    let Some((first, others)) = promised.split_once('…') else {
        return text.trim() == promised;
    };
    let (middle, last) = others.rsplit_once('…').unwrap_or(("", others));
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let inner = text.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    inner.and_then(|inner| middle.split('…').try_fold(inner, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}

fn starts_a_world(command: &str) -> bool {
    command.starts_with("cargo xtask dev") || command.starts_with("lightcone dev")
}

/// Our programs come first, as the README tells its reader to have them, and `psql` and `pgbench` last.
fn search_path() -> Result<OsString, Failure> {
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let ours = std::iter::once(workspace::output_of(workspace::profile())).chain(std::env::split_paths(&inherited));
    let joined = std::env::join_paths(ours.chain([setup::postgresql()?]));
    Ok(joined.unwrap_or(inherited))
}

fn shell(line: &str, programs: &OsStr) -> Command {
    let mut command = process::command("bash");
    command.env("PATH", programs).args(["-c", line]);
    command
}

/// A world that a document started; it ends with the document.
struct Running(Child);

impl Running {
    fn start(line: &str, programs: &OsStr) -> Result<Self, Failure> {
        let log = workspace::target().join("worlds/docs-log.txt");
        std::fs::create_dir_all(workspace::target().join("worlds")).during("create a directory for the log")?;
        world::start_until_ready(&mut shell(&format!("exec {line}"), programs), &log, Duration::from_secs(900))
            .map(Self)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        world::end(&mut self.0);
    }
}

/// The lines of all blocks whose fence says `sh run`, and each block whose fence says `sh run pasted` as one.
fn runnable_lines(text: &str) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    let (mut block, mut after_pasted) = (None, false);
    for (index, line) in text.lines().enumerate() {
        match (line.trim_start().strip_prefix("```"), block) {
            (Some(fence), None) => {
                let fence = fence.trim();
                block = Some(if fence == "text" && !after_pasted { "" } else { fence });
                after_pasted = fence == "sh run pasted";
                if after_pasted {
                    let command = "set -e".to_owned();
                    lines.push(Line { number: index + 1, command, prints: None, pasted: true });
                }
            }
            (Some(_), Some(_)) => block = None,
            (None, Some("sh run")) => lines.extend(runnable_line(index + 1, line)),
            (None, Some("sh run pasted")) => {
                let whole = lines.last_mut().expect("added at its fence");
                whole.command = format!("{}\n{line}", whole.command);
            }
            (None, Some("text")) => {
                let prints = &mut lines.last_mut().expect("a pasted block").prints;
                *prints = Some(prints.take().map_or_else(|| line.to_owned(), |before| format!("{before}\n{line}")));
            }
            (None, _) => {}
        }
    }
    lines
}

fn runnable_line(number: usize, line: &str) -> Option<Line> {
    let (command, prints) = match line.split_once(" # => ") {
        Some((command, prints)) => (command, Some(prints.trim().to_owned())),
        None => (line.split(" # ").next().unwrap_or(line), None),
    };
    let command = command.trim();
    (!command.is_empty() && !command.starts_with('#')).then(|| Line {
        number,
        command: command.to_owned(),
        prints,
        pasted: false,
    })
}

#[cfg(test)]
mod tests {
    use super::{Line, has_in_order, matches, runnable_lines};

    #[test]
    fn only_marked_blocks_are_run_and_promises_are_read() {
        let text = "```sh\nrm -rf /\n```\n```sh run\n# a word\nredis-cli SET a b   # sets\nredis-cli GET a # => b\n```\n```text\nno promise\n```\n\
                    ```sh run pasted\nls\npwd\n```\nThis prints:\n\n```text\na\nb\n```\n```text\nno promise\n```\n";
        let line = |number, command: &str, prints: Option<&str>, pasted| Line {
            number,
            command: command.to_owned(),
            prints: prints.map(str::to_owned),
            pasted,
        };
        assert_eq!(
            runnable_lines(text),
            [
                line(6, "redis-cli SET a b", None, false),
                line(7, "redis-cli GET a", Some("b"), false),
                line(12, "set -e\nls\npwd", Some("a\nb"), true),
            ]
        );
    }

    #[test]
    fn an_ellipsis_stands_for_any_output() {
        assert!(matches("OK\n", "OK") && !matches("OK then", "OK"));
        assert!(matches("ack\nread\nlocal\nregions", "…read local…") && matches("ERR a b c", "ERR …a…c"));
        assert!(!matches("b a", "…a…b…") && !matches("no ERR", "ERR…") && !matches("ab", "ab…b"));
    }

    #[test]
    fn what_a_pasted_block_prints_may_stand_among_other_lines() {
        assert!(has_in_order("cut\n1\nhealed\n2\n2\n", "1\n2\n2"));
        assert!(!has_in_order("1\n2\n", "1\n2\n2") && !has_in_order("2\n1\n", "1\n2"));
    }
}
