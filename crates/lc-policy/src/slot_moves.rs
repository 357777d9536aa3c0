//! The state of a shard's moves of slots, and the steps that change it. Members propose the steps, and the catalogue
//! applies them. docs/internals/slot-moves.md has the protocol.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Placement, SlotSet, slot_of};

/// The last entry of each replica.
pub type LastEntries = BTreeMap<u16, u64>;

/// A shard's running move, and what remains of its earlier ones.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SlotMoves {
    /// The move in which this shard is the source or the target.
    pub running: Option<SlotMove>,
    /// The last ended move with each other shard.
    pub ended: BTreeMap<u16, SlotMove>,
    /// The [`SlotMove::epoch`] of the last move that has given this shard slots.
    pub epoch: u64,
    /// This shard's slots from each of its latest commit times on, Unix ms, oldest first. A split clears them.
    pub history: Vec<(u64, SlotSet)>,
    /// For the version of a split that a move has followed: entries that include all from before that split, and the
    /// slots that count in them.
    pub splits: BTreeMap<u64, (LastEntries, SlotSet)>,
    /// The SQL databases of other shards whose entries may still be in this shard's journals.
    pub departed: BTreeMap<String, DepartedDatabase>,
    /// The slots that moves have brought here, by the moves' epochs. From level 15 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arrivals: Vec<(u64, SlotSet)>,
}

/// Who may see the old entries of a database that a split or a move has taken away.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DepartedDatabase {
    /// Grants name it by this number.
    pub oid: u32,
    /// Its restricted partitions.
    pub placements: BTreeMap<u8, Placement>,
}

/// One move, as one of its two shards records it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SlotMove {
    /// The time of its request in Unix ms, raised above the ids of the source's earlier moves.
    pub id: u64,
    /// Whether this shard gives the slots away.
    pub is_source: bool,
    /// The other shard.
    pub peer: u16,
    /// The slots.
    pub slots: SlotSet,
    /// Above the epochs of both shards. Of two hints that name a slot, that with the higher epoch is thus newer.
    pub epoch: u64,
    /// The longest pause of the slots before the move is aborted.
    pub pause_ms_max: u64,
    /// This shard's nodes at the start, with their regions.
    pub nodes: BTreeMap<u16, String>,
    /// In the source, the same for the target.
    pub peer_nodes: BTreeMap<u16, String>,
    /// The SQL databases in the slots, as the catalogue encodes them. Empty once the target has them.
    pub databases: String,
    /// How far this shard has come.
    pub phase: MovePhase,
    /// The nodes that have completed the phase.
    pub reported: BTreeSet<u16>,
    /// The union of the entries that this shard's nodes have reported.
    pub cut: LastEntries,
    /// The target's entries that have the imported records.
    pub imports: LastEntries,
    /// Above all reported timestamps, Unix ms. After a commit, later writes of the slots are at or above it.
    pub at_ms: u64,
    /// `None` until this shard knows it.
    pub outcome: Option<MoveOutcome>,
    /// Whether an operator has ended the wait for the archives to cover the commit. From level 15 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_archives: bool,
}

/// The phases of a move, in their order. Each shard skips those of the other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub enum MovePhase {
    /// Each node reports its entries, once it has removed the rows that a split gave away.
    #[default]
    Preparing,
    /// Each node applies those entries.
    Opening,
    /// The source waits for the target to begin importing.
    Offering,
    /// The target writes the records that it gets, until it learns the outcome.
    Importing,
    /// The source sends its records.
    Copying,
    /// The source grants no locks on the slots, and their holders finish.
    Draining,
    /// The source's nodes stop writing the slots, and report their entries.
    Stopping,
    /// They stop reading too, apply those entries and send the last changes. The last report commits the move.
    Confirming,
    /// The source has lost its majority, and may have forgotten a commit. It takes the outcome from the target.
    InDoubt,
    /// Each node confirms that it knows of the commit, and that its archive covers it.
    Committed,
    /// The source keeps its copy until the target has ended the move.
    Retaining,
    /// The shard that does not own the slots deletes its copy.
    Deleting,
    /// Nothing is left to do.
    Ended,
}

/// Which shard has the slots after a move.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum MoveOutcome {
    /// The target.
    Committed,
    /// The source, for this reason.
    Aborted(String),
}

/// A step of a move. Each can arrive late or twice.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum MoveStep {
    /// Begins a move in its source.
    Begin {
        /// See [`SlotMoves::next_id`].
        id: u64,
        /// The target.
        to: u16,
        /// The slots.
        slots: SlotSet,
        /// See [`SlotMove::pause_ms_max`].
        pause_ms_max: u64,
    },
    /// A node has completed a phase.
    Report(MoveReport),
    /// The record of another shard, with that shard's number.
    Heard(u16, Box<SlotMove>),
    /// Aborts a move, if this shard still may. After the commit it sets [`SlotMove::skips_archives`].
    Abort {
        /// The move.
        id: u64,
        /// The reason.
        why: String,
    },
}

/// A node's report at the end of a phase.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MoveReport {
    /// The move.
    pub id: u64,
    /// The phase.
    pub phase: MovePhase,
    /// The node.
    pub node: u16,
    /// Its part of [`SlotMove::cut`].
    pub cut: LastEntries,
    /// Its part of [`SlotMove::imports`].
    pub imports: LastEntries,
    /// Its clock, Unix ms.
    pub clock_ms: u64,
}

/// What another shard's record means for this shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MoveNews {
    /// A source asks this shard to import.
    Offer,
    /// The phase that has waited for the target is over.
    Proceed,
    /// The running move has this outcome.
    Outcome(MoveOutcome),
}

impl SlotMoves {
    /// The length of [`SlotMoves::history`]. An archive that misses more changes begins a new timeline.
    pub const HISTORY_MAX: usize = 16;

