//! Passes requests and replies through for a client that also gets messages, or turns replies off. Its reads bypass the
//! cache, but its writes evict their keys like any others.

use std::collections::VecDeque;
use std::io;

use bytes::{Buf, BytesMut};
use lc_db::{Access, database_prefix};
use lc_resp::{Limits, Parser};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use super::forwarding::Written;
use super::{Connection, NO_NODE, STILL_QUEUED, last_queued, read, send};
use crate::edge::Edge;
use crate::feed::State;
use crate::frame::Replies;

/// Finds the moment at which a tunnel's writes are executed, by counting requests and replies.
#[derive(Default)]
struct Writes {
    /// Every database that the client has tried to select. The edge does not read whether that succeeded.
    databases: Vec<u8>,
    requests: u64,
    replies: u64,
    /// The keys to evict at the reply with each number.
    unanswered: VecDeque<(u64, Written)>,
    transaction: Option<Written>,
    /// Set by the first request after which replies no longer correspond to requests.
    is_uncountable: bool,
    /// Whether [`State::begin_untimed_writes`] was called.
    has_untimed: bool,
}

impl Writes {
    /// The keys of a request in all databases that may be selected.
    fn access(&self, words: &[&[u8]]) -> Access {
        let mut all = Access::default();
        for access in self.databases.iter().map(|database| Access::of(words, *database)) {
            (all.writes, all.flushes) = (all.writes || access.writes, all.flushes || access.flushes);
            all.keys.extend(access.keys);
        }
        all
    }

    fn on_request(&mut self, words: &[&[u8]], access: &Access, state: &Mutex<State>) {
        let Some(name) = words.first() else { return };
        let is = |word: Option<&&[u8]>, wanted: &str| word.is_some_and(|it| it.eq_ignore_ascii_case(wanted.as_bytes()));
        let mut written = None;
        self.requests += 1;
        match lc_db::find(name).map_or("", |command| command.name) {
            _ if access.writes || access.flushes => {
                // Both, because the node may have refused the `MULTI`.
                self.transaction.iter_mut().chain([written.insert(Written::default())]).for_each(|it| it.add(access));
            }
            "multi" | "with" if is(words.last(), "multi") => _ = self.transaction.get_or_insert_default(),
            "exec" | "discard" if words.len() == 1 => written = self.transaction.take(),
            "select" => self.select(words.get(1).and_then(|number| lc_db::arguments::int(number).ok())),
            "reset" => self.select(Some(0)),
            "client" => self.is_uncountable |= is(words.get(1), "reply"),
            name => self.is_uncountable |= name == "monitor" || name.ends_with("subscribe"),
        }
        match written {
            Some(written) if self.is_uncountable => self.evict_untimed(&written, &mut state.lock()),
            Some(written) => self.unanswered.push_back((self.requests, written)),
            None => {}
        }
    }

    fn select(&mut self, number: Option<i64>) {
        let number = number.and_then(|number| u8::try_from(number).ok());
        let new = number.filter(|number| database_prefix(*number).is_some() && !self.databases.contains(number));
        self.databases.extend(new);
    }

    fn on_reply(&mut self, state: &Mutex<State>) {
        self.replies += 1;
        if self.unanswered.front().is_some_and(|(number, _)| *number <= self.replies)
            && let Some((_, written)) = self.unanswered.pop_front()
        {
            written.evict(&mut state.lock());
        }
    }

    /// Evicts keys before their write is executed. The node invalidates those that are filled again meanwhile.
    fn evict_untimed(&mut self, written: &Written, state: &mut State) {
        if !std::mem::replace(&mut self.has_untimed, true) {
            state.begin_untimed_writes();
        }
        written.evict(state);
    }

    fn end(mut self, now_ms: i64, state: &mut State) {
        for (_, written) in std::mem::take(&mut self.unanswered) {
            self.evict_untimed(&written, state);
        }
        if self.has_untimed {
            state.end_untimed_writes(now_ms);
        }
    }
}

impl Connection<'_> {
    /// Passes everything through until the connection ends, beginning with the requests in `input`.
    pub(super) async fn tunnel(&mut self, input: BytesMut) -> io::Result<()> {
        let (edge, options) = (self.edge, self.options.clone());
        let Some(mut open) = self.take_open(&options).await? else { return self.refuse(1, NO_NODE) };
        self.send().await?;
        let transaction = self.forwarding.take_transaction();
        let writes = Mutex::new(Writes { databases: vec![options.database], transaction, ..Writes::default() });
        let (from_client, to_client) = tokio::io::split(&mut self.stream);
        let (from_node, to_node) = tokio::io::split(&mut open.upstream.stream);
        let ended = tokio::select! {
            // A client that has only stopped sending still gets its replies.
            Err(error) = pass_requests(edge, &writes, input, from_client, to_node) => Err(error),
            ended = pass_replies(edge, &writes, &mut open.upstream.replies, from_node, to_client) => ended,
            () = edge.lost(open.losses) => Ok(()),
        };
        writes.into_inner().end(edge.now_ms(), &mut edge.state.lock());
        ended
    }
}

