//! A node's steps in a move of slots between shards.

use std::time::Duration;

use lc_catalogue::Change;
use lc_member::Member;

use crate::{Due, Duty, Pause, Situation};

/// Another shard can offer a move at any time, so this duty never stops looking.
pub struct SlotMoves;

impl Duty for SlotMoves {
    fn next(&mut self, situation: &Situation<'_>, member: &mut Member) -> Due {
        let pause = if situation.catalogue.slot_moves().running.is_some() { PAUSE_IN_MOVE } else { PAUSE };
        Due::new(lc_member::slot_moves::proposal(member).map(Change::SlotMove), Pause::Fixed(pause))
    }

    fn retry_after(&self) -> Duration {
        PAUSE
    }
}

const PAUSE: Duration = Duration::from_millis(200);
const PAUSE_IN_MOVE: Duration = Duration::from_millis(5);
