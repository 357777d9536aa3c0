//! `EXEC` fails for what a client can notice of its watched keys, and for nothing else: as Redis judges it.

use lc_core::NodeId;
use lc_db::{Error, Reply, Run, WatchStamp};
use lc_member::{Member, Settings, Write};

use crate::fixtures::open_empty;

const START_MS: u64 = 1_800_000_000_000;

struct Scene {
    member: Member,
    now_ms: u64,
}

impl Scene {
    fn new() -> Scene {
        let settings = Settings::new("test", NodeId(1), "here");
        let member = open_empty(settings);
        Scene { member, now_ms: START_MS }
    }

    fn run(&mut self, line: &str) {
        let words = lc_db::testing::words(line);
        let Some((name, args)) = words.split_first() else { return };
        let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
        let Some(Run::Write(run)) = lc_db::find(name).map(|command| command.run) else { panic!("{line} is no write") };
        self.member.run_write(Write::immediate(self.now_ms, 1), &mut |txn| run(txn, &args)).result().unwrap();
    }

    fn watch(&mut self) -> WatchStamp {
        self.member.watch(self.now_ms, b"k")
    }

    /// Whether `EXEC` is carried out.
    fn executes(&mut self, stamp: WatchStamp) -> bool {
        let watched = [(b"k".as_slice().into(), stamp)];
        let write = Write::immediate(self.now_ms, 1).watching(&watched);
        self.member.run_write(write, &mut |_| Ok::<_, Error>(Reply::OK)).result().unwrap() == Reply::OK
    }
}

#[test]
fn what_another_client_does_counts_if_it_changes_the_key() {
    for (before, meanwhile, executes) in [
        ("", "SET other 1", true),
        ("", "DEL k", true),
        ("", "FLUSHALL", true),
        ("", "SET k 1", false),
        ("SET k 1", "SET k 1", false),
        ("SET k 1", "SET k 2 NX", true),
        ("SET k 1", "DEL k", false),
        ("SET k 1", "EXPIRE k 100", false),
        ("SET k 1", "PERSIST k", true),
        ("SET k 1", "FLUSHALL", false),
        ("SET k 1", "INCRBY k 0", false),
        ("SADD k a", "SADD k a", true),
        ("SADD k a", "SREM k b", true),
        ("SADD k a", "SADD k a b", false),
        ("SADD k a b", "SREM k b", false),
        ("ZADD k 1 a", "ZADD k 1 a", true),
        ("ZADD k 1 a", "ZINCRBY k 0 a", true),
        ("ZADD k 1 a", "ZADD k 2 a", false),
        ("HSET k f v", "HSET k f v", false),
        ("HSET k f v", "HSETNX k f w", true),
        ("HSET k f v", "HDEL k g", true),
        ("HSET k f v", "HDEL k f", false),
    ] {
        let mut scene = Scene::new();
        scene.run(before);
        let stamp = scene.watch();
        scene.run(meanwhile);
        assert_eq!(scene.executes(stamp), executes, "{before}; {meanwhile}");
    }
}

#[test]
fn a_write_that_is_refused_half_way_has_changed_nothing() {
    let mut scene = Scene::new();
    scene.run("SET k 1");
    let stamp = scene.watch();
    let refused = scene.member.run_write(Write::immediate(scene.now_ms, 1), &mut |txn| {
        txn.set_string(b"k", b"2", lc_db::Expiry::Never)?;
        Err(Error::Syntax)
    });
    assert_eq!(refused.result(), Err(Error::Syntax));
    assert!(scene.executes(stamp));
}

#[test]
fn a_key_that_ends_after_it_was_watched_has_changed() {
    let mut scene = Scene::new();
    scene.run("SET k 1 PX 50");
    let stamp = scene.watch();
    scene.now_ms += 49;
    assert!(scene.executes(stamp));
    scene.now_ms += 1;
    assert!(!scene.executes(stamp), "nobody has removed it yet");
    scene.run("DEL k");
    assert!(!scene.executes(stamp));
}

#[test]
fn a_key_that_had_ended_before_may_be_removed_but_not_set() {
    let mut scene = Scene::new();
    scene.run("HSET k f v");
    scene.run("PEXPIRE k 50");
    scene.now_ms += 50;
    let stamp = scene.watch();
    assert!(scene.executes(stamp));
    scene.run("DEL k");
    assert!(scene.executes(stamp));
    scene.run("HSET k f v");
    assert!(!scene.executes(stamp));
}
