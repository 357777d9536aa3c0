//! An owner that has the older records elsewhere can start with a journal that is corrupt there: no other record is missing, and the damaged part is never
//! said to be whole.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use lc_env::{Disk, DiskFile, MemoryDisk, Result};
use lc_journal::{Error, Held, Journal, Options, Position, Record, Recovery};

const ENTRIES: u64 = 60;

fn open(disk: Arc<dyn Disk>, held: &Held) -> std::result::Result<(Journal, Recovery), Error> {
    let options = Options { segment_bytes: 1024, tail_bytes: 1024, pending_bytes_max: 1 << 20 };
    Journal::open_beside(disk, options, held)
}

fn append(journal: &mut Journal, seq: u64) {
    journal.append((seq % 2) as u16, seq, &[seq as u8; 70]).unwrap();
    let job = journal.begin_sync().expect("something waits");
    journal.finish_sync(job.run()).expect("this disk works");
}

fn written() -> (MemoryDisk, Vec<Record>) {
    let disk = MemoryDisk::new();
    let (mut journal, _) = open(Arc::new(disk.clone()), &Held::default()).unwrap();
    (1..=ENTRIES).for_each(|seq| append(&mut journal, seq));
    let records = readable(&journal, Position(0));
    assert_eq!(records.len() as u64, ENTRIES);
    (disk, records)
}

/// Records up to this one are held elsewhere.
fn held(record: &Record) -> Held {
    Held { before: record.next, upto: BTreeMap::from([(0, record.seq), (1, record.seq)]) }
}

/// The records from a position on, up to the first place that cannot be read.
fn readable(journal: &Journal, mut from: Position) -> Vec<Record> {
    let mut found = Vec::new();
    while from < journal.durable() {
        let next = journal.read(from, 300, |record| {
            found.push(record);
            ControlFlow::Continue(())
        });
        let Ok(next) = next else { break };
        from = next;
    }
    found
}

/// The file in which a position stands, and its offset there.
fn place(disk: &MemoryDisk, at: Position) -> (String, u64) {
    let firsts = disk.reopen().list().unwrap().into_iter().filter_map(|name| {
        let first: u64 = name.strip_suffix(".journal")?.parse().ok()?;
        (first <= at.0).then_some((name, first))
    });
    let (name, first) = firsts.max_by_key(|(_, first)| *first).unwrap();
    (name, 512 + at.0 - first)
}

#[test]
fn a_byte_that_was_corrupted_among_held_records_costs_that_record() {
    let (_, records) = written();
    for (number, corrupted) in records.iter().enumerate().step_by(7) {
        for within in [0, 4, 7, 18, 60] {
            let (disk, _) = written();
            let (name, offset) = place(&disk, Position(corrupted.position.0 + within));
            disk.corrupt(&name, offset, 0x41);
            let (journal, found) = open(Arc::new(disk.reopen()), &held(&records[number.max(40)])).unwrap();
            assert_eq!(
                (found.records, found.damage.len(), found.cut_bytes),
                (ENTRIES - 1, 1, 0),
                "{number} + {within}"
            );
            assert_eq!(
                (&found.damage[0].file, found.damage[0].bytes),
                (&name, corrupted.next.0 - corrupted.position.0)
            );
            assert_eq!(readable(&journal, Position(0)), records[..number]);
            assert_eq!(readable(&journal, corrupted.next), records[number + 1..]);
            assert_eq!(journal.durable(), records.last().unwrap().next);
        }
    }
}

#[test]
fn what_is_not_held_is_as_before() {
    let (disk, records) = written();
    let (name, offset) = place(&disk, Position(records[41].position.0 + 30));
    disk.corrupt(&name, offset, 1);
    assert!(matches!(open(Arc::new(disk.reopen()), &held(&records[40])), Err(Error::Corrupt { .. })));
    assert!(open(Arc::new(disk.reopen()), &held(&records[41])).is_ok());
}

#[test]
fn the_last_write_is_not_taken_for_torn_if_it_is_held_and_no_position_is_used_twice() {
    let (disk, records) = written();
    let last = records.last().unwrap();
    let (name, offset) = place(&disk, Position(last.position.0 + 30));
    disk.corrupt(&name, offset, 1);
    let (mut journal, found) = open(Arc::new(disk.reopen()), &held(last)).unwrap();
    assert_eq!((found.cut_bytes, found.damage.len(), found.clean_shutdown), (0, 1, false));
    assert_eq!(journal.durable(), last.next);
    append(&mut journal, ENTRIES + 1);
    let (journal, found) = open(Arc::new(disk.reopen()), &held(last)).unwrap();
    assert_eq!((found.records, readable(&journal, last.next).len()), (ENTRIES, 1));
}

