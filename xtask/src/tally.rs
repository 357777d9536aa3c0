//! How many tests passed, read from what test runners print.

use std::process::Command;

use crate::failure::Failure;
use crate::process;

/// Counts of one step. A step that is a single verdict counts as one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Ran and held.
    pub passed: u64,
    /// Ran and did not hold, or could not run.
    pub failed: u64,
    /// Did not run, for a stated reason.
    pub skipped: u64,
    /// The lines that named what failed, so that they can stand at the end of a long run, too.
    pub failures: Vec<String>,
}

impl Tally {
    /// `count` things were looked at and all were well.
    pub fn passed(count: u64) -> Self {
        Self { passed: count, ..Self::default() }
    }

    /// One thing went wrong.
    pub fn failure() -> Self {
        Self { failed: 1, ..Self::default() }
    }

    /// Both together.
    pub fn and(&self, other: &Self) -> Self {
        Self {
            passed: self.passed + other.passed,
            failed: self.failed + other.failed,
            skipped: self.skipped + other.skipped,
            failures: [&self.failures[..], &other.failures[..]].concat(),
        }
    }

    /// Adds up every summary line of nextest, `cargo test` and pytest, and of our own programs, which print
    /// `N passed, N failed, N skipped`.
    pub fn read(lines: &[String]) -> Self {
        let counts = lines.iter().filter(|line| is_summary(line)).map(|line| read_line(line));
        let failures = lines.iter().map(|line| line.trim()).filter(|line| names_a_failure(line)).map(str::to_owned);
        let mut tally = counts.fold(Self::default(), |sum, one| sum.and(&one));
        tally.failures = failures.collect();
        // nextest names a failed test when it fails, and again at its end.
        tally.failures.sort_unstable();
        tally.failures.dedup();
        tally
    }
}

/// Our own programs and pytest print `FAILED …`, nextest `FAIL [ 0.1s] …`, a test that took too long `TIMEOUT [ …`.
fn names_a_failure(line: &str) -> bool {
    ["FAILED ", "FAIL [", "TIMEOUT [", "ERROR tests/"].iter().any(|start| line.starts_with(start))
}

fn is_summary(line: &str) -> bool {
    let ours = line.trim().strip_prefix("total: ").is_some_and(|rest| rest.contains(" passed"));
    // nextest shows what a failed test printed, with the summary of that one test, further in; it counts it itself.
    ours || line.trim().starts_with("Summary [") || line.starts_with("test result: ") || is_of_pytest(line)
}

/// The last line of `pytest -q`: `1 failed, 2 passed in 65.20s (0:01:05)`.
fn is_of_pytest(line: &str) -> bool {
    let Some((counts, time)) = line.split_once(" in ") else { return false };
    let is_count = |part: &str| {
        part.split_once(' ').is_some_and(|(count, word)| count.parse::<u64>().is_ok() && !word.contains(' '))
    };
    let seconds = time.split(' ').next().and_then(|time| time.strip_suffix('s'));
    counts.split(", ").all(is_count) && seconds.is_some_and(|seconds| seconds.parse::<f64>().is_ok())
}

fn read_line(line: &str) -> Tally {
    let words: Vec<&str> = line.split([' ', ',', ';', '.', ':']).filter(|word| !word.is_empty()).collect();
    let mut tally = Tally::default();
    for pair in words.windows(2) {
        let Ok(count) = pair[0].parse::<u64>() else { continue };
        match pair[1] {
            "passed" => tally.passed += count,
            "failed" | "timed" | "exec" | "error" | "errors" => tally.failed += count,
            "skipped" | "ignored" => tally.skipped += count,
            _ => {}
        }
    }
    tally
}

/// The runner's own counts. A run that failed without a failed test did not get as far as counting.
pub fn counted(command: &mut Command) -> Result<Tally, Failure> {
    let (status, lines) = process::run_remembering(command)?;
    let tally = Tally::read(&lines);
    if status.success() || tally.failed > 0 {
        return Ok(tally);
    }
    process::succeeded(status, &process::shown(command)).map(|()| tally)
}

/// For a command that only succeeds or fails.
pub fn verdict(command: &mut Command) -> Result<Tally, Failure> {
    process::run(command).map(|()| Tally::passed(1))
}

#[cfg(test)]
mod tests {
    use super::Tally;

    fn read(line: &str) -> (u64, u64, u64) {
        let tally = Tally::read(&[line.to_owned()]);
        (tally.passed, tally.failed, tally.skipped)
    }

    #[test]
    fn the_summaries_of_all_runners_are_understood() {
        assert_eq!(read("     Summary [   0.021s] 12 tests run: 11 passed (1 slow), 1 failed, 2 skipped"), (11, 1, 2));
        assert_eq!(
            read("     Summary [   0.021s] 3 tests run: 1 passed, 1 timed out, 1 exec failed, 0 skipped"),
            (1, 2, 0)
        );
        assert_eq!(read("test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out"), (3, 0, 1));
        assert_eq!(read("total: 800 passed, 0 failed, 300 skipped"), (800, 0, 300));
        assert_eq!(read("1 failed, 2 passed, 1 skipped, 3 deselected, 1 error in 65.20s (0:01:05)"), (2, 2, 1));
    }

    #[test]
    fn what_failed_is_named_once() {
        let lines = [
            "ok     it starts",
            "FAILED it stops",
            "        FAIL [   0.1s] lc-db get::reads",
            "        FAIL [   0.1s] lc-db get::reads",
        ];
        let tally = Tally::read(&lines.map(str::to_owned));
        assert_eq!(tally.failures, ["FAIL [   0.1s] lc-db get::reads", "FAILED it stops"]);
    }

    #[test]
    fn other_lines_count_nothing() {
        assert_eq!(read("retrying: 3 passed so far"), (0, 0, 0));
        assert_eq!(read("    test result: FAILED. 0 passed; 1 failed; 0 ignored"), (0, 0, 0), "counted by nextest");
    }
}
