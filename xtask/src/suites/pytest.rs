//! Divides a folder of pytest files into jobs, one for each file.
//!
//! Each file has a process of its own, so the suites' support modules may share names, and a crash takes down one file.

use std::path::Path;
use std::process::Command;

use crate::failure::{Failure, While};
use crate::job::Job;
use crate::{process, workspace};

/// A job for each file of which `pytest` selects a test. The files with the most tests come first.
pub(super) fn jobs(pytest: &Command, folder: &Path, data: &Path) -> Result<Vec<Job>, Failure> {
    // Asking pytest also finds the marks that a conftest.py adds. With a second `-q`, it counts the tests of each file.
    let listing = process::output(copy_of(pytest).args(["--collect-only", "-q"]).arg(folder))?;
    let job = |name: &str| {
        let file = folder.join(name);
        let text = std::fs::read_to_string(&file).during(format!("read {}", workspace::shown(&file)))?;
        let mut command = copy_of(pytest);
        let data = data.join(name.trim_start_matches("test_").trim_end_matches(".py"));
        select(command.args(["-rfE", "--durations=3", "--durations-min=60"]), &file, &data)?;
        Ok(Job { is_alone: text.contains("pytest.mark.alone"), ..Job::of_command(name, command) })
    };
    files_in(&listing).into_iter().map(job).collect()
}

/// Adds the tests to run, and the folder for their data, which pytest replaces.
pub(super) fn select(pytest: &mut Command, tests: &Path, data: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(data).during(format!("create {}", workspace::shown(data)))?;
    pytest.arg("--basetemp").arg(data).arg(tests);
    Ok(())
}

/// The files in lines such as `homes/test_moves.py: 3`, below their suite's folder.
fn files_in(listing: &str) -> Vec<&str> {
    let counts = listing.lines().filter_map(|line| line.rsplit_once(": "));
    let counts = counts.filter_map(|(path, count)| Some((path.rsplit_once('/')?.1, count.parse::<u32>().ok()?)));
    let mut files: Vec<(&str, u32)> = counts.filter(|(name, _)| name.ends_with(".py")).collect();
    files.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    files.into_iter().map(|(name, _)| name).collect()
}

fn copy_of(command: &Command) -> Command {
    let mut copy = process::command(command.get_program());
    copy.args(command.get_args()).envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    copy
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_files_of_a_listing_are_ordered_by_their_tests() {
        let listing = "tests/homes/test_a.py: 1\ntests/homes/test_b.py: 12\n\n  a/b.py:3: DeprecationWarning: 7 days\n";
        assert_eq!(super::files_in(listing), ["test_b.py", "test_a.py"]);
    }
}
