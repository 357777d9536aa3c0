//! A directory that appears with all its files, or not at all. One that cannot be replaced, such as a mount point,
//! gets its files one by one.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::Error;

/// A directory to be created. The files are written to a temporary directory beside it, which is deleted if this value is dropped.
#[derive(Debug)]
pub struct NewDirectory {
    path: PathBuf,
    /// `None` if the directory exists and must stay.
    beside: Option<TempDir>,
}

impl NewDirectory {
    /// Checks that `path` does not exist or is empty. Returns whether it has the `lost+found` of a file system's root.
    pub fn check_vacant(path: &Path) -> Result<bool, Error> {
        let names: Vec<_> = match fs::read_dir(path) {
            Ok(entries) => entries.take(2).map(|entry| entry.map(|it| it.file_name()).unwrap_or_default()).collect(),
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            Err(error) if error.kind() == ErrorKind::NotADirectory => return Err(taken(path, "the path is a file")),
            Err(error) => return Err(unusable(path)(error)),
        };
        if path.join(super::CONFIG).exists() {
            let what = "the directory is not empty, because it has a node already, which `lightcone start` runs";
            let remedy = "edit its node.toml to change its addresses, or give a new node another directory";
            return Err(Error::Usage(format!("--data {}: {what}; {remedy}", path.display())));
        }
        if names.iter().any(|name| name != "lost+found") {
            return Err(taken(path, "the directory is not empty"));
        }
        Ok(!names.is_empty())
    }

    /// Checks that `path` does not exist or is empty, and that a directory can be created there.
    pub fn prepare(path: &Path) -> Result<NewDirectory, Error> {
        let is_volume = NewDirectory::check_vacant(path)?;
        if let Ok(existing) = path.canonicalize() {
            // Replacing the working directory would leave the user's shell in a deleted one.
            let must_stay = is_volume || std::env::current_dir().is_ok_and(|current| current == existing);
            let beside = existing.parent().filter(|_| !must_stay).and_then(|parent| temporary_in(parent).ok());
            if beside.is_none() {
                tempfile::tempfile_in(&existing).map_err(unusable(path))?;
            }
            return Ok(NewDirectory { path: existing, beside });
        }
        let name = path.file_name().ok_or_else(|| taken(path, "the path is not a valid directory name"))?;
        let parent = match path.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        let parent = parent.canonicalize().map_err(unusable(path))?;
        let beside = temporary_in(&parent).map_err(unusable(path))?;
        Ok(NewDirectory { path: parent.join(name), beside: Some(beside) })
    }

    /// Like [`NewDirectory::prepare`], and first creates the missing parents durably.
    pub fn prepare_with_parents(path: &Path) -> Result<NewDirectory, Error> {
        let absolute = std::path::absolute(path).map_err(unusable(path))?;
        let missing: Vec<&Path> = absolute.ancestors().skip(1).take_while(|parent| !parent.exists()).collect();
        for parent in missing.into_iter().rev() {
            fs::create_dir_all(parent).and_then(|()| sync(&parent.join(".."))).map_err(unusable(path))?;
        }
        NewDirectory::prepare(path)
    }

    /// The directory's absolute path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the files, which may be in directories of their own, readable only by their owner, and moves the directory to its path. Returns the absolute path.
    pub fn fill(self, files: &[(&str, &str)]) -> Result<PathBuf, Error> {
        let Some(beside) = &self.beside else { return fill_in_place(self.path, files) };
        write_all(beside.path(), files)?;
        // `rename` replaces an empty directory and nothing else, in one step.
        match fs::rename(beside.path(), &self.path) {
            // A mount point cannot be replaced.
            Err(error) if error.kind() == ErrorKind::ResourceBusy => return fill_in_place(self.path, files),
            renamed => renamed.map_err(unusable(&self.path))?,
        }
        if let Some(parent) = self.path.parent() {
            sync(parent).map_err(unusable(&self.path))?;
        }
        Ok(self.path)
    }
}

fn temporary_in(parent: &Path) -> io::Result<TempDir> {
    tempfile::Builder::new().prefix(".lightcone-new-").permissions(fs::Permissions::from_mode(0o700)).tempdir_in(parent)
}

