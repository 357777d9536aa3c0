//! SeaweedFS, the S3 service for tests, from conda-forge.

use std::path::PathBuf;

use crate::failure::Failure;
use crate::{process, workspace};

const VERSION: &str = "4.18";

/// The program `weed`, installed under the target directory unless it is on the path.
pub fn binary() -> Result<PathBuf, Failure> {
    if process::on_path("weed") {
        return Ok(PathBuf::from("weed"));
    }
    let root = workspace::target().join(format!("seaweedfs-{VERSION}"));
    let binary = root.join("bin/weed");
    if binary.exists() {
        return Ok(binary);
    }
    if !process::on_path("micromamba") {
        return Err(Failure::new("the test of S3 needs SeaweedFS: put `weed` or `micromamba` on the path"));
    }
    println!("setup: seaweedfs {VERSION}");
    let mut command = process::command("micromamba");
    command.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]).arg(&root);
    process::output(command.arg(format!("seaweedfs={VERSION}")))?;
    Ok(binary)
}
