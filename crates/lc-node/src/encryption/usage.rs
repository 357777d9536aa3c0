//! How many bytes each data key protects. The files themselves are asked, so the answer does not rely on bookkeeping.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use lc_env::encryption::{header_of_file, key_of};
use lc_journal::{PLAINTEXT, SEGMENT_START_BYTES, key_of_segment};

use super::{ENCRYPTED_RECORDS, PLAINTEXT_REMAINS, RECORDS, has_catalogue};

/// The size of the files under one data key.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The record store, with the conflict ledger and stranded writes.
    pub records_bytes: u64,
    /// The journal.
    pub journal_bytes: u64,
    /// The Raft log and the catalogue's snapshot.
    pub catalogue_bytes: u64,
}

/// The usage of each data key; key 0 stands for plaintext. Files that are never encrypted are not counted. Blocks.
pub fn usage(data_dir: &Path) -> io::Result<BTreeMap<u32, Usage>> {
    let mut usage = BTreeMap::new();
    for name in names(data_dir)? {
        let path = data_dir.join(&name);
        let is_store =
            [RECORDS, ENCRYPTED_RECORDS].contains(&name.as_str()) || PLAINTEXT_REMAINS.contains(&name.as_str());
        if is_store && path.is_dir() {
            add_store(&path, &mut usage)?;
        } else if name.ends_with(".journal") || has_catalogue(&name) {
            let key_in = if has_catalogue(&name) { key_of_file } else { key_of_segment };
            let Some((key, bytes)) = classify(&path, key_in)? else { continue };
            let of_key: &mut Usage = usage.entry(key).or_default();
            match name.starts_with(|letter: char| letter.is_ascii_digit()) {
                true => of_key.journal_bytes += bytes,
                false => of_key.catalogue_bytes += bytes,
            }
        }
    }
    Ok(usage)
}

fn add_store(dir: &Path, usage: &mut BTreeMap<u32, Usage>) -> io::Result<()> {
    for path in names(dir)?.iter().map(|name| dir.join(name)) {
        if path.is_dir() {
            add_store(&path, usage)?;
        } else if let Some((key, bytes)) = classify(&path, key_of_file)? {
            usage.entry(key).or_default().records_bytes += bytes;
        }
    }
    Ok(())
}

fn key_of_file(start: &[u8]) -> Option<u32> {
    (!start.is_empty()).then(|| header_of_file(start).map_or(PLAINTEXT, key_of))
}

/// A file's key and size; `None` if it has no content or was removed meanwhile.
fn classify(path: &Path, key_in: fn(&[u8]) -> Option<u32>) -> io::Result<Option<(u32, u64)>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let (bytes, mut start) = (file.metadata()?.len(), Vec::new());
    file.take(SEGMENT_START_BYTES as u64).read_to_end(&mut start)?;
    Ok(key_in(&start).map(|key| (key, bytes)))
}

fn names(dir: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect(),
    }
}
