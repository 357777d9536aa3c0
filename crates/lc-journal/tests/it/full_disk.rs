//! A full disk loses nothing that was acknowledged and acknowledges nothing that it lost; once space is free, the journal resumes by itself.

use std::ops::ControlFlow;
use std::sync::Arc;

use lc_env::{Disk, MemoryDisk, Random, SeededRandom};
use lc_journal::{Error, Journal, Options, Position};

fn options() -> Options {
    Options { segment_bytes: 4096, tail_bytes: 512, pending_bytes_max: 1 << 20 }
}

fn open(disk: &MemoryDisk) -> Journal {
    Journal::open(Arc::new(disk.clone()), options()).expect("a full disk alone never corrupts").0
}

fn sequences(journal: &Journal) -> Vec<u64> {
    let (mut found, mut from) = (Vec::new(), journal.first());
    while from < journal.durable() {
        let next = journal.read(from, 1 << 20, |record| {
            assert!(record.payload.iter().all(|byte| *byte == record.seq as u8), "no record is a mixture");
            found.push(record.seq);
            ControlFlow::Continue(())
        });
        from = next.expect("what is durable can be read");
    }
    found
}

fn append(journal: &mut Journal, seq: u64, bytes: usize) -> Position {
    journal.append(1, seq, &vec![seq as u8; bytes]).expect("little waits")
}

fn sync(journal: &mut Journal) -> Result<Position, Error> {
    let job = journal.begin_sync().expect("something waits");
    journal.finish_sync(job.run())
}

fn used(disk: &MemoryDisk) -> u64 {
    let names = disk.list().unwrap();
    names.iter().map(|name| disk.read(name).unwrap().len() as u64).sum()
}

#[test]
fn what_found_no_space_is_written_at_the_same_place_once_there_is_some() {
    let disk = MemoryDisk::new();
    let mut journal = open(&disk);
    append(&mut journal, 1, 100);
    sync(&mut journal).unwrap();
    // The free space is smaller than the zeros preallocated after the records, and than the next write.
    disk.set_capacity(Some(used(&disk) + 300));
    let end = append(&mut journal, 2, 4000);
    let refused = sync(&mut journal).unwrap_err();
    assert!(matches!(refused, Error::NoSpace { .. }) && refused.fault() == lc_core::Fault::Unavailable);
    append(&mut journal, 3, 10);
    assert!(sync(&mut journal).is_err(), "still none");
    assert_eq!(sequences(&journal), [1], "what is durable can be read meanwhile");
    disk.set_capacity(None);
    assert_eq!(sync(&mut journal).unwrap(), end);
    sync(&mut journal).unwrap();
    assert_eq!(sequences(&journal), [1, 2, 3]);
    disk.crash(|_, _| 0);
    assert_eq!(sequences(&open(&disk.reopen())), [1, 2, 3]);
}

#[test]
fn the_last_bytes_of_a_disk_are_for_records_not_for_zeros() {
    let disk = MemoryDisk::new();
    let mut journal = open(&disk);
    disk.set_capacity(Some(used(&disk) + 250));
    append(&mut journal, 1, 200);
    sync(&mut journal).unwrap();
    assert_eq!(sequences(&journal), [1]);
}

#[test]
fn half_a_record_on_a_full_disk_is_cut_by_a_restart() {
    let disk = MemoryDisk::new();
    let mut journal = open(&disk);
    append(&mut journal, 1, 100);
    sync(&mut journal).unwrap();
    disk.set_capacity(Some(used(&disk)));
    append(&mut journal, 2, 6000);
    assert!(sync(&mut journal).is_err());
    drop(journal);
    let disk = disk.reopen();
    let mut journal = open(&disk);
    assert_eq!(sequences(&journal), [1]);
    disk.set_capacity(None);
    append(&mut journal, 3, 50);
    sync(&mut journal).unwrap();
    assert_eq!(sequences(&open(&disk.reopen())), [1, 3]);
}

#[test]
fn a_clean_end_waits_for_what_found_no_space() {
    let disk = MemoryDisk::new();
    let mut journal = open(&disk);
    disk.set_capacity(Some(used(&disk)));
    append(&mut journal, 1, 100);
    assert!(sync(&mut journal).is_err());
    append(&mut journal, 2, 100);
    assert!(matches!(journal.close_clean(), Err(Error::NoSpace { .. })));
    disk.set_capacity(None);
    journal.close_clean().unwrap();
    assert_eq!(sequences(&open(&disk.reopen())), [1, 2]);
}

