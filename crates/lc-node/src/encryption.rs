//! The layout of an encrypted data directory, and the conversion of a directory that was not encrypted.
//!
//! The records are in `records-encrypted/`. `records` is then a file, on which earlier releases fail before they have
//! read a journal: they would take its encrypted entries for a torn write, and remove them.

mod usage;

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use lc_env::encryption::Keys;
use lc_env::{Disk, EncryptedDisk, RealDisk};
use lc_store::{FjallOptions, FjallStore, Store};

use crate::control_plane::RESTORED_TABLES;
use crate::{Config, Error};
pub use usage::{Usage, usage};

/// Whether a data directory can be used only with its keys.
pub fn is_encrypted(data_dir: &Path) -> bool {
    let records = data_dir.join(RECORDS);
    let is_marked = records.is_file() && !crate::storage::bucket::has_records(data_dir);
    is_marked || lc_bucket::is_encrypted(data_dir) || (!records.is_dir() && data_dir.join(ENCRYPTED_RECORDS).exists())
}

/// The data directory with its keys, if it has any.
pub(crate) fn with_keys(disk: RealDisk, keys: Option<&Arc<dyn Keys>>) -> Arc<dyn Disk> {
    match keys {
        Some(keys) => Arc::new(EncryptedDisk::new(disk, Arc::clone(keys), has_catalogue)),
        None => Arc::new(disk),
    }
}

/// The small files that are encrypted as a whole.
fn has_catalogue(name: &str) -> bool {
    name.ends_with("snapshot") || name == RESTORED_TABLES
}

/// The name of the record store's directory.
pub(crate) fn records_name(is_encrypted: bool) -> &'static str {
    if is_encrypted { ENCRYPTED_RECORDS } else { RECORDS }
}

/// Creates an empty record store.
pub fn create_store(dir: &Path, keys: Option<&Arc<dyn Keys>>) -> Result<Arc<dyn Store>, Error> {
    let options = FjallOptions::default();
    Ok(match keys {
        Some(keys) => lc_member::open_encrypted_records(dir, Arc::clone(keys), options.cache_bytes, true)?,
        None => Arc::new(FjallStore::open(dir, &options)?),
    })
}

/// Opens the node's record store. With keys, records that are not encrypted yet are converted first.
pub(crate) fn open_store(config: &Config, disk: &dyn Disk, options: &FjallOptions) -> Result<Arc<dyn Store>, Error> {
    let (dir, alone) = (&config.data_dir, config.peers.is_empty());
    let Some(keys) = &config.keys else {
        return Ok(lc_member::open_records(&dir.join(RECORDS), options, alone)?);
    };
    if dir.join(RECORDS).is_dir() {
        let converted = convert(dir, keys, options, alone);
        converted.inspect_err(|_| drop(remove(&dir.join(ENCRYPTED_RECORDS))))?;
        // From here on the encrypted copy counts.
        fs::rename(dir.join(RECORDS), dir.join(REPLACED_RECORDS)).map_err(|error| failed(RECORDS, &error))?;
    }
    if !dir.join(RECORDS).exists() {
        mark(disk)?;
    }
    for name in PLAINTEXT_REMAINS {
        remove(&dir.join(name)).map_err(|error| failed(name, &error))?;
    }
    Ok(lc_member::open_encrypted_records(&dir.join(ENCRYPTED_RECORDS), Arc::clone(keys), options.cache_bytes, alone)?)
}

/// Marks a data directory as encrypted.
pub(crate) fn mark(disk: &dyn Disk) -> Result<(), Error> {
    Ok(disk.write_atomic(RECORDS, MARK_TEXT.as_bytes())?)
}

/// Copies all rows into a new encrypted store.
fn convert(dir: &Path, keys: &Arc<dyn Keys>, options: &FjallOptions, alone: bool) -> Result<(), Error> {
    let plain = lc_member::open_records(&dir.join(RECORDS), options, alone)?;
    let unconverted = |why: String| {
        Error::Encryption(format!("{why}; the records are unchanged, and the node still starts without [encryption]"))
    };
    if !plain.aside().gaps.is_empty() {
        return Err(unconverted("a repair of corrupt records must finish first".to_owned()));
    }
    remove(&dir.join(ENCRYPTED_RECORDS)).map_err(|error| failed(ENCRYPTED_RECORDS, &error))?;
    tracing::info!(bytes = plain.approximate_bytes(), "encrypting the existing records");
    let rows = plain.scan(b"", None).zip(1u64..).map(|(row, rows)| {
        if rows.is_multiple_of(PROGRESS_ROWS) {
            tracing::info!(rows, "still encrypting the existing records");
        }
        row
    });
    let encrypted = create_store(&dir.join(ENCRYPTED_RECORDS), Some(keys))?;
    encrypted.rebuild(Box::new(rows)).map_err(|error| unconverted(error.to_string()))
}

fn remove(dir: &Path) -> io::Result<()> {
    fs::remove_dir_all(dir).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn failed(name: &str, error: &io::Error) -> Error {
    Error::Encryption(format!("{name} in the data directory: {error}"))
}

/// Moves the small encrypted files to a new data key. The journals and the record store move by themselves.
#[derive(Default)]
pub(crate) struct Reencryption {
    done_for_key: u32,
    has_warned: bool,
}

impl Reencryption {
    /// Does nothing unless the key has changed, or the last attempt has failed.
    pub(crate) fn step(&mut self, disk: &dyn Disk) {
        let Some(key) = disk.keys().map(|keys| keys.current()).filter(|key| *key != self.done_for_key) else { return };
        match disk.reencrypt() {
            Ok(()) => *self = Reencryption { done_for_key: key, has_warned: false },
            Err(error) if !self.has_warned => {
                self.has_warned = true;
                tracing::warn!(%error, "cannot encrypt the catalogue's snapshot with the current key; will retry");
            }
            Err(_) => {}
        }
    }
}

pub(crate) const RECORDS: &str = "records";
pub(crate) const ENCRYPTED_RECORDS: &str = "records-encrypted";
const REPLACED_RECORDS: &str = "records-plaintext";
const PLAINTEXT_REMAINS: [&str; 2] = [REPLACED_RECORDS, "records-aside"];
const MARK_TEXT: &str = "This data directory is encrypted. Its records are in records-encrypted/.\n";
const PROGRESS_ROWS: u64 = 5_000_000;
