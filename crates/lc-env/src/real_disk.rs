//! The operating system's directory.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::freeing::{STEP_BYTES, free_in_steps};
use crate::{Disk, DiskFile, Error, Result};

/// A directory of the file system, made if missing.
pub struct RealDisk {
    dir: PathBuf,
    /// Stays open for the lifetime of the disk, so that names can be synced even if no further file can be opened.
    names: File,
    lock: Mutex<Option<File>>,
}

impl RealDisk {
    /// Opens `dir`, making it and its parents if missing.
    pub fn open(dir: impl Into<PathBuf>) -> Result<RealDisk> {
        let dir = dir.into();
        std::fs::create_dir_all(&dir)
            .map_err(|source| Error::io("create directory", dir.display().to_string(), source))?;
        let names =
            File::open(&dir).map_err(|source| Error::io("open directory", dir.display().to_string(), source))?;
        Ok(RealDisk { dir, names, lock: Mutex::new(None) })
    }

    /// The path, for engines that keep their own files in the directory.
    pub fn path(&self) -> &Path {
        &self.dir
    }

    fn whole(&self, name: &str) -> PathBuf {
        debug_assert!(!name.contains('/'), "names are plain");
        self.dir.join(name)
    }

    fn error(&self, doing: &'static str, name: &str, source: io::Error) -> Error {
        Error::io(doing, self.whole(name).display().to_string(), source)
    }
}

impl Disk for RealDisk {
    fn list(&self) -> Result<Vec<String>> {
        let failed = |source| self.error("list", "", source);
        let mut names = Vec::new();
        for entry in std::fs::read_dir(&self.dir).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            if entry.file_type().map_err(failed)?.is_file() {
                names.extend(entry.file_name().into_string());
            }
        }
        names.sort();
        Ok(names)
    }

    fn open(&self, name: &str) -> Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(self.whole(name));
        let file = file.map_err(|source| self.error("open", name, source))?;
        // Tells `remove` that the file is in use. Where locks are not supported, its own lock fails too.
        drop(file.try_lock_shared());
        Ok(Arc::new(RealFile { file, name: self.whole(name).display().to_string() }))
    }

    fn remove(&self, name: &str) -> Result<()> {
        let path = self.whole(name);
        let is_large = path.symlink_metadata().is_ok_and(|found| found.len() > STEP_BYTES);
        let large = is_large.then(|| OpenOptions::new().write(true).open(&path).ok()).flatten();
        std::fs::remove_file(path).map_err(|source| self.error("remove", name, source))?;
        if let Some(unused) = large.filter(|file| file.try_lock().is_ok()) {
            // A crash must not bring back a shortened file.
            self.sync_dir()?;
            free_in_steps(unused);
        }
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        std::fs::rename(self.whole(from), self.whole(to)).map_err(|source| self.error("rename", from, source))
    }

    fn sync_dir(&self) -> Result<()> {
        self.names.sync_all().map_err(|source| self.error("sync directory", "", source))
    }

    fn read(&self, name: &str) -> Result<Vec<u8>> {
        std::fs::read(self.whole(name)).map_err(|source| self.error("read", name, source))
    }

    fn free_space(&self) -> Result<u64> {
        let found = rustix::fs::statvfs(&self.dir).map_err(|source| self.error("measure", "", source.into()))?;
        // `f_bavail` leaves out the blocks that the system reserves for its administrator.
        Ok(found.f_bavail.saturating_mul(found.f_frsize))
    }

    fn lock(&self) -> Result<()> {
        let mut held = self.lock.lock();
        if held.is_some() {
            return Ok(());
        }
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(self.whole(LOCK_FILE));
        let file = file.map_err(|source| self.error("open", LOCK_FILE, source))?;
        match file.try_lock() {
            Ok(()) => *held = Some(file),
            Err(TryLockError::WouldBlock) => return Err(Error::InUse { dir: self.dir.display().to_string() }),
            Err(TryLockError::Error(source)) => return Err(self.error("lock", LOCK_FILE, source)),
        }
        Ok(())
    }
}

struct RealFile {
    file: File,
    name: String,
}

