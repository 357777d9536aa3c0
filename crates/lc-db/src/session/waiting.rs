//! Commands that wait for an element: first come, first served.
//!
//! A command that finds nothing gets a place in the line for its keys. Whenever one of them changes, the first client in its line is told, and its command is
//! executed again. Nobody can take an element from a client whose turn it is: others that come meanwhile stand behind it.
//!
//! If the keys' primary is another node, the wait queue is there. The command is forwarded repeatedly, with a timeout
//! of at most [`WAIT_ELSEWHERE_MS`].
//!
//! A quota command with `WAIT` waits in the same way for units from other nodes.

use bytes::Bytes;
use lc_crdt::Kind;
use lc_policy::Read;

use super::{Session, refs};
use crate::arguments::Args;
use crate::command_spec::{Command, Group};
use crate::commands::streams::xread::relative_ids;
use crate::commands::{before_wait, block_timeout, find, keys_of, with_last_ids};
use crate::forwarded_write::goes_elsewhere;
use crate::key_list::in_one_buffer;
use crate::session::engine::{Engine, Turn};
use crate::shard_route::{Words, inner_command, owned};
use crate::{Error, ForwardedWrite, Reply};

/// A command that waits.
#[derive(Default)]
pub(super) struct Waiting {
    /// When the client is told that there was nothing, Unix ms; `None`: never.
    until_ms: Option<u64>,
    /// The arguments of `XREAD`, with the last ids at the time when it came.
    args: Option<Vec<Bytes>>,
    /// Whether the primary has answered that there was nothing.
    pub(super) has_waited: bool,
}

impl Session {
    /// Whether the last command waits for an element, so that a client that hangs up must not be given one.
    pub fn is_waiting(&self) -> bool {
        self.waiting.is_some() || self.sharding.is_blocked || self.waits_for_replicas
    }

    /// Whether the last command waits at another node, which may take an element for it at any moment.
    pub fn waits_elsewhere(&self) -> bool {
        self.waiting.is_some() && self.caller.routing.is_forwarded()
    }

    /// The client has hung up: its command does not wait any longer.
    pub fn give_up(&mut self) {
        self.guard.is_abandoned = true;
        self.waiting.iter_mut().for_each(|waiting| waiting.until_ms = Some(0));
    }

    /// Runs a command that takes an element, or waits until there is one.
    pub(super) fn run_or_wait(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        if self.waiting.is_none() {
            let Some(block_timeout) = block_timeout(command, args)? else {
                return self.run_by_dials(command, args, engine);
            };
            let now_ms = engine.host().now_ms();
            let until_ms = block_timeout.ms.map(|wait_ms| now_ms.saturating_add(wait_ms));
            self.waiting = Some(Waiting { until_ms, ..Waiting::default() });
        }
        let outcome = match command.run.writes() {
            true => self.take_turn_in_line(command, args, engine),
            false => self
                .fixed_args(command, args, engine)
                .and_then(|known| self.take_turn_in_line(command, &refs(&known), engine)),
        };
        let outcome = match (outcome, before_wait(command, args)) {
            // The time is up, and a last attempt gives the refusal.
            (Ok(Reply::NilArray), Some(args)) => self.run_by_dials(command, args, engine),
            (outcome, _) => outcome,
        };
        if outcome != Err(Error::Later) {
            let waiting = self.waiting.take();
            self.sharding.moved_wait = waiting.filter(|_| matches!(outcome, Err(Error::Moved(_))));
            engine.leave_wait_queue();
        }
        outcome
    }

    /// The arguments of `XREAD` with the ids that `$` stood for when the command came.
    fn fixed_args(&mut self, command: &Command, args: Args<'_>, engine: &mut dyn Engine) -> Result<Vec<Bytes>, Error> {
        if let Some(known) = self.waiting.as_ref().and_then(|waiting| waiting.args.clone()) {
            return Ok(known);
        }
        let keys = keys_of(command, args);
        let known = match self.last_ids_at_primary(&keys, args, engine)? {
            Some(known) => known,
            None => last_ids(engine, &keys, args)?,
        };
        self.waiting.get_or_insert_default().args = Some(known.clone());
        Ok(known)
    }

