//! The check reuses the build of `cargo xtask dev` only while both give each dependency the same features. One more feature
//! of `libc` recompiles nearly everything.

use std::collections::BTreeSet;

use crate::failure::Failure;
use crate::{cargo, process};

/// The feature `bucket` changes these, and only crates that are compiled again for it depend on them.
const MAY_DIFFER: &[&str] = &["chrono", "lc-bucket", "lightcone", "object_store"];

/// Compares the features of the two builds. Returns how many crates were looked at.
pub fn check() -> Result<usize, Vec<String>> {
    let listed = |selection: &[&str], edges| listed(selection, edges).map_err(|failure| vec![failure.to_string()]);
    let first_run = listed(&["--package", "lightcone"], "normal,no-proc-macro")?;
    let findings = findings(&first_run, &listed(&cargo::WORKSPACE, "normal,dev,no-proc-macro")?);
    if findings.is_empty() { Ok(first_run.lines().collect::<BTreeSet<_>>().len()) } else { Err(findings) }
}

/// Lines such as `libc v0.2.191|default,std|`.
fn listed(selection: &[&str], edges: &str) -> Result<String, Failure> {
    let format = ["--prefix", "none", "--format", "{p}|{f}|"];
    process::output(cargo::command().args(["tree", "--edges", edges]).args(format).args(selection))
}

fn findings(first_run: &str, check: &str) -> Vec<String> {
    let (first_run, check) = (features(first_run), features(check));
    let changed = check.difference(&first_run).filter(|(package, _)| first_run.iter().any(|it| it.0 == *package));
    let changed = changed.filter(|(package, _)| !MAY_DIFFER.contains(&package.split(' ').next().unwrap_or_default()));
    let finding = |(package, features): &(&str, &str)| {
        format!("the check builds {package} with more features ({features}); add them in crates/lightcone/Cargo.toml")
    };
    changed.map(finding).collect()
}

fn features(listing: &str) -> BTreeSet<(&str, &str)> {
    listing.lines().filter_map(|line| line.rsplit_once('|')?.0.split_once('|')).collect()
}

#[cfg(test)]
mod tests {
    use super::findings;

    #[test]
    fn only_another_feature_of_a_shared_crate_is_a_finding() {
        let first_run = "libc v1|std|\nchrono v1||\nbytes v1|std| (*)\n";
        assert_eq!(
            findings(first_run, "libc v1|std| (*)\nchrono v1|clock|\nproptest v1|std|\nbytes v1|std|\n"),
            [""; 0]
        );
        assert_eq!(findings(first_run, "libc v1|extra_traits,std|\n").len(), 1);
    }
}
