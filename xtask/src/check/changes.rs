//! `--changed`: the files in which the checkout differs from a commit that has passed the check.

use std::fmt;

use super::inputs::Inputs;
use super::steps::{self, STEPS};
use crate::failure::Failure;
use crate::process;

pub(super) struct Changes {
    base: String,
    files: Vec<String>,
}

impl Changes {
    /// Compares with the commit at which this branch left `base`. The default is the upstream branch, or else `HEAD`.
    pub fn since(base: Option<&str>) -> Result<Changes, Failure> {
        let git = |words: &[&str]| process::output(process::command("git").args(words));
        let commit = match base {
            Some(base) => git(&["merge-base", "HEAD", base])?,
            None => git(&["merge-base", "HEAD", "@{upstream}"]).or_else(|_| git(&["rev-parse", "HEAD"]))?,
        };
        let base = commit.trim().to_owned();
        // A renamed file is listed under both names.
        let tracked = git(&["diff", "--name-only", "--no-renames", "-z", &base, "--"])?;
        let new = git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
        let files = tracked.split_terminator('\0').chain(new.split_terminator('\0')).map(str::to_owned).collect();
        Ok(Changes { base, files })
    }

    pub fn unaffected_steps(&self, inputs: &Inputs) -> Vec<&'static str> {
        let unaffected = STEPS.iter().filter(|step| !self.files.iter().any(|file| inputs.reads(step, file)));
        unaffected.map(|step| step.name).collect()
    }

    /// The changed crates. `None` if another input of the Rust tests has changed, so that all of them must run.
    pub fn crates(&self, inputs: &Inputs) -> Option<Vec<String>> {
        let tests = steps::named("tests")?;
        let files = self.files.iter().filter(|file| inputs.reads(tests, file));
        let mut names: Vec<String> =
            files.map(|file| Some(inputs.crate_of(file)?.name.clone())).collect::<Option<_>>()?;
        names.sort_unstable();
        names.dedup();
        Some(names)
    }
}

impl fmt::Display for Changes {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "files that differ from commit {:.8}: {}", self.base, self.files.len())
    }
}

#[cfg(test)]
mod tests {
    use super::{Changes, Inputs};

    #[test]
    fn only_changes_inside_crates_narrow_the_rust_tests() {
        let inputs = Inputs::of_workspace().expect("the crates");
        let crates = |files: &str| {
            Changes { base: String::new(), files: files.split(' ').map(str::to_owned).collect() }.crates(&inputs)
        };
        assert_eq!(crates("crates/lc-node/a.rs crates/lc-node/b.rs CHANGELOG.md"), Some(vec!["lc-node".to_owned()]));
        assert_eq!(crates("crates/lc-node/a.rs Cargo.lock"), None);
    }

    #[test]
    fn an_unknown_base_is_an_error() {
        assert!(Changes::since(Some("no-such-branch")).is_err());
    }
}
