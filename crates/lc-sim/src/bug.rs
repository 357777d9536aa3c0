//! Bugs that can be put into the world on purpose, to see whether the checkers notice.
//!
//! Each stands for a mistake that somebody could make in the member, made here at its edge: on frames as they leave a
//! sender or arrive, on disks, in the questions that a client asks of the member, or on when it hears OK.

mod asking;
mod frames;
mod journal;
mod ranges;

pub(crate) use frames::{Arrival, heartbeat_time_of};
pub(crate) use journal::falsify_journal;
pub(crate) use ranges::{Said, forget_rows};

use bytes::Bytes;
use lc_core::{Hlc, VersionVector};
use lc_crdt::{Entry, Number, Op};
use lc_member::Settings;

use crate::layout::Layout;

/// A mistake in the world.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// A client hears OK when the entry is appended, not when it is durable.
    AcknowledgeBeforeDurable,
    /// Sync answers that all is well without doing anything.
    SyncLies,
    /// A restart finds the disk as it was some time ago.
    OldDisk,
    /// A sync that failed is tried again, and the second one passes.
    SyncRetried,
    /// Bytes that the page cache shows after a failed sync are taken for bytes on the disk.
    ShownTakenForStored,
    /// The directory is not synced when a file was made or renamed.
    DirectoryNotSynced,
    /// A write that failed on a full disk is treated as written.
    FullTakenForWritten,
    /// A block that cannot be read is taken for the end of its file.
    UnreadableTakenForEnd,
    /// A torn record at the end of the journal is taken for whole.
    TornTailTaken,
    /// A corrupt record is accepted.
    RotTaken,
    /// A start after a crash takes the journal's end for one in good order, and uses dots again.
    CrashUnnoticed,
    /// Rows are written to the store before the journal has their entries for certain.
    StoreAheadOfJournal,
    /// A commit that a crash interrupts leaves half of its rows.
    CommitTorn,
    /// Entries travel without their dependencies.
    DependenciesForgotten,
    /// A write claims to have seen everything.
    DependenciesInvented,
    /// One op of a transaction gets lost on the way.
    HalfTransaction,
    /// Entries get lost, and the next one claims that none was there.
    EntrySwallowed,
    /// A relay stamps entries with its own time.
    StampChanged,
    /// An increment counts once more at one receiver.
    IncrementDoubled,
    /// A total of decimals arrives as the float next to it.
    DecimalRounded,
    /// Removals forget which increments they saw.
    ResetsForgotten,
    /// An expiry arrives a second later than it was chosen.
    ExpiryShifted,
    /// A set addition is taken for a set removal when an entry is old.
    AddBecomesRemove,
    /// A greeting claims more entries than the region has.
    GreetingClaimsMore,
    /// A value is cut short on the way.
    ValueTruncated,
    /// A deletion of a key misses one region.
    DeletionForgotten,
    /// A region reports that keys have ended which it still prolongs.
    WatermarkAhead,
    /// A peer's wall clock is taken to show the same as the own one, so that none is ever apart.
    ClocksNeverApart,
    /// A region that does not know how stale it is takes itself for fresh.
    UnknownStalenessIsZero,
    /// A heartbeat counts from when it comes, not from the earliest time at which it can have been made.
    LateHeartbeatIsNew,
    /// The reply to a write waits for one region or zone less than its table asks for.
    HoldReleasedEarly,
    /// Copies in other regions count where copies in other zones of one region were asked for.
    ZoneElsewhereCounts,
    /// A neighbour in the same zone counts as one in another zone.
    OwnZoneCountsTwice,
    /// A region reports that it has its peer's latest entries before it does.
    PeerClaimsMore,
    /// A client that is refused an acknowledgement is told of one region too many.
    RefusalClaimsMore,
    /// A session that comes from elsewhere is reset.
    SessionForgottenAtMove,
    /// Writes that another region's answer showed are not part of the session.
    SeenForgotten,
    /// Another region answers a read without being asked to have what the session has seen.
    QuestionForgetsSession,
    /// A quorum read asks one region less than it should.
    QuorumOneShort,
    /// A quorum read uses the asked region's own records, although other regions' records have come for it.
    MergedRecordsIgnored,
    /// A region answers a quorum read as if it had removed everything.
    AnswerWithoutRows,
    /// A region answers a quorum read without its vector, which tells which removals it has seen.
    AnswerWithoutVector,
    /// A restart loses the conflict ledger.
    LedgerForgotten,
    /// The ledger lets losses go long before its bound.
    LedgerKeepsLittle,
    /// One region keeps the lowest value where the table's rule keeps the highest.
    RuleMixedUp,
    /// A restarted region goes by default tables until the next change.
    PolicyForgottenAtStart,
    /// Keys are collapsed by a region that does not go by the new rule yet.
    CollapsedUnderOldRule,
    /// Records come with a vector that covers more than they contain.
    RecordsClaimMore,
    /// Records come with a vector that covers less than they contain.
    RecordsClaimLess,
    /// The last key is left out of the records that are sent.
    RecordsLeftOut,
    /// All cells that the receiver named as known count as unchanged, once one does.
    KnownTakenForSame,
    /// A range of which only the beginning was sent is taken for whole.
    CutForgotten,
    /// A question is answered with the records that were read for the question before.
    AnswerOfQuestionBefore,
    /// The receiver's own hashes come back to it.
    SumsAlwaysEqual,
    /// Hashes come with the vector of the moment at which they are sent, not of the beginning of the scan.
    SumsOfNow,
    /// A region reports that its journal reaches back to the beginning.
    JournalClaimsAll,
    /// A region that wants no entries while it gets records never wants any again.
    PauseNeverEnds,
    /// A restart forgets which entries came as records, and never to the journal.
    AdoptedForgotten,
}

