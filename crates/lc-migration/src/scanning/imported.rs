//! The keys that an import has written, as 64-bit hashes in a temporary file. It may delete only these, because other
//! clients can use the same database of Lightcone.

use std::collections::HashSet;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::path::Path;

use crate::Key;

pub(super) struct Imported {
    file: BufWriter<File>,
    hasher: RandomState,
    /// Keeps keys that change often from being appended each time.
    recent: Vec<u64>,
}

impl Imported {
    pub(super) fn new(directory: &Path) -> io::Result<Imported> {
        let file = BufWriter::new(tempfile::tempfile_in(directory)?);
        Ok(Imported { file, hasher: RandomState::new(), recent: vec![0; RECENT] })
    }

    pub(super) fn add(&mut self, key: &Key) -> io::Result<()> {
        let hash = self.hasher.hash_one(key);
        let is_known = std::mem::replace(&mut self.recent[hash as usize % RECENT], hash) == hash;
        if is_known { Ok(()) } else { self.file.write_all(&hash.to_le_bytes()) }
    }

    /// The imported keys among these, and the others. Reads the whole file.
    pub(super) fn partition(&mut self, keys: Vec<Key>) -> io::Result<(Vec<Key>, Vec<Key>)> {
        let mut others: HashSet<u64> = keys.iter().map(|key| self.hasher.hash_one(key)).collect();
        let bytes = self.file.stream_position()?;
        self.file.rewind()?;
        let (mut reader, mut hash) = (BufReader::new(self.file.get_ref()), [0; 8]);
        for _ in 0..bytes / 8 {
            reader.read_exact(&mut hash)?;
            others.remove(&u64::from_le_bytes(hash));
        }
        Ok(keys.into_iter().partition(|key| !others.contains(&self.hasher.hash_one(key))))
    }
}

const RECENT: usize = 1 << 19;