    /// Whether the shard has never taken part in a move, and has lost no database.
    pub fn is_empty(&self) -> bool {
        *self == SlotMoves::default()
    }

    /// The epoch of the move that has brought a key here; 0 if none has. The key's dots are this shard's since then.
    pub fn arrival_of(&self, key: &[u8]) -> u64 {
        let has_key = |(_, slots): &&(u64, SlotSet)| slot_of(key).is_some_and(|slot| slots.contains(slot));
        self.arrivals.iter().find(has_key).map_or(0, |(epoch, _)| *epoch)
    }

    /// The id for a move that is requested now.
    pub fn next_id(&self, now_ms: u64) -> u64 {
        self.latest().map_or(now_ms, |last| now_ms.max(last.id.saturating_add(1)))
    }

    /// The running move, or else the ended one with the highest id.
    pub fn latest(&self) -> Option<&SlotMove> {
        self.running.as_ref().or_else(|| self.ended.values().max_by_key(|it| it.id))
    }

    /// The slots that this shard owns, but must not write.
    pub fn frozen(&self) -> Option<&SlotSet> {
        self.held_from(MovePhase::Stopping)
    }

    /// Whether a key is in a [frozen](SlotMoves::frozen) slot.
    #[inline]
    pub fn is_frozen(&self, key: &[u8]) -> bool {
        self.frozen().is_some_and(|slots| slot_of(key).is_some_and(|slot| slots.contains(slot)))
    }

    /// The slots on which this shard grants no new locks.
    pub fn draining(&self) -> Option<&SlotSet> {
        self.held_from(MovePhase::Draining)
    }

    /// The slots that the target may be serving already, so that this shard must not read them.
    pub fn uncertain(&self) -> Option<&SlotSet> {
        self.held_from(MovePhase::Confirming)
    }

    #[inline]
    fn held_from(&self, first: MovePhase) -> Option<&SlotSet> {
        self.running.as_ref().filter(|it| (first..=MovePhase::InDoubt).contains(&it.phase)).map(|it| &it.slots)
    }

    /// What the record `theirs` of shard `from` changes here, if anything.
    pub fn news(&self, from: u16, theirs: &SlotMove) -> Option<MoveNews> {
        let Some(ours) = &self.running else {
            let is_new = self.ended.get(&from).is_none_or(|last| last.id < theirs.id);
            return (is_new && theirs.is_source && theirs.outcome.is_none()).then_some(MoveNews::Offer);
        };
        let aborted = |why: &str| Some(MoveNews::Outcome(MoveOutcome::Aborted(why.to_owned())));
        let is_open = ours.outcome.is_none();
        match (ours.phase, theirs.phase) {
            _ if ours.peer != from || theirs.id < ours.id => None,
            // A source ends a committed move only after its target.
            _ if theirs.id > ours.id && is_open && !ours.is_source => aborted("the source has ended the move"),
            (MovePhase::Retaining, _) if theirs.id > ours.id => Some(MoveNews::Proceed),
            (MovePhase::InDoubt, _) if theirs.id > ours.id => aborted("the target has ended the move"),
            _ if theirs.id > ours.id || theirs.is_source == ours.is_source => None,
            (MovePhase::Offering, MovePhase::Importing) => Some(MoveNews::Proceed),
            (MovePhase::Retaining, MovePhase::Ended) => Some(MoveNews::Proceed),
            // Until then the target could lose its majority too, and record another outcome.
            (MovePhase::InDoubt, phase) if phase != MovePhase::Ended => None,
            (_, MovePhase::InDoubt) if is_open => aborted("the source has lost its majority"),
            _ => theirs.outcome.clone().filter(|_| is_open).map(MoveNews::Outcome),
        }
    }
}

impl SlotMove {
    /// The default of [`SlotMove::pause_ms_max`]. Waiting commands outlast it.
    pub const PAUSE_MS_DEFAULT: u64 = 4000;

    /// The reason of an operator's [`MoveStep::Abort`].
    pub const CANCELLED: &str = "an operator has aborted the move";

    /// Whether a key is in one of the slots.
    pub fn has(&self, key: &[u8]) -> bool {
        slot_of(key).is_some_and(|slot| self.slots.contains(slot))
    }

    /// Whether the target has got the slots.
    pub fn is_committed(&self) -> bool {
        self.outcome == Some(MoveOutcome::Committed)
    }

    /// Whether this shard may store records of the slots without owning them.
    pub fn has_second_copy(&self) -> bool {
        self.is_source == self.is_committed()
    }

    /// Whether this shard knows that the move is not committed, and can keep it so.
    pub fn may_abort(&self) -> bool {
        self.phase < if self.is_source { MovePhase::InDoubt } else { MovePhase::Importing }
    }
}

impl MovePhase {
    /// Whether the phase ends with news from the other shard. Otherwise it ends when all nodes have reported.
    pub fn awaits_peer(self) -> bool {
        matches!(self, MovePhase::Offering | MovePhase::Importing | MovePhase::InDoubt | MovePhase::Retaining)
    }

    /// What the shard is doing, for an operator.
    pub fn words(self) -> &'static str {
        match self {
            MovePhase::Preparing | MovePhase::Opening => "preparing",
            MovePhase::Offering => "waiting for the target",
            MovePhase::Importing => "importing records",
            MovePhase::Copying => "copying records",
            MovePhase::Draining => "waiting for transactions",
            MovePhase::Stopping | MovePhase::Confirming => "pausing the slots",
            MovePhase::InDoubt => "asking the target for the outcome",
            MovePhase::Committed | MovePhase::Retaining => "waiting for all nodes and archives",
            MovePhase::Deleting => "deleting the second copy",
            MovePhase::Ended => "ended",
        }
    }
}
