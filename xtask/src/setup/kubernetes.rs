//! Helm, the Kubernetes API server, kubectl and Docker Compose, from conda-forge, under the target directory.

use std::path::PathBuf;

use crate::failure::Failure;
use crate::{process, workspace};

const PACKAGES: [&str; 4] =
    ["kubernetes-helm=4.2.0", "kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "docker-compose"];

/// The directory of the programs; `None` on a machine without micromamba.
pub fn tools() -> Result<Option<PathBuf>, Failure> {
    let root = workspace::target().join("kubernetes");
    if !root.join("bin/helm").exists() {
        if !process::on_path("micromamba") {
            return Ok(None);
        }
        println!("setup: {}", PACKAGES.join(" "));
        let mut command = process::command("micromamba");
        command.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]).arg(&root);
        process::output(command.args(PACKAGES))?;
    }
    Ok(Some(root.join("bin")))
}
