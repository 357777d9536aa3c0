//! Objects as files below a directory. Every function blocks.
//!
//! The files hold clients' records, so only their owner may read them. An object is durable once it has its name.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

/// Writes an object. `root` must exist: a missing mount must not fill the disk beneath it.
pub fn put(root: &Path, key: &str, bytes: &[u8]) -> io::Result<()> {
    let (folders, name) = key.rsplit_once('/').unwrap_or(("", key));
    let mut folder = root.to_owned();
    for part in folders.split('/').filter(|part| !part.is_empty()) {
        match DirBuilder::new().mode(0o700).create(folder.join(part)) {
            Ok(()) => File::open(&folder)?.sync_all()?,
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
        folder.push(part);
    }
    // Several nodes may write the archive's marker at once.
    let draft = folder.join(format!(".{name}.{}", std::process::id()));
    let write = || {
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&draft)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&draft, folder.join(name))
    };
    write().inspect_err(|_| drop(fs::remove_file(&draft)))?;
    File::open(&folder)?.sync_all()
}

/// Reads an object; `None` if there is none.
pub fn get(root: &Path, key: &str) -> io::Result<Option<Vec<u8>>> {
    unless_absent(root, fs::read(root.join(key)))
}

/// The names of the folders, or of the objects, directly in `folder`.
pub fn list(root: &Path, folder: &str, wants_folders: bool) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in unless_absent(root, fs::read_dir(root.join(folder)))?.into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name().into_string().ok().filter(|name| !name.starts_with('.'));
        if entry.file_type()?.is_dir() == wants_folders {
            names.extend(name);
        }
    }
    Ok(names)
}

/// Deletes objects.
pub fn delete(root: &Path, keys: &[String]) -> io::Result<()> {
    keys.iter().try_for_each(|key| unless_absent(root, fs::remove_file(root.join(key))).map(drop))
}

/// Deletes a folder with everything in it.
pub fn delete_folder(root: &Path, folder: &str) -> io::Result<()> {
    unless_absent(root, fs::remove_dir_all(root.join(folder))).map(drop)
}

fn unless_absent<T>(root: &Path, outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == ErrorKind::NotFound && root.is_dir() => Ok(None),
        outcome => outcome.map(Some),
    }
}
