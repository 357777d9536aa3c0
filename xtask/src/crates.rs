//! The workspace's crates, as cargo describes them.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::failure::{Failure, While};
use crate::{cargo, process};

pub struct Crate {
    pub name: String,
    /// Seen from the root of the workspace.
    pub folder: String,
    /// The crates that it imports, ours and others, without those of its tests.
    pub imports: Vec<String>,
}

pub fn all() -> Result<Vec<Crate>, Failure> {
    let text = process::output(cargo::command().args(["metadata", "--no-deps", "--offline", "--format-version", "1"]))?;
    let metadata: Value = serde_json::from_str(&text).during("read cargo metadata")?;
    let packages = metadata["packages"].as_array().ok_or_else(|| Failure::new("cargo metadata lists no packages"))?;
    Ok(packages.iter().map(|package| read(package, word(&metadata["workspace_root"]))).collect())
}

/// The names of the crates that building `top` builds, including `top`.
pub fn needed_by(crates: &[Crate], top: &str) -> BTreeSet<String> {
    let mut found = vec![top];
    for index in 0.. {
        let Some(&name) = found.get(index) else { break };
        for import in crates.iter().filter(|it| it.name == name).flat_map(|it| &it.imports) {
            if !found.contains(&import.as_str()) {
                found.push(import);
            }
        }
    }
    found.into_iter().map(str::to_owned).collect()
}

fn read(package: &Value, root: &str) -> Crate {
    let manifest = Path::new(word(&package["manifest_path"]));
    let folder = manifest.strip_prefix(root).unwrap_or(manifest).parent().unwrap_or(manifest);
    let dependencies = package["dependencies"].as_array().into_iter().flatten();
    let imports = dependencies.filter(|each| each["kind"] != "dev").map(|each| word(&each["name"]).to_owned());
    Crate { name: word(&package["name"]).to_owned(), folder: folder.display().to_string(), imports: imports.collect() }
}

fn word(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
