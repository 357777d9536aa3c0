//! The files into which statements spill. They have no names, so a crash leaves nothing behind.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use lc_env::encryption::{Cipher, decrypt_block, put_block};
use lc_env::{Disk, DiskFile};
use lc_sql_txn::{TemporaryFile, TemporaryFiles};
use lc_sql_types::{Error, Result, bail, error};

/// A file has a name only between two system calls.
const PREFIX: &str = "sql-temporary-";
/// The free space is measured again after this many bytes of all files.
const CHECK_BYTES: u64 = 1 << 20;

/// The temporary files of one node.
#[derive(Clone)]
pub(crate) struct NodeFiles(Arc<Shared>);

struct Shared {
    disk: Arc<dyn Disk>,
    bytes_max: u64,
    /// The free space that the files leave.
    free_bytes_min: u64,
    bytes: AtomicU64,
    created: AtomicU64,
}

struct File {
    shared: Arc<Shared>,
    file: Arc<dyn DiskFile>,
    cipher: Option<Box<dyn Cipher>>,
    /// Where each block begins, and where the last one ends.
    offsets: Vec<u64>,
}

impl NodeFiles {
    /// The node refuses writes once it has less than `reserve_bytes`, so the files leave twice as much.
    pub fn new(disk: Arc<dyn Disk>, bytes_max: u64, reserve_bytes: u64) -> NodeFiles {
        // They are empty, so one that cannot be removed does no harm.
        disk.list().iter().flatten().filter(|name| name.starts_with(PREFIX)).for_each(|name| _ = disk.remove(name));
        let (bytes, created) = Default::default();
        NodeFiles(Arc::new(Shared { disk, bytes_max, free_bytes_min: 2 * reserve_bytes, bytes, created }))
    }

    /// The size of all files.
    pub fn bytes(&self) -> u64 {
        self.0.bytes.load(Ordering::Relaxed)
    }
}

impl TemporaryFiles for NodeFiles {
    fn create(&self) -> Result<Box<dyn TemporaryFile>> {
        let Shared { disk, created, .. } = &*self.0;
        let name = format!("{PREFIX}{}", created.fetch_add(1, Ordering::Relaxed));
        let file = disk.open(&name).map_err(failed)?;
        disk.remove(&name).map_err(failed)?;
        let cipher = disk.keys().map(|keys| keys.new_cipher(keys.current()));
        Ok(Box::new(File { shared: self.0.clone(), file, cipher, offsets: vec![0] }))
    }
}

impl File {
    fn len(&self) -> u64 {
        self.offsets[self.offsets.len() - 1]
    }
}

impl TemporaryFile for File {
    fn append(&mut self, block: &[u8]) -> Result<()> {
        let (offset, mut encrypted) = (self.len(), Vec::new());
        self.cipher.iter().for_each(|cipher| put_block(&mut encrypted, &**cipher, offset, PREFIX.as_bytes(), block));
        let block = if self.cipher.is_some() { &encrypted } else { block };
        let (Shared { disk, bytes_max, free_bytes_min, bytes, .. }, size) = (&*self.shared, block.len() as u64);
        // Counted even if the write fails, so that no nonce is used twice.
        self.offsets.push(offset + size);
        let before = bytes.fetch_add(size, Ordering::Relaxed);
        if before + size > *bytes_max {
            return Err(error!(
                CONFIGURATION_LIMIT_EXCEEDED,
                "the temporary files of this node would exceed {} MiB",
                bytes_max >> 20
            )
            .with_hint("Change, sort, group or join fewer rows at once, or raise sql.temporary_bytes_max."));
        }
        let is_due = before / CHECK_BYTES != (before + size) / CHECK_BYTES;
        if is_due && disk.free_space().map_err(failed)? < free_bytes_min + size {
            bail!(DISK_FULL, "the disk has no space for the statement's temporary files");
        }
        self.file.write_at(offset, block).map_err(failed)
    }

    fn read(&self, number: usize, into: &mut Vec<u8>) -> Result<()> {
        let (offset, corrupt) = (self.offsets[number], || error!(DATA_CORRUPTED, "a temporary file is corrupt"));
        into.resize((self.offsets[number + 1] - offset) as usize, 0);
        if self.file.read_at(offset, into).map_err(failed)? < into.len() {
            return Err(corrupt());
        }
        if let Some(cipher) = &self.cipher {
            *into = decrypt_block(&**cipher, offset, PREFIX.as_bytes(), into).ok_or_else(corrupt)?.to_vec();
        }
        Ok(())
    }
}

impl Drop for File {
    fn drop(&mut self) {
        self.shared.bytes.fetch_sub(self.len(), Ordering::Relaxed);
    }
}

fn failed(why: lc_env::Error) -> Error {
    match why {
        lc_env::Error::Full { .. } => error!(DISK_FULL, "cannot use a temporary file: {why}"),
        _ => error!(IO_ERROR, "cannot use a temporary file: {why}"),
    }
}
