//! Sends the queued writes to the edge's node. The node checks each one against its user's permissions and against
//! erasures, because both may have changed since the edge accepted it.

use std::io;
use std::time::Duration;

use tokio::io::AsyncWriteExt;

use super::{Write, WriteBehind};
use crate::edge::Edge;
use crate::frame;
use crate::settings::DEFAULT_USER;
use crate::upstream::{SILENCE_MAX, Upstream};

/// The connection on which the writes are sent.
struct Sender {
    node: usize,
    upstream: Upstream,
    /// Why the node does not take `WITH EDGE`: it is of release 7458f05, or the edge's user lacks the permission.
    refusal: Option<String>,
}

/// What a node's reply means for a write.
enum Outcome {
    Applied,
    Erased,
    Dropped(String),
    Retry(String),
}

impl Outcome {
    fn of(reply: &[u8], write: &Write) -> Outcome {
        let text = frame::text_of(reply);
        match frame::loggable(&text) {
            error if frame::is_error(reply) && PERMANENT.contains(&error) => Outcome::Dropped(error.to_owned()),
            error if frame::is_error(reply) => Outcome::Retry(error.to_owned()),
            "ERASED" => Outcome::Erased,
            // An operator disables the default user when the edge gets a user of its own, and not to revoke these writes.
            "DENIED" if write.user == DEFAULT_USER => Outcome::Retry("the default user may not write".to_owned()),
            "DENIED" => Outcome::Dropped("NOPERM".to_owned()),
            _ => Outcome::Applied,
        }
    }
}

impl Sender {
    async fn connect(edge: &Edge, node: usize) -> io::Result<Sender> {
        let mut upstream = edge.settings.nodes[node].connect(&edge.settings).await?;
        let [reply] = upstream.call([&[b"ACL", b"EDGE", edge.settings.user_name()]]).await?;
        match frame::is_error(&reply).then(|| frame::text_of(&reply)) {
            Some(error) if edge.settings.user.is_some() || !["ERR", "NOPERM"].contains(&frame::loggable(&error)) => {
                Err(io::Error::other(error))
            }
            refusal => Ok(Sender { node, upstream, refusal }),
        }
    }

    /// Sends the first of these writes. Returns how many.
    async fn send(&mut self, writes: &[Write]) -> io::Result<usize> {
        let (mut requests, mut count) = (Vec::new(), 0);
        for write in writes {
            let time_ms = write.time_ms.to_string();
            let words: [&[u8]; 7] =
                [b"WITH", b"EDGE", &write.user, time_ms.as_bytes(), b"SET", &write.key, &write.value];
            match &self.refusal {
                _ if requests.len() >= BATCH_BYTES => break,
                None => frame::push_request(&words, &mut requests),
                Some(_) if write.user == DEFAULT_USER => frame::push_request(&words[4..], &mut requests),
                Some(why) if count == 0 => return Err(io::Error::other(format!("a named user's write waits: {why}"))),
                Some(_) => break,
            }
            count += 1;
        }
        tokio::time::timeout(SEND_TIMEOUT, async {
            self.upstream.stream.write_all(&requests).await?;
            self.upstream.stream.flush().await
        })
        .await??;
        Ok(count)
    }
}

impl WriteBehind {
    /// Sends the queued writes in order, for ever.
    pub(crate) async fn replay(&self, edge: &Edge) {
        let (mut sender, mut logged) = (None, String::new());
        loop {
            let replayed = *self.replayed.borrow();
            let _ = self.durable.subscribe().wait_for(|durable| *durable > replayed).await;
            match self.replay_batch(edge, &mut sender).await {
                Ok(()) => logged.clear(),
                Err(error) => {
                    if logged != error.to_string() {
                        logged = error.to_string();
                        tracing::warn!(%error, "cannot replay queued writes; retrying");
                    }
                    sender = None;
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    async fn replay_batch(&self, edge: &Edge, sender: &mut Option<Sender>) -> io::Result<()> {
        let (node, _) = edge.connected().await.ok_or_else(|| io::Error::other("no node is reachable"))?;
        let current = match sender.take().filter(|sender| sender.node == node) {
            Some(current) => current,
            None => Sender::connect(edge, node).await?,
        };
        let (sender, durable) = (sender.insert(current), *self.durable.borrow());
        let writes = self.queue.lock().unfinished(durable);
        let count = sender.send(&writes).await?;
        // The node has executed the writes behind a refused one, so their replies count.
        let (upstream, mut outcome, mut retried) = (&mut sender.upstream, Ok(()), Vec::new());
        for write in &writes[..count] {
            let reply = upstream.replies.next(&mut upstream.stream, Some(SILENCE_MAX)).await?;
            match Outcome::of(&reply, write) {
                Outcome::Applied => {}
                Outcome::Erased => self.queue.lock().erased += 1,
                // A finished write takes the earlier ones of its key with it, and those may be another user's.
                Outcome::Dropped(_) if retried.contains(&&write.key) => continue,
                Outcome::Dropped(error) => {
                    let (user, bytes) = (String::from_utf8_lossy(&write.user), write.value.len());
                    tracing::error!(error, %user, bytes, "the node refused a queued write; it is lost");
                    self.queue.lock().dropped += 1;
                }
                Outcome::Retry(error) => {
                    retried.push(&write.key);
                    outcome = Err(io::Error::other(error));
                    continue;
                }
            }
            // Reads fall back to the cache as soon as the write has left the queue.
            edge.state.lock().cache.invalidate(&write.key);
            let removed = self.queue.lock().finish(write);
            if let Some(number) = removed {
                self.replayed.send_replace(number);
                self.wants_sync.notify_one();
            }
        }
        outcome
    }
}

const BATCH_BYTES: usize = 1 << 20;
/// Errors that no retry resolves. They would block all later writes.
const PERMANENT: [&str; 3] = ["TOOLARGE", "WRONGTYPE", "ERR"];
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
