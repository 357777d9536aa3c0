//! Collects the keys that a source's keyspace notifications name. A task of its own receives them.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;
use tokio::task::JoinHandle;

use crate::Key;
use crate::connection::{Server, receive};
use crate::replay::number;
use crate::resp::{Parser, Pipeline, Reply};

pub(super) struct Notifications {
    state: Arc<Mutex<State>>,
    receiver: JoinHandle<()>,
}

/// Why no further notification arrives.
#[derive(Clone)]
pub(super) enum End {
    /// The source does not allow the subscription.
    Refused(String),
    Lost(String),
}

#[derive(Default)]
struct State {
    /// The changed keys, oldest first, each once.
    queue: VecDeque<Key>,
    /// For each of them, whether a client has changed it.
    queued: HashMap<Key, bool>,
    bytes: usize,
    writes: u64,
    imported_writes: u64,
    pings: u64,
    pongs: u64,
    end: Option<End>,
}

impl Notifications {
    /// The subscription is active after the first [`Notifications::catch_up`].
    pub(super) fn subscribe(server: &Server) -> Notifications {
        let state = Arc::<Mutex<State>>::default();
        let (server, shared) = (server.clone(), state.clone());
        let receiver = tokio::spawn(async move {
            let end = listen(&server, &shared).await.unwrap_or_else(|error| End::Lost(error.to_string()));
            shared.lock().end = Some(end);
        });
        Notifications { state, receiver }
    }

    /// Waits for the notifications of all earlier writes. The reply to a later `PING` follows them.
    pub(super) async fn catch_up(&self) -> Result<(), End> {
        let earlier = self.state.lock().pings;
        loop {
            tokio::time::sleep(PING_EVERY).await;
            match &*self.state.lock() {
                State { end: Some(end), .. } => return Err(end.clone()),
                state if state.pongs > earlier => return Ok(()),
                _ => {}
            }
        }
    }

    /// The number of waiting keys, and their memory.
    pub(super) fn backlog(&self) -> (usize, usize) {
        let state = self.state.lock();
        (state.queue.len(), state.bytes)
    }

    /// The number of notifications that clients have caused.
    pub(super) fn writes(&self) -> u64 {
        self.state.lock().writes
    }

    /// The number of taken keys that clients have changed, and that are imported.
    pub(super) fn imported_writes(&self) -> u64 {
        self.state.lock().imported_writes
    }

    /// The oldest changed keys. They must be read afterwards.
    pub(super) fn take(&self, count_max: usize, is_imported: impl Fn(&Key) -> bool) -> Vec<Key> {
        let State { queue, queued, bytes, imported_writes, .. } = &mut *self.state.lock();
        let keys: Vec<Key> = queue.drain(..count_max.min(queue.len())).collect();
        for key in &keys {
            *imported_writes += u64::from(queued.remove(key) == Some(true) && is_imported(key));
            *bytes -= cost(key);
        }
        keys
    }
}

impl Drop for Notifications {
    fn drop(&mut self) {
        self.receiver.abort();
    }
}

async fn listen(server: &Server, state: &Mutex<State>) -> io::Result<End> {
    let (mut reader, mut writer) = tokio::io::split(server.open().await?);
    let write = async {
        // The source may send either kind of notification, and may not reveal which.
        writer.write_all(&Pipeline::of(&[b"PSUBSCRIBE", b"__key*__:*"]).bytes).await?;
        loop {
            state.lock().pings += 1;
            writer.write_all(&Pipeline::of(&[b"PING"]).bytes).await?;
            writer.flush().await?;
            tokio::time::sleep(PING_EVERY).await;
        }
    };
    let read = async {
        let mut parser = Parser::default();
        loop {
            receive(&mut reader, parser.buffer()).await?;
            while let Some(reply) = parser.next_reply()? {
                if let Err(end) = state.lock().note(&reply) {
                    return Ok(end);
                }
            }
        }
    };
    tokio::select! {
        end = read => end,
        end = write => end,
    }
}

impl State {
    fn note(&mut self, reply: &Reply) -> Result<(), End> {
        match (reply.error(), reply.items()) {
            (Some(error), _) if self.pongs > 0 || reply.is_temporary() => return Err(End::Lost(error.to_owned())),
            (Some(error), _) => return Err(End::Refused(error.to_owned())),
            (_, [_, _, channel, message]) => {
                // The import's own reads cause misses.
                let event = parse(channel.text(), message.text()).filter(|(_, event)| *event != b"keymiss");
                let Some((key, event)) = event else { return Ok(()) };
                let is_by_client = !matches!(event, b"expired" | b"hexpired" | b"evicted");
                self.writes += u64::from(is_by_client);
                if let Some(was_by_client) = self.queued.get_mut(&key) {
                    *was_by_client |= is_by_client;
                } else {
                    self.queued.insert(key.clone(), is_by_client);
                    self.bytes += cost(&key);
                    self.queue.push_back(key);
                }
            }
            (_, [] | [_, _]) => self.pongs += 1,
            _ => {}
        }
        if self.bytes > BYTES_MAX {
            Err(End::Lost("keys change faster than they are copied".to_owned()))
        } else {
            Ok(())
        }
    }
}

/// The key and the event of `__keyspace@DB__:KEY EVENT` or `__keyevent@DB__:EVENT KEY`.
fn parse<'a>(channel: &'a [u8], message: &'a [u8]) -> Option<(Key, &'a [u8])> {
    let (kind, rest) = channel.split_at_checked(b"__keyspace@".len())?;
    let (digits, rest) = rest.split_at(rest.iter().position(|byte| !byte.is_ascii_digit())?);
    let (name, event) = match (kind, rest.strip_prefix(b"__:")?) {
        (b"__keyspace@", name) => (name, message),
        (b"__keyevent@", event) => (message, event),
        _ => return None,
    };
    Some((Key { database: number(digits)?, name: name.to_vec() }, event))
}

fn cost(key: &Key) -> usize {
    2 * (key.name.len() + size_of::<Key>())
}

/// About 500,000 keys.
const BYTES_MAX: usize = 64 << 20;
const PING_EVERY: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use super::{End, Key, Reply, State};

    fn message(channel: &str, text: &str) -> Reply {
        Reply::Array(["pmessage", "*", channel, text].map(|it| Reply::Text(it.into())).into())
    }

    #[test]
    fn each_changed_key_is_queued_once_until_the_queue_is_full() {
        let mut state = State::default();
        for (channel, text) in [
            ("__keyspace@12__:a__:b", "set"),
            ("__keyevent@12__:del", "a__:b"),
            ("__keyevent@0__:keymiss", "c"),
            ("__keyspace@__:d", "set"),
            ("__key__:", ""),
        ] {
            assert!(state.note(&message(channel, text)).is_ok());
        }
        assert_eq!(state.queue, [Key { database: 12, name: b"a__:b".to_vec() }]);
        assert!(matches!(state.note(&message("__keyevent@0__:set", &"k".repeat(32 << 20))), Err(End::Lost(_))));
    }
}
