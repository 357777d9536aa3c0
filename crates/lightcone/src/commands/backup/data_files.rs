//! Files of records: written one after the other, and verified completely when read.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use lc_env::encryption::{Cipher, Keys, decrypt_file, file_header, put_block};
use lc_keys::Keyring;
use lc_node::backup::{Item, items};
use sha2::{Digest, Sha256};

use super::manifest::{DataFile, FORMAT, hex};
use crate::Error;

/// Writes records into files of bounded size.
pub struct Writer {
    dir: PathBuf,
    open: Option<Open>,
    done: Vec<DataFile>,
    keys: Option<Keyring>,
}

struct Open {
    file: File,
    name: String,
    bytes: u64,
    sum: Sha256,
    cipher: Option<Box<dyn Cipher>>,
}

impl Writer {
    /// Writes into `dir`, which must be empty. With `keys`, the files are encrypted.
    pub fn new(dir: &Path, keys: Option<Keyring>) -> Writer {
        Writer { dir: dir.to_owned(), open: None, done: Vec::new(), keys }
    }

    /// Appends complete records; no record is split between files.
    pub fn write(&mut self, records: &[u8]) -> Result<(), Error> {
        if self.open.as_ref().is_some_and(|open| open.bytes + records.len() as u64 > FILE_BYTES_MAX) {
            self.close()?;
        }
        if self.open.is_none() {
            self.begin()?;
        }
        self.append(records)
    }

    /// Makes all files durable and returns their list.
    pub fn finish(mut self) -> Result<Vec<DataFile>, Error> {
        self.close()?;
        Ok(self.done)
    }

    fn begin(&mut self) -> Result<(), Error> {
        let name = format!("data-{:05}.lcb", self.done.len() + 1);
        // The files contain clients' records, so only their owner may read them.
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(self.dir.join(&name));
        let file = file.map_err(Error::system(format!("create {}", self.dir.join(&name).display())))?;
        let cipher = self.keys.as_ref().map(|keys| keys.new_cipher(keys.current()));
        self.open = Some(Open { file, name, bytes: 0, sum: Sha256::new(), cipher });
        self.append(&HEADER)
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let open = self.open.as_mut().expect("a file was begun");
        let encrypted = open.cipher.as_deref().map(|cipher| {
            let mut out = if open.bytes == 0 { file_header(cipher) } else { Vec::new() };
            let offset = open.bytes + out.len() as u64;
            put_block(&mut out, cipher, offset, open.name.as_bytes(), bytes);
            out
        });
        let bytes = encrypted.as_deref().unwrap_or(bytes);
        open.file.write_all(bytes).map_err(Error::system(format!("write {}", open.name)))?;
        open.sum.update(bytes);
        open.bytes += bytes.len() as u64;
        Ok(())
    }

    fn close(&mut self) -> Result<(), Error> {
        let Some(Open { file, name, bytes, sum, .. }) = self.open.take() else { return Ok(()) };
        file.sync_all().map_err(Error::system(format!("write {name}")))?;
        self.done.push(DataFile { name, bytes, sha256: hex(&sum.finalize()) });
        Ok(())
    }
}

/// Passes the records of a file to `visit`, after the whole file was verified.
pub fn read(
    dir: &Path,
    file: &DataFile,
    keys: Option<&Keyring>,
    visit: &mut dyn FnMut(Item) -> Result<(), Error>,
) -> Result<(), Error> {
    let path = dir.join(&file.name);
    let bytes = Bytes::from(fs::read(&path).map_err(Error::system(format!("read {}", path.display())))?);
    let damaged = |why: String| Error::Usage(format!("{} is corrupt: {why}; nothing was restored", path.display()));
    let (stored_bytes, is_intact) =
        (bytes.len(), bytes.len() as u64 == file.bytes && hex(&Sha256::digest(&bytes)) == file.sha256);
    let bytes = match keys {
        Some(keys) => decrypt_file(keys, file.name.as_bytes(), bytes.into()).map(Bytes::from),
        None => Some(bytes),
    };
    let bytes = bytes.ok_or_else(|| damaged("it fails authentication with the backup's key".to_owned()))?;
    if !bytes.starts_with(&HEADER[..MAGIC_BYTES]) {
        return Err(damaged("it does not start with a backup header".to_owned()));
    }
    if !bytes.starts_with(&HEADER) {
        let found = bytes.get(MAGIC_BYTES..HEADER.len()).and_then(|version| version.try_into().ok());
        let found = found.map_or(0, u32::from_le_bytes);
        return Err(Error::Usage(format!("{} has format {found}; this program reads {FORMAT}", path.display())));
    }
    if !is_intact {
        let at = items(&bytes, HEADER.len()).find_map(Result::err).map_or_else(
            || format!("it has {stored_bytes} bytes, but {} were written", file.bytes),
            |damaged| damaged.to_string(),
        );
        return Err(damaged(at));
    }
    for item in items(&bytes, HEADER.len()) {
        visit(item.map_err(|error| damaged(error.to_string()))?)?;
    }
    Ok(())
}

/// Eight bytes that occur in no text file, and the version.
const HEADER: [u8; 12] = *b"LCBACK\r\n\x01\0\0\0";
const MAGIC_BYTES: usize = 8;
/// Bound for a file's size. A single larger piece may exceed it.
const FILE_BYTES_MAX: u64 = 64 << 20;

#[cfg(test)]
mod tests {
    use lc_node::backup::{Item, put_entry};

    use super::{Writer, read};

    #[test]
    fn what_was_written_is_read_and_one_changed_byte_is_named() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut writer = Writer::new(dir.path(), None);
        for number in 0..40 {
            let mut records = Vec::new();
            put_entry(&mut records, number, &vec![number as u8; 4 << 20]);
            writer.write(&records).expect("space for it");
        }
        let files = writer.finish().expect("space for it");
        assert_eq!(files.len(), 3);
        let mut found = Vec::new();
        for file in &files {
            let mut visit = |item| {
                if let Item::Entry(next, _) = item {
                    found.push(next);
                }
                Ok(())
            };
            read(dir.path(), file, None, &mut visit).expect("as written");
        }
        assert_eq!(found, (0..40).collect::<Vec<u64>>());
        let path = dir.path().join(&files[1].name);
        let mut bytes = std::fs::read(&path).expect("there");
        bytes[9_000_000] ^= 1;
        std::fs::write(&path, bytes).expect("written");
        let mut shown = 0;
        let error = read(dir.path(), &files[1], None, &mut |_| {
            shown += 1;
            Ok(())
        });
        let error = error.expect_err("damaged").to_string();
        assert!(error.contains("data-00002.lcb is corrupt: the record at byte 8388") && shown == 0, "{error}");
    }
}
