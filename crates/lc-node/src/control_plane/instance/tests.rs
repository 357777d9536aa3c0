use std::fs;
use std::path::Path;

use lc_env::RealDisk;

use super::{Directory, FileId, Kin, PLACE_TEXT, is_of_inode, kin, mark_of, settle};

fn opened(path: &Path) -> Directory {
    Directory::open(&RealDisk::open(path).expect("a directory"), path).expect("readable")
}

/// Stores the identity of `place` as if the file system had reported it with this change.
fn noted_as(path: &Path, number: u64, change: impl FnOnce(&mut FileId)) {
    let mut file = FileId::of(&path.join("place")).expect("there");
    change(&mut file);
    fs::write(path.join("instance"), format!("{number:016x} {:016x}\n", mark_of(file))).expect("written");
}

#[test]
fn a_directory_keeps_its_number_and_a_copy_gets_another_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let (first, copy) = (dir.path().join("first"), dir.path().join("copy"));
    let directory = opened(&first);
    assert_eq!(opened(&first), directory);
    fs::create_dir(&copy).expect("made");
    for name in ["instance", "place"] {
        fs::copy(first.join(name), copy.join(name)).expect("copied");
    }
    let copied = opened(&copy);
    assert!(copied.number != directory.number && !copied.moved, "{copied:?}");
    assert_eq!(opened(&copy), copied, "it is a directory of its own now");
}

/// A reboot may change the disk's device number, and the node must not take its directory for a copy then.
#[test]
fn the_same_files_on_another_device_may_be_a_clone_until_that_is_settled() {
    let dir = tempfile::tempdir().expect("a directory");
    let Directory { number, .. } = opened(dir.path());
    noted_as(dir.path(), number, |file| file.device += 1);
    for _ in 0..2 {
        assert_eq!(opened(dir.path()), Directory { number, moved: true });
    }
    settle(&RealDisk::open(dir.path()).expect("there"), dir.path(), number).expect("written");
    assert_eq!(opened(dir.path()), Directory { number, moved: false });
}

#[test]
fn a_directory_of_a_release_that_noted_no_birth_is_known_on_another_device_too() {
    let dir = tempfile::tempdir().expect("a directory");
    let Directory { number, .. } = opened(dir.path());
    fs::write(dir.path().join("place"), PLACE_TEXT).expect("written");
    noted_as(dir.path(), number, |file| file.device ^= 8);
    assert_eq!(opened(dir.path()), Directory { number, moved: true });
    noted_as(dir.path(), number, |_| {});
    assert_eq!(opened(dir.path()), Directory { number, moved: false });
    let noted = fs::read_to_string(dir.path().join("place")).expect("text");
    assert!(noted.len() == PLACE_TEXT.len() + "born ".len() + 17, "its birth is noted now: {noted}");
}

/// An archive that is unpacked where the directory was may get the freed inode numbers. The node must not write with that old data.
#[test]
fn files_that_were_recreated_are_a_copy_whatever_their_inodes() {
    let there = FileId { device: 65024, inode: 10_019_221, born_ns: Some(7) };
    let found = |device, inode, born_ns| kin(mark_of(there), there.born_ns, FileId { device, inode, born_ns });
    assert_eq!(found(65024, 10_019_221, Some(7)), Kin::Same);
    assert_eq!(found(65024, 10_019_221, Some(8)), Kin::Copy);
    assert_eq!(found(41, 10_019_221, Some(8)), Kin::Copy);
    assert_eq!(found(41, 10_019_221, Some(7)), Kin::Moved);
    // A network file system that changes file and device numbers at each mount.
    assert_eq!(found(41, 3, Some(7)), Kin::Moved);
}

#[test]
fn without_births_the_inode_is_compared() {
    let there = FileId { device: 65024, inode: 10_019_221, born_ns: None };
    let found = |device, inode| kin(mark_of(there), None, FileId { device, inode, born_ns: Some(8) });
    assert_eq!(found(65024, 10_019_221), Kin::Same);
    assert_eq!(found(41, 10_019_221), Kin::Moved);
    assert_eq!(found(41, 10_019_222), Kin::Copy);
    assert_eq!(found(65024, 2), Kin::Copy);
    let mark = mark_of(there);
    assert_eq!(
        (1..200_000).filter(|&inode| is_of_inode(mark, inode)).count(),
        0,
        "other inodes hardly ever look alike"
    );
}

#[test]
fn marks_are_made_as_ever() {
    let file = FileId { device: 65024, inode: 10_019_221, born_ns: None };
    // The mark must stay the same as in the first release that stored marks.
    assert_eq!(mark_of(file), 0xa8fd_8605_66ff_b380);
}
