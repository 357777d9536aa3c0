//! Finds the commit that is being built, for `lightcone --version`. Only this crate is rebuilt when the commit changes.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=LIGHTCONE_COMMIT");
    let manifest = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it");
    let root = Path::new(&manifest).ancestors().nth(2).expect("the crate is in crates/");
    let given = std::env::var("LIGHTCONE_COMMIT").ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(|| from_git(root)).or_else(|| from_cargo_checkout(root));
    println!("cargo::rustc-env=LIGHTCONE_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
}

fn from_git(root: &Path) -> Option<String> {
    // Sources that were unpacked inside another repository must not report that repository's commit.
    if !root.join(".git").exists() {
        return None;
    }
    let commit = git(root, &["rev-parse", "--short=8", "HEAD"])?;
    // The reflog also changes when the branch has no file of its own, because its reference is packed.
    let branch = git(root, &["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        let path = root.join(git(root, &["rev-parse", "--git-path", name])?);
        // A missing file would make cargo run this script in every build.
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    Some(commit)
}

/// `cargo install --git` needs no git program. It marks its checkout, and names the folder after the commit.
fn from_cargo_checkout(root: &Path) -> Option<String> {
    root.join(".cargo-ok").exists().then(|| root.file_name()?.to_str().map(str::to_owned))?
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").current_dir(root).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
