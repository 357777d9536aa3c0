//! Records from a state transfer arrive in pieces and in any order, with entries and own writes in between. The rows
//! must end as the journal would have left them.
//!
//! `PROPTEST_CASES=20000 cargo xtask test lc-crdt --test it catch_up::` runs more cases.

mod receiver;
mod scenarios;

use lc_crdt::SpanRows;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any, proptest};

use crate::world::{hearing, steps};
use receiver::{Happening, Way, World, happenings};

/// Failures are printed whole and shrunk; no regression files are written.
fn config() -> ProptestConfig {
    ProptestConfig { failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn installed_pieces_end_as_the_journal_would_have_left_them(
        steps in steps(),
        known in hearing(),
        happenings in vec(happenings(), 0..60),
        picks in vec(any::<u16>(), 1..20),
    ) {
        let mut world = World::new(&steps, &known);
        happenings.iter().for_each(|happening| world.happen(happening, Way::Installed));
        world.catch_up(&picks, Way::Installed);
        world.check();
    }

    #[test]
    fn merged_pieces_end_as_the_journal_would_have_left_them_once_doubtful_cells_are_rewritten(
        steps in steps(),
        known in hearing(),
        happenings in vec(happenings(), 0..60),
        picks in vec(any::<u16>(), 1..20),
    ) {
        let mut world = World::new(&steps, &known);
        happenings.iter().for_each(|happening| world.happen(happening, Way::Merged));
        world.catch_up(&picks, Way::Merged);
        world.check();
    }

    #[test]
    fn pieces_of_which_some_are_installed_and_some_merged_end_as_the_journal_would_have_left_them(
        steps in steps(),
        known in hearing(),
        happenings in vec(happenings(), 0..60),
        picks in vec(any::<u16>(), 1..20),
    ) {
        let mut world = World::new(&steps, &known);
        happenings.iter().for_each(|happening| world.happen(happening, Way::Either));
        world.catch_up(&picks, Way::Either);
        world.check();
    }

    #[test]
    fn bytes_of_a_range_are_never_a_reason_to_stop(bytes in vec(any::<u8>(), 0..200)) {
        drop(SpanRows::decode(bytes.into()));
    }

    #[test]
    fn damaged_records_of_a_range_are_refused_or_can_be_installed(steps in steps(), known in hearing(), at in any::<usize>(), byte in any::<u8>()) {
        let mut world = World::new(&steps, &known);
        world.happen(&Happening::Damaged { at, byte }, Way::Installed);
    }
}
