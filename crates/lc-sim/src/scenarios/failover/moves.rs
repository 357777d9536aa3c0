//! Planned moves: an operator moves a table's home while other things go wrong.

use std::time::Duration;

use lc_catalogue::Change;

use super::{Event, FailoverScenario, control};
use crate::cluster::ms;

/// A planned move that waits until every node is ready for it.
pub(super) struct Move {
    version: u64,
    change: Box<Change>,
    until: Duration,
}

impl FailoverScenario {
    pub(super) fn plan_move(&mut self) {
        if !self.sim.is_busy() {
            return;
        }
        self.sim.after(self.sim.rng.between(ms(2000), ms(9000)), Event::Move);
        let table = self.a_table();
        if self.failback.is_none() {
            self.begin_move(table, self.any());
        }
    }

    /// An operator asks to move a table to the region of node `to`.
    pub(super) fn begin_move(&mut self, table: &str, to: usize) {
        // This rule leaves the anchors of earlier transactions without a home, so the table must drain first.
        let is_by_name = self.sharded.is_some()
            && self.failback.is_none()
            && self.holders_of(table).len() == self.places.len()
            && self.sim.rng.chance(50.0);
        let home = if is_by_name { "segment(2)".to_owned() } else { self.sim.layout.region_name_of(to) };
        let change = Box::new(control::move_to(table, &home));
        let asked = self.any();
        if self.moving.is_some() || !self.reaches_most(asked) {
            return;
        }
        // A node moves a table directly only between healthy primaries, but they may fail at any moment afterwards.
        let direct = Change::MoveHomes { changes: vec![(*change).clone()] };
        if self.sim.rng.chance(70.0) && self.control.apply(self.sim.now, &direct) == Ok(true) {
            return self.spread(&direct);
        }
        let prepare = Change::Prepare { change: change.clone() };
        // An operator hears why a move is refused: the table may be there already.
        if self.control.apply(self.sim.now, &prepare) == Ok(true)
            && let Some(version) = self.control.last().preparing().map(|preparing| preparing.version)
        {
            self.moving = Some(Move { version, change, until: self.sim.now + TIMEOUT });
            self.spread(&prepare);
            self.sim.after(ms(50), Event::MoveOn);
        }
    }

    /// Carries the move out once every node is ready, or calls it off.
    pub(super) fn move_on(&mut self) {
        let Some(moving) = self.moving.take() else { return };
        // A change that another one has overtaken is not awaited any more.
        let Some(awaited) = self.control.awaited(moving.version) else { return };
        let is_agreed = (0..self.places.len()).any(|index| self.reaches_most(index));
        let next = match awaited.is_empty() {
            true if is_agreed => Change::Prepared { version: moving.version, change: moving.change },
            false if is_agreed && self.sim.now >= moving.until => Change::CallOff { version: moving.version },
            _ => {
                self.moving = Some(moving);
                return self.sim.after(self.sim.rng.between(ms(20), ms(200)), Event::MoveOn);
            }
        };
        match self.control.apply(self.sim.now, &next) {
            Ok(true) => self.spread(&next),
            Ok(false) => {}
            Err(refused) => self.sim.note(format_args!("the move is refused: {refused}")),
        }
        // As a node does: a change that has no effect leaves its preparation behind.
        let call_off = Change::CallOff { version: moving.version };
        if self.control.apply(self.sim.now, &call_off) == Ok(true) {
            self.spread(&call_off);
        }
    }
}

/// How long the operator waits for all nodes.
const TIMEOUT: Duration = Duration::from_secs(6);
