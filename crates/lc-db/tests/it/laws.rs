//! The algebra behind every command: whatever three regions did, and in whatever causal order the entries arrived, the
//! regions end equal.
//!
//! `PROPTEST_CASES=20000 cargo xtask test lc-db --test it laws::` runs more cases.

mod history;
mod intents;
mod reference;

use std::collections::VecDeque;

use history::{Step, World, commands, of_lists, steps};
use intents::{Intents, plain_commands};
use lc_core::Level;
use lc_crdt::apply;
use lc_db::testing::Replica;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any, proptest};

/// Failures are printed whole and shrunk; no regression files are written.
fn config() -> ProptestConfig {
    ProptestConfig { failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn any_causal_order_ends_in_equal_rows(steps in steps(commands()), picks in vec(any::<u16>(), 1..40)) {
        let mut world = World::new(Level::FIRST);
        world.carry_out(&steps);
        world.replicas.iter().for_each(|replica| reference::check(&replica.rows));
        world.finish(&picks);
        // Two regions that only receive: one takes the oldest available entry first, the other always the newest.
        let (oldest_first, newest_first) = (world.listener(|_| 0), world.listener(|ready| ready - 1));
        let rows = reference::all_rows(&oldest_first.rows);
        reference::check(&oldest_first.rows);
        for replica in world.replicas.iter().chain([&newest_first]) {
            assert_eq!(reference::all_rows(&replica.rows), rows);
            assert_eq!(replica.rows.digest(), oldest_first.rows.digest());
        }
    }

    #[test]
    fn lists_end_equal_in_any_causal_order_and_when_applied_again(steps in steps(of_lists()), picks in vec(any::<u16>(), 1..40), from in any::<u16>()) {
        let mut world = World::new(Level::NEWEST);
        world.carry_out(&steps);
        world.finish(&picks);
        let (mut oldest_first, newest_first) = (world.listener(|_| 0), world.listener(|ready| ready - 1));
        let rows = reference::all_rows(&oldest_first.rows);
        reference::check(&oldest_first.rows);
        for replica in world.replicas.iter().chain([&newest_first]) {
            assert_eq!(reference::all_rows(&replica.rows), rows);
        }
        let again = usize::from(from) % (world.entries.len() + 1);
        for entry in &world.entries[again..] {
            apply(&mut oldest_first.rows, entry).expect("map rows do not fail");
        }
        assert_eq!(reference::all_rows(&oldest_first.rows), rows);
    }

    #[test]
    fn one_region_keeps_a_list_as_a_deque_does(steps in vec((0..6_u8, 0..4_u64), 1..80)) {
        let (mut paris, mut right) = (Replica::new(1), VecDeque::new());
        for (at, (step, ms)) in steps.into_iter().enumerate() {
            paris.now_ms += ms;
            match step {
                0 | 1 => {
                    paris.run(&format!("RPUSH l {at} {at}b"));
                    right.extend([format!("{at}"), format!("{at}b")]);
                }
                2 => {
                    paris.run(&format!("LPUSH l {at} {at}b"));
                    right.push_front(format!("{at}"));
                    right.push_front(format!("{at}b"));
                }
                3 => assert_eq!(paris.run("LPOP l"), right.pop_front().unwrap_or("nil".to_owned())),
                4 => assert_eq!(paris.run("RPOP l"), right.pop_back().unwrap_or("nil".to_owned())),
                _ => {
                    let pivot = right.get(right.len() / 2).cloned().unwrap_or_default();
                    paris.run(&format!("LINSERT l BEFORE \"{pivot}\" {at}c"));
                    if !right.is_empty() {
                        let place = right.iter().position(|value| *value == pivot).unwrap_or_default();
                        right.insert(place, format!("{at}c"));
                    }
                }
            }
            assert_eq!(paris.run("LRANGE l 0 -1"), format!("[{}]", right.make_contiguous().join(" ")));
        }
    }

    #[test]
    fn applying_the_latest_entries_again_changes_nothing(steps in steps(commands()), picks in vec(any::<u16>(), 1..40), from in any::<u16>()) {
        let mut world = World::new(Level::FIRST);
        world.carry_out(&steps);
        world.finish(&picks);
        let mut listener = world.listener(|_| 0);
        let rows = reference::all_rows(&listener.rows);
        let again = usize::from(from) % (world.entries.len() + 1);
        // Replay entries as a node does after a crash, when its store is ahead of the position where recovery starts.
        for entry in &world.entries[again..] {
            apply(&mut listener.rows, entry).expect("map rows do not fail");
        }
        assert_eq!(reference::all_rows(&listener.rows), rows);
        reference::check(&listener.rows);
    }

    #[test]
    fn no_write_is_lost_but_to_one_that_saw_it_or_is_later(steps in steps(plain_commands()), picks in vec(any::<u16>(), 1..40)) {
        let mut world = World::new(Level::NEWEST);
        let mut intents = Intents::default();
        for step in &steps {
            let before = world.entries.len();
            world.step(step);
            if let (Step::Run { lines, .. }, [entry]) = (step, &world.entries[before..]) {
                intents.note(&lines[0], entry);
            }
        }
        world.finish(&picks);
        for (read, expected) in intents.expected() {
            for replica in &mut world.replicas {
                assert_eq!(replica.run(&read), expected, "{read}");
            }
        }
    }
}
