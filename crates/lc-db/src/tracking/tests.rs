use std::sync::Arc;

use super::{Invalidations, Tracker, TrackingMode, TrackingOptions};
use crate::Reply;

fn start(tracker: &Tracker, id: u64, options: &TrackingOptions) -> Arc<Invalidations> {
    let queue = Arc::new(Invalidations::default());
    tracker.start(id, options, queue.clone(), queue.clone());
    queue
}

/// The invalidated keys in order; `*` stands for all keys.
fn taken(queue: &Invalidations) -> Vec<String> {
    let mut names = Vec::new();
    for message in queue.take(3, false) {
        let Reply::Push(parts) = message else { panic!("not a push: {message:?}") };
        let Reply::Array(keys) = &parts[1] else { return vec!["*".to_owned()] };
        for key in keys {
            let Reply::Bulk(key) = key else { panic!("not a key: {key:?}") };
            names.push(String::from_utf8_lossy(key).into_owned());
        }
    }
    names.sort();
    names
}

#[test]
fn a_read_key_is_invalidated_once_under_the_name_that_its_reader_knows() {
    let tracker = Tracker::default();
    let [first, second] = [1, 2].map(|id| start(&tracker, id, &TrackingOptions::default()));
    tracker.track(1, 0, &[b"db3:a"]);
    tracker.track(2, 3, &[b"db3:a", b"db3:b"]);
    tracker.changed(b"db3:a");
    assert_eq!([taken(&first), taken(&second)], [["db3:a"], ["a"]]);
    tracker.changed(b"db3:a");
    assert!(!first.is_pending() && !second.is_pending());
}

#[test]
fn a_broadcast_leaves_out_other_prefixes_and_hidden_keys() {
    let tracker = Tracker::default();
    let options = TrackingOptions { mode: TrackingMode::Broadcast, prefixes: vec!["a:".into()], ..Default::default() };
    let queue = start(&tracker, 1, &options);
    for key in ["a:1", "a:1", "b:1", "db2:a:2", "a:1\0id\0x"] {
        tracker.changed(key.as_bytes());
    }
    assert_eq!(taken(&queue), ["a:1", "a:2"]);
}

#[test]
fn a_full_table_invalidates_every_key_that_it_forgets() {
    let tracker = Tracker { bytes_max: 20_000, ..Tracker::default() };
    let queue = start(&tracker, 1, &TrackingOptions::default());
    (0..1000).for_each(|number| tracker.track(1, 0, &[format!("key{number}").as_bytes()]));
    assert!(tracker.key_count() < 200);
    assert_eq!(taken(&queue).len() + tracker.key_count(), 1000);
}

#[test]
fn a_full_queue_invalidates_all_keys() {
    let queue = Invalidations::default();
    (0..30_000).for_each(|number| queue.push_key(format!("key{number}").as_bytes()));
    assert_eq!(taken(&queue), ["*"]);
}

#[test]
fn readers_that_have_left_do_not_accumulate() {
    let tracker = Tracker::default();
    start(&tracker, 0, &TrackingOptions::default());
    for id in 1..1000 {
        start(&tracker, id, &TrackingOptions::default());
        tracker.track(id, 0, &[b"hot"]);
        tracker.disconnected(id);
    }
    assert!(tracker.state.lock().bytes < 200);
}

#[test]
fn every_key_of_a_large_read_is_tracked_until_all_keys_change() {
    let tracker = Tracker::default();
    let queue = start(&tracker, 1, &TrackingOptions::default());
    let keys: Vec<String> = (0..10_000).map(|number| number.to_string()).collect();
    tracker.track(1, 0, &keys.iter().map(String::as_bytes).collect::<Vec<_>>());
    tracker.changed(b"9999");
    assert_eq!((taken(&queue), tracker.key_count()), (vec!["9999".to_owned()], 9999));
    tracker.all_changed();
    tracker.track(1, 0, &[b"a"]);
    assert_eq!((tracker.key_count(), tracker.state.lock().discarded.is_some()), (1, false));
}
