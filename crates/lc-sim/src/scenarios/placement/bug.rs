//! Mistakes about placements that can be made on purpose: on frames, in the questions that a client asks of the member, in the rows
//! that the store keeps.

use bytes::Bytes;
use lc_core::VersionVector;
use lc_crdt::{Entry, Op};
use lc_db::AckRequirement;
use lc_member::Frame;
use lc_member::wire;
use lc_policy::Tables;
use lc_repl::Message;
use lc_repl::ranges::RangeMessage;

use crate::cluster::client::Mistake;

/// A mistake in a world of placements.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PlacementBug {
    /// Entries leave as they were committed.
    SenderDoesNotStrip,
    /// A region passes on entries that came to it without some of their ops to regions that should have these ops.
    RelayPassesOn,
    /// A region takes an entry without some of its ops although it should have all of them.
    StrippedTakenForWhole,
    /// A region takes an entry without some of its ops before it knows the placement by which they were withheld.
    VersionNotAwaited,
    /// Regions that know of a write and have none of its contents count as holding it.
    HoldsCountEverybody,
    /// A question to one region goes to all of them.
    QuestionToEverybody,
    /// A region that must not have a key answers that there are no records of it.
    AnswersAllTheSame,
    /// Digests are of all rows, whichever region they are sent to.
    DigestOfAllRows,
    /// Rows that must not be here any more stay in the store.
    RowsStay,
    /// A removal of everything names the counters of every table.
    ClearTellsResets,
    /// A restarted region does not know its tables until the next change.
    CatalogueForgottenAtStart,
    /// A region sends records to any region that asks, whatever placements that one knows of.
    RecordsByOtherPlacements,
    /// A region that is asked for a table's hashes does not wait for the entries that the asking one has had without that table.
    SumsTooEarly,
    /// Placements change without waiting for regions to be ready.
    MovedUnprepared,
    /// Regions report that they are ready as soon as they hear of a change.
    ReadyTooSoon,
    /// A region counts as a holder of a table once its first node is one.
    FirstNodeSpeaks,
}

impl PlacementBug {
    /// All of them.
    pub const ALL: [PlacementBug; 16] = [
        PlacementBug::SenderDoesNotStrip,
        PlacementBug::RelayPassesOn,
        PlacementBug::StrippedTakenForWhole,
        PlacementBug::VersionNotAwaited,
        PlacementBug::HoldsCountEverybody,
        PlacementBug::QuestionToEverybody,
        PlacementBug::AnswersAllTheSame,
        PlacementBug::DigestOfAllRows,
        PlacementBug::RowsStay,
        PlacementBug::ClearTellsResets,
        PlacementBug::CatalogueForgottenAtStart,
        PlacementBug::RecordsByOtherPlacements,
        PlacementBug::SumsTooEarly,
        PlacementBug::MovedUnprepared,
        PlacementBug::ReadyTooSoon,
        PlacementBug::FirstNodeSpeaks,
    ];

    /// How many nodes each region must have for this bug to show; `None`: any number.
    pub(super) fn neighbours(self) -> Option<usize> {
        (self == PlacementBug::FirstNodeSpeaks).then_some(2)
    }

    /// A frame as it leaves. `whole` gives an entry as it was committed, `digest` that of all rows of the sender.
    pub(super) fn change_sent(self, frame: Bytes, whole: impl Fn(&Entry) -> Option<Entry>, digest: u128) -> Bytes {
        match wire::decode(frame.clone()) {
            Ok(Frame::Entries { entries, urgent }) => {
                change_entries(entries, urgent, |entry| self.change_entry(entry, &whole))
            }
            Ok(Frame::Control(mut message)) if self == PlacementBug::DigestOfAllRows => match &mut message {
                Message::Have { applied: Some(shared), .. } => {
                    shared.digest = digest;
                    wire::encode(&message)
                }
                _ => frame,
            },
            _ => frame,
        }
    }

    fn change_entry(self, entry: Entry, whole: impl Fn(&Entry) -> Option<Entry>) -> Entry {
        match self {
            PlacementBug::SenderDoesNotStrip if notes(&entry).next().is_some() => whole(&entry).unwrap_or(entry),
            PlacementBug::ClearTellsResets => {
                let clear = |op: &Op| matches!(op, Op::Clear { .. });
                let told = whole(&entry).and_then(|whole| whole.ops.into_iter().find(clear));
                let ops = entry.ops.iter().map(|op| match &told {
                    Some(told) if clear(op) => told.clone(),
                    _ => op.clone(),
                });
                Entry { ops: ops.collect(), ..entry }
            }
            _ => entry,
        }
    }

    /// A frame as it arrives in a region with these tables.
    pub(super) fn change_arrived(self, frame: Bytes, tables: &Tables) -> Bytes {
        let forgotten = |note: u64| match self {
            PlacementBug::VersionNotAwaited => note > tables.version,
            PlacementBug::StrippedTakenForWhole => true,
            _ => false,
        };
        match wire::decode(frame.clone()) {
            Ok(Frame::Entries { entries, urgent }) => change_entries(entries, urgent, |mut entry| {
                entry.ops.retain(|op| !matches!(op, Op::Withheld { version, .. } if forgotten(*version)));
                entry
            }),
            Ok(Frame::Ranges(message)) => wire::encode_ranges(&self.change_question(message, tables)),
            _ => frame,
        }
    }

    fn change_question(self, mut message: RangeMessage, tables: &Tables) -> RangeMessage {
        match (self, &mut message) {
            (PlacementBug::RecordsByOtherPlacements, RangeMessage::Ask(ask)) => {
                ask.placement = tables.placement_version()
            }
            (PlacementBug::RecordsByOtherPlacements, RangeMessage::SumsAsk(ask)) => {
                ask.placement = tables.placement_version();
            }
            (PlacementBug::SumsTooEarly, RangeMessage::SumsAsk(ask)) => ask.at_least = VersionVector::new(),
            _ => {}
        }
        message
    }

    /// Whether regions pass on all entries that they have when they are asked.
    pub(super) fn can_forward_ahead(self) -> bool {
        matches!(self, PlacementBug::RelayPassesOn | PlacementBug::StrippedTakenForWhole)
    }
}

impl Mistake for Option<PlacementBug> {
    fn ack_requirement(&self, mut ack_requirement: AckRequirement) -> AckRequirement {
        if *self == Some(PlacementBug::HoldsCountEverybody) {
            ack_requirement.among = None;
        }
        ack_requirement
    }
}

fn change_entries(entries: Vec<Bytes>, urgent: bool, change: impl Fn(Entry) -> Entry) -> Bytes {
    let changed = entries.into_iter().filter_map(|bytes| {
        let mut out = Vec::new();
        change(Entry::decode(bytes).ok()?).encode(&mut out);
        Some(Bytes::from(out))
    });
    wire::encode(&Message::Entries { entries: changed.collect(), urgent })
}

/// The tables from which ops were withheld.
pub(super) fn notes(entry: &Entry) -> impl Iterator<Item = &str> {
    entry.ops.iter().filter_map(|op| match op {
        Op::Withheld { table, .. } => std::str::from_utf8(table).ok(),
        _ => None,
    })
}
