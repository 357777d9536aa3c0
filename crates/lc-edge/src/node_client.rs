//! A plain RESP3 connection to a node, for other programs that are its clients.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::AsyncWriteExt;

use crate::Address;
use crate::frame;
use crate::upstream::Upstream;

/// A connection that sends commands and receives pushed messages.
pub struct NodeClient {
    upstream: Upstream,
    /// Messages that arrived before a reply.
    pushed: VecDeque<Vec<Option<Bytes>>>,
    pushed_bytes: usize,
}

impl NodeClient {
    /// Connects with a user and its password. A refusal by the node has the kind `PermissionDenied`.
    pub async fn connect(address: &Address, login: Option<(&[u8], &[u8])>) -> io::Result<NodeClient> {
        Ok(NodeClient { upstream: address.connect_as(login).await?, pushed: VecDeque::new(), pushed_bytes: 0 })
    }

    /// Sends commands, and returns the strings and numbers in the last reply, or the text of the first error among
    /// the replies. After an I/O error, or if the future is dropped, the connection is unusable.
    pub async fn call(&mut self, commands: &[&[&[u8]]]) -> io::Result<Result<Vec<Option<Bytes>>, String>> {
        let mut bytes = Vec::new();
        commands.iter().for_each(|words| frame::push_request(words, &mut bytes));
        let exchange = async {
            self.upstream.stream.write_all(&bytes).await?;
            self.upstream.stream.flush().await?;
            let mut outcome = Ok(Vec::new());
            for _ in commands {
                let reply = self.next_reply().await?;
                let error = frame::tokens(&reply).find(|token| token.kind == b'-');
                let error = error.map(|token| String::from_utf8_lossy(token.text).into_owned());
                outcome = outcome.and_then(|_| error.map_or_else(|| Ok(values(&reply)), Err));
            }
            Ok(outcome)
        };
        tokio::time::timeout(CALL_TIMEOUT, exchange).await.map_err(|_| io::Error::other("the node does not respond"))?
    }

    /// The strings in the next pushed message. Dropping the future loses nothing.
    pub async fn next_push(&mut self) -> io::Result<Vec<Option<Bytes>>> {
        if let Some(message) = self.pushed.pop_front() {
            return Ok(message);
        }
        self.pushed_bytes = 0;
        Ok(values(&self.upstream.replies.next(&mut self.upstream.stream, None).await?))
    }

    /// RESP3 pushes the confirmation of a `SUBSCRIBE` too. Other messages are dropped while too many are waiting.
    async fn next_reply(&mut self) -> io::Result<Bytes> {
        loop {
            let reply = self.upstream.replies.next(&mut self.upstream.stream, None).await?;
            let is_confirmation = || frame::tokens(&reply).nth(1).is_some_and(|kind| kind.text == b"subscribe");
            if reply.first() != Some(&b'>') || is_confirmation() {
                return Ok(reply);
            }
            if self.pushed.is_empty() {
                self.pushed_bytes = 0;
            }
            if self.pushed_bytes < PUSHED_BYTES_MAX {
                self.pushed_bytes += reply.len();
                self.pushed.push_back(values(&reply));
            }
        }
    }
}

/// The values of a reply, without their nesting. A null is `None`.
fn values(reply: &[u8]) -> Vec<Option<Bytes>> {
    let scalars = frame::tokens(reply).filter(|token| !b"*~>%".contains(&token.kind));
    scalars.map(|token| (token.kind != b'_').then(|| Bytes::copy_from_slice(token.text))).collect()
}

/// Longer than a write waits for a failover or an acknowledgement by default.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);
const PUSHED_BYTES_MAX: usize = 4 << 20;