/// Writes the files into a temporary directory inside, so that a full disk leaves nothing, and moves them up in order.
fn fill_in_place(path: PathBuf, files: &[(&str, &str)]) -> Result<PathBuf, Error> {
    NewDirectory::check_vacant(&path)?;
    let inside = temporary_in(&path).map_err(unusable(&path))?;
    // Of two commands that fill the same directory, at least one sees the other here.
    let entries = fs::read_dir(&path).map_err(unusable(&path))?.flatten();
    if entries.filter(|entry| entry.file_name() != "lost+found").count() > 1 {
        return Err(taken(&path, "the directory is not empty"));
    }
    write_all(inside.path(), files)?;
    for name in files.iter().filter_map(|(name, _)| name.split('/').next()) {
        let from = inside.path().join(name);
        if from.exists() {
            fs::rename(from, path.join(name)).and_then(|()| sync(&path)).map_err(unusable(&path))?;
        }
    }
    Ok(path)
}

fn taken(path: &Path, what: &str) -> Error {
    Error::Usage(format!("--data {}: {what}; use a directory that is empty or does not exist", path.display()))
}

fn write_all(directory: &Path, files: &[(&str, &str)]) -> Result<(), Error> {
    for (name, text) in files {
        let folder = directory.join(name).parent().map(Path::to_owned).unwrap_or_default();
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder).map_err(unusable(&folder))?;
        write(&directory.join(name), text).map_err(Error::system(format!("write {name}")))?;
        sync(&folder).map_err(unusable(&folder))?;
    }
    sync(directory).map_err(unusable(directory))
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

fn unusable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    Error::system(format!("create the directory --data {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::NewDirectory;

    fn entries(path: &std::path::Path) -> usize {
        fs::read_dir(path).expect("a directory").count()
    }

    #[test]
    fn a_directory_appears_with_all_its_files_for_their_owner_alone() {
        let world = tempfile::tempdir().expect("a directory");
        for there_before in [false, true] {
            let path = world.path().join(format!("node-{there_before}"));
            if there_before {
                fs::create_dir(&path).expect("made");
            }
            let new = NewDirectory::prepare(&path).expect("nothing is there");
            let made =
                new.fill(&[("node.toml", "a = 1\n"), ("node.key", "secret"), ("data/b", "")]).expect("space for it");
            assert_eq!(fs::read_to_string(made.join("node.toml")).expect("written"), "a = 1\n");
            let mode = |path| fs::metadata(path).expect("there").permissions().mode() & 0o777;
            assert_eq!((mode(made.join("node.key")), mode(made.join("data/b"))), (0o600, 0o600));
            assert_eq!((mode(made.join("data")), mode(made)), (0o700, 0o700));
        }
        assert_eq!(entries(world.path()), 2);
    }

    #[test]
    fn the_root_of_a_file_system_and_the_target_of_a_link_are_filled() {
        let world = tempfile::tempdir().expect("a directory");
        let [volume, target, link] = ["volume", "target", "link"].map(|name| world.path().join(name));
        fs::create_dir_all(volume.join("lost+found")).expect("made");
        fs::create_dir(&target).expect("made");
        std::os::unix::fs::symlink(&target, &link).expect("linked");
        for path in [&volume, &link] {
            let files = [("data/a", ""), ("data/b", ""), ("node.toml", "")];
            NewDirectory::prepare(path).expect("vacant").fill(&files).expect("space for it");
            assert_eq!(entries(&path.join("data")), 2);
        }
        assert_eq!((entries(&volume), entries(&target), link.is_symlink()), (3, 2, true));
    }

    #[test]
    fn what_is_dropped_leaves_nothing() {
        let world = tempfile::tempdir().expect("a directory");
        drop(NewDirectory::prepare(&world.path().join("node")).expect("nothing is there"));
        assert_eq!(entries(world.path()), 0);
    }

    #[test]
    fn a_taken_place_is_refused_and_left_alone() {
        let world = tempfile::tempdir().expect("a directory");
        let (full, file) = (world.path().join("full"), world.path().join("file"));
        fs::create_dir(&full).expect("made");
        fs::write(full.join("precious"), "data").expect("written");
        fs::write(&file, "data").expect("written");
        let refused = |path| NewDirectory::prepare(path).expect_err("taken").to_string();
        assert!(refused(&full).contains("the directory is not empty; use a directory"), "{}", refused(&full));
        assert!(refused(&file).contains("the path is a file"), "{}", refused(&file));
        assert!(refused(&world.path().join("no/node")).contains("No such file"));
        // Another process created the directory first.
        let path = world.path().join("node");
        let new = NewDirectory::prepare(&path).expect("nothing is there");
        fs::create_dir(&path).expect("made");
        fs::write(path.join("precious"), "data").expect("written");
        assert!(new.fill(&[("node.toml", "")]).is_err());
        assert_eq!((entries(&path), entries(world.path())), (1, 3));
    }
}
