//! Reads through the cache, and writes into the write-behind queue.

use std::io;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use lc_core::Level;
use lc_core::limits::KEY_BYTES_MAX;
use lc_db::{Command, Error, KeySpec, Reply, database_prefix};

use super::local::Served;
use super::{BATCH_BYTES, Connection, NO_NODE, Step};
use crate::feed::{Answer, Fill, Lookup};
use crate::frame;
use crate::settings::{DEFAULT_USER, matches_any};
use crate::write_behind::Origin;

/// A reply that is not ready.
pub(super) enum Waiting {
    Miss(Miss),
    /// A queued write, by its number, that is not durable yet.
    Write(u64),
}

pub(super) struct Miss {
    /// `None` if no node was connected.
    fill: Option<Fill>,
    request: Vec<u8>,
    keys: Vec<Bytes>,
    has_scores: bool,
}

impl Connection<'_> {
    /// `None` if the request is not for the cache.
    pub(super) fn read_through(&mut self, command: &Command, words: &[&[u8]]) -> Option<Step> {
        // After a forwarded command, forwarding the read too saves a round trip.
        if !is_cacheable(command.name, words) || self.forwarding.has_state() || !self.forwarding.is_empty() {
            return None;
        }
        let (edge, database) = (self.edge, self.options.database);
        let prefix = database_prefix(database)?;
        let (keys, rest) = words[1..].split_at(if command.keys == KeySpec::ALL { words.len() - 1 } else { 1 });
        let patterns = &edge.settings.patterns;
        let is_wanted = patterns.is_empty() || keys.iter().all(|key| matches_any(patterns, &joined(prefix, key)));
        if !is_wanted || words.iter().map(|word| word.len() + 1).sum::<usize>() > REQUEST_BYTES_MAX {
            return None;
        }
        if let Some(queue) = &edge.write_behind
            && let Some(write) = keys.iter().find_map(|key| queue.latest(&joined(prefix, key)))
        {
            // The default user's permissions may be unknown, and then cover only its own values.
            let is_visible = self.login.is_some() || write.user == DEFAULT_USER;
            (command.name == "get" && is_visible && self.may_read(command, words, database)).then_some(())?;
            self.reply_with(Served::QUEUED_READ, |output| frame::push_bulk(&[&write.value], output));
            return Some(Step::Done);
        }
        self.may_read_cache(command, words, database).then_some(())?;
        // The feed uses database 0, which shows the keys of the others with their prefixes.
        self.scratch.clear();
        frame::push_header(b'*', words.len(), &mut self.scratch);
        frame::push_bulk(&[command.name.as_bytes()], &mut self.scratch);
        keys.iter().for_each(|key| frame::push_bulk(&[prefix, key], &mut self.scratch));
        rest.iter().for_each(|word| frame::push_bulk(&[word], &mut self.scratch));
        let keys = || keys.iter().map(|key| Bytes::from([prefix, key].concat())).collect::<Vec<Bytes>>();
        let has_scores = command.name.starts_with('z')
            && command.name.contains("range")
            && rest.iter().skip(2).any(|word| word.eq_ignore_ascii_case(b"withscores"));
        let now_ms = edge.now_ms();
        let found = edge.state.lock().look_up(&edge.settings, now_ms, &self.scratch, keys);
        let fill = match found {
            Lookup::Forbidden => return None,
            Lookup::Hit(answer) => {
                self.answer(&answer, now_ms, has_scores, "hit");
                return Some(Step::Done);
            }
            Lookup::Miss(fill) => Some(fill),
            Lookup::Unavailable => None,
        };
        edge.has_requests.notify_one();
        let miss = Miss { fill, request: self.scratch.clone(), keys: keys(), has_scores };
        self.waiting.push((self.output.len(), Waiting::Miss(miss)));
        Some(Step::Done)
    }

    /// Appends an answer, or `STALE` if it is too old.
    fn answer(&mut self, answer: &Answer, now_ms: i64, has_scores: bool, cache: &'static str) {
        let settings = &self.edge.settings;
        let age_ms = answer.complete_at_ms.map(|at_ms| (now_ms - at_ms).max(0) as u64);
        let max_age_ms = settings.max_age.as_millis() as u64;
        let is_stale = age_ms.is_none_or(|age_ms| age_ms > max_age_ms) && !frame::is_error(&answer.reply);
        if is_stale {
            self.edge.stale.fetch_add(1, Ordering::Relaxed);
        }
        if is_stale && !settings.serve_stale {
            let age = age_ms.map_or("of unknown age".to_owned(), |age_ms| format!("up to {age_ms} ms old"));
            return self.reply(Reply::Error(Error::Stale(format!(
                "the edge's data is {age}, and --max-age is {max_age_ms} ms; its region is unreachable or behind"
            ))));
        }
        let is_resp3 = self.options.protocol == 3;
        self.reply_with(Served { cache: Some(cache), age_ms, is_stale, is_write: false }, |output| match is_resp3 {
            true => output.extend_from_slice(&answer.reply),
            false => frame::push_resp2(&answer.reply, has_scores, output),
        });
    }

    /// `None` if the request is not a `SET` that the edge acknowledges by itself.
    pub(super) fn write_behind(&mut self, command: &Command, words: &[&[u8]]) -> Option<Step> {
        let (edge, &[_, key, value]) = (self.edge, words) else { return None };
        let (queue, settings) = edge.write_behind.as_ref().zip(edge.settings.write_behind.as_ref())?;
        let key = joined(database_prefix(self.options.database)?, key);
        let is_wanted = !self.forwarding.has_state() && matches_any(&settings.patterns, &key);
        if !is_wanted || key.len() > KEY_BYTES_MAX || !edge.state.lock().tables.as_ref()?.of_key(&key).may_write_behind
        {
            return None;
        }
        let origin = self.may_queue(command, words).then(|| self.origin())??;
        if !self.forwarding.is_empty() || self.waiting.iter().any(|(_, waiting)| matches!(waiting, Waiting::Miss(_))) {
            return Some(Step::AfterEarlier);
        }
        match queue.push(&key, value, &origin) {
            Ok(number) => {
                self.last_queued = number;
                self.waiting.push((self.output.len(), Waiting::Write(number)));
            }
            Err(why) => self.reply(Reply::Error(Error::Unavailable(format!("{why}; the write was not applied")))),
        }
        Some(Step::Done)
    }

    /// The user and the time of a write that is queued now; `None` if the queue cannot store that user yet.
    fn origin(&self) -> Option<Origin> {
        let state = self.edge.state.lock();
        let is_stored = state.node.as_ref().is_some_and(|node| node.level >= Level::LIFECYCLE);
        let user = match &self.login {
            Some(login) => is_stored.then(|| login.user.clone())?,
            None => Bytes::from_static(DEFAULT_USER),
        };
        Some(Origin { user, time_ms: state.node_time_ms(self.edge.now_ms()), is_stored })
    }

    /// Inserts the replies that were not ready at their places.
    pub(super) async fn complete_waiting(&mut self) -> io::Result<()> {
        let (before, last, mut taken) = (std::mem::take(&mut self.output), self.last, 0);
        for (at, waiting) in std::mem::take(&mut self.waiting) {
            self.output.extend_from_slice(&before[taken..at]);
            taken = at;
            match (waiting, &self.edge.write_behind) {
                (Waiting::Miss(miss), _) => self.complete_miss(miss).await?,
                (Waiting::Write(number), Some(queue)) if queue.wait_until_durable(number).await => {
                    self.reply_with(Served::QUEUED_WRITE, |output| output.extend_from_slice(b"+OK\r\n"));
                }
                // As at a node, a write with an unknown outcome ends the connection.
                (Waiting::Write(_), _) => {
                    return Err(io::Error::other("the write-behind queue was not synced in time"));
                }
            }
            if self.output.len() > BATCH_BYTES {
                self.send().await?;
            }
        }
        if taken < before.len() {
            self.output.extend_from_slice(&before[taken..]);
            self.last = last;
        }
        Ok(())
    }

    /// Waits for a fill. If its connection ends, the next node is asked.
    async fn complete_miss(&mut self, Miss { mut fill, request, keys, has_scores }: Miss) -> io::Result<()> {
        let edge = self.edge;
        for _ in 0..FILL_ATTEMPTS {
            if let Some(mut fill) = fill.take() {
                let answer = fill.wait_for(Option::is_some).await.ok().and_then(|answer| answer.clone());
                if let Some(answer) = answer {
                    return self.answer_late(&answer, &request, has_scores, "miss").await;
                }
            }
            if edge.connected().await.is_none() {
                break;
            }
            let found = edge.state.lock().look_up(&edge.settings, edge.now_ms(), &request, || keys.clone());
            match found {
                Lookup::Hit(answer) => return self.answer_late(&answer, &request, has_scores, "hit").await,
                Lookup::Miss(next) => fill = Some(next),
                Lookup::Unavailable => {}
                Lookup::Forbidden => return self.forward_alone(&request).await,
            }
            edge.has_requests.notify_one();
        }
        self.reply(Reply::Error(Error::Unavailable(format!("{NO_NODE}, and has not cached this reply"))));
        Ok(())
    }

    /// Appends the answer to a miss. A named user's permissions, and the node, may have changed since the request.
    async fn answer_late(
        &mut self,
        answer: &Answer,
        request: &[u8],
        has_scores: bool,
        cache: &'static str,
    ) -> io::Result<()> {
        if self.login.is_some() {
            self.permissions = None;
            let words: Vec<&[u8]> = frame::tokens(request).skip(1).map(|token| token.text).collect();
            let is_allowed = lc_db::find(words[0]).is_some_and(|command| self.may_read(command, &words, 0));
            if !is_allowed || !answer.is_for_any_reader {
                return self.forward_alone(request).await;
            }
        }
        self.answer(answer, self.edge.now_ms(), has_scores, cache);
        Ok(())
    }
}

