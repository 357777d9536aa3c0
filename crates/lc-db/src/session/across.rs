//! A plain client's commands on keys of several slots, and reads of keys that another shard's transaction has locked.
//!
//! Such a command is forwarded to a coordinator in the client's own shard, wherever its keys are. Keys of other shards are
//! watched there, in the client's sessions, which describe them at `EXEC`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Level, VersionVector};
use lc_policy::{Read, Tables, slot_of};

use super::forwarding::forwarded;
use super::{Engine, Session, refs};
use crate::across::rules::{check_command, check_key, refusal};
use crate::across::{KEYS_MAX, Role, Step, Watched, without_reached};
use crate::arguments::Args;
use crate::consistency::Dials;
use crate::shard_route::is_divisible;
use crate::slots::common_slot;
use crate::{Command, Divided, Error, Forwardable, ForwardedWrite, Reply, View, commands, reply_key};

/// The state of one connection.
#[derive(Default)]
pub(super) struct Across {
    /// Whether the watched and queued keys are in several slots.
    pub spans: bool,
    /// Whether the last command has passed because there was a single shard. A split can overtake it.
    pub is_unchecked: bool,
    /// The keys that are watched in other shards.
    pub watched: BTreeSet<Bytes>,
    /// Whether earlier commands of a pipeline may still be on their way to other shards.
    pub has_forwarded: bool,
    /// The lock entries of the last transaction, until the connection takes them.
    seen: BTreeMap<u16, VersionVector>,
    /// Set only while a command needs it.
    pub command: Option<Box<Progress>>,
}

/// What a command keeps between its executions.
#[derive(Default)]
pub(super) struct Progress {
    /// Whether it runs as a transaction across shards.
    is_across: bool,
    /// Its request for the client's sessions in other shards, until it is sent.
    pub request: Option<Divided>,
    is_asking: bool,
    answer: Option<Reply>,
    /// How many of its keys have had their locks awaited, and whether the last one still waits.
    awaited: usize,
    is_awaiting: bool,
}

/// The requests between a client's sessions. Their arguments are the number of its transaction, and stored keys.
const WATCH: &[u8] = b"shard:watch";
const DESCRIBE: &[u8] = b"shard:describe";

impl Session {
    fn progress(&mut self) -> &mut Progress {
        self.sharding.across.command.get_or_insert_default()
    }

    pub(super) fn is_across(&self) -> bool {
        self.sharding.across.command.as_ref().is_some_and(|progress| progress.is_across)
    }

    /// Checks a command whose keys, with those of its transaction, are in several slots. False: each shard is to execute
    /// its own part.
    #[cold]
    pub(super) fn span_slots(&mut self, command: &Command, args: Args<'_>, engine: &dyn Engine) -> Result<bool, Error> {
        let (tables, is_alone) = (engine.tables(), self.queue.is_none() && command.name != "watch");
        let is_exec = command.name == "exec";
        let Some(shard) = tables.shard().filter(|shard| !shard.slots.is_all()) else {
            self.sharding.across.spans |= !is_alone;
            self.sharding.across.is_unchecked = true;
            return Ok(true);
        };
        if is_exec && self.queue_broken || matches!(command.name, "discard" | "reset" | "quit") {
            return Ok(true);
        }
        let checked = self.check_across(command, args, is_exec || !is_alone && !self.sharding.across.spans, engine);
        if is_alone && is_divisible(command) {
            let is_atomic = |dials: Dials| command.run.writes() || dials.read == Read::Strong;
            let keys = commands::keys_of(command, args);
            if checked.is_err()
                || keys.len() > KEYS_MAX
                || !self.caller.dials(engine, &keys).is_ok_and(is_atomic)
                || reply_key(&tables, &keys).is_none()
            {
                return Ok(false);
            }
        }
        checked?;
        self.sharding.across.spans |= !is_alone;
        if is_alone || is_exec {
            let watched = self.sharding.across.watched.iter().filter(|_| is_exec).cloned().collect();
            self.ask_shards(DESCRIBE, watched)?;
            self.progress().is_across = true;
        } else if self.queue.is_none() {
            let watched: BTreeSet<&[u8]> = self.watched_keys().map(AsRef::as_ref).collect();
            let new = args.iter().filter(|key| !shard.owns(key) && !watched.contains(*key));
            let new: Vec<Bytes> = new.take(KEYS_MAX).map(|key| Bytes::copy_from_slice(key)).collect();
            self.ask_shards(WATCH, new.clone())?;
            self.sharding.across.watched.extend(new);
        }
        Ok(true)
    }