    /// Like [`last_ids`], for a strong read. This node may lack entries that were acknowledged before the command came,
    /// and would return them as new ones. `None`: this node's own records tell the ids.
    fn last_ids_at_primary(
        &mut self,
        keys: Args<'_>,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Option<Vec<Bytes>>, Error> {
        let (relative, Ok(dials)) = (relative_ids(args)?, self.caller.dials(engine, keys)) else { return Ok(None) };
        let is_elsewhere = dials.read == Read::Strong && goes_elsewhere(&engine.tables(), engine.node(), keys)?;
        if relative.is_empty() || !is_elsewhere && !self.caller.routing.is_resumed() {
            return Ok(None);
        }
        let last_entry =
            |&(key, _): &(usize, usize)| owned(&[b"xrevrange".as_slice(), args[key], b"+", b"-", b"COUNT", b"1"]);
        let commands = relative.iter().map(last_entry).collect::<Vec<_>>().into();
        let request = ForwardedWrite { commands, is_transaction: true, ..ForwardedWrite::default() };
        let reply = self.forward(engine, request, dials.ack_timeout_ms)?;
        self.caller.routing.restart();
        let ranges = match reply {
            Some(Reply::Array(ranges)) => ranges,
            Some(Reply::Error(error)) => return Err(error),
            _ => return Ok(None),
        };
        let mut known = owned(args);
        for ((_, id), range) in relative.into_iter().zip(&ranges) {
            match first_id(range) {
                Some(last) if args[id] == b"$" => known[id] = last.clone(),
                Some(_) => {}
                None => known[id] = Bytes::from_static(b"0-0"),
            }
        }
        Ok(Some(known))
    }

    fn take_turn_in_line(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        let keys = keys_of(command, args);
        // Entries of a stream may be for any of the clients that wait, so all of them look.
        let takes = !command.reads_streams();
        // Another node's answer must be taken, whoever waits here: it may hold an element.
        let mut is_free = engine.is_free(&keys) || !takes || self.caller.routing.is_resumed();
        loop {
            if is_free {
                match self.run_by_dials(command, args, engine) {
                    Ok(Reply::Nil | Reply::NilArray) => {}
                    Err(Error::WrongType) if engine.is_in_line() && outwaits_type(command, &keys, engine) => {}
                    outcome => return outcome,
                }
            }
            let waiting = self.waiting.get_or_insert_default();
            let left_ms = waiting.until_ms.map(|until_ms| until_ms.saturating_sub(engine.host().now_ms()));
            if left_ms == Some(0) {
                return Ok(Reply::NilArray);
            }
            if command.run.writes() && goes_elsewhere(&engine.tables(), engine.node(), &keys)? {
                waiting.has_waited = true;
                is_free = !engine.is_unblocked()?;
                if is_free { continue } else { return Ok(Reply::NilArray) }
            }
            let pause_ms = left_ms.map(|ms| if command.group == Group::Quotas { ms.min(QUOTA_RETRY_MS) } else { ms });
            match engine.join_wait_queue(&keys, pause_ms, takes)? {
                Turn::Again => is_free = engine.is_free(&keys) || !takes,
                Turn::Later => return Err(Error::Later),
                Turn::Over => return Ok(Reply::NilArray),
            }
        }
    }

    /// If the last command has waited here until its slot moved: the command with which it continues in another shard.
    /// That has the time that is left, and the ids that `$` stood for.
    pub fn take_moved_wait(&mut self, words: Args<'_>, now_ms: u64) -> Option<Words> {
        let Waiting { until_ms, args: known, .. } = self.sharding.moved_wait.take()?;
        let (command, args) = inner_command(words).ok()?;
        let mut resumed = match block_timeout(command, args).ok()?.zip(until_ms) {
            Some((timeout, until_ms)) => timeout.replaced(args, until_ms.saturating_sub(now_ms).max(1)),
            None => owned(args),
        };
        // The ids are last. The known keys have the prefix of their database.
        let ids = known.iter().flat_map(|known| known.iter().rev()).take(keys_of(command, args).len());
        resumed.iter_mut().rev().zip(ids).for_each(|(word, id)| word.clone_from(id));
        Some([owned(&words[..words.len() - args.len()]), resumed].concat())
    }

