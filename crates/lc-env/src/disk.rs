//! One directory of files, and its guarantees after a crash.

use std::sync::Arc;

use crate::Result;
use crate::encryption::Keys;

/// A directory. Names are plain file names, without separators.
///
/// Nothing survives a crash for certain before it is synced: a file's bytes by [`DiskFile::sync`], its name by [`Disk::sync_dir`].
pub trait Disk: Send + Sync + 'static {
    /// The names of all files in the directory, sorted.
    fn list(&self) -> Result<Vec<String>>;

    /// Opens a file for reading and writing, and creates it if it does not exist.
    fn open(&self, name: &str) -> Result<Arc<dyn DiskFile>>;

    /// Removes a name. Open handles can still read the removed file.
    fn remove(&self, name: &str) -> Result<()>;

    /// Renames a file, replacing any file of the new name. A crash leaves the old state or the new one, nothing
    /// between.
    fn rename(&self, from: &str, to: &str) -> Result<()>;

    /// Makes the current names survive a crash.
    fn sync_dir(&self) -> Result<()>;

    /// Claims the directory for as long as this disk lives.
    ///
    /// # Errors
    /// [`crate::Error::InUse`] if another owner has claimed the directory.
    fn lock(&self) -> Result<()>;

    /// Reads a whole small file; an error if it does not exist.
    fn read(&self, name: &str) -> Result<Vec<u8>>;

    /// Bytes that may still be written here before the disk is full; `u64::MAX` if no bound is known. Other programs
    /// may use this space meanwhile.
    fn free_space(&self) -> Result<u64> {
        Ok(u64::MAX)
    }

    /// The data keys of an encrypted directory. A journal on such a disk encrypts its entries.
    fn keys(&self) -> Option<Arc<dyn Keys>> {
        None
    }

    /// Moves the small files that the disk itself encrypts to the current data key.
    fn reencrypt(&self) -> Result<()> {
        Ok(())
    }

    /// Replaces a small file. A crash leaves either the whole old file or the whole new one.
    fn write_atomic(&self, name: &str, bytes: &[u8]) -> Result<()> {
        let draft = format!("{name}.draft");
        let file = self.open(&draft)?;
        file.truncate(0)?;
        file.write_at(0, bytes)?;
        file.sync()?;
        self.rename(&draft, name)?;
        self.sync_dir()
    }
}

/// An open file; all methods may be called from several threads.
pub trait DiskFile: Send + Sync + 'static {
    /// Length in bytes.
    fn len(&self) -> Result<u64>;

    /// Whether the file has no bytes.
    fn is_empty(&self) -> Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Writes all of `bytes` at `offset`; a gap before it reads as zeros.
    ///
    /// # Errors
    /// After [`crate::Error::Full`] any part of `bytes` may be written. Writing the same bytes again, once there is space,
    /// is safe.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<()>;

    /// Fills `into` from `offset`. Returns the number of bytes read, which is lower only at the end of the file.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize>;

    /// Returns once every write so far survives a crash. After an error it is unknown which writes do, and a later success proves
    /// nothing about them.
    fn sync(&self) -> Result<()>;

    /// Cuts the file, or lengthens it with zeros.
    fn truncate(&self, len: u64) -> Result<()>;

    /// Makes the file at least `len` bytes long with zeros really written, so that a later write inside it and its sync change no
    /// metadata.
    fn preallocate(&self, len: u64) -> Result<()>;
}