#[test]
fn a_file_that_became_shorter_a_lost_one_and_a_broken_header_cost_what_was_in_them() {
    let (_, records) = written();
    let last = records.last().unwrap();
    let damage = |spoil: &dyn Fn(&MemoryDisk, &[String])| {
        let (disk, _) = written();
        let names = disk.reopen().list().unwrap();
        spoil(&disk.reopen(), &names);
        let (mut journal, found) = open(Arc::new(disk.reopen()), &held(last)).unwrap();
        assert_eq!(journal.durable(), last.next);
        append(&mut journal, ENTRIES + 1);
        assert_eq!(readable(&journal, last.next).len(), 1);
        let again = open(Arc::new(disk.reopen()), &held(last)).unwrap().1;
        assert_eq!(again.records, found.records + 1);
        (ENTRIES - found.records, found.damage.len())
    };
    assert_eq!(damage(&|disk, names| disk.open(&names[1]).unwrap().truncate(600).unwrap()), (11, 1));
    assert_eq!(damage(&|disk, names| disk.remove(&names[1]).unwrap()), (11, 1));
    assert_eq!(damage(&|disk, names| disk.remove(names.last().unwrap()).unwrap()), (5, 1));
    assert_eq!(damage(&|disk, names| disk.corrupt(&names[1], 3, 1)), (0, 1));
    assert_eq!(damage(&|disk, names| disk.corrupt(names.last().unwrap(), 3, 1)), (0, 1));
}

#[test]
fn a_journal_that_is_gone_is_no_empty_one() {
    let (_, records) = written();
    assert!(matches!(open(Arc::new(MemoryDisk::new()), &held(&records[9])), Err(Error::Gap { .. })));
}

/// Replica 1 wrote its last entry where the journal is corrupt. A peer that asks for it must hear that it is not here, also once that segment was
/// dropped and no damage is left to stumble over.
#[test]
fn what_was_dropped_counts_what_cannot_be_read() {
    let disk = MemoryDisk::new();
    let (mut journal, _) = open(Arc::new(disk.clone()), &Held::default()).unwrap();
    (1..=8).for_each(|seq| append(&mut journal, seq));
    (10..=80).step_by(2).for_each(|seq| append(&mut journal, seq));
    let records = readable(&journal, Position(0));
    let (name, offset) = place(&disk, Position(records[6].position.0 + 30));
    disk.corrupt(&name, offset, 1);
    let held = Held { before: records[10].next, upto: BTreeMap::from([(0, records[10].seq), (1, 7)]) };
    let (mut journal, _) = open(Arc::new(disk.reopen()), &held).unwrap();
    let first = journal.truncate_before(records[30].position).unwrap();
    assert!(first > records[10].next);
    assert_eq!(journal.truncated()[&1], 7);
    let (journal, found) = open(Arc::new(disk.reopen()), &held).unwrap();
    assert_eq!((journal.truncated()[&1], found.damage.len()), (7, 0));
}

#[test]
fn blocks_that_the_medium_does_not_give_back_cost_the_records_in_them() {
    let options = Options { segment_bytes: 1 << 20, ..Options::default() };
    let disk = MemoryDisk::new();
    let (mut journal, _) = Journal::open(Arc::new(disk.clone()), options.clone()).unwrap();
    (1..=600).for_each(|seq| append(&mut journal, seq));
    let records = readable(&journal, Position(0));
    let spoilt = |block: u64| Arc::new(Spoilt { disk: disk.reopen(), block });
    let held = held(&records[400]);
    for block in [1, 5] {
        let (journal, found) = Journal::open_beside(spoilt(block), options.clone(), &held).unwrap();
        let lost = |record: &&Record| {
            let (from, to) = (512 + record.position.0, 512 + record.next.0);
            from < (block + 1) * BLOCK && to > block * BLOCK
        };
        assert_eq!((found.records, found.damage.len()), (600 - records.iter().filter(lost).count() as u64, 1));
        assert_eq!(readable(&journal, records[300].position), records[300..]);
    }
    let behind = (512 + records[500].position.0) / BLOCK;
    assert!(Journal::open_beside(spoilt(behind), options, &held).is_err());
}

const BLOCK: u64 = 4096;

/// A disk with a block that cannot be read, in each file.
struct Spoilt {
    disk: MemoryDisk,
    block: u64,
}

struct SpoiltFile {
    file: Arc<dyn DiskFile>,
    block: u64,
}

impl Disk for Spoilt {
    fn list(&self) -> Result<Vec<String>> {
        self.disk.list()
    }

    fn open(&self, name: &str) -> Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(SpoiltFile { file: self.disk.open(name)?, block: self.block }))
    }

    fn remove(&self, name: &str) -> Result<()> {
        self.disk.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.disk.rename(from, to)
    }

    fn sync_dir(&self) -> Result<()> {
        self.disk.sync_dir()
    }

    fn lock(&self) -> Result<()> {
        self.disk.lock()
    }

    fn read(&self, name: &str) -> Result<Vec<u8>> {
        self.disk.read(name)
    }
}

impl DiskFile for SpoiltFile {
    fn len(&self) -> Result<u64> {
        self.file.len()
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<()> {
        self.file.write_at(offset, bytes)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize> {
        let (from, to) = (self.block * BLOCK, (self.block + 1) * BLOCK);
        if offset < to && offset + into.len() as u64 > from && self.file.len()? > from {
            let source = io::Error::other("unreadable block");
            return Err(lc_env::Error::Io { doing: "read", file: "a segment".to_owned(), source });
        }
        self.file.read_at(offset, into)
    }

    fn sync(&self) -> Result<()> {
        self.file.sync()
    }

    fn truncate(&self, len: u64) -> Result<()> {
        self.file.truncate(len)
    }

    fn preallocate(&self, len: u64) -> Result<()> {
        self.file.preallocate(len)
    }
}