#[test]
fn a_disk_that_fills_and_empties_between_crashes_never_loses_what_was_acknowledged() {
    let (mut refused, mut written) = (0, 0);
    for seed in 0..120 {
        let random = SeededRandom::new(seed);
        let below = |bound: u64| random.u64() % bound;
        let mut disk = MemoryDisk::new();
        let mut journal = open(&disk);
        let (mut next, mut acknowledged) = (1, 0);
        for _ in 0..120 {
            match below(12) {
                0..5 => {
                    append(&mut journal, next, below(1500) as usize);
                    next += 1;
                }
                5..9 if journal.appended() > journal.durable() => match sync(&mut journal) {
                    Ok(_) => acknowledged = sequences(&journal).last().copied().unwrap_or(0),
                    Err(error) => {
                        assert!(matches!(error, Error::NoSpace { .. }), "{error}");
                        refused += 1;
                    }
                },
                9 => disk.set_capacity(Some(used(&disk) + below(2000))),
                10 => disk.set_capacity(None),
                11 => {
                    disk.crash(|_, unsynced| random.u64() % (unsynced + 1));
                    disk = disk.reopen();
                    disk.set_capacity(None);
                    journal = open(&disk);
                    let found = sequences(&journal);
                    let last = found.last().copied().unwrap_or(0);
                    assert!(last >= acknowledged && last < next, "seed {seed}: {last}, {acknowledged} acknowledged");
                    assert!(found.windows(2).all(|pair| pair[0] < pair[1]), "seed {seed}");
                    next = last + 1;
                    acknowledged = last;
                }
                _ => {}
            }
        }
        written += acknowledged;
    }
    assert!(refused > 200 && written > 1_000, "{refused} {written}");
}

#[test]
fn a_system_without_file_descriptors_is_no_broken_disk() {
    let disk = MemoryDisk::new();
    let mut journal = open(&disk);
    let mut next = 1;
    for _ in 0..6 {
        append(&mut journal, next, 1500);
        sync(&mut journal).unwrap();
        next += 1;
    }
    disk.set_lacking_descriptors(true);
    let mut refused = 0;
    // The newest file is open; the first write that needs another one waits.
    while refused < 3 {
        if journal.appended() == journal.durable() {
            append(&mut journal, next, 1500);
            next += 1;
        }
        if let Err(error) = sync(&mut journal) {
            assert!(matches!(error, Error::Waits { .. }) && error.fault() == lc_core::Fault::Unavailable, "{error}");
            refused += 1;
        }
    }
    let unread = journal.read(journal.first(), 1, |_| ControlFlow::Continue(())).unwrap_err();
    assert_eq!(unread.fault(), lc_core::Fault::Unavailable, "{unread}");
    disk.set_lacking_descriptors(false);
    sync(&mut journal).unwrap();
    let all: Vec<u64> = (1..next).collect();
    assert_eq!(sequences(&journal), all);
    disk.crash(|_, _| 0);
    assert_eq!(sequences(&open(&disk.reopen())), all);
}

#[test]
fn a_long_journal_keeps_one_file_open() {
    let dir = tempfile::tempdir().unwrap();
    let here = dir.path().canonicalize().unwrap();
    let open_files = || {
        let names = std::fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
        names.filter(|name| std::fs::read_link(name.path()).is_ok_and(|file| file.parent() == Some(&here))).count()
    };
    let disk: Arc<dyn Disk> = Arc::new(lc_env::RealDisk::open(&here).unwrap());
    let (mut journal, _) = Journal::open(disk.clone(), options()).unwrap();
    for seq in 1..100 {
        append(&mut journal, seq, 1500);
        sync(&mut journal).unwrap();
    }
    assert!(journal.spans().count() > 30);
    assert!(open_files() <= 1, "{}", open_files());
    assert_eq!(sequences(&journal).len(), 99);
    drop(journal);
    let (journal, _) = Journal::open(disk, options()).unwrap();
    assert!(open_files() <= 1 && sequences(&journal).len() == 99);
}