impl RealFile {
    fn failed(&self, doing: &'static str) -> impl Fn(io::Error) -> Error + '_ {
        move |source| Error::io(doing, self.name.clone(), source)
    }
}

impl DiskFile for RealFile {
    fn len(&self) -> Result<u64> {
        self.file.metadata().map(|metadata| metadata.len()).map_err(self.failed("read length of"))
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<()> {
        self.file.write_all_at(bytes, offset).map_err(self.failed("write"))
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize> {
        let mut filled = 0;
        while filled < into.len() {
            match self.file.read_at(&mut into[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(self.failed("read")(error)),
            }
        }
        Ok(filled)
    }

    fn sync(&self) -> Result<()> {
        self.file.sync_data().map_err(self.failed("sync"))
    }

    fn truncate(&self, len: u64) -> Result<()> {
        self.file.set_len(len).map_err(self.failed("truncate"))
    }

    fn preallocate(&self, len: u64) -> Result<()> {
        // Write zeros instead of only reserving blocks: the first write to a reserved block still changes metadata.
        let mut offset = self.len()?;
        while offset < len {
            let count = (len - offset).min(ZEROS.len() as u64);
            self.write_at(offset, &ZEROS[..count as usize])?;
            offset += count;
        }
        Ok(())
    }
}

const LOCK_FILE: &str = "LOCK";
static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];

#[cfg(test)]
mod tests {
    use super::{Disk, Error, File, RealDisk, STEP_BYTES};

    #[test]
    fn a_large_file_is_freed_in_steps_unless_it_is_open_or_has_another_name() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(dir.path()).unwrap();
        let names = ["unused", "open", "linked"];
        names.iter().for_each(|name| disk.open(name).unwrap().truncate(3 * STEP_BYTES).unwrap());
        let observers = names.map(|name| File::open(dir.path().join(name)).unwrap());
        let _reader = disk.open("open").unwrap();
        std::fs::hard_link(dir.path().join("linked"), dir.path().join("link")).unwrap();
        names.iter().for_each(|name| disk.remove(name).unwrap());
        assert_eq!(observers.map(|file| file.metadata().unwrap().len() / STEP_BYTES), [1, 3, 3]);
    }

    #[test]
    fn a_second_process_is_refused_by_name_until_the_first_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let first = RealDisk::open(dir.path()).unwrap();
        first.lock().unwrap();
        let second = RealDisk::open(dir.path()).unwrap();
        let refused = second.lock().unwrap_err();
        assert!(matches!(refused, Error::InUse { .. }));
        assert!(refused.to_string().contains(dir.path().to_str().unwrap()));
        drop(first);
        second.lock().unwrap();
    }

    #[test]
    fn the_free_space_on_a_real_disk_is_known() {
        let dir = tempfile::tempdir().unwrap();
        let space = RealDisk::open(dir.path()).unwrap().free_space().unwrap();
        assert!(space > 0 && space < 1 << 60, "{space}");
    }

    #[test]
    fn a_file_keeps_what_was_written_and_reads_short_only_at_its_end() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(dir.path().join("made/for/us")).unwrap();
        let file = disk.open("a").unwrap();
        file.write_at(3, b"abc").unwrap();
        file.preallocate(100_000).unwrap();
        file.sync().unwrap();
        let mut bytes = [9; 8];
        assert_eq!(file.read_at(0, &mut bytes).unwrap(), 8);
        assert_eq!(&bytes, b"\0\0\0abc\0\0");
        assert_eq!(file.read_at(99_996, &mut bytes).unwrap(), 4);
        assert_eq!(file.len().unwrap(), 100_000);
        disk.write_atomic("b", b"whole").unwrap();
        disk.write_atomic("b", b"new").unwrap();
        assert_eq!(disk.read("b").unwrap(), b"new");
        assert_eq!(disk.list().unwrap(), ["a", "b"]);
        disk.remove("a").unwrap();
        assert_eq!(file.read_at(3, &mut bytes[..3]).unwrap(), 3);
        assert_eq!(disk.list().unwrap(), ["b"]);
    }
}
