//! The store's small files: the manifest, which lists the runs, and the copy of the noted rows.

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_env::Disk;
use lc_env::encryption::{CIPHER_HEADER_BYTES, Keys, decrypt_file, encrypt_file};

use super::block::Place;
use super::run::RunInfo;
use super::{OPENING, failed};
use crate::{Error, Row};

/// Replaces the manifest. After an error the old one is still in effect. The caller syncs the directory.
pub(super) fn write(disk: &dyn Disk, keys: &dyn Keys, runs: impl Iterator<Item = RunInfo>) -> lc_env::Result<()> {
    let mut out = vec![VERSION];
    for run in runs {
        out.extend_from_slice(&run.header);
        for number in [run.number, run.root.offset, u64::from(run.root.bytes), run.entries, run.tombstones] {
            put_varint(&mut out, number);
        }
    }
    let file = disk.open(DRAFT)?;
    file.truncate(0)?;
    file.write_at(0, &encrypt_file(keys, b"", &out))?;
    file.sync()?;
    // The names of new runs must be durable before a manifest refers to them.
    disk.sync_dir()?;
    disk.rename(DRAFT, MANIFEST)
}

/// The runs, newest first; `None` if there is no manifest.
pub(super) fn read(disk: &dyn Disk, keys: &dyn Keys) -> Result<Option<Vec<RunInfo>>, Error> {
    read_list(disk, keys, MANIFEST, |reader| {
        let header = reader.take(CIPHER_HEADER_BYTES, "cipher")?.as_ref().try_into().expect("the length of a header");
        let mut next = || reader.varint("run");
        let (number, root) = (next()?, Place { offset: next()?, bytes: next()? as u32 });
        Ok(RunInfo { number, header, root, entries: next()?, tombstones: next()? })
    })
}

pub(super) fn write_notes(disk: &dyn Disk, keys: &dyn Keys, rows: &[Row]) -> lc_env::Result<()> {
    let mut out = vec![VERSION];
    for (key, value) in rows {
        put_bytes(&mut out, key);
        put_bytes(&mut out, value);
    }
    disk.write_atomic(NOTES, &encrypt_file(keys, b"", &out))
}

pub(super) fn read_notes(disk: &dyn Disk, keys: &dyn Keys) -> Result<Option<Vec<Row>>, Error> {
    read_list(disk, keys, NOTES, |reader| {
        Ok((reader.bytes(NOTE_BYTES_MAX, "key")?, reader.bytes(NOTE_BYTES_MAX, "note")?))
    })
}

fn read_list<T>(
    disk: &dyn Disk,
    keys: &dyn Keys,
    name: &str,
    item: impl Fn(&mut Reader) -> Result<T, Malformed>,
) -> Result<Option<Vec<T>>, Error> {
    let file = match disk.read(name) {
        Err(error) if error.is_missing() => return Ok(None),
        read => read.map_err(failed(OPENING))?,
    };
    let content = decrypt_file(keys, b"", file);
    let content =
        content.ok_or_else(|| Error::Corrupt { doing: OPENING, why: format!("{name} fails authentication") })?;
    // The content is authentic, so a later release has written what cannot be parsed.
    let unknown = |error: Malformed| Error::Engine { doing: OPENING, why: format!("{name}: {error}") };
    let (mut reader, mut items) = (Reader::new(Bytes::from(content)), Vec::new());
    reader.version(VERSION, "format").map_err(unknown)?;
    while reader.remaining() > 0 {
        items.push(item(&mut reader).map_err(unknown)?);
    }
    Ok(Some(items))
}

pub(super) const NOTES: &str = "notes";
const MANIFEST: &str = "manifest";
const DRAFT: &str = "manifest.draft";
const VERSION: u8 = 1;
const NOTE_BYTES_MAX: usize = 64 << 20;
