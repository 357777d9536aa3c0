//! No bytes on disk make the journal panic, and bytes that were durable are never silently replaced by others.

use std::ops::ControlFlow;
use std::sync::Arc;

use lc_env::{Disk, MemoryDisk, Random, SeededRandom};
use lc_journal::{Error, Journal, Options, Position, Record};

fn open(disk: &MemoryDisk) -> Result<Journal, Error> {
    let options = Options { segment_bytes: 1024, tail_bytes: 1024, pending_bytes_max: 1 << 20 };
    Journal::open(Arc::new(disk.reopen()), options).map(|opened| opened.0)
}

/// Thirty records, each durable before the next was written.
fn written(payload_bytes: usize) -> (MemoryDisk, Vec<Record>) {
    let disk = MemoryDisk::new();
    let mut journal = open(&disk).unwrap();
    for seq in 0..30 {
        journal.append(1, seq, &vec![seq as u8; payload_bytes]).unwrap();
        let done = journal.begin_sync().unwrap().run();
        journal.finish_sync(done).unwrap();
    }
    let records = read(&journal).unwrap();
    (disk, records)
}

fn read(journal: &Journal) -> Result<Vec<Record>, Error> {
    let (mut found, mut from) = (Vec::new(), journal.first());
    while from < journal.durable() {
        from = journal.read(from, 500, |record| {
            found.push(record);
            ControlFlow::Continue(())
        })?;
    }
    Ok(found)
}

fn segments(disk: &MemoryDisk) -> Vec<String> {
    disk.reopen().list().unwrap()
}

#[test]
fn a_flipped_byte_before_the_last_write_is_corrupt_wherever_it_is() {
    let (_, records) = written(100);
    let last = records.last().unwrap().position;
    for record in &records[..29] {
        for within in [0, 5, 9, 17, 18, 60] {
            let (disk, _) = written(100);
            let at = Position(record.position.0 + within);
            let (name, offset) = place(&disk, at);
            disk.corrupt(&name, offset, 0x40);
            match open(&disk) {
                Err(Error::Corrupt { file, offset: found }) => assert!(file == name && found <= offset),
                Err(other) => panic!("{at}: {other}"),
                Ok(_) => panic!("{at} of {last} went unnoticed"),
            }
        }
    }
}

#[test]
fn a_flipped_byte_in_the_last_write_is_taken_for_a_torn_one() {
    let (disk, records) = written(100);
    let last = records[29].position;
    let (name, offset) = place(&disk, Position(last.0 + 30));
    disk.corrupt(&name, offset, 1);
    let journal = open(&disk).unwrap();
    assert_eq!(read(&journal).unwrap(), records[..29]);
    assert_eq!(journal.durable(), last);
}

#[test]
fn after_a_clean_shutdown_even_the_last_entry_cannot_be_corrupted_unnoticed() {
    let (disk, records) = written(100);
    open(&disk).unwrap().close_clean().unwrap();
    let (name, offset) = place(&disk, Position(records[29].position.0 + 30));
    disk.corrupt(&name, offset, 1);
    assert!(matches!(open(&disk), Err(Error::Corrupt { .. })));
}

#[test]
fn a_missing_segment_is_noticed() {
    let (disk, _) = written(100);
    let names = segments(&disk);
    assert!(names.len() >= 3);
    disk.reopen().remove(&names[1]).unwrap();
    assert!(matches!(open(&disk), Err(Error::Gap { .. })));
}

#[test]
fn a_corrupted_header_is_noticed_when_records_follow_it() {
    for number in 0..2 {
        let (disk, _) = written(100);
        let names = segments(&disk);
        let name = if number == 0 { &names[0] } else { names.last().unwrap() };
        disk.corrupt(name, 3, 0x80);
        assert!(matches!(open(&disk), Err(Error::Corrupt { offset: 0, .. })), "{name}");
    }
}