async fn pass_requests(
    edge: &Edge,
    writes: &Mutex<Writes>,
    mut input: BytesMut,
    mut client: impl AsyncRead + Unpin,
    mut node: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    // The requests in the first `checked` bytes of the input are ready for the node.
    let (mut parser, mut checked) = (Parser::default(), 0);
    loop {
        let parsed = parser.parse(&input[checked..], &Limits::CLIENT).map_err(drop);
        if let Ok(Some(length)) = parsed {
            let request = &input[checked..checked + length];
            let access = writes.lock().access(&parser.words(request));
            wait_for_queue(edge, &access).await?;
            writes.lock().on_request(&parser.words(request), &access, &edge.state);
            checked += length;
            continue;
        }
        // The node answers a malformed request with its own error.
        node.write_all(if parsed.is_err() { &input[..] } else { &input[..checked] }).await?;
        node.flush().await?;
        input.advance(std::mem::take(&mut checked));
        if parsed.is_err() || !read(&mut client, &mut input).await? {
            return node.shutdown().await;
        }
    }
}

/// Waits for the queued writes of a request's keys, which would otherwise overwrite its own.
async fn wait_for_queue(edge: &Edge, access: &Access) -> io::Result<()> {
    let Some(queue) = &edge.write_behind else { return Ok(()) };
    let last = if access.flushes { Some(queue.last_number()) } else { last_queued(queue, &access.keys) };
    let Some(number) = last else { return Ok(()) };
    if queue.wait_until_replayed(number).await { Ok(()) } else { Err(io::Error::other(STILL_QUEUED)) }
}

async fn pass_replies(
    edge: &Edge,
    writes: &Mutex<Writes>,
    replies: &mut Replies,
    mut node: impl AsyncRead + Unpin,
    mut client: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut output = Vec::new();
    while let Ok(first) = replies.next(&mut node, None).await {
        let mut next = Some(first);
        while let Some(reply) = next {
            if !reply.starts_with(b">") {
                writes.lock().on_reply(&edge.state);
            }
            output.extend_from_slice(&reply);
            next = replies.take()?;
        }
        send(&mut client, &mut output).await?;
    }
    client.shutdown().await
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use parking_lot::Mutex;
    use tokio::sync::watch;

    use super::Writes;
    use crate::feed::{Cached, State};

    /// Sends the requests with `key` in the cache. Returns the number of replies after which it is evicted.
    fn replies_until_evicted(key: &'static str, requests: &str) -> Option<usize> {
        let (state, mut writes) = (Mutex::new(State::new(1 << 20)), Writes { databases: vec![0], ..Writes::default() });
        let fill =
            || state.lock().cache.begin(key.into(), vec![Bytes::from(key)], Cached::Filling(watch::channel(None).1));
        let mut last = None;
        fill();
        for request in requests.split('|') {
            let words: Vec<&[u8]> = request.split(' ').map(str::as_bytes).collect();
            let access = writes.access(&words);
            writes.on_request(&words, &access, &state);
        }
        for count in 0..=requests.split('|').count() {
            if state.lock().cache.counts().0 == 0 {
                last = Some(count);
                fill();
            }
            writes.on_reply(&state);
        }
        last
    }

    #[test]
    fn a_key_is_evicted_at_the_reply_of_the_command_that_executes_its_write() {
        assert_eq!(replies_until_evicted("a", "CLIENT TRACKING ON|GET a|SET b 1"), None);
        assert_eq!(replies_until_evicted("a", "CLIENT TRACKING ON|GET a|SET a 1|PING"), Some(3));
        assert_eq!(replies_until_evicted("a", "WITH ID 1 MULTI|INCR a|PING|EXEC|PING"), Some(4));
        assert_eq!(replies_until_evicted("db3:a", "SELECT 3|SELECT 99|DEL a"), Some(3));
        assert_eq!(replies_until_evicted("a", "PING|FLUSHALL"), Some(2));
    }

    #[test]
    fn a_write_whose_reply_cannot_be_recognized_evicts_at_once() {
        for first in ["CLIENT REPLY OFF", "SUBSCRIBE news", "MONITOR"] {
            assert_eq!(replies_until_evicted("a", &format!("{first}|SET a 1")), Some(0), "{first}");
        }
    }
}
