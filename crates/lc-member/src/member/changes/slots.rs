//! Follows the slots that splits and moves take from a feed's shard, or add to it.

use lc_core::{Dot, ReplicaId, VersionVector};
use lc_policy::{Shard, SlotChange, SlotSet, Tables, slot_of, sql_database};

use super::cursor::Mode;
use super::{Cursor, Event, FeedError, shard_of};

impl Cursor {
    /// The changes of the shard's slots that the consumer has yet to pass.
    pub(super) fn later_slot_changes<'a>(&self, tables: &'a Tables) -> &'a [SlotChange] {
        let changes = &tables.splits().slot_changes;
        &changes[changes.partition_point(|change| change.version <= self.slots_version)..]
    }

    /// The first of those changes that has the feed's SQL database.
    pub(super) fn next_database_move<'a>(&self, tables: &'a Tables) -> Option<&'a SlotChange> {
        self.later_slot_changes(tables).iter().find(|change| has_database(&change.slots, &self.table))
    }

    /// Whether this is a part of a SQL database's feed, at a place where another shard had the database.
    pub fn lacks_database(&self) -> bool {
        self.is_part && sql_database(&self.table).is_some() && !has_database(&self.shard.slots, &self.table)
    }

    /// Fails unless the feed can follow its slots to the shard's present ones. False if the node lacks a change of them
    /// that the consumer has passed.
    pub(super) fn check_slots(&self, tables: &Tables) -> Result<bool, FeedError> {
        let (shard, later) = (shard_of(tables), self.later_slot_changes(tables));
        self.check_shard(shard.number)?;
        if self.slots_version > last_version(tables) {
            return Ok(false);
        }
        let has_split = !self.is_part && later.iter().any(|change| change.is_split);
        let why = if later.len() == SlotChange::KEPT_MAX {
            "the shard's slots have changed too often since"
        } else if has_split || later.iter().fold(self.shard.clone(), |shard, change| after(&shard, change)) != shard {
            "its shard has been split, and each half has a feed of its own"
        } else if !self.is_part && self.next_database_move(tables).is_some() {
            "the database has moved to another shard"
        } else {
            return Ok(true);
        };
        Err(FeedError::expired(why))
    }

    /// The next change of slots, if it must be announced before any entry beyond `passed`.
    pub(super) fn due_slot_change<'a>(&self, tables: &'a Tables, passed: &VersionVector) -> Option<&'a SlotChange> {
        let next = self.later_slot_changes(tables).first();
        // A database's snapshot has only the rows of passed entries, so its imports must be among these.
        let enters_at_once =
            |change: &SlotChange| change.to == self.shard.number && !has_database(&change.slots, &self.table);
        next.filter(|change| enters_at_once(change) || cut(change).all(|dot| passed.covers(dot)))
    }

    /// Takes a change of slots into account, and returns its notice. The old shard may have deleted keys before their
    /// last records were read, so the new one sends a snapshot.
    pub(super) fn pass_slot_change(&mut self, change: &SlotChange) -> Option<Event> {
        let has_entered = change.to == self.shard.number;
        (self.shard, self.slots_version) = (after(&self.shard, change), change.version);
        let needs_snapshot = match sql_database(&self.table) {
            // Even without records, DDL and bulk loads come as snapshots.
            Some(_) => has_entered && has_database(&change.slots, &self.table),
            None => self.has_records() && (has_entered || !self.is_part),
        };
        if needs_snapshot {
            (self.mode, self.snapshot_slots) = (Mode::SnapshotDue, self.is_part.then(|| change.slots.clone()));
        }
        match self.is_part {
            true => (!has_entered).then(|| Event::Moved { slots: change.slots.clone(), to: change.to }),
            false => Some(Event::Redefined),
        }
    }

    /// Skips the entries from the time without slots, which the journal may have dropped.
    pub(super) fn skip_to_next_slots(&mut self, tables: &Tables) -> Result<(), FeedError> {
        let next = self.later_slot_changes(tables).first();
        let next = next.ok_or_else(|| lc_db::Error::Unavailable(UNKNOWN.to_owned()))?;
        for dot in cut(next) {
            self.passed.raise(dot.replica, dot.seq);
        }
        Ok(())
    }

    /// Whether the feed sends the records of this key now.
    pub(super) fn wants_records_of(&self, tables: &Tables, key: &[u8]) -> bool {
        let is_wanted = |shard: &Shard, slot| shard.slots.contains(slot) && self.snapshot_slots().contains(slot);
        tables.shard().is_none_or(|shard| slot_of(key).is_none_or(|slot| is_wanted(shard, slot)))
    }
}

pub(super) fn last_version(tables: &Tables) -> u64 {
    tables.splits().slot_changes.last().map_or(0, |change| change.version)
}

fn after(Shard { number, slots }: &Shard, change: &SlotChange) -> Shard {
    let slots = if change.to == *number { slots.union(&change.slots) } else { slots.without(&change.slots) };
    Shard { number: *number, slots }
}

/// Whether a table is that of a SQL database in these slots.
pub(super) fn has_database(slots: &SlotSet, table: &str) -> bool {
    sql_database(table).and_then(|_| slot_of(table.as_bytes())).is_some_and(|slot| slots.contains(slot))
}

pub(super) fn cut(change: &SlotChange) -> impl Iterator<Item = Dot> {
    change.cut.iter().filter(|(_, seq)| **seq > 0).map(|(replica, seq)| Dot::new(ReplicaId(*replica), *seq))
}

pub(super) const UNKNOWN: &str = "this node has not learned of the last move of slots yet";
