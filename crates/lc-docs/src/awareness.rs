//! The cursors and other states of a document's editors, in this region and the others. They are never stored.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use crate::encoding::{Reader, push_bytes, push_number};
use crate::protocol::{Close, Message};

/// The last state of each Yjs client.
#[derive(Default)]
pub(crate) struct Awareness {
    states: BTreeMap<u64, State>,
}

struct State {
    clock: u64,
    json: String,
    /// The connection that sent the state; `None` if another server did.
    editor: Option<u64>,
    received: Duration,
}

/// The messages that follow from an awareness update.
#[derive(Default)]
pub(crate) struct Outcome {
    /// The states that were new, for everybody.
    pub news: Option<Bytes>,
    /// For the sender: the removals that it has missed. An editor that sees its own removal announces itself again.
    pub corrections: Option<Bytes>,
}

impl Awareness {
    /// Takes the states that are newer than the known ones. Editors also repeat the states of others.
    pub(crate) fn update(&mut self, body: &[u8], editor: Option<u64>, now: Duration) -> Result<Outcome, Close> {
        let mut reader = Reader(body);
        let count = reader.number().map_err(Close::Malformed)?;
        if count > STATES_MAX as u64 {
            return Err(Close::TooLarge("the message has more than 1,024 awareness states"));
        }
        let entries = (0..count).map(|_| Ok((reader.number()?, reader.number()?, reader.json()?)));
        let entries: Vec<_> = entries.collect::<Result<_, _>>().map_err(Close::Malformed)?;
        if entries.iter().any(|(_, _, json)| json.len() > STATE_BYTES_MAX) {
            return Err(Close::TooLarge("an awareness state exceeds 4 KiB"));
        }
        let (mut news, mut corrections) = (Vec::new(), Vec::new());
        for (client, clock, json) in entries {
            let known = self.states.get(&client);
            let is_new = match known {
                None => self.states.len() < STATES_MAX,
                Some(known) => clock > known.clock || clock == known.clock && json == REMOVED && known.json != REMOVED,
            };
            if is_new {
                self.states.insert(client, State { clock, json: json.to_owned(), editor, received: now });
                news.push(client);
            } else if json != REMOVED && known.is_some_and(|known| known.json == REMOVED) {
                corrections.push(client);
            }
        }
        Ok(Outcome { news: self.message(&news), corrections: self.message(&corrections) })
    }

    /// Removes the states of a closed connection, and returns the message that says so.
    pub(crate) fn remove(&mut self, editor: u64) -> Option<Bytes> {
        let clients = self.present(|state| state.editor == Some(editor));
        for client in &clients {
            self.states.entry(*client).and_modify(|state| state.json = REMOVED.to_owned());
        }
        self.message(&clients)
    }

    /// The states of all editors.
    pub(crate) fn all(&self) -> Option<Bytes> {
        self.message(&self.present(|_| true))
    }

    /// The states of this server's editors.
    pub(crate) fn local(&self) -> Option<Bytes> {
        self.message(&self.present(|state| state.editor.is_some()))
    }

    /// Forgets the states that were not renewed. Editors do the same.
    pub(crate) fn expire(&mut self, now: Duration) {
        self.states.retain(|_, state| now < state.received + LIFETIME);
    }

    fn present(&self, is_wanted: impl Fn(&State) -> bool) -> Vec<u64> {
        let wanted = self.states.iter().filter(|(_, state)| state.json != REMOVED && is_wanted(state));
        wanted.map(|(client, _)| *client).collect()
    }

    fn message(&self, clients: &[u64]) -> Option<Bytes> {
        let mut body = Vec::new();
        push_number(clients.len() as u64, &mut body);
        for client in clients {
            let state = self.states.get(client)?;
            push_number(*client, &mut body);
            push_number(state.clock, &mut body);
            push_bytes(state.json.as_bytes(), &mut body);
        }
        (!clients.is_empty()).then(|| Message::Awareness(body.into()).encode())
    }
}

const REMOVED: &str = "null";
/// Editors renew their state every 15 s.
const LIFETIME: Duration = Duration::from_secs(30);
const STATES_MAX: usize = 1024;
const STATE_BYTES_MAX: usize = 4 << 10;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Awareness;

    #[test]
    fn a_repeated_state_keeps_its_owner_and_a_removed_editor_is_told() {
        let (mut awareness, state) = (Awareness::default(), [1, 9, 1, 2, b'{', b'}']);
        assert!(awareness.update(&state, Some(1), Duration::ZERO).expect("valid").news.is_some());
        assert!(awareness.update(&state, Some(2), Duration::ZERO).expect("valid").news.is_none());
        assert_eq!((awareness.remove(2).is_some(), awareness.remove(1).is_some()), (false, true));
        assert!(awareness.update(&state, Some(3), Duration::ZERO).expect("valid").corrections.is_some());
        assert!(awareness.update(&[1, 9, 5, 1, b'{'], Some(3), Duration::ZERO).is_err());
    }
}
