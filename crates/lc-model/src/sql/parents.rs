//! `FOR UPDATE` of a parent row in partition 0, against new children in partitions 0 and 1.
//!
//! The holder locks the parent, reads its children, and deletes it with all of them. It must have read each of those.

use super::{Mistake, Rules};
use crate::explorer::{Model, Step};
use crate::protocol::print_of;

pub(super) struct Parents(pub Rules);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct State {
    /// The transaction that inserts a child in each partition.
    children: [Child; 2],
    /// Where the holder has asked for its lock, and where it still has it.
    requested: [bool; 2],
    held: [bool; 2],
    read: Option<[bool; 2]>,
    outcome: Option<Outcome>,
    faults: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Child {
    #[default]
    New,
    /// It has found the parent, and has it `FOR KEY SHARE`.
    Checked,
    Committed,
    Failed,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Outcome {
    Deleted,
    Aborted,
}

impl State {
    pub(super) fn new(faults: u8) -> State {
        State { faults, ..State::default() }
    }

    fn committed(&self) -> [bool; 2] {
        self.children.map(|child| child == Child::Committed)
    }

    fn fail_over(mut self, partition: usize) -> Option<State> {
        (self.faults, self.held[partition]) = (self.faults.checked_sub(1)?, false);
        if self.children[partition] == Child::Checked {
            self.children[partition] = Child::Failed;
        }
        Some(self)
    }
}

impl Parents {
    fn insert(&self, mut state: State, partition: usize) -> Option<State> {
        state.children[partition] = match state.children[partition] {
            Child::New if state.held[partition] && !self.0.makes(Mistake::ChildLocksNoParent) => return None,
            Child::New if state.outcome == Some(Outcome::Deleted) => Child::Failed,
            Child::New => Child::Checked,
            Child::Checked => Child::Committed,
            Child::Committed | Child::Failed => return None,
        };
        Some(state)
    }

    /// The holder's next step.
    fn hold(&self, mut state: State) -> Option<State> {
        let partitions = if self.0.makes(Mistake::ParentLockedOnlyAtHome) { 0..1 } else { 0..2 };
        match (partitions.clone().find(|it| !state.requested[*it]), state.read) {
            _ if state.outcome.is_some() => return None,
            (Some(next), _) if state.children[next] == Child::Checked => return None,
            (Some(next), _) => (state.requested[next], state.held[next]) = (true, true),
            (None, None) => state.read = Some(state.committed()),
            (None, Some(_)) => {
                let lasts = |it: usize| state.held[it] || it > 0 && self.0.makes(Mistake::ParentLockNotPrepared);
                let outcome = if partitions.into_iter().all(lasts) { Outcome::Deleted } else { Outcome::Aborted };
                (state.outcome, state.held) = (Some(outcome), [false; 2]);
            }
        }
        Some(state)
    }
}

impl Model for Parents {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        let mut take = |event, region, next: Option<State>| {
            next.into_iter().for_each(|next| found(Step { event, region, with: None }, next));
        };
        take("lock, read or delete", 0, self.hold(*state));
        for partition in 0..2 {
            take("check or commit a child", partition, self.insert(*state, partition));
            take("fail over", partition, state.fail_over(partition));
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        let has_missed = state.outcome == Some(Outcome::Deleted) && state.read != Some(state.committed());
        has_missed.then_some("a child that the holder has not read is deleted, or has no parent")
    }

    fn stuck(&self, state: &State) -> Option<String> {
        let mut waits = state.outcome.is_none();
        self.steps(&State { faults: 0, ..*state }, &mut |_, _| waits = false);
        waits.then(|| "the holder waits for ever".to_owned())
    }
}
