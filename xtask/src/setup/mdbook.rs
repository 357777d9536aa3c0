//! mdBook, in one version, under the target directory.

use std::path::{Path, PathBuf};

use crate::failure::Failure;
use crate::{kept, process, workspace};

const VERSION: &str = "0.5.2";

/// The program, installed first if this checkout lacks it.
pub fn binary() -> Result<PathBuf, Failure> {
    let root = workspace::target().join(format!("mdbook-{VERSION}"));
    let binary = root.join("bin/mdbook");
    if !binary.exists() {
        kept::or_made("mdbook", VERSION, &root, || install(&root))?;
    }
    Ok(binary)
}

/// conda-forge's build takes seconds to install. Without micromamba, cargo builds the program in a few minutes.
fn install(root: &Path) -> Result<(), Failure> {
    println!("setup: mdbook {VERSION}");
    if process::on_path("micromamba") {
        let mut command = process::command("micromamba");
        command.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]).arg(root);
        return process::output(command.arg(format!("mdbook={VERSION}"))).map(drop);
    }
    let mut command = process::cargo();
    command.args(["install", "--locked", "--debug", "--quiet", "--no-default-features", "--features", "search"]);
    process::output(command.arg("--root").arg(root).arg(format!("mdbook@{VERSION}"))).map(drop)
}
