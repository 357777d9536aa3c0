//! Files that a machine keeps for the next clone: archives of compiled dependencies, of tools and of the Python and Node packages, outside every checkout.
//!
//! Each archive is named by what its content depends on, so an old one is never taken for a new one. Only compiled dependencies fall back to an older
//! archive, because cargo checks each crate in it. It is unpacked into the target directory of a checkout
//! that lacks its content, and nothing is ever built in the place where it is kept: two checkouts cannot meet there. Whatever is wrong with an archive,
//! the content is recreated, as on a machine that has none.

mod dependencies;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use crate::failure::{Failure, While};
use crate::process;

pub use dependencies::Dependencies;

/// Another place, or nothing to keep nothing.
const VARIABLE: &str = "LIGHTCONE_KEPT";
/// All archives together; those that were not used for longest go first. A set of them takes about half a gigabyte.
const BYTES_MAX: u64 = 3 << 30;

/// One archive.
pub struct Archive {
    file: PathBuf,
}

impl Archive {
    /// The archive of `name` for whatever hashes to the same; `None` if this machine keeps nothing.
    pub fn named(name: &str, depends_on: impl Hash) -> Option<Archive> {
        let home = home()?;
        Some(Archive { file: home.join(format!("{name}-{}.tar.gz", hashed(depends_on))) })
    }

    /// The most recently used archive of the same name, whatever its content depends on.
    pub fn newest_sibling(&self) -> Option<Archive> {
        let (name, _) = self.file.file_name()?.to_str()?.rsplit_once('-')?;
        let is_sibling =
            |file: &str| file.rsplit_once('-').is_some_and(|(other, hash)| other == name && hash.ends_with(".tar.gz"));
        let entries = std::fs::read_dir(self.file.parent()?).ok()?.flatten();
        let siblings = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_sibling));
        let newest = siblings.max_by_key(|entry| entry.metadata().and_then(|data| data.modified()).ok())?;
        Some(Archive { file: newest.path() })
    }

    pub fn exists(&self) -> bool {
        self.file.exists()
    }

    /// Unpacks it as `folder`, which is replaced. Answers whether it did: an archive that is absent or damaged is no error.
    pub fn unpack(&self, folder: &Path) -> bool {
        if !self.exists() {
            return false;
        }
        match self.try_unpack(folder) {
            Ok(()) => {
                println!("setup: {} from {}", crate::workspace::shown(folder), self.file.display());
                true
            }
            Err(failure) => {
                println!("setup: removing {}, which is unusable: {failure}", self.file.display());
                let _ = std::fs::remove_file(&self.file);
                false
            }
        }
    }

    fn try_unpack(&self, folder: &Path) -> Result<(), Failure> {
        // Beside it first: a run that is stopped half-way leaves nothing that looks whole.
        let new = folder.with_extension(format!("unpacked-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&new);
        std::fs::create_dir_all(&new).during(format!("make {}", new.display()))?;
        let unpacked = process::output(Command::new("tar").arg("-xzf").arg(&self.file).arg("-C").arg(&new));
        let moved = unpacked.and_then(|_| {
            let _ = std::fs::remove_dir_all(folder);
            std::fs::rename(&new, folder).during(format!("move {}", folder.display()))
        });
        if moved.is_err() {
            let _ = std::fs::remove_dir_all(&new);
        }
        moved?;
        // Marks this entry as in use, so that a cleanup keeps it.
        let _ = std::fs::File::open(&self.file).and_then(|file| file.set_modified(SystemTime::now()));
        Ok(())
    }

    /// Packs these entries of `folder`. A failure is told and nothing more: it costs the next clone time.
    pub fn pack(&self, folder: &Path, entries: &[PathBuf]) {
        if let Err(failure) = self.try_pack(folder, entries) {
            println!("setup: cannot cache {} for other clones: {failure}", crate::workspace::shown(folder));
        }
    }

    fn try_pack(&self, folder: &Path, entries: &[PathBuf]) -> Result<(), Failure> {
        let home = self.file.parent().expect("a file in a folder");
        std::fs::create_dir_all(home).during(format!("make {}", home.display()))?;
        let process = std::process::id();
        let (new, list) =
            (self.file.with_extension(format!("{process}.new")), self.file.with_extension(format!("{process}.list")));
        let names: Vec<String> = entries.iter().map(|entry| entry.display().to_string()).collect();
        std::fs::write(&list, names.join("\n")).during(format!("write {}", list.display()))?;
        // Times to the nanosecond: cargo compares them.
        let mut tar = Command::new("tar");
        tar.args(["--format=posix", "--use-compress-program=gzip -1", "-cf"]).arg(&new).arg("-C").arg(folder);
        let packed = process::output(tar.arg("--verbatim-files-from").arg("--files-from").arg(&list));
        let moved = packed.and_then(|_| std::fs::rename(&new, &self.file).during(format!("move {}", new.display())));
        let _ = std::fs::remove_file(&list);
        if moved.is_err() {
            let _ = std::fs::remove_file(&new);
        }
        make_space(home);
        moved
    }
}

/// Fills `folder` with what an earlier clone left, or makes it and keeps it for the next one.
pub fn or_made(
    name: &str,
    depends_on: impl Hash,
    folder: &Path,
    make: impl FnOnce() -> Result<(), Failure>,
) -> Result<(), Failure> {
    let archive = Archive::named(name, depends_on);
    if archive.as_ref().is_some_and(|archive| archive.unpack(folder)) {
        return Ok(());
    }
    make()?;
    if let Some(archive) = archive {
        archive.pack(folder, &[PathBuf::from(".")]);
    }
    Ok(())
}

/// A short name for this content.
pub fn hashed(content: impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    (content, std::env::consts::ARCH).hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// The folder of the cache; `None` if this machine keeps nothing.
pub fn home() -> Option<PathBuf> {
    if let Some(chosen) = std::env::var_os(VARIABLE) {
        return (!chosen.is_empty()).then(|| PathBuf::from(chosen));
    }
    let absolute = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let caches = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")))?;
    Some(caches.join("lightcone"))
}

/// Removes what was not used for longest, and what an earlier run left half-made, until the rest fits.
fn make_space(home: &Path) {
    let Ok(entries) = std::fs::read_dir(home) else { return };
    let mut files: Vec<(SystemTime, u64, PathBuf)> = entries
        .flatten()
        .filter_map(|entry| {
            let data = entry.metadata().ok().filter(std::fs::Metadata::is_file)?;
            Some((data.modified().ok()?, data.len(), entry.path()))
        })
        .collect();
    files.sort_by(|one, other| other.cmp(one));
    let mut sum = 0;
    for (_, bytes, path) in files {
        sum += bytes;
        if sum > BYTES_MAX {
            let _ = std::fs::remove_file(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::Archive;

    #[test]
    fn the_fallback_is_the_newest_complete_archive_of_the_same_name() {
        let home = std::env::temp_dir().join(format!("lightcone-siblings-{}", std::process::id()));
        std::fs::create_dir_all(&home).expect("create a directory");
        for (seconds, name) in
            (1..).zip(["deps-a-1.tar.gz", "deps-a-2.tar.gz", "deps-b-3.tar.gz", "deps-a-4.tar.7.new"])
        {
            let file = std::fs::File::create(home.join(name)).expect("make a file");
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)).expect("set its time");
        }
        let found = Archive { file: home.join("deps-a-9.tar.gz") }.newest_sibling().map(|archive| archive.file);
        std::fs::remove_dir_all(&home).expect("remove it again");
        assert_eq!(found, Some(home.join("deps-a-2.tar.gz")));
    }
}
