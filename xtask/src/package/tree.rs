//! A directory whose files become a package.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::failure::{Failure, While};
use crate::process;

/// A directory that is being filled. Paths are relative to it.
pub(super) struct Tree(PathBuf);

impl Tree {
    pub fn new(root: PathBuf) -> Result<Tree, Failure> {
        let tree = Tree(root);
        tree.directory("")?;
        Ok(tree)
    }

    pub fn path(&self, path: &str) -> PathBuf {
        self.0.join(path.trim_start_matches('/'))
    }

    pub fn directory(&self, path: &str) -> Result<(), Failure> {
        std::fs::create_dir_all(self.path(path)).during(format!("create {}", self.path(path).display()))
    }

    /// The full path for a new file, whose directory then exists.
    pub fn file(&self, path: &str) -> Result<PathBuf, Failure> {
        self.directory(path.rsplit_once('/').map_or("", |(directory, _)| directory))?;
        Ok(self.path(path))
    }

    pub fn write(&self, path: &str, text: &str) -> Result<(), Failure> {
        std::fs::write(self.file(path)?, text).during(format!("write {path}"))
    }

    /// Copies a file or a directory, and follows symbolic links.
    pub fn copy(&self, from: &Path, to: &str) -> Result<(), Failure> {
        let mut command = process::command("cp");
        command.args(["--recursive", "--dereference", "--no-target-directory"]).arg(from).arg(self.file(to)?);
        process::output(&mut command).map(drop)
    }

    /// Removes the effect of the builder's umask.
    pub fn normalize_modes(&self) -> Result<(), Failure> {
        process::output(process::command("chmod").args(["--recursive", "u=rwX,go=rX"]).arg(&self.0)).map(drop)
    }

    /// A `tar` command in this directory whose archive does not depend on who runs it, or when.
    pub fn tar(&self, modified_s: u64, owner: u32) -> Result<Command, Failure> {
        self.normalize_modes()?;
        let mut command = process::command("tar");
        command.current_dir(&self.0).args(["--sort=name", "--numeric-owner"]);
        command.args([format!("--mtime=@{modified_s}"), format!("--owner={owner}"), format!("--group={owner}")]);
        Ok(command)
    }
}