    /// The arguments with which a blocking command is forwarded to the primary.
    pub(super) fn waiting_words(&self, command: &Command, args: Args<'_>, now_ms: u64) -> Vec<Bytes> {
        let until_ms = self.waiting.as_ref().and_then(|waiting| waiting.until_ms);
        let left_ms = until_ms.map_or(WAIT_ELSEWHERE_MS, |until_ms| until_ms.saturating_sub(now_ms)).max(1);
        let block_timeout = block_timeout(command, args).ok().flatten();
        let args = block_timeout.map_or_else(
            || in_one_buffer(args).collect(),
            |block_timeout| block_timeout.replaced(args, left_ms.min(WAIT_ELSEWHERE_MS)),
        );
        std::iter::once(Bytes::from_static(command.name.as_bytes())).chain(args).collect()
    }
}

/// Whether a command goes on waiting although a key holds another type. That is no mistake of a client that waits for the key; but a wrong destination
/// would keep the element from everybody behind that client, and a group has gone with its stream.
fn outwaits_type(command: &Command, keys: &[&[u8]], engine: &mut dyn Engine) -> bool {
    match command.name {
        "blmove" | "brpoplpush" => {
            engine.read(keys, &mut |view| view.length(keys[0], Kind::List).map(|_| Reply::Nil)).is_err()
        }
        name => name != "xreadgroup" && command.group != Group::Quotas,
    }
}

/// The commands that put back what a command has taken for a client that has hung up. What was moved or given to a consumer is not lost.
pub fn put_back(words: &[Bytes], reply: &Reply) -> Vec<Vec<Bytes>> {
    let Some(command) = words.first().and_then(|name| find(name)) else { return Vec::new() };
    let Reply::Array(parts) = reply else { return Vec::new() };
    let Some((Reply::Bulk(key), taken)) = parts.split_first() else { return Vec::new() };
    let word = |word: &'static str| Bytes::from_static(word.as_bytes());
    let score = |score: &Reply| if let Reply::Double(score) = score { score.to_string().into() } else { word("0") };
    let texts = |replies: &[Reply]| {
        let texts =
            replies.iter().filter_map(|reply| if let Reply::Bulk(text) = reply { Some(text.clone()) } else { None });
        texts.rev().collect::<Vec<Bytes>>()
    };
    let is_right = command.name == "brpop" || words.iter().skip(3).any(|word| word.eq_ignore_ascii_case(b"right"));
    let push = word(if is_right { "RPUSH" } else { "LPUSH" });
    match (command.name, taken) {
        ("blpop" | "brpop", taken) => vec![[vec![push, key.clone()], texts(taken)].concat()],
        ("blmpop", [Reply::Array(taken)]) => vec![[vec![push, key.clone()], texts(taken)].concat()],
        ("bzpopmin" | "bzpopmax", [Reply::Bulk(member), of_member]) => {
            vec![vec![word("ZADD"), key.clone(), score(of_member), member.clone()]]
        }
        ("bzmpop", [Reply::Array(members)]) => {
            let pairs = members.iter().filter_map(|pair| match pair {
                Reply::Array(pair) => Some((pair.first()?, pair.get(1)?)),
                _ => None,
            });
            let texts = pairs.flat_map(|(member, of_member)| {
                [score(of_member), texts(std::slice::from_ref(member)).concat().into()]
            });
            vec![[word("ZADD"), key.clone()].into_iter().chain(texts).collect()]
        }
        _ => Vec::new(),
    }
}

/// The arguments of `XREAD` with the ids that `$` stands for at this moment.
fn last_ids(engine: &mut dyn Engine, keys: &[&[u8]], args: Args<'_>) -> Result<Vec<Bytes>, Error> {
    let mut known = Vec::new();
    engine.read(keys, &mut |view| {
        known = with_last_ids(view, args)?;
        Ok(Reply::Nil)
    })?;
    Ok(known)
}

