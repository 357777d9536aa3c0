//! Compiled third-party crates, for the next clone on this machine.
//!
//! Only crates of a registry are kept. Cargo judges our own by their path and by times, so it could take those of another checkout for fresh; without a
//! fingerprint, which is what it looks for, it compiles them from the sources that are there.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use super::{Archive, hashed};
use crate::{process, workspace};

/// The dependencies as one profile builds them.
pub struct Dependencies {
    archive: Archive,
    lock: String,
    /// Cargo's folder for the profile.
    folder: PathBuf,
}

impl Dependencies {
    /// `None` if this machine keeps nothing, or cargo compiles somewhere else.
    pub fn of(profile: &str) -> Option<Dependencies> {
        if std::env::var_os("CARGO_BUILD_BUILD_DIR").is_some() {
            return None;
        }
        let read = |file: &str| std::fs::read_to_string(workspace::root().join(file)).ok();
        let (lock, manifest) = (read("Cargo.lock")?, read("Cargo.toml")?);
        let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
        let compiler = process::output(process::command(rustc).arg("-vV")).ok()?;
        // Archives of one family share most crates. Another compiler or profile shares none.
        let profiles = manifest.find("[profile.").map(|start| &manifest[start..]);
        let family = hashed((profile, profiles, compiler, std::env::var_os("RUSTFLAGS")));
        let archive = Archive::named(&format!("dependencies-{family}"), (&lock, &manifest))?;
        Some(Dependencies { archive, lock, folder: workspace::output_of(profile) })
    }

    /// Unpacks them into a checkout that has built nothing with this profile yet. If the dependencies have changed,
    /// the newest archive is used, and cargo compiles only the crates that differ.
    pub fn restore(&self) {
        if !self.folder.join(PACKAGES).exists()
            && !self.archive.unpack(&self.folder)
            && let Some(older) = self.archive.newest_sibling()
        {
            older.unpack(&self.folder);
        }
    }

    /// After a run that has built all there is: what would be missing now, nobody would add later.
    pub fn keep(&self) {
        if self.archive.exists() {
            return;
        }
        let entries = entries(&self.folder, &registered(&self.lock));
        if !entries.is_empty() {
            self.archive.pack(&self.folder, &entries);
        }
    }
}

/// Packages that come from a registry, and from nowhere else.
fn registered(lock: &str) -> HashSet<&str> {
    let (mut theirs, mut ours) = (HashSet::new(), HashSet::new());
    for block in lock.split("[[package]]").skip(1) {
        let Some(name) = quoted(block, "name") else { continue };
        let from_registry = quoted(block, "source").is_some_and(|source| source.starts_with("registry+"));
        if from_registry {
            theirs.insert(name)
        } else {
            ours.insert(name)
        };
    }
    theirs.retain(|name| !ours.contains(name));
    theirs
}

/// The text of `key = "text"` at the beginning of a line.
fn quoted<'a>(block: &'a str, key: &str) -> Option<&'a str> {
    block.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(" = \"")?.strip_suffix('"'))
}

/// The folders of these packages, seen from cargo's folder.
fn entries(folder: &Path, packages: &HashSet<&str>) -> Vec<PathBuf> {
    let found = std::fs::read_dir(folder.join(PACKAGES)).into_iter().flatten().flatten();
    let names = found.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| packages.contains(name.as_str())).map(|name| Path::new(PACKAGES).join(name)).collect()
}

/// Here cargo has a folder for each package, with its fingerprints and all that was compiled of it.
const PACKAGES: &str = "build";

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::path::PathBuf;

    use super::{entries, registered};

    const LOCK: &str = "version = 4\n\n[[package]]\nname = \"serde\"\nversion = \"1.0.0\"\nsource = \"registry+https://github.com/rust-lang/crates.io-index\"\n\n\
        [[package]]\nname = \"lc-core\"\nversion = \"0.1.0\"\ndependencies = [\n \"serde\",\n]\n";

    #[test]
    fn our_own_crates_are_not_among_those_of_a_registry() {
        assert_eq!(registered(LOCK), HashSet::from(["serde"]));
    }

    #[test]
    fn nothing_that_was_made_of_our_own_sources_is_kept() {
        let folder = std::env::temp_dir().join(format!("lightcone-kept-{}", std::process::id()));
        let made = ["build/serde/01/out/libserde-01.rlib", "build/lc-core/02/out/liblc_core-02.rlib", "lightcone"];
        for file in made {
            let path = folder.join(file);
            std::fs::create_dir_all(path.parent().expect("a folder")).expect("create a directory");
            std::fs::write(path, "").expect("write a file");
        }
        let found = entries(&folder, &registered(LOCK));
        std::fs::remove_dir_all(&folder).expect("remove it again");
        assert_eq!(found, [PathBuf::from("build/serde")]);
    }

    /// With another layout, each check would take a finished build for an empty one, and replace it.
    #[test]
    fn cargo_has_the_expected_layout() {
        let program = std::env::current_exe().expect("this test's program");
        assert!(program.ancestors().any(|folder| folder.ends_with(PathBuf::from(super::PACKAGES).join("xtask"))));
    }
}
