//! Data directories on another device than before: after a reboot their nodes continue, and a clone beside the original takes no writes.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use super::{DevWorld, POLLS_MAX, Second, ask_at, copy_all, move_to, pause, status};

/// Makes a data directory look as if its volume had another device number since the last start, or had been cloned: replaces the stored mark by that
/// of the same file on another device.
fn remount(data: &Path) {
    let place = fs::metadata(data.join("place")).expect("there");
    let mark = (place.dev() + 8).wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ place.ino();
    fs::write(data.join("instance"), format!("{} {mark:016x}\n", number(data))).expect("written");
    let born = place.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    let text = fs::read_to_string(data.join("place")).expect("text");
    let born = born.map(|born| format!("born {:016x}\n", born.as_nanos())).unwrap_or_default();
    let sentence = text.split_inclusive('\n').next().expect("a line");
    fs::write(data.join("place"), format!("{sentence}{born}")).expect("written");
}

/// The number of the data directory.
fn number(data: &Path) -> String {
    let text = fs::read_to_string(data.join("instance")).expect("text");
    text.split_whitespace().next().expect("a number").to_owned()
}

fn trouble(http: u16) -> String {
    status(http)["trouble"].as_str().unwrap_or_default().to_owned()
}

/// If each node took its directory for a copy after all machines were rebooted, there would be no majority to correct that.
#[test]
fn regions_that_all_come_back_on_other_devices_go_on_by_themselves() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = ["us-east", "eu-west", "ap-northeast"].map(|region| dir.path().join(region).join("data"));
    let world = DevWorld::start(dir.path());
    for region in 0..3 {
        world.comes_to(region, &format!("SET from:{region} before"), "+OK");
    }
    world.comes_to(0, "GET from:2", "$6 before");
    world.end();
    let numbers = data.each_ref().map(|data| number(data));
    data.iter().for_each(|data| remount(data));

    let world = DevWorld::start(dir.path());
    for region in 0..3 {
        world.comes_to(region, &format!("SET from:{region} after"), "+OK");
    }
    for region in 0..3 {
        world.comes_to(region, "GET from:1", "$5 after");
        assert_eq!(trouble(world.base + 3 + region), "");
    }
    assert_eq!(data.each_ref().map(|data| number(data)), numbers, "each is the directory that it was");
}

/// A world's directory may be copied to another disk, and no region must refuse its own data there.
#[test]
fn a_copied_world_goes_on_as_the_only_copy() {
    let dir = tempfile::tempdir().expect("a directory");
    let (first, second) = (dir.path().join("first"), dir.path().join("second"));
    let world = DevWorld::start(&first);
    world.comes_to(0, "SET greeting hello", "+OK");
    world.comes_to(2, "GET greeting", "$5 hello");
    world.end();
    copy_all(&first, &second);
    let world = DevWorld::start(&second);
    for region in 0..3 {
        world.comes_to(region, "GET greeting", "$5 hello");
        world.comes_to(region, &format!("SET from:{region} here"), "+OK");
    }
}

#[test]
fn a_clone_of_a_node_that_wrote_on_never_writes() {
    let dir = tempfile::tempdir().expect("a directory");
    let world = DevWorld::start(dir.path());
    world.comes_to(0, "SET greeting hello", "+OK");
    world.comes_to(1, "GET greeting", "$5 hello");
    assert_eq!(world.must(&["kill", "us-east"]), "us-east was killed");
    let clone = dir.path().join("clone");
    copy_all(&dir.path().join("us-east"), &clone);
    remount(&clone.join("data"));
    assert_eq!(world.must(&["start", "us-east"]), "us-east is running");
    world.comes_to(0, "SET greeting ours", "+OK");
    world.comes_to(1, "GET greeting", "$4 ours");

    // Beside the original the clone is refused, even with `--only-copy`.
    let [resp, http, link] = [7, 8, 9].map(|more| world.base + more);
    move_to(&clone.join("node.toml"), &[("resp", resp), ("http", http), ("link", link)]);
    let _second = Second::start(&clone.join("node.toml"), &["--only-copy"]);
    comes_to_say(http, "location has changed");
    let refused = ask_at(resp, "SET greeting theirs").expect("an answer");
    assert!(refused.starts_with("-UNAVAILABLE"), "{refused}");

    // Once the original is gone, the other regions report the writes that it made since.
    assert_eq!(world.must(&["kill", "us-east"]), "us-east was killed");
    comes_to_say(http, "of this node's writes, but the data directory has only");
    let refused = ask_at(resp, "SET greeting theirs").expect("an answer");
    assert!(refused.starts_with("-UNAVAILABLE"), "{refused}");
    world.comes_to(1, "GET greeting", "$4 ours");
}

#[track_caller]
fn comes_to_say(http: u16, expected: &str) {
    let told = (0..POLLS_MAX).any(|_| {
        pause();
        trouble(http).contains(expected)
    });
    assert!(told, "{:?}, expected {expected:?}", trouble(http));
}