/// The id of the first entry in a reply of `XREVRANGE`.
fn first_id(range: &Reply) -> Option<&Bytes> {
    let Reply::Array(entries) = range else { return None };
    let Reply::Array(entry) = entries.first()? else { return None };
    if let Reply::Bulk(id) = entry.first()? { Some(id) } else { None }
}

/// How long a command waits at another node before that answers that there is nothing.
pub(crate) const WAIT_ELSEWHERE_MS: u64 = 1000;
/// A quota command also runs again while its key is unchanged: it repeats its request for units, and notices a new
/// window or a node that has become unreachable.
const QUOTA_RETRY_MS: u64 = 250;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::put_back;
    use crate::testing::{Replica, words};

    #[test]
    fn what_was_taken_in_vain_is_put_back_where_it_was() {
        for (line, fill) in [
            ("BLPOP jobs 0", "RPUSH jobs a b c"),
            ("BRPOP jobs 0", "RPUSH jobs a b c"),
            ("BLMPOP 0 1 jobs LEFT COUNT 2", "RPUSH jobs a b c"),
            ("BLMPOP 0 1 jobs RIGHT COUNT 2", "RPUSH jobs a b c"),
            ("BZPOPMIN jobs 0", "ZADD jobs 1 a 2.5 b"),
            ("BZMPOP 0 1 jobs MAX COUNT 2", "ZADD jobs 1 a 2.5 b"),
        ] {
            let mut paris = Replica::new(1);
            paris.run(fill);
            let show = if fill.starts_with('Z') { "ZRANGE jobs 0 -1 WITHSCORES" } else { "LRANGE jobs 0 -1" };
            let before = paris.run(show);
            let line: Vec<Bytes> = words(line).into_iter().map(Bytes::from).collect();
            let refs: Vec<&[u8]> = line.iter().map(AsRef::as_ref).collect();
            let reply = paris.reply(&refs);
            for words in put_back(&line, &reply) {
                let refs: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
                paris.reply(&refs);
            }
            assert_eq!(paris.run(show), before, "{line:?}");
        }
    }

    #[test]
    fn an_element_that_is_there_is_taken_at_once_and_a_transaction_never_waits() {
        let mut paris = Replica::new(1);
        paris.run("RPUSH jobs a b c d e");
        assert_eq!(
            (paris.run("BLPOP none jobs 0"), paris.run("BRPOP jobs 0.5")),
            ("[jobs a]".into(), "[jobs e]".into())
        );
        assert_eq!(paris.run("BLMOVE jobs done LEFT LEFT 0"), "b");
        assert_eq!(
            (paris.run("BRPOPLPUSH jobs done 0"), paris.run("BLMPOP 0 2 none jobs LEFT")),
            ("d".into(), "[jobs [c]]".into())
        );
        paris.run("ZADD scores 1 x 2 y 3 z");
        assert_eq!(
            (paris.run("BZPOPMIN scores 0"), paris.run("BZPOPMAX scores 0")),
            ("[scores x 1]".into(), "[scores z 3]".into())
        );
        assert_eq!(paris.run("BZMPOP 0 1 scores MIN"), "[scores [[y 2]]]");
        paris.run("MULTI");
        paris.run("BLPOP jobs 0");
        assert_eq!(paris.run("EXEC"), "[nil]");
        assert_eq!(paris.run("EVAL \"return redis.call('blpop', KEYS[1], 0)\" 1 jobs"), "nil");
    }

    #[test]
    fn wrong_timeouts_and_types_are_refused() {
        let mut paris = Replica::new(1);
        paris.run("SET text x");
        for (line, right) in [
            ("BLPOP jobs x", "ERR timeout is not a float or out of range"),
            ("BLPOP jobs -1", "ERR timeout is negative"),
            ("BLPOP jobs 1e300", "ERR timeout is out of range"),
            ("BLPOP text 0", "WRONGTYPE Operation against a key holding the wrong kind of value"),
            ("BLPOP jobs", "ERR wrong number of arguments for 'blpop' command"),
        ] {
            assert_eq!(paris.run(line), right, "{line}");
        }
    }
}
