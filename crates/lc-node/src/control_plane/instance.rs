//! The identity of a data directory. A file that stays in place tells the directory from its copies.

mod file_id;

use std::path::Path;

use lc_env::{Disk, Random, RealRandom};

use crate::Error;
use file_id::FileId;

/// The identity of a data directory, as far as its own files tell.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Directory {
    /// Random number of this directory, drawn once.
    pub number: u64,
    /// The files are unchanged, but on another device number. That is so after a reboot, and also in a clone of the volume.
    pub moved: bool,
}

impl Directory {
    /// Reads the directory's number, or draws one for a new directory. A copy, such as one put back from a backup, gets a number of its own: other nodes
    /// may know writes that the original made since.
    pub(super) fn open(disk: &dyn Disk, path: &Path) -> Result<Directory, Error> {
        let names = disk.list()?;
        let has = |name: &str| names.iter().any(|other| other == name);
        if !has(PLACE_FILE) {
            disk.write_atomic(PLACE_FILE, PLACE_TEXT.as_bytes())?;
        }
        if has(INSTANCE_FILE) {
            let text = String::from_utf8_lossy(&disk.read(INSTANCE_FILE)?).trim().to_owned();
            let (number, mark) = parsed_instance(&text).ok_or(Error::Instance(text))?;
            let here = FileId::of(&path.join(PLACE_FILE))?;
            match mark {
                Some(mark) => match kin(mark, noted_birth(&disk.read(PLACE_FILE)?), here) {
                    Kin::Same => {
                        // Earlier releases did not store the file's birth time. Without it copies are recognized less reliably, which is no reason to refuse
                        // the start.
                        if let Err(error) = note_birth(disk, here) {
                            tracing::info!(%error, "cannot record the creation time of the file `place`");
                        }
                        return Ok(Directory { number, moved: false });
                    }
                    Kin::Moved => return Ok(Directory { number, moved: true }),
                    Kin::Copy => {}
                },
                // Without a mark the directory was made by an earlier release, and its number is trusted.
                None if !has(PLACE_FILE) => {
                    settle(disk, path, number)?;
                    return Ok(Directory { number, moved: false });
                }
                None => {}
            }
            tracing::warn!(
                "this data directory was copied from another location, so it is treated as a different data directory"
            );
        }
        let number = RealRandom.u64();
        settle(disk, path, number)?;
        Ok(Directory { number, moved: false })
    }
}

/// The number of a data directory, before the control plane has started.
pub(crate) fn directory_number(disk: &dyn Disk, path: &Path) -> Result<u64, Error> {
    Directory::open(disk, path).map(|directory| directory.number)
}

/// Stores that the directory with this number lies here.
pub(super) fn settle(disk: &dyn Disk, path: &Path, number: u64) -> Result<(), Error> {
    let here = FileId::of(&path.join(PLACE_FILE))?;
    // After a crash in between, the directory is taken for a copy or asks its peers, as it would have been without this call.
    note_birth(disk, here)?;
    disk.write_atomic(INSTANCE_FILE, format!("{number:016x} {:016x}\n", mark_of(here)).as_bytes())?;
    Ok(())
}

/// The relation of a directory to the one in which its file `instance` was written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kin {
    Same,
    /// The same directory on another device number, or a clone of its volume.
    Moved,
    /// The files were created again, by copying or unpacking.
    Copy,
}

/// Compares the stored identity of the file `place` with the file system's present answer. Nobody can choose a file's birth time, so it is the best
/// evidence where the file system keeps it: a copy may get an inode number that has become free, and some network file systems change the device number at
/// each mount.
fn kin(mark: u64, born_ns: Option<u64>, here: FileId) -> Kin {
    let same_birth = born_ns.zip(here.born_ns).map(|(noted, found)| noted == found);
    match same_birth {
        Some(false) => Kin::Copy,
        _ if mark == mark_of(here) => Kin::Same,
        Some(true) => Kin::Moved,
        None if is_of_inode(mark, here.inode) => Kin::Moved,
        None => Kin::Copy,
    }
}

/// Device and inode in one number.
fn mark_of(file: FileId) -> u64 {
    file.device.wrapping_add(1).wrapping_mul(SPREAD) ^ file.inode
}

/// Whether a mark was made from this inode, on any device. Device numbers have 32 bits, and a wrong inode hardly ever yields such a small number.
fn is_of_inode(mark: u64, inode: u64) -> bool {
    (mark ^ inode).wrapping_mul(GATHER).wrapping_sub(1) <= u64::from(u32::MAX)
}

/// The directory's number, and the mark that the file `place` had when it was stored.
fn parsed_instance(text: &str) -> Option<(u64, Option<u64>)> {
    let mut words = text.split_whitespace().map(|word| u64::from_str_radix(word, 16));
    let instance = words.next()?.ok()?;
    let place = words.next().transpose().ok()?;
    words.next().is_none().then_some((instance, place))
}

/// The birth time of the original file `place`, as stored in its text; a copy has the same text.
fn noted_birth(place: &[u8]) -> Option<u64> {
    let line = std::str::from_utf8(place).ok()?.strip_prefix(PLACE_TEXT)?;
    let digits = line.strip_prefix("born ")?.strip_suffix('\n')?;
    // A line that a full disk cut off is ignored.
    if digits.len() == 16 { u64::from_str_radix(digits, 16).ok() } else { None }
}

fn note_birth(disk: &dyn Disk, here: FileId) -> Result<(), Error> {
    let born = here.born_ns.map(|born| format!("born {born:016x}\n")).unwrap_or_default();
    let text = format!("{PLACE_TEXT}{born}");
    if disk.read(PLACE_FILE)? != text.as_bytes() {
        // Written in place: a replacement file would have another birth time.
        let file = disk.open(PLACE_FILE)?;
        file.truncate(PLACE_TEXT.len() as u64)?;
        file.write_at(0, text.as_bytes())?;
        file.sync()?;
    }
    Ok(())
}

const INSTANCE_FILE: &str = "instance";
/// The file whose identity tells the directory from its copies.
const PLACE_FILE: &str = "place";
const PLACE_TEXT: &str = "This file stays where it is: a copy of it marks a copy of the data directory.\n";
/// Spreads a device number over 64 bits, so that it does not meet an inode number.
const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;
/// The inverse of `SPREAD`: their product is 1.
const GATHER: u64 = 0xF1DE_83E1_9937_733D;

#[cfg(test)]
mod tests;
