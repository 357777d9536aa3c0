//! Replication tests: a script in `scripts/`, and below its line the messages that it produces. `UPDATE=1`
//! rewrites the messages.

mod crossings;
mod faults;
mod frame_bytes;
mod world;

use world::World;

#[test]
fn every_script_passes() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts");
    let mut scripts: Vec<_> = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
    scripts.sort();
    assert!(!scripts.is_empty());
    for path in scripts {
        let text = std::fs::read_to_string(&path).unwrap();
        let (script, expected) = text.split_once("---\n").unwrap_or((&text, ""));
        let mut world = World::new();
        world.run(script);
        let told = world.told();
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&path, format!("{script}---\n{told}")).unwrap();
        } else {
            assert_eq!(told, expected, "{} is out of date: run this test with UPDATE=1", path.display());
        }
    }
}
