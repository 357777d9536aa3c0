//! Transactions whose writes and locks are in files, and whose commit has an overlay.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use lc_sql_txn::{
    At, Format, Isolation, LockMode, LockName, LockWait, MemoryFiles, Snapshot, Spill, Storage, StorageId,
    TemporaryFile, TemporaryFiles, Transaction,
};
use lc_sql_types::{Result, bail};

use crate::{World, code, row_count, snapshot, with_spill};

const ROWS: u16 = 2000;

impl World {
    fn large(&self, number: u32) -> Transaction {
        with_spill(self.session(number), 4000)
    }

    fn lock(&self, session: &Transaction, row: u16, mode: LockMode, wait: LockWait) -> Result<bool> {
        session.lock(LockName::key(self.map, &row.to_be_bytes()), mode, wait)
    }

    fn set(&self, session: &Transaction, row: u16, value: u8) -> Result<()> {
        self.lock(session, row, LockMode::Exclusive, LockWait::Wait)?;
        session.put(self.map, &row.to_be_bytes(), &[value])
    }

    /// In an order that needs merges.
    fn set_all(&self, session: &Transaction, value: u8) -> Result<()> {
        (0..ROWS).try_for_each(|row| self.set(session, (u32::from(row) * 7 % u32::from(ROWS)) as u16, value))
    }

    fn value(&self, snapshot: &Snapshot, row: u16) -> Option<u8> {
        self.session(9).get(snapshot, self.map, &row.to_be_bytes()).unwrap().map(|value| value[0])
    }

    fn blocks(&self) -> u64 {
        row_count(&self.session(9), &Snapshot::latest(), StorageId::OVERLAY) as u64
    }
}

#[test]
fn a_later_write_survives_the_fold_and_an_earlier_snapshot_sees_neither() {
    let mut world = World::new();
    let (large, other) = (world.large(1), world.session(2));
    let before = snapshot(&other);
    world.set_all(&large, 1).and_then(|()| large.commit(None)).unwrap();
    let (after, blocks) = (snapshot(&other), world.blocks());
    assert_eq!(world.storage.get(At::Applied, world.map, &[0, 5]).unwrap(), None, "nothing is folded yet");
    assert_eq!([&before, &after].map(|it| other.has_changed(it, world.map, &[0, 5])), [Ok(true), Ok(false)]);
    assert_eq!(other.has_changed(&before, world.map, b"absent"), Ok(false));
    world.set(&other, 5, 2).and_then(|()| other.commit(None)).unwrap();
    assert_eq!(world.blocks(), blocks - 1);
    world.storage.fail_over();
    while world.session(3).maintain() {
        assert_eq!([&before, &after].map(|it| row_count(&other, it, world.map)), [0, ROWS.into()]);
    }
    assert_eq!(world.blocks(), 0);
    assert_eq!([&before, &after, &Snapshot::latest()].map(|it| world.value(it, 5)), [None, Some(1), Some(2)]);
}

#[test]
fn spilled_locks_keep_their_modes_and_savepoints() {
    let world = World::new();
    let (large, other) = (world.large(1), world.session(2));
    let is_free = |row, mode| world.lock(&other, row, mode, LockWait::NoWait).inspect(|_| other.rollback()).unwrap();
    (0..ROWS).for_each(|row| _ = world.lock(&large, row, LockMode::Share, LockWait::Wait).unwrap());
    let savepoint = large.savepoint();
    world.set_all(&large, 1).unwrap();
    assert!(world.database.locks().len() < 50 && is_free(ROWS, LockMode::Exclusive));
    assert!((0..ROWS).all(|row| !is_free(row, LockMode::Share)));
    large.rollback_to(savepoint);
    assert!((0..ROWS).all(|row| is_free(row, LockMode::Share) && !is_free(row, LockMode::Exclusive)));
    large.rollback();
    assert!((0..ROWS).all(|row| is_free(row, LockMode::Exclusive)) && world.database.locks().is_empty());
}

#[test]
fn a_wait_for_a_spilled_lock_ends_with_its_holder_and_can_be_part_of_a_deadlock() {
    let world = World::new();
    let large = world.large(1);
    world.set_all(&large, 1).unwrap();
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| {
            let other = world.session(2);
            [ROWS, 0].into_iter().try_for_each(|row| world.set(&other, row, 2)).and_then(|()| other.commit(None))
        });
        while world.database.waits().is_empty() {
            std::thread::yield_now();
        }
        assert_eq!(code(world.set(&large, ROWS, 1)), "40P01");
        large.commit(None).and_then(|()| waiting.join().unwrap()).unwrap();
    });
    assert_eq!([0, 1].map(|row| world.value(&Snapshot::latest(), row)), [Some(2), Some(1)]);
}

