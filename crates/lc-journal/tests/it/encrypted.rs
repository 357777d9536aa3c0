//! A journal on a disk with keys.

use std::ops::ControlFlow;
use std::sync::Arc;

use lc_core::limits::ENTRY_BYTES_MAX;
use lc_env::{Disk, EncryptedDisk, MemoryDisk};
use lc_journal::{Error, Journal, Options, PLAINTEXT, SEGMENT_START_BYTES, key_of_segment};
use lc_keys::{Keyring, Secret};

fn new_keys() -> Arc<Keyring> {
    Arc::new(Keyring::new(Secret::random()))
}

fn open(disk: &MemoryDisk, keys: &Arc<Keyring>) -> Journal {
    let disk = EncryptedDisk::new(disk.reopen(), keys.clone(), |_| false);
    Journal::open(Arc::new(disk), Options::default()).unwrap().0
}

fn sync(journal: &mut Journal) {
    let job = journal.begin_sync().expect("there is something to write");
    journal.finish_sync(job.run()).unwrap();
}

fn write(journal: &mut Journal, seq: u64, payload: &[u8]) {
    journal.append(1, seq, payload).unwrap();
    sync(journal);
}

fn payloads(journal: &Journal) -> Result<Vec<Vec<u8>>, Error> {
    let (mut found, mut at) = (Vec::new(), journal.first());
    while at < journal.durable() {
        at = journal.read(at, 1, |record| {
            found.push(record.payload.to_vec());
            ControlFlow::Continue(())
        })?;
    }
    Ok(found)
}

fn segments(disk: &MemoryDisk) -> Vec<Vec<u8>> {
    let disk = disk.reopen();
    let names = disk.list().unwrap().into_iter().filter(|name| name.ends_with(".journal"));
    names.map(|name| disk.read(&name).unwrap()).collect()
}

fn keys_of(disk: &MemoryDisk) -> Vec<Option<u32>> {
    segments(disk).iter().map(|file| key_of_segment(&file[..file.len().min(SEGMENT_START_BYTES)])).collect()
}

#[test]
fn entries_are_read_from_memory_and_from_the_disk_only_with_their_key() {
    let (disk, keys) = (MemoryDisk::new(), new_keys());
    let mut journal = open(&disk, &keys);
    journal.append(1, 1, b"a private value").unwrap();
    write(&mut journal, 2, b"");
    let expected = [b"a private value".to_vec(), Vec::new()];
    assert_eq!(payloads(&journal).unwrap(), expected);
    assert!(!segments(&disk)[0][..1024].windows(7).any(|bytes| bytes == b"private"));
    assert_eq!(payloads(&open(&disk, &keys)).unwrap(), expected);
    assert!(matches!(payloads(&open(&disk, &new_keys())), Err(Error::Corrupt { .. })));
    let (without_keys, _) = Journal::open(Arc::new(disk.reopen()), Options::default()).unwrap();
    assert!(matches!(payloads(&without_keys), Err(Error::Corrupt { .. })));
    assert_eq!(payloads(&open(&disk, &keys)).unwrap(), expected, "a wrong key destroys nothing");
}

#[test]
fn the_largest_entry_is_written_again_after_a_full_disk() {
    let (disk, keys) = (MemoryDisk::new(), new_keys());
    let (mut journal, largest) = (open(&disk, &keys), vec![7; ENTRY_BYTES_MAX]);
    journal.append(1, 1, &largest).unwrap();
    disk.set_full(true);
    let job = journal.begin_sync().unwrap();
    assert!(matches!(journal.finish_sync(job.run()), Err(Error::NoSpace { .. })));
    disk.set_full(false);
    sync(&mut journal);
    assert!(payloads(&open(&disk, &keys)).unwrap() == [largest]);
}

#[test]
fn a_new_key_begins_a_new_segment_even_without_writes() {
    let (disk, keys) = (MemoryDisk::new(), new_keys());
    let (mut plain, _) = Journal::open(Arc::new(disk.clone()), Options::default()).unwrap();
    write(&mut plain, 1, b"plain");
    plain.close_clean().unwrap();
    let mut journal = open(&disk, &keys);
    write(&mut journal, 2, b"first");
    assert!(journal.begin_sync().is_none());
    keys.add(Secret::random());
    sync(&mut journal);
    assert_eq!(keys_of(&disk), [Some(PLAINTEXT), Some(1), Some(2)]);
    let since = journal.current_key_since();
    let mut journal = open(&disk, &keys);
    assert_eq!((journal.current_key_since(), journal.last_seq(0)), (since, None));
    assert_eq!(payloads(&journal).unwrap(), [b"plain", b"first"]);
    journal.truncate_before(since).unwrap();
    assert_eq!(keys_of(&disk), [Some(2)]);
}
