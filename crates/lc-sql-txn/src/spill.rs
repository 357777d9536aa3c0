//! Where a transaction keeps the writes and locks that do not fit into memory.

mod run;
mod runs;

use std::sync::Arc;

use lc_sql_types::Result;

pub(crate) use run::Entry;
pub(crate) use runs::Runs;

/// A place for files that end with their handle, or with the process.
pub trait TemporaryFiles: Send + Sync {
    /// An empty file.
    fn create(&self) -> Result<Box<dyn TemporaryFile>>;
}

/// A sequence of blocks, numbered from 0.
pub trait TemporaryFile: Send {
    /// Adds a block.
    fn append(&mut self, block: &[u8]) -> Result<()>;
    /// Replaces the content of `into` with a block.
    fn read(&self, number: usize, into: &mut Vec<u8>) -> Result<()>;
}

/// What lets a transaction grow beyond its memory, and beyond one entry.
#[derive(Clone)]
pub struct Spill {
    /// Takes the older writes and locks.
    pub files: Arc<dyn TemporaryFiles>,
    /// The memory for a transaction's writes, and again for its locks. All other sizes follow from it, so a test can
    /// make a few rows behave like millions.
    pub memory_bytes: usize,
}

impl Spill {
    /// With 8 MiB of memory.
    pub fn to(files: Arc<dyn TemporaryFiles>) -> Spill {
        Spill { files, memory_bytes: 8 << 20 }
    }

    /// A lookup reads one block of a temporary file.
    fn file_block_bytes(&self) -> usize {
        self.memory_bytes >> 10
    }

    /// A lookup reads one block of an overlay.
    pub(crate) fn overlay_block_bytes(&self) -> usize {
        self.memory_bytes >> 9
    }
}