#[test]
fn a_serializable_reader_conflicts_with_rows_that_are_only_in_an_overlay() {
    let world = World::new();
    let (large, other) = (world.large(1), world.session(2));
    [&large, &other].iter().for_each(|session| session.set_isolation(Isolation::Serializable));
    large.get(&snapshot(&large), world.map, &ROWS.to_be_bytes()).unwrap();
    other.get(&snapshot(&other), world.map, &[0, 5]).unwrap();
    world.set(&other, ROWS, 2).and_then(|()| world.set_all(&large, 1)).and_then(|()| large.commit(None)).unwrap();
    assert_eq!(code(other.commit(None)), "40001");
}

#[test]
fn a_dropped_map_is_not_written_again_by_a_fold() {
    let mut world = World::new();
    let session = world.large(1);
    world.set_all(&session, 1).and_then(|()| session.commit(None)).unwrap();
    session.drop_storage(world.map).and_then(|()| session.commit(None)).unwrap();
    while session.maintain() {}
    assert_eq!((world.storage.count(world.map).unwrap(), world.blocks()), (0, 0));
}

#[test]
fn on_a_nearly_full_disk_only_a_deletion_folds_its_rows() {
    let world = World::new();
    let session = world.large(1);
    world.set_all(&session, 1).and_then(|()| session.commit(None)).unwrap();
    world.storage.set_short_of_space(true);
    let (writer, deleter) = (world.session(2), world.session(3));
    assert_eq!(code(world.set(&writer, 5, 2).and_then(|()| writer.commit(None))), "53100");
    world.lock(&deleter, 6, LockMode::Exclusive, LockWait::Wait).unwrap();
    deleter.remove(world.map, &6_u16.to_be_bytes()).and_then(|()| deleter.commit(None)).unwrap();
    assert_eq!([5, 6].map(|row| world.value(&Snapshot::latest(), row)), [Some(1), None]);
}

#[test]
fn during_an_upgrade_a_commit_stays_one_entry() {
    let world = World::new();
    world.storage.set_format(Format::Level14);
    let session = world.large(1);
    world.set_all(&session, 1).and_then(|()| session.commit(None)).unwrap();
    assert_eq!(world.blocks(), 0);
    assert_eq!(code((0..ROWS).try_for_each(|row| session.put(world.map, &row.to_be_bytes(), &[0; 8000]))), "54000");
}

/// Files that refuse one of their blocks.
struct FailingFiles(Arc<AtomicU32>);
struct FailingFile(Arc<AtomicU32>, Box<dyn TemporaryFile>);

impl TemporaryFiles for FailingFiles {
    fn create(&self) -> Result<Box<dyn TemporaryFile>> {
        Ok(Box::new(FailingFile(self.0.clone(), MemoryFiles.create()?)))
    }
}

impl TemporaryFile for FailingFile {
    fn append(&mut self, block: &[u8]) -> Result<()> {
        if self.0.fetch_sub(1, Ordering::Relaxed) == 0 {
            self.1.append(b"garbage")?;
            bail!(DISK_FULL, "full");
        }
        self.1.append(block)
    }

    fn read(&self, number: usize, into: &mut Vec<u8>) -> Result<()> {
        self.1.read(number, into)
    }
}

#[test]
fn a_full_disk_leaves_what_was_written_before_the_savepoint() {
    for blocks in (0..600).step_by(7) {
        let (world, left) = (World::new(), Arc::new(AtomicU32::new(u32::MAX)));
        let session = world.session(1);
        session.set_spill(Spill { files: Arc::new(FailingFiles(left.clone())), memory_bytes: 4000 });
        (0..100).try_for_each(|row| world.set(&session, row, 1)).unwrap();
        let savepoint = session.savepoint();
        left.store(blocks, Ordering::Relaxed);
        assert_eq!(code((100..ROWS).try_for_each(|row| world.set(&session, row, 2))), "53100");
        session.rollback_to(savepoint);
        (1000..1100).try_for_each(|row| world.set(&session, row, 3)).unwrap();
        assert_eq!(
            [50, 1001].map(|row| world.lock(&world.session(2), row, LockMode::Share, LockWait::NoWait)),
            [Ok(false), Ok(false)]
        );
        session.commit(None).unwrap();
        assert_eq!(row_count(&session, &snapshot(&session), world.map), 200);
    }
}