impl Bug {
    /// All of them.
    pub const ALL: [Bug; 58] = [
        Bug::AcknowledgeBeforeDurable,
        Bug::SyncLies,
        Bug::OldDisk,
        Bug::SyncRetried,
        Bug::ShownTakenForStored,
        Bug::DirectoryNotSynced,
        Bug::FullTakenForWritten,
        Bug::UnreadableTakenForEnd,
        Bug::TornTailTaken,
        Bug::RotTaken,
        Bug::CrashUnnoticed,
        Bug::StoreAheadOfJournal,
        Bug::CommitTorn,
        Bug::DependenciesForgotten,
        Bug::DependenciesInvented,
        Bug::HalfTransaction,
        Bug::EntrySwallowed,
        Bug::StampChanged,
        Bug::IncrementDoubled,
        Bug::DecimalRounded,
        Bug::ResetsForgotten,
        Bug::ExpiryShifted,
        Bug::AddBecomesRemove,
        Bug::GreetingClaimsMore,
        Bug::ValueTruncated,
        Bug::DeletionForgotten,
        Bug::WatermarkAhead,
        Bug::ClocksNeverApart,
        Bug::UnknownStalenessIsZero,
        Bug::LateHeartbeatIsNew,
        Bug::HoldReleasedEarly,
        Bug::ZoneElsewhereCounts,
        Bug::OwnZoneCountsTwice,
        Bug::PeerClaimsMore,
        Bug::RefusalClaimsMore,
        Bug::SessionForgottenAtMove,
        Bug::SeenForgotten,
        Bug::QuestionForgetsSession,
        Bug::QuorumOneShort,
        Bug::MergedRecordsIgnored,
        Bug::AnswerWithoutRows,
        Bug::AnswerWithoutVector,
        Bug::LedgerForgotten,
        Bug::LedgerKeepsLittle,
        Bug::RuleMixedUp,
        Bug::PolicyForgottenAtStart,
        Bug::CollapsedUnderOldRule,
        Bug::RecordsClaimMore,
        Bug::RecordsClaimLess,
        Bug::RecordsLeftOut,
        Bug::KnownTakenForSame,
        Bug::CutForgotten,
        Bug::AnswerOfQuestionBefore,
        Bug::SumsAlwaysEqual,
        Bug::SumsOfNow,
        Bug::JournalClaimsAll,
        Bug::PauseNeverEnds,
        Bug::AdoptedForgotten,
    ];