    fn watched_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.watched.iter().map(|(key, _)| key).chain(&self.sharding.across.watched)
    }

    /// Refuses a command that cannot run across shards; with `is_whole`, also for its transaction so far.
    fn check_across(
        &self,
        command: &Command,
        args: Args<'_>,
        is_whole: bool,
        engine: &dyn Engine,
    ) -> Result<(), Error> {
        let tables = engine.tables();
        let check = |command: &Command, args: Args<'_>| {
            let keys = if command.name == "watch" { args.to_vec() } else { commands::keys_of(command, args) };
            keys.iter().try_for_each(|key| check_key(&tables, key))?;
            check_command(command, args)
        };
        check(command, args)?;
        if is_whole {
            self.watched_keys().try_for_each(|key| check_key(&tables, key))?;
            self.queue.iter().flatten().try_for_each(|queued| check(queued.command, &refs(&queued.args)))?;
        }
        if self.queue.is_none()
            && commands::may_block(command, args)
            && commands::block_timeout(command, args)?.is_some()
        {
            return Err(refusal("a command cannot block across shards"));
        }
        if tables.level() < Level::LIFECYCLE || !engine.host().are_shards_upgraded() {
            return Err(refusal("transactions across shards require format level 14 in every shard"));
        }
        Ok(())
    }

    /// Tells the host of a command that only a cluster with a single shard can execute.
    #[cold]
    pub(super) fn note_single_shard_use(&self, command: &Command, args: Args<'_>, engine: &dyn Engine) {
        let is_exec = command.name == "exec";
        let spans = if is_exec {
            let queued = self.queue.iter().flatten().map(|it| common_slot(it.command, &refs(&it.args)).transpose());
            let mut slots = queued.flatten().map(Result::ok).chain(self.watched_keys().map(|key| slot_of(key)));
            slots.next().is_some_and(|first| first.is_none() || slots.any(|slot| slot != first))
        } else {
            !is_divisible(command) && common_slot(command, args).is_err()
        };
        if spans && let Err(error) = self.check_across(command, args, is_exec, engine) {
            engine.host().note_cross_slot(format!("{}: {}", command.name.to_uppercase(), error.line()));
        }
    }

    /// Sends a request to the client's sessions in other shards, and returns once it has succeeded. Even without keys it
    /// waits for the earlier commands of a pipeline.
    fn ask_shards(&mut self, name: &'static [u8], keys: Vec<Bytes>) -> Result<(), Error> {
        let is_needed = std::mem::take(&mut self.sharding.across.has_forwarded) || !keys.is_empty();
        let head = vec![Bytes::from_static(name), self.sharding.transaction.to_string().into()];
        let progress = self.progress();
        match &progress.answer {
            Some(Reply::Error(error)) => Err(error.clone()),
            None if is_needed => {
                let keys = keys.into_iter().map(|key| (slot_of(&key).unwrap_or_default(), key)).collect();
                (progress.request, progress.is_asking) =
                    (Some(Divided { head, keys, tail: Vec::new(), writes: false }), true);
                Err(Error::Later)
            }
            _ => Ok(()),
        }
    }

    /// Takes the reply of other shards. `None`: it is not for the client, and the command must be executed again.
    pub fn accept_reply(&mut self, reply: Reply) -> Option<Reply> {
        let Some(progress) = self.sharding.across.command.as_mut().filter(|it| it.is_asking) else {
            return Some(reply);
        };
        (progress.answer, progress.is_asking) = (Some(reply), false);
        None
    }

    /// The entries of other shards that the client's later reads there must include.
    #[inline]
    pub fn take_seen_across(&mut self) -> Option<BTreeMap<u16, VersionVector>> {
        (!self.sharding.across.seen.is_empty()).then(|| std::mem::take(&mut self.sharding.across.seen))
    }

    /// The number of the client's transaction, if these words are for [`Session::serve_watches`].
    pub fn watch_request(words: &[Bytes]) -> Option<u64> {
        let number = words.get(1).filter(|_| words[0] == WATCH || words[0] == DESCRIBE)?;
        str::from_utf8(number).ok()?.parse().ok()
    }

    /// Watches or describes keys for a client of another shard. The reply has an element for each key, or is nil if one
    /// of them has changed or is not watched here any more.
    pub fn serve_watches(&mut self, words: Args<'_>, engine: &mut dyn Engine) -> Reply {
        self.caller.routing.begin();
        let reply = self.answer_watch_request(words[0] == WATCH, &words[2..], engine).into();
        let is_later = reply == Reply::Error(Error::Later);
        self.caller.routing.end(is_later);
        self.sharding.across.command.take_if(|_| !is_later);
        reply
    }

    fn answer_watch_request(&mut self, is_new: bool, keys: Args<'_>, engine: &mut dyn Engine) -> Result<Reply, Error> {
        self.finish_await(engine)?;
        if !is_new {
            let described = |all: Vec<Watched>| Reply::Array(all.iter().map(|it| Reply::Bulk(it.encode())).collect());
            return Ok(self.describe_watched(engine, keys)?.map_or(Reply::NilArray, described));
        }
        if !keys.iter().all(|key| engine.tables().shard().is_some_and(|shard| shard.owns(key))) {
            return Err(Error::Moved(0));
        }
        self.watch(engine, keys).map(|reply| Reply::Array(vec![reply; keys.len()]))
    }

    /// `None` if a key has changed, has moved, or is not watched here.
    fn describe_watched(&self, engine: &mut dyn Engine, keys: Args<'_>) -> Result<Option<Vec<Watched>>, Error> {
        let (tables, here) = (engine.tables(), BTreeSet::from_iter(self.watched.iter().map(|(key, _)| &key[..])));
        let Some(shard) = tables.shard().filter(|shard| keys.iter().all(|key| shard.owns(key) && here.contains(key)))
        else {
            return Ok(None);
        };
        Ok(self.watching(engine, keys)?.map(|ForwardedWrite { watched, seen, .. }| {
            let describe = |(key, state)| Watched { key, state, shard: shard.number, seen: seen.clone() };
            watched.into_iter().map(describe).collect()
        }))
    }

    /// Runs a single command across shards.
    #[cold]
    pub(super) fn run_across(
        &mut self,
        command: &Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        let is_read = !command.run.writes();
        let write = ForwardedWrite { is_transaction: is_read, ..forwarded(command, args) };
        Ok(match self.forward_across(engine, write, Vec::new())? {
            Reply::Array(mut only) if is_read => only.pop().unwrap_or(Reply::Nil),
            reply => reply,
        })
    }

    /// Runs the queued commands across shards.
    pub(super) fn exec_across(&mut self, engine: &mut dyn Engine) -> Result<Reply, Error> {
        let mut watched = Vec::new();
        if !self.caller.routing.may_have_run() {
            let here = self.watched.iter().map(|(key, _)| &key[..]);
            let here: Vec<&[u8]> = here.filter(|key| !self.sharding.across.watched.contains(*key)).collect();
            let count = here.len() + self.sharding.across.watched.len();
            watched = self.describe_watched(engine, &here)?.unwrap_or_default();
            if let Some(Reply::Array(described)) = &self.progress().answer {
                watched.extend(described.iter().filter_map(|it| match it {
                    Reply::Bulk(bytes) => Watched::decode(bytes.clone()).ok(),
                    _ => None,
                }));
            }
            if watched.len() < count {
                return Ok(Reply::NilArray);
            }
        }
        let write = self.queued_write(engine, ForwardedWrite::default());
        self.forward_across(engine, write, watched)
    }

    fn forward_across(
        &mut self,
        engine: &mut dyn Engine,
        write: ForwardedWrite,
        watched: Vec<Watched>,
    ) -> Result<Reply, Error> {
        let write = ForwardedWrite { across: Some(Box::new(Role::Transaction(watched))), ..write };
        let (tables, keys) = (engine.tables(), write.keys());
        let wait_ms = self.caller.dials(engine, &keys)?.ack_timeout_ms;
        if !self.caller.routing.may_have_run() {
            keys.iter().try_for_each(|key| crate::primary_of(&tables, &[key]).map(drop))?;
            reply_key(&tables, &keys).ok_or_else(|| refusal("no placement of their tables lies within all others"))?;
        }
        let reply = match self.forward(engine, write, wait_ms) {
            Ok(None | Some(Reply::Error(Error::Moved(_)))) | Err(Error::Moved(_)) => Err(slots_changed()),
            Ok(Some(reply)) => Ok(reply),
            Err(error) => Err(error),
        }?;
        let (reply, reached) = without_reached(reply)?;
        self.sharding.across.seen = reached.into_vectors();
        Ok(reply)
    }

    /// How many of the current command's keys [`Session::await_key`] has dealt with.
    pub(super) fn awaited_keys(&self) -> usize {
        self.sharding.across.command.as_ref().map_or(0, |progress| progress.awaited)
    }

    /// Makes a command wait for the transactions of other shards that have locked its keys, once for each key. Their
    /// clients may have their replies already.
    pub(super) fn await_transactions(&mut self, engine: &mut dyn Engine, keys: Args<'_>) -> Result<(), Error> {
        let (tables, mut locked) = (engine.tables(), None);
        let own: Vec<&[u8]> = keys.iter().copied().filter(|key| may_be_locked(&tables, key)).collect();
        if own.is_empty() {
            return Ok(());
        }
        let find = &mut |view: &View<'_>| {
            locked = view.first_locked_across(&own, self.awaited_keys())?;
            Ok(Reply::Nil)
        };
        // The command itself reports a node that cannot read.
        if engine.read(&own, find) == Err(Error::Later) {
            return Err(Error::Later);
        }
        locked.map_or(Ok(()), |at| Err(self.await_key(engine, &own, at)))
    }

    /// Waits until this node has the outcome of the transaction that has locked `keys[at]`.
    #[cold]
    pub(super) fn await_key(&mut self, engine: &mut dyn Engine, keys: Args<'_>, at: usize) -> Error {
        let write = Step::Await(Bytes::copy_from_slice(keys[at])).into_write();
        let request = Forwardable { write, wait_ms: engine.tables().of_key(keys[at]).policy.ack_timeout_ms };
        (self.progress().awaited, self.progress().is_awaiting) = (at + 1, true);
        self.caller.routing.forward(engine, request, &mut self.caller.required).err().unwrap_or_else(slots_changed)
    }

    /// Takes the outcome of [`Session::await_key`], so that the command can start over.
    pub(super) fn finish_await(&mut self, engine: &mut dyn Engine) -> Result<(), Error> {
        if !self.sharding.across.command.as_mut().is_some_and(|progress| std::mem::take(&mut progress.is_awaiting)) {
            return Ok(());
        }
        let request = Forwardable { write: ForwardedWrite::default(), wait_ms: 0 };
        let outcome = self.caller.routing.forward(engine, request, &mut self.caller.required);
        self.caller.routing.restart();
        match outcome {
            Err(Error::Moved(_)) => Ok(()),
            Err(_) | Ok(Some(Reply::Error(_))) => Err(Error::NoHome(STILL_LOCKED.to_owned())),
            Ok(_) => Ok(()),
        }
    }
}

/// Whether another shard's transaction can have a lock on a key here.
fn may_be_locked(tables: &Tables, key: &[u8]) -> bool {
    tables.shard().is_some_and(|shard| !shard.slots.is_all() && shard.owns(key))
        && tables.of_key(key).policy.writers != lc_policy::Writers::Any
}

pub(super) fn slots_changed() -> Error {
    Error::NoHome("the slots of this shard have changed; the command was not executed, retry".to_owned())
}

const STILL_LOCKED: &str = "a transaction across shards has locked a key, and its outcome has not arrived in time; the \
    command was not executed, retry or use read=eventual";
