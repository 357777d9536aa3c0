//! Failovers, planned moves and timeouts.

use super::state::{Dot, Home, KEYS, NODES, Op, Phase, State, Status};
use super::{Locks, Mistake};
use crate::explorer::Step;

pub fn steps(model: &Locks, state: &State, found: &mut impl FnMut(Step, State)) {
    for (id, attempt) in state.attempts.iter().enumerate() {
        let step = Step { event: "forget attempt", region: usize::from(attempt.coordinator), with: Some(attempt.id) };
        time_out(state, id).into_iter().for_each(|next| found(step, next));
    }
    if state.homes().iter().any(|home| home.moving_from.is_some()) {
        return;
    }
    for (from, to) in (0..NODES).flat_map(|from| (0..NODES as u8).map(move |to| (from, to))) {
        let keys = || (0..KEYS).filter(move |key| usize::from(state.homes()[*key].primary) == from);
        if from == usize::from(to) || keys().next().is_none() {
            continue;
        }
        let step = |event| Step { event, region: from, with: Some(to) };
        if state.budget.failovers > 0 {
            for floor in state.committed[from]..=state.journals[from].len() as u8 {
                let keeps_all = usize::from(floor) == state.journals[from].len();
                let event = if keeps_all { "fail over" } else { "fail over, and discard the last entries" };
                found(step(event), fail_over(model, state, Dot(from as u8, floor), to));
            }
        }
        if state.budget.moves > 0 {
            keys().for_each(|key| found(step(["move x", "move y"][key]), begin_move(state, key, to)));
        }
    }
}

/// T4: gives a node's keys to a successor, and discards its entries after `floor`.
fn fail_over(model: &Locks, state: &State, Dot(failed, floor): Dot, successor: u8) -> State {
    let (mut next, version, index) = (state.clone(), state.catalogue.len() as u8, usize::from(failed));
    let was_primary = state.homes().map(|home| home.primary == failed);
    for entry in next.journals[index][usize::from(floor)..].iter_mut().filter(|entry| !entry.is_discarded()) {
        let is_split = model.makes(Mistake::DiscardedByTable) && matches!(entry.op, Op::Commit { .. });
        entry.discarded_in = was_primary.map(|was_primary| if was_primary || !is_split { version } else { 0 });
    }
    let mut homes = state.homes();
    for home in homes.iter_mut().filter(|home| home.primary == failed) {
        home.floor[index] = floor.max(home.floor[index]);
        (home.primary, home.term) = (successor, version);
    }
    next.catalogue.push(homes);
    (next.replaced_in[index], next.committed[index]) = (version, floor);
    next.budget.failovers -= 1;
    next
}

fn begin_move(state: &State, key: usize, to: u8) -> State {
    let (mut next, mut homes) = (state.clone(), state.homes());
    let term = state.catalogue.len() as u8;
    homes[key] = Home { primary: to, term, moving_from: Some(homes[key].primary), ..homes[key] };
    next.catalogue.push(homes);
    next.budget.moves -= 1;
    next
}

/// The previous primary learns of a move, and its last entry becomes the floor.
pub fn finish_move(state: &State, id: usize) -> Option<State> {
    let mut homes = state.homes();
    let home = homes.iter_mut().find(|home| home.moving_from == Some(id as u8))?;
    let (mut next, last) = (state.clone(), state.journals[id].len() as u8);
    (home.floor[id], home.moving_from) = (last, None);
    (next.committed[id], next.views[id].version) = (last, state.catalogue.len() as u8 - 1);
    next.catalogue.push(homes);
    Some(next)
}

/// The coordinator gives up or restarts, and sends no release. A commit entry may still be on its way.
fn time_out(state: &State, id: usize) -> Option<State> {
    let attempt = Some(state.attempts[id]).filter(|attempt| attempt.phase != Phase::Ended)?;
    let timeouts = state.budget.timeouts.checked_sub(1)?;
    let mut next = state.clone();
    (next.budget.timeouts, next.attempts[id].phase) = (timeouts, Phase::Ended);
    if attempt.phase == Phase::Committing {
        next.clients[usize::from(attempt.request)].status = Status::Unknown;
    }
    Some(next)
}
