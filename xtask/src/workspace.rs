//! Where things are.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// Tells subtasks which profile of Cargo.toml builds the programs.
pub const PROFILE_VARIABLE: &str = "LIGHTCONE_PROFILE";

static PROFILE: OnceLock<String> = OnceLock::new();

/// The root of the workspace.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is a folder of the workspace")
}

/// The build directory, which also holds everything that setup installs for this checkout alone.
pub fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), |dir| root().join(dir))
}

/// How the programs that tasks start are built: with the quick profile, unless the whole run has chosen another.
pub fn profile() -> &'static str {
    PROFILE.get_or_init(|| std::env::var(PROFILE_VARIABLE).unwrap_or_else(|_| crate::cargo::QUICK_PROFILE.to_owned()))
}

/// Chooses it for this process and all that it starts. Only before anything has asked.
pub fn build_as(profile: &str) {
    let chosen = PROFILE.set(profile.to_owned());
    assert!(chosen.is_ok(), "a profile is chosen before anything is built");
}

/// The folder in which cargo builds with this profile.
pub fn output_of(profile: &str) -> PathBuf {
    target().join(if profile == "dev" { "debug" } else { profile })
}

/// The project's own files with this extension in these folders, sorted.
pub fn files_under(folders: &[&str], extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    folders.iter().for_each(|folder| collect(&root().join(folder), extension, &mut found));
    found.sort();
    found
}

fn collect(dir: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    let Ok(entries) = std::fs::read_dir(dir) else { return };
    for path in entries.flatten().map(|entry| entry.path()) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if !path.is_dir() {
            found.extend(path.extension().is_some_and(|other| other == extension).then_some(path));
        } else if name != "target" && name != "node_modules" && !name.starts_with('.') {
            collect(&path, extension, found);
        }
    }
}

/// A path as a person would write it, seen from the root.
pub fn shown(path: &Path) -> String {
    path.strip_prefix(root()).unwrap_or(path).display().to_string()
}
