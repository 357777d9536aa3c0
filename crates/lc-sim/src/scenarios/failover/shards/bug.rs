//! Seeded bugs of transactions across shards and of slot moves.

use lc_db::across::{self, Step};
use lc_db::{LockMode, Reply};
use lc_member::shard_messages::{Message, Topic};
use lc_policy::{MoveOutcome, MovePhase, MoveReport, MoveStep, SlotMove, Tables};

/// A deliberate weakening that the checkers must detect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ShardBug {
    /// The source commits a move when one node has stopped writing, instead of all.
    OneNodeConfirms,
    /// The target takes the slots whatever the outcome of the move is.
    AbortIgnored,
    /// Another shard grants a shared lock instead of an exclusive one.
    LocksAreShared,
    /// A participant whose coordinator is slow assumes an abort, and unlocks.
    AbortPresumed,
    /// A participant unlocks some keys without writing their changes.
    ChangesDropped,
    /// The coordinator never learns that its changes were written, and keeps its decision records.
    DecisionKept,
}

impl ShardBug {
    /// All of them.
    pub const ALL: [ShardBug; 6] = [
        ShardBug::OneNodeConfirms,
        ShardBug::AbortIgnored,
        ShardBug::LocksAreShared,
        ShardBug::AbortPresumed,
        ShardBug::ChangesDropped,
        ShardBug::DecisionKept,
    ];

    /// The steps that a node with this bug proposes instead of `step`.
    pub(super) fn steps(self, step: &MoveStep, tables: &Tables) -> Vec<MoveStep> {
        match (self, step) {
            (ShardBug::OneNodeConfirms, MoveStep::Report(report))
                if matches!(report.phase, MovePhase::Stopping | MovePhase::Confirming) =>
            {
                let nodes = tables.slot_moves().running.iter().flat_map(|running| running.nodes.keys());
                nodes.map(|&node| MoveStep::Report(MoveReport { node, ..report.clone() })).collect()
            }
            (ShardBug::AbortIgnored, MoveStep::Heard(from, record)) if record.is_source && record.outcome.is_some() => {
                let record = SlotMove { outcome: Some(MoveOutcome::Committed), ..(**record).clone() };
                vec![MoveStep::Heard(*from, Box::new(record))]
            }
            _ => vec![step.clone()],
        }
    }

    /// Changes a message so that its receiver acts as if it had this bug.
    pub(super) fn falsify(self, message: &mut Message) {
        if let (Topic::Transactions, Ok(all)) = (message.topic, across::Message::decode_all(message.body.clone())) {
            message.body = all.into_iter().flat_map(|inner| self.falsified(inner).encode()).collect();
        }
    }

    fn falsified(self, mut inner: across::Message) -> across::Message {
        match &mut inner {
            across::Message::Request(id, step) => match (self, &mut **step) {
                (ShardBug::LocksAreShared, Step::Lock { mode, .. }) => *mode = LockMode::Shared,
                (ShardBug::ChangesDropped, Step::Finish { changes, .. }) if id.is_multiple_of(10) => *changes = None,
                _ => {}
            },
            across::Message::Response(_, reply, _) => match (self, &reply) {
                (ShardBug::AbortPresumed, Reply::Int(1)) => *reply = Reply::Int(0),
                (ShardBug::DecisionKept, Reply::Word(_)) => *reply = Reply::Nil,
                _ => {}
            },
        }
        inner
    }
}