#[test]
fn a_segment_begun_and_never_used_is_dropped() {
    let (disk, records) = written(100);
    let end = records[29].next;
    for header in [&b""[..], b"LCJRNL\r\n", &[0; 600]] {
        let begun = disk.reopen().open(&format!("{:020}.journal", end.0)).unwrap();
        begun.truncate(0).unwrap();
        begun.write_at(0, header).unwrap();
        assert_eq!(read(&open(&disk).unwrap()).unwrap(), records);
    }
}

#[test]
fn foreign_files_in_the_directory_are_left_alone() {
    let (disk, records) = written(10);
    disk.reopen().write_atomic("identity", b"node 1").unwrap();
    assert_eq!(read(&open(&disk).unwrap()).unwrap(), records);
    assert_eq!(disk.reopen().read("identity").unwrap(), b"node 1");
}

/// A journal that believes such a name panics where sums are checked, and goes on at position 0 elsewhere.
#[test]
fn a_segment_named_for_the_end_of_all_positions_is_corrupt() {
    for first in [u64::MAX, u64::MAX - 600, (1 << 62) + 1] {
        let disk = MemoryDisk::new();
        let mut header = [0; 600];
        header[..8].copy_from_slice(b"LCJRNL\r\n");
        header[8] = 1;
        header[12..20].copy_from_slice(&u64::to_le_bytes(first));
        let sum = crc32c::crc32c(&header[..20]);
        header[20..24].copy_from_slice(&sum.to_le_bytes());
        disk.open(&format!("{first:020}.journal")).unwrap().write_at(0, &header).unwrap();
        assert!(matches!(open(&disk), Err(Error::Corrupt { offset: 0, .. })), "{first}");
    }
}

#[test]
fn random_bytes_in_segment_files_never_panic() {
    for seed in 0..400 {
        let random = SeededRandom::new(seed);
        let disk = MemoryDisk::new();
        for number in 0..=random.u64() % 3 {
            let mut bytes = vec![0; (random.u64() % 3000) as usize];
            random.fill(&mut bytes);
            // Small numbers make lengths and kinds plausible.
            bytes.iter_mut().filter(|byte| **byte % 3 == 0).for_each(|byte| *byte &= 0x83);
            disk.open(&format!("{:020}.journal", number * 1000)).unwrap().write_at(0, &bytes).unwrap();
        }
        if let Ok(journal) = open(&disk) {
            assert!(read(&journal).unwrap().is_empty());
        }
    }
}

#[test]
fn damage_anywhere_is_an_error_or_a_shorter_journal_never_another_one() {
    for seed in 0..600 {
        let random = SeededRandom::new(seed);
        let (disk, records) = written(60);
        let names = segments(&disk);
        let name = &names[random.u64() as usize % names.len()];
        damage(&disk, name, &random);
        let Ok(journal) = open(&disk) else { continue };
        let found = read(&journal).unwrap();
        assert_eq!(found[..], records[..found.len()], "seed {seed}");
    }
}

fn damage(disk: &MemoryDisk, name: &str, random: &SeededRandom) {
    let file = disk.reopen().open(name).unwrap();
    let length = file.len().unwrap();
    let at = random.u64() % length;
    match random.u64() % 4 {
        0 => file.truncate(at).unwrap(),
        1 => file.write_at(at, &vec![0; (random.u64() % 300) as usize]).unwrap(),
        2 => {
            let mut bytes = vec![0; (random.u64() % 300) as usize];
            random.fill(&mut bytes);
            file.write_at(at, &bytes).unwrap();
        }
        _ => {
            // Some bytes of the same file, where they do not belong.
            let mut bytes = vec![0; (random.u64() % 500) as usize];
            let filled = file.read_at(random.u64() % length, &mut bytes).unwrap();
            file.write_at(at, &bytes[..filled]).unwrap();
        }
    }
}

fn place(disk: &MemoryDisk, position: Position) -> (String, u64) {
    let names = segments(disk);
    let first = |name: &str| name[..20].parse::<u64>().unwrap();
    let name = names.iter().rev().find(|name| first(name) <= position.0).unwrap();
    (name.clone(), 512 + position.0 - first(name))
}