fn joined<'a>(prefix: &[u8], key: &'a [u8]) -> std::borrow::Cow<'a, [u8]> {
    if prefix.is_empty() { key.into() } else { [prefix, key].concat().into() }
}

/// Whether the reply depends only on the named keys, and not on time or chance. The keys of all these commands are
/// either the first argument or all arguments.
fn is_cacheable(name: &str, words: &[&[u8]]) -> bool {
    match name {
        "get" | "mget" | "strlen" | "getrange" | "exists" | "type" => true,
        "hget" | "hmget" | "hgetall" | "hkeys" | "hvals" | "hlen" | "hexists" | "hstrlen" => true,
        "lrange" | "lindex" | "llen" | "xlen" => true,
        "smembers" | "sismember" | "smismember" | "scard" | "sinter" | "sunion" | "sdiff" => true,
        "zscore" | "zmscore" | "zcard" | "zcount" | "zlexcount" => true,
        "zrange" | "zrevrange" | "zrangebyscore" | "zrevrangebyscore" | "zrangebylex" | "zrevrangebylex" => true,
        // With more arguments these may return a null list, which the RESP3 reply does not distinguish.
        "zrank" | "zrevrank" => words.len() == 3,
        "xrange" | "xrevrange" => words.len() == 4 || words.last().is_some_and(|count| count.first() > Some(&b'0')),
        _ => false,
    }
}

/// Larger requests are rarely repeated.
const REQUEST_BYTES_MAX: usize = 16 << 10;
const FILL_ATTEMPTS: usize = 3;
