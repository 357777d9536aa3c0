//! The files on which a step's outcome depends, so that a fix to one suite does not discard the outcomes of the others.
//!
//! Every file is an input of every step, except the files of tests that the step does not run, import or lint.

use super::steps;
use crate::kept;

/// The suites whose support modules other suites import.
const IMPORTED_SUITES: &[&str] =
    &["backup", "bucket", "cluster", "compare", "crash", "machines", "presets", "shards", "sql"];
/// The steps that run Rust code only.
const RUST_STEPS: &[&str] = &["release", "clippy", "test-build", "sim", "model", "docs", "doctests", "tests", "fuzz"];

/// A hash of the step's inputs. `tree` is the output of `git ls-tree -r`: a hash, a tab and a path on each line.
pub(super) fn fingerprint(step: &str, tree: &str) -> String {
    let is_input = |line: &&str| line.split_once('\t').is_none_or(|(_, path)| reads(step, path));
    kept::hashed(tree.lines().filter(is_input).collect::<Vec<_>>())
}

fn reads(step: &str, path: &str) -> bool {
    if path.starts_with("crates/") && path.split('/').nth(2) == Some("tests") {
        return steps::named(step).is_none_or(|step| !step.needs_programs);
    }
    if path.starts_with("tests/console/") {
        return step == "console";
    }
    let Some(python_file) = path.strip_prefix("tests/").filter(|path| path.ends_with(".py")) else { return true };
    if RUST_STEPS.contains(&step) {
        return false;
    }
    let Some((suite, file)) = python_file.split_once('/').filter(|(folder, _)| steps::named(folder).is_some()) else {
        return true;
    };
    step == suite || step == "python" || (IMPORTED_SUITES.contains(&suite) && !file.starts_with("test_"))
}

#[cfg(test)]
mod tests {
    use super::{IMPORTED_SUITES, reads, steps};
    use crate::workspace;

    #[test]
    fn a_step_reads_all_files_except_the_tests_of_other_steps() {
        let readers = |path| ["python", "sim", "zones", "homes"].map(|step| reads(step, path));
        assert_eq!(readers("crates/lc-db/src/lib.rs"), [true; 4]);
        assert_eq!(readers("docs/reference/commands.md"), [true; 4]);
        assert_eq!(readers("tests/harness/node.py"), [true, false, true, true]);
        assert_eq!(readers("tests/crash/run.py"), [true, false, true, true]);
        assert_eq!(readers("tests/zones/run.py"), [true, false, true, false]);
        assert_eq!(readers("tests/shards/test_split.py"), [true, false, false, false]);
        let readers = |path| ["clippy", "tests", "console", "zones"].map(|step| reads(step, path));
        assert_eq!(readers("crates/lc-db/tests/it/main.rs"), [true, true, false, false]);
        assert_eq!(readers("crates/lc-db/src/permissions/tests.rs"), [true; 4]);
        assert_eq!(readers("tests/console/map.mjs"), [false, false, true, false]);
    }

    #[test]
    fn every_suite_that_is_added_to_the_import_path_is_listed() {
        let mut files = workspace::files_under(&["tests"], "py");
        files.push(workspace::root().join("tests/pytest.ini"));
        for file in files {
            let text = std::fs::read_to_string(&file).expect("read");
            for line in text.lines().filter(|line| line.starts_with("sys.path") || line.starts_with("pythonpath")) {
                for suite in line.split(['"', ' ']).filter(|word| steps::named(word).is_some()) {
                    assert!(IMPORTED_SUITES.contains(&suite), "{} imports from {suite}", file.display());
                }
            }
        }
    }
}
