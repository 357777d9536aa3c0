//! The files on which a step's outcome depends, for `--changed` and `--resume`.
//!
//! A step declares its inputs. A file that no rule here knows, such as `Cargo.lock`, is an input of every step.

use std::collections::{BTreeMap, BTreeSet};

use super::step::Step;
use super::{simulation, steps};
use crate::crates::{self, Crate};
use crate::failure::Failure;
use crate::{kept, workspace};

/// Something that a step reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    Everything,
    /// All files of all crates, with their tests.
    Crates,
    /// A crate and those that it depends on, without their `tests/` folders.
    Sources(&'static str),
    /// The same files, for a step that runs the crate's program.
    Program(&'static str),
    /// A folder or one file.
    Folder(&'static str),
}

impl Input {
    pub const SERVER: Input = Input::Program("lightcone");
}

/// The suites whose support modules other suites import.
const IMPORTED_SUITES: &[&str] = &["bucket", "cluster", "compare", "crash", "machines", "shards", "sql"];
/// These folders are inputs only of the steps that declare them. So are Markdown files outside the crates.
const DECLARED_FOLDERS: &[&str] = &["console", "docs", "examples", "packaging"];

/// Determines which steps read a file.
pub(super) struct Inputs {
    crates: Vec<Crate>,
    /// What each crate needs. It is computed once, because each fingerprint asks for every file.
    needs: BTreeMap<String, BTreeSet<String>>,
}

impl Inputs {
    pub fn of_workspace() -> Result<Inputs, Failure> {
        let crates = crates::all()?;
        let needs = crates.iter().map(|it| (it.name.clone(), crates::needed_by(&crates, &it.name))).collect();
        Ok(Inputs { crates, needs })
    }

    /// A hash of the inputs of one job, or of the whole step if `job` is empty. `tree` is the output of
    /// `git ls-tree -r`: a hash, a tab and a path on each line.
    pub fn fingerprint(&self, step: &Step, job: &str, tree: &str) -> String {
        let unread = other_test_files(step.name, job);
        let reads = |path: &str| !unread.iter().any(|file| file == path) && self.reads(step, path);
        let is_input = |line: &&str| line.split_once('\t').is_none_or(|(_, path)| reads(path));
        kept::hashed(tree.lines().filter(is_input).collect::<Vec<_>>())
    }

    pub fn reads(&self, step: &Step, path: &str) -> bool {
        if step.reads.iter().any(|input| self.contains(*input, path)) {
            return true;
        }
        match path.strip_prefix("tests/") {
            _ if self.crate_of(path).is_some() || path.ends_with(".md") => false,
            Some(file) if is_black_box_test(file) => step.runs_server() && suite_reads(step.name, file),
            _ => !DECLARED_FOLDERS.iter().any(|folder| is_in(path, folder)),
        }
    }

    /// The crate that has this file. The files of xtask belong to none, because they determine what every step does.
    pub fn crate_of(&self, path: &str) -> Option<&Crate> {
        let found =
            self.crates.iter().find(|it| is_in(path, &it.folder) || (it.name == "lc-replay" && is_in(path, "fuzz")));
        found.filter(|_| !is_in(path, "xtask"))
    }

    fn contains(&self, input: Input, path: &str) -> bool {
        match input {
            Input::Everything => true,
            Input::Crates => self.crate_of(path).is_some(),
            Input::Folder(folder) => is_in(path, folder),
            Input::Sources(top) | Input::Program(top) => self.crate_of(path).is_some_and(|owner| {
                !is_in(path, &format!("{}/tests", owner.folder)) && self.needs[top].contains(&owner.name)
            }),
        }
    }
}

fn is_in(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// False for the files below `tests/` that Rust tests include.
fn is_black_box_test(file: &str) -> bool {
    !file.ends_with(".rs") && file != "sql/client_statements.json"
}

/// A suite reads its own folder, the shared files of `tests/`, and the modules and packages that other suites offer.
fn suite_reads(suite: &str, file: &str) -> bool {
    let Some((folder, file)) = file.split_once('/').filter(|(folder, _)| steps::named(folder).is_some()) else {
        return true;
    };
    let is_module = file.ends_with(".py") && !file.starts_with("test_") && !file.starts_with("measure_");
    let is_shared = (folder == "clients" && file.starts_with("node/")) || (folder == "upgrade" && file == "previous");
    suite == folder || is_shared || (IMPORTED_SUITES.contains(&folder) && is_module)
}

/// If the job is a test file: the other test files of its step, except those that some file imports.
fn other_test_files(step: &str, job: &str) -> Vec<String> {
    let Some((own, extension @ ("py" | "rs"))) = job.rsplit_once('.') else { return Vec::new() };
    let folder = if extension == "py" { format!("tests/{step}") } else { simulation::TESTS.to_owned() };
    let files = workspace::files_under(&[&folder], extension);
    let text: String = files.iter().filter_map(|file| std::fs::read_to_string(file).ok()).collect();
    let is_test = |module: &str| if extension == "py" { module.starts_with("test_") } else { module != "main" };
    let is_imported = |module: &str| {
        [format!("from {module} import"), format!("import {module}"), format!("{module}::")]
            .iter()
            .any(|it| text.contains(it))
    };
    let is_other = |module: &str| module != own && is_test(module) && !is_imported(module);
    let others = files.iter().filter(|file| file.file_stem().and_then(|stem| stem.to_str()).is_some_and(is_other));
    others.map(|file| workspace::shown(file)).collect()
}

#[cfg(test)]
mod tests {
    use super::{IMPORTED_SUITES, Inputs, steps};
    use crate::workspace;

    fn readers(path: &str, steps: &str) -> String {
        let inputs = Inputs::of_workspace().expect("the crates");
        let reads = |step: &&str| inputs.reads(steps::named(step).expect("a step"), path);
        steps.split(' ').filter(reads).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_changelog_edit_affects_only_two_lints() {
        let all: Vec<&str> = steps::STEPS.iter().map(|step| step.name).collect();
        assert_eq!(readers("CHANGELOG.md", &all.join(" ")), "house manual");
        assert_eq!(readers("Cargo.lock", &all.join(" ")), all.join(" "));
        assert_eq!(readers("xtask/src/suites.rs", &all.join(" ")), all.join(" "));
    }

    #[test]
    fn a_program_has_the_inputs_of_the_crates_that_it_needs() {
        let readers = |path| readers(path, "python tests sim model zones");
        assert_eq!(readers("crates/lc-db/src/lib.rs"), "tests sim zones");
        assert_eq!(readers("crates/lc-db/tests/it/main.rs"), "tests");
        assert_eq!(readers("crates/lc-http/src/lib.rs"), "tests zones");
        assert_eq!(readers("crates/lc-model/src/main.rs"), "tests model");
        assert_eq!(readers("fuzz/src/lib.rs"), "tests");
    }

    #[test]
    fn a_suite_reads_no_other_suite_s_tests() {
        let readers = |path| readers(path, "python tests sim compare sql zones");
        assert_eq!(readers("tests/harness/node.py"), "python compare sql zones");
        assert_eq!(readers("tests/crash/run.py"), "python compare sql zones");
        assert_eq!(readers("tests/zones/conftest.py"), "python zones");
        assert_eq!(readers("tests/shards/test_split.py"), "python");
        assert_eq!(readers("tests/sql/cases/syntax.sql"), "python tests sql");
        assert_eq!(readers("docs/reference/commands.md"), "tests compare");
    }

    #[test]
    fn a_test_file_reads_another_one_only_if_that_is_imported() {
        let (inputs, step) = (Inputs::of_workspace().expect("the crates"), steps::named("shards").expect("a step"));
        let reads = |job, file| {
            let with_hash = |hash| inputs.fingerprint(step, job, &format!("{hash}\ttests/shards/{file}"));
            with_hash(1) != with_hash(2)
        };
        for file in ["test_bank.py", "test_restore_shards.py", "conftest.py"] {
            assert!(reads("test_bank.py", file), "{file}");
        }
        assert!(!reads("test_bank.py", "test_split.py") && reads("", "test_split.py"));
    }

    #[test]
    fn every_suite_that_names_a_page_an_example_or_a_packaged_file_declares_it() {
        let inputs = Inputs::of_workspace().expect("the crates");
        for step in steps::STEPS.iter().filter(|step| step.runs_server()) {
            let folder = format!("tests/{}", step.name);
            for file in ["py", "mjs"].iter().flat_map(|extension| workspace::files_under(&[&folder], extension)) {
                let text = std::fs::read_to_string(&file).expect("read");
                for (sign, input) in [
                    ("\"docs/", "docs/a.md"),
                    ("/ \"docs\"", "docs/a.md"),
                    ("../docs/", "docs/a.md"),
                    ("] / \"examples", "examples/a"),
                    ("\"packaging", "packaging/a"),
                ] {
                    let is_named = text.lines().any(|line| line.contains(sign) && !line.contains("\"\"\""));
                    assert!(!is_named || inputs.reads(step, input), "{} reads {input}", file.display());
                }
            }
        }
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