    /// The bug of this name, as [`std::fmt::Debug`] shows it.
    pub fn named(name: &str) -> Option<Bug> {
        Bug::ALL.into_iter().find(|bug| format!("{bug:?}") == name)
    }

    /// The layout with the neighbours that this bug needs to show.
    pub(crate) fn with_neighbours(self, layout: Layout) -> Layout {
        let nodes_per_region = layout.nodes_per_region.max(2);
        match self {
            Bug::ZoneElsewhereCounts => Layout { nodes_per_region, zones: 2, ..layout },
            Bug::OwnZoneCountsTwice => Layout { nodes_per_region, zones: 1, ..layout },
            _ => layout,
        }
    }

    /// Tells a member something else of the nodes beside it.
    pub(crate) fn misplace_neighbours(self, settings: &mut Settings) {
        for peer in settings.peers.iter_mut().filter(|peer| peer.region == settings.region) {
            if self == Bug::OwnZoneCountsTwice && peer.zone.as_ref() == Some(&settings.zone) {
                peer.zone = Some(format!("zone of node {}", peer.node.0));
            }
        }
    }

    /// Changes entries in a frame on its way. `None` swallows an entry. Bugs of other places leave it alone.
    pub(crate) fn change_entry(self, mut entry: Entry) -> Option<Entry> {
        match self {
            Bug::DependenciesForgotten => entry.deps = VersionVector::new(),
            Bug::DependenciesInvented => {
                entry.deps = entry.deps.iter().map(|(replica, seq)| (replica, seq.saturating_sub(1))).collect()
            }
            Bug::HalfTransaction if entry.ops.len() > 1 => {
                entry.ops.pop();
            }
            Bug::EntrySwallowed if entry.dot.seq % 16 == 7 => return None,
            Bug::StampChanged if entry.dot.seq % 4 == 1 => entry.hlc = Hlc(entry.hlc.0 + (1 << 20)),
            _ => entry.ops.iter_mut().for_each(|op| self.change_op(op)),
        }
        if self == Bug::DeletionForgotten {
            entry.ops.retain(|op| !matches!(op, Op::Delete { .. } | Op::Clear { .. }));
        }
        Some(entry)
    }

    fn change_op(self, op: &mut Op) {
        match (self, op) {
            (Bug::IncrementDoubled, Op::Add { added, .. }) => added.after = added.after.plus(Number::Int(1)),
            (Bug::DecimalRounded, Op::Add { added, .. }) if matches!(added.after, Number::Decimal(_)) => {
                added.after = Number::Float(added.after.as_f64());
            }
            (Bug::ResetsForgotten, Op::Put { resets, .. } | Op::Remove { resets, .. }) => resets.clear(),
            (Bug::ResetsForgotten, Op::Delete { resets, .. } | Op::Clear { resets }) => resets.clear(),
            (Bug::ExpiryShifted, Op::Expire { at_ms: Some(ms), .. }) => *ms += 1000,
            (Bug::ExpiryShifted, Op::Put { expires_ms: Some(ms), .. }) => *ms += 1000,
            (Bug::ValueTruncated, Op::Put { at, value, .. }) if at.kind != lc_crdt::Kind::Sorted && value.len() > 3 => {
                *value = Bytes::copy_from_slice(&value[..3]);
            }
            (Bug::AddBecomesRemove, op) => add_becomes_remove(op),
            _ => {}
        }
    }
}

fn add_becomes_remove(op: &mut Op) {
    if let Op::Put { at, .. } = op
        && at.kind == lc_crdt::Kind::Set
    {
        *op = Op::Remove { at: at.clone(), resets: Vec::new() };
    }
}
