//! Strict serializability of the clients' history, by trying every order of its few requests.

use super::Locks;
use super::state::{KEYS, Op, REQUESTS_MAX, Requests, State, bit};

pub fn violation(model: &Locks, state: &State) -> Option<&'static str> {
    let shown = shown(state);
    let is_shown = |op: Op| matches!(op, Op::Commit { request } if shown & bit(usize::from(request)) != 0);
    if state.journals.iter().flatten().any(|entry| entry.is_discarded() && is_shown(entry.op)) {
        return Some("a reply depends on a write that a failover discarded");
    }
    (!has_serial_order(model, state, shown, 0)).then_some("the replies are not strictly serializable")
}

/// The requests that were answered, and those whose writes they depend on.
fn shown(state: &State) -> Requests {
    let with_seen = |set| members(set).flat_map(|request| state.clients[request].saw).fold(set, |all, saw| all | saw);
    (0..REQUESTS_MAX).fold(state.answered(), |set, _| with_seen(set))
}

/// True if the requests in `left` can run one after another, after those in `done`, with the results that they had.
fn has_serial_order(model: &Locks, state: &State, left: Requests, done: Requests) -> bool {
    let value = |key: usize| members(done).filter(|other| model.requests[*other].writes[key]).map(bit).sum::<u8>();
    left == 0
        || members(left).any(|next| {
            let client = state.clients[next];
            client.after & left == 0
                && (0..KEYS).all(|key| !model.requests[next].reads[key] || client.saw[key] == value(key))
                && has_serial_order(model, state, left & !bit(next), done | bit(next))
        })
}

fn members(set: Requests) -> impl Iterator<Item = usize> {
    (0..REQUESTS_MAX).filter(move |request| set & bit(*request) != 0)
}
