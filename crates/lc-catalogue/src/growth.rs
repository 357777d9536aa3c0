//! The catalogue's state about spares, and about the operations that add, rebalance and remove shards.
//! docs/internals/growth.md explains them.

use std::collections::{BTreeMap, BTreeSet};

use lc_policy::SlotSet;
use serde::{Deserialize, Serialize};

use crate::{Coordinates, TokenHash};

/// Every shard has `removed`. Only shard 0 has the other fields.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Growth {
    /// The numbers of removed shards. Tokens, cursors and archives name them, so they are not used again.
    pub removed: BTreeSet<u16>,
    /// The spares, in the order in which they joined.
    pub spares: Vec<Spare>,
    /// The latest operations. Only the last one can be running.
    pub operations: Vec<Operation>,
    /// Whether the leader adds shards and rebalances by itself.
    pub is_automatic: bool,
    /// For the number of a shard that is about to be split off, the splitting shard and the time, Unix ms.
    pub(crate) reserved: BTreeMap<u16, (u16, u64)>,
}

/// A machine that has a certificate, and belongs to no shard yet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spare {
    /// Its link address, which identifies it.
    pub address: String,
    /// Its region.
    pub region: String,
    /// Its invitation and its random number, so that it may repeat its request.
    pub(crate) admission: (TokenHash, u64),
}

/// What a spare's configuration says about its location.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SpareClaim {
    /// Its link address.
    pub address: String,
    /// Its region.
    pub region: String,
    /// Its zone; empty if it is its own.
    pub zone: String,
    /// The region's location.
    pub coordinates: Option<Coordinates>,
    /// The region's jurisdictions.
    pub jurisdictions: BTreeSet<String>,
}

/// A plan, and how far it has come.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operation {
    /// Counts from 1.
    pub id: u64,
    /// What was requested.
    pub plan: Plan,
    /// Whether it is running.
    pub state: OperationState,
    /// The number of completed steps.
    pub steps_done: usize,
    /// What the present step is doing or waiting for, or why it has failed.
    pub progress: String,
    /// Unix ms.
    pub started_ms: u64,
    /// Unix ms.
    pub ended_ms: Option<u64>,
}

/// The steps of an operation. They are fixed when it begins.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The command, such as `add`.
    pub kind: String,
    /// The steps in order.
    pub steps: Vec<Step>,
    /// Consequences for applications.
    pub warnings: Vec<String>,
}

/// A state that the cluster is to reach. Working towards it is safe to repeat.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Step {
    /// Spares join a shard, and are split off with half of its slots.
    Split {
        /// The shard.
        from: u16,
        /// The expected new shard.
        new: lc_policy::Shard,
        /// The spares' addresses.
        spares: Vec<String>,
    },
    /// Slots move to another shard, a part at a time.
    Move {
        /// Their owner.
        from: u16,
        /// Their next owner.
        to: u16,
        /// The slots.
        slots: SlotSet,
        /// Replaces the default limit for each pause.
        max_pause_ms: Option<u64>,
    },
    /// Spares restore shards from the archive.
    Restore(crate::RestorePlan),
    /// All shards forget a shard without slots.
    Retire {
        /// The shard.
        shard: u16,
        /// Whether its conflicts and stranded writes may be lost.
        discard: bool,
    },
}

/// The state of an [`Operation`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum OperationState {
    /// The leader works on the next step.
    Running,
    /// The leader undoes the unfinished part of the next step.
    Cancelling,
    /// All steps are complete.
    Done,
    /// A step cannot be completed.
    Failed,
    /// The operator has ended it.
    Cancelled,
}

/// The outcome of one round of work on a step.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Progress {
    /// The step continues, as the text says.
    Working(String),
    /// The step is complete.
    Done,
    /// The step cannot be completed, for this reason.
    Failed(String),
    /// Nothing of the step is half done any more.
    Cancelled,
}

/// A change of [`Growth`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum GrowthChange {
    /// Uses an invitation up for a spare. It replaces an idle spare with the same address.
    AddSpare {
        /// The invitation.
        token_hash: TokenHash,
        /// The machine's random number.
        instance: u64,
        /// Its link address.
        address: String,
    },
    /// Forgets a spare that no running operation needs.
    RemoveSpare {
        /// Its link address.
        address: String,
    },
    /// Makes a spare a node of this shard, unless it is one.
    Admit(SpareClaim),
    /// Begins an operation.
    Begin {
        /// [`Growth::next_id`] from before the planning, so that an outdated plan is refused.
        id: u64,
        /// The plan.
        plan: Plan,
    },
    /// Refused unless that step is the present one, which stops a former leader.
    Report {
        /// The operation.
        id: u64,
        /// The step's position.
        step: usize,
        /// The news.
        progress: Progress,
    },
    /// In the restore with this id, gives the seat with this number to the spare at this address.
    Seat(u64, usize, String),
    /// Asks the leader to end the operation with this id.
    Cancel(u64),
    /// Sets [`Growth::is_automatic`].
    Automatic(bool),
    /// Keeps other shards from giving this number to their new half.
    Reserve {
        /// The new shard.
        number: u16,
        /// The splitting shard.
        by: u16,
    },
    /// Records the removal of a shard, which may be this one.
    Forget(u16),
}

impl Spare {
    /// The node id in a spare's certificate. No node has it.
    pub const NODE_ID: u16 = 0;
}

impl Growth {
    /// The operation that has not ended.
    pub fn running(&self) -> Option<&Operation> {
        self.operations.last().filter(|operation| operation.ended_ms.is_none())
    }

    /// The id of the next operation.
    pub fn next_id(&self) -> u64 {
        self.operations.last().map_or(1, |operation| operation.id.saturating_add(1))
    }

    /// The spares that no running operation needs.
    pub fn idle_spares(&self) -> impl Iterator<Item = &Spare> {
        self.spares.iter().filter(|spare| !self.is_assigned(&spare.address))
    }

    /// Whether the running operation needs the spare at this address.
    pub fn is_assigned(&self, address: &str) -> bool {
        let running = self.running().filter(|operation| operation.state == OperationState::Running);
        running.is_some_and(|it| it.plan.steps.iter().flat_map(Step::spares).any(|spare| spare == address))
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Growth::default()
    }

    /// The part that a shard takes along when it is split off.
    pub(crate) fn for_new_shard(&self) -> Growth {
        Growth { removed: self.removed.clone(), ..Growth::default() }
    }
}

impl Plan {
    /// A restore ends any other running operation, which may be waiting for the lost shard.
    pub fn is_restore(&self) -> bool {
        matches!(self.steps.as_slice(), [Step::Restore(_)])
    }
}

impl Step {
    /// The addresses of the spares that the step uses up.
    pub fn spares(&self) -> &[String] {
        if let Step::Split { spares, .. } | Step::Restore(crate::RestorePlan { spares, .. }) = self {
            spares
        } else {
            &[]
        }
    }
}

impl std::fmt::Display for Step {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Step::Split { from, new, spares } => {
                write!(
                    f,
                    "create shard {} on {} with slots {} of shard {from}",
                    new.number,
                    spares.join(", "),
                    new.slots
                )
            }
            Step::Move { from, to, slots, .. } => write!(f, "move slots {slots} from shard {from} to shard {to}"),
            Step::Restore(plan) => match plan.shards.as_slice() {
                [lost] => write!(f, "restore shard {} on {}", lost.number, plan.spares.join(", ")),
                all => write!(f, "restore {} shards of {}", all.len(), plan.cluster),
            },
            Step::Retire { shard, .. } => write!(f, "remove shard {shard}"),
        }
    }
}
