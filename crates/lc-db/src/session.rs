//! The state of one client connection, and the dispatch of its commands: run at once, queued by `MULTI`, or refused.

pub(crate) mod access;
mod across;
mod engine;
mod flushing;
mod forwarding;
mod keyless;
mod outside;
mod pipeline;
pub(crate) mod request_options;
mod sampler;
pub(crate) mod sharding;
mod tally;
mod trace_parent;
mod tracking;
mod transaction;
mod waiting;
mod watching;

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::limits::{COPY_ENTRY_BYTES, ENTRY_BYTES_MAX, FIELD_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX};
use lc_policy::{Read, Tables};

use crate::arguments::{Args, is};
use crate::channel_scope::literal_prefix;
use crate::command_spec::{Command, Run};
use crate::commands::keyspace::dbsize;
use crate::consistency::{Dials, ReadRequirement, Work, held_here};
use crate::coordination::Isolation;
use crate::databases::{self, Named};
use crate::keyless::Keyless;
use crate::{Arity, Bounds, Caller, Capacity, Error, Lookups, Message, Reply, Topic, Txn, View, commands};

use crate::forwarded_write::{ForwardedWrite, check_clears};
use crate::request_id::{RequestId, run_once};
use forwarding::{forwardable, forwarded};

pub use engine::{Engine, Host, Turn, WatchStamp};
pub(crate) use flushing::FLUSH_SHARES;
pub(crate) use forwarding::is_of_records;
pub use tally::{Outcome, Tally};
pub(crate) use trace_parent::TraceParent;
pub use transaction::Queued;
pub(crate) use transaction::{run_one, run_queue};
pub(crate) use waiting::WAIT_ELSEWHERE_MS;
use waiting::Waiting;
pub use waiting::put_back;

/// One connection.
#[derive(Default)]
pub struct Session {
    /// Number of the connection on this node.
    pub id: u64,
    /// The name set by `CLIENT SETNAME`.
    pub name: Bytes,
    /// The client library's name and version, set by `CLIENT SETINFO`.
    pub library: (Bytes, Bytes),
    /// 2 or 3; 0 counts as 2.
    pub protocol: u8,
    /// Whether `AUTH` succeeded.
    pub authenticated: bool,
    /// Whether the connection ends after this reply.
    pub closing: bool,
    /// Whether replies are suppressed (`CLIENT REPLY`).
    pub silent: bool,
    /// Skip the reply of this command and of the next, as `CLIENT REPLY SKIP` asks.
    pub skip_next: bool,
    /// The previous command was `CLIENT REPLY SKIP`.
    pub skip_this: bool,
    /// Whether a command may have changed any of the fields above; the reader resets it.
    pub changed: bool,
    /// The user, the consistency levels, and what the connection has seen.
    pub caller: Caller,
    /// Whether replies come with receipts.
    pub receipts: bool,
    /// The name of the last command; empty before the first.
    pub last: &'static str,
    /// How many of the keys that were read existed; the reader resets the counts.
    pub lookups: Lookups,
    /// How the last commands ended; the reader resets it.
    pub tally: Tally,
    /// How the connection is served if the cluster has shards.
    pub client_kind: sharding::ClientKind,
    /// The name under which a TLS client has asked for this node.
    pub server_name: Option<Box<str>>,
    /// Set by the node while `WAIT` blocks.
    pub waits_for_replicas: bool,
    /// Whether commands name keys in their stored form, and so may name internal keys.
    pub has_raw_keys: bool,
    /// Whether a transaction has one command, and stores the reply for its id as that command alone would.
    pub is_one_command: bool,
    /// The keys of the last translated command under which an earlier release has stored records.
    unescaped_keys: Option<BTreeSet<Bytes>>,
    /// Whether the session runs a request of a region that does not store its tables.
    serves_other_region: bool,
    /// Set after `MONITOR`.
    pub(crate) is_monitor: bool,
    sharding: sharding::Sharding,
    /// The id of the open transaction, or of the last one.
    transaction_id: Option<Bytes>,
    /// A cached result: the caller has no requirements of its own. Reset whenever they may have changed.
    usual: bool,
    /// A cached result: the client needs no further authentication. Reset whenever that may have changed.
    admitted: bool,
    guard: access::Guard,
    queue: Option<Vec<Queued>>,
    queue_broken: bool,
    queued_bytes: usize,
    watched: Vec<(Bytes, WatchStamp)>,
    confirmation: watching::Confirmation,
    /// The connection's subscriptions.
    pub(crate) subscribed: [BTreeSet<Bytes>; Topic::ALL.len()],
    /// Set after `CLIENT TRACKING ON`.
    pub(crate) tracking: Option<Box<tracking::Tracking>>,
    fetching: outside::Fetching,
    /// The command waits for an element.
    waiting: Option<Waiting>,
    /// The command is a flush that takes several writes.
    flush: Option<Box<flushing::Flush>>,
    /// Those of the current command, see [`ForwardedWrite::stand_ins`].
    stand_ins: Vec<Bytes>,
    next_page: Option<Box<keyless::NextPage>>,
    /// The commands behind one that was forwarded.
    pipeline: Option<Box<pipeline::Pipeline>>,
    /// The selected database.
    database: u8,
    /// The database whose keys the next command names: within `MULTI` one that a queued `SELECT` will select.
    names_in: u8,
}

impl Session {
    /// A new connection.
    pub fn new(id: u64) -> Session {
        Session { id, protocol: 2, changed: true, ..Session::default() }
    }

    /// A session for a caller that needs no `AUTH`.
    pub fn of(id: u64, caller: Caller) -> Session {
        Session { caller, authenticated: true, ..Session::new(id) }
    }

    /// Selects a database.
    pub(crate) fn select(&mut self, number: u8) {
        (self.database, self.names_in) = (number, number);
    }

    /// The selected database.
    pub fn database(&self) -> u8 {
        self.database
    }

    /// The database whose keys the next command names.
    pub(crate) fn next_database(&self) -> u8 {
        self.names_in
    }

    /// Whether the open transaction may change records or publish.
    pub fn has_queued_writes(&self) -> bool {
        self.queue
            .iter()
            .flatten()
            .any(|queued| queued.command.run.writes() || queued.command.name.ends_with("publish"))
    }

    /// Whether `MULTI` is open.
    pub fn in_transaction(&self) -> bool {
        self.queue.is_some()
    }

    /// How many keys are watched.
    pub fn watched(&self) -> usize {
        self.watched.len()
    }

    /// How many commands wait for `EXEC`; `None` outside `MULTI`.
    pub fn queued(&self) -> Option<usize> {
        self.queue.as_ref().map(Vec::len)
    }

    /// Carries out a command: `words` are its name and arguments, at least one.
    pub fn execute(&mut self, words: &[&[u8]], engine: &mut dyn Engine) -> Reply {
        self.execute_found(None, words, engine)
    }

    /// The same, without a lookup if the caller has `found` the command.
    fn execute_found(&mut self, found: Option<&'static Command>, words: Args<'_>, engine: &mut dyn Engine) -> Reply {
        let Some((name, args)) = words.split_first() else { return Reply::Error(Error::Syntax) };
        if (!self.caller.routing.is_idle() || self.pipeline.is_some())
            && self.caller.routing.begin()
            && let Some(reply) = self.take_planned(engine)
        {
            return reply;
        }
        if words.len() > SHORT_WORDS_MAX {
            engine.expect_long();
        }
        let outcome = match found {
            Some(command) => self.dispatch_command(command, args, engine),
            None => self.dispatch(name, args, engine),
        };
        if let Err(error) | Ok(Reply::Error(error)) = &outcome
            && *error != Error::Later
        {
            engine.refused();
            self.fetching.is_pending = false;
        }
        let reply = outcome.unwrap_or_else(|mut error| {
            if matches!(error, Error::Arity(_)) && is(name, "exec") {
                // The client will take the transaction for ended.
                self.discard(engine);
                error = Error::ExecAbort;
            }
            // EXEC must not run the other commands of a transaction if one was refused.
            self.queue_broken |= self.queue.is_some() && error != Error::Later;
            Reply::Error(if self.caller.routing.earlier().is_some() { error.after_lost_attempt() } else { error })
        });
        let is_later = matches!(reply, Reply::Error(Error::Later));
        self.caller.is_repeated = is_later;
        if !is_later {
            (self.sharding.across.command, self.caller.barrier) = (None, None);
            self.stand_ins.clear();
        }
        if is_later || !self.caller.routing.is_idle() {
            self.caller.routing.end(is_later);
        }
        if self.tracking.is_some() {
            self.end_tracked_command(is_later, engine.host());
        }
        self.tally.ends(&reply);
        reply
    }

    fn dispatch(&mut self, name: &[u8], args: Args<'_>, engine: &mut dyn Engine) -> Result<Reply, Error> {
        self.dispatch_command(commands::offered(name, args)?, args, engine)
    }

    fn dispatch_command(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        self.last = command.name;
        if !command.arity.allows(args.len()) {
            let error = Error::Arity(command.name.into());
            // Redis knows no upper bound while it queues: such a command fails with EXEC.
            let is_queued =
                self.queue.is_some() && matches!(command.arity, Arity::Between(least, _) if args.len() > least);
            if !is_queued {
                return Err(error);
            }
            let Named { command, args } = databases::refused(&error);
            return self.enqueue(command, &refs(&args));
        }
        self.sharding.ownership = engine.host().ownership();
        let epoch = engine.host().access_epoch();
        if epoch > 0 {
            return self.dispatch_guarded(command, args, engine, epoch);
        }
        if !self.admitted {
            self.check_admitted(command, engine)?;
        }
        self.run_admitted(command, args, engine)
    }

    /// Runs a command that the client may send, on the keys of the selected database.
    fn run_admitted(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        if self.sharding.ownership != sharding::Ownership::Unsharded {
            self.check_scope(command, args, engine)?;
        }
        if matches!(command.name, "flushall" | "flushdb") && self.flushes_in_steps(engine) {
            return self.flush(command, args, engine);
        }
        if self.names_in == 0 && !databases::names_another(command) {
            return self.run_command(command, args, engine);
        }
        let number = self.names_in;
        let Named { command, args } = match databases::named(command, args, number) {
            // Within MULTI such a command is queued like any other, and fails with EXEC.
            Err(error) if self.queue.is_some() => databases::refused(&error),
            named => named?,
        };
        let outcome = self.run_command(command, &refs(&args), engine);
        let reply = outcome.map_err(|error| databases::unnamed_error(error, number))?;
        Ok(databases::unnamed(command, reply, number))
    }

    /// Runs a command whose keys are those of tables.
    fn run_command(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        if let Some(stored) = crate::stored_keys::translated(command, args).filter(|_| !self.has_raw_keys) {
            return self.run_translated(command, args, stored, engine);
        }
        if self.tracking.is_some() {
            self.track(command, args, engine);
        }
        self.check_slots(command, args, engine)?;
        self.tally.begins(command, args, self.queue.is_some());
        if !matches!(command.run, Run::Read(_) | Run::Write(_)) {
            // Commands of any other kind may change the session and its consistency levels.
            (self.admitted, self.usual, self.changed) = (false, false, true);
        }
        match command.run {
            // EXEC checks the watched keys before it runs the queue, so a queued UNWATCH has no effect.
            Run::Transaction(_) if self.queue.is_some() && command.name == "unwatch" => self.enqueue(command, args),
            // An error of these commands, such as a second MULTI, does not abort the transaction.
            Run::Transaction(run) => match run(self, engine, args) {
                Err(Error::Later) => Err(Error::Later),
                outcome => Ok(outcome.into()),
            },
            Run::Session(run) if ENDS_TRANSACTION.contains(&command.name) => {
                self.discard(engine);
                run(self, engine.host(), args)
            }
            _ if self.queue.is_some() => self.enqueue(command, args),
            Run::Session(_) if command.name == "dbsize" => self.count_keys(engine),
            Run::Session(run) => run(self, engine.host(), args),
            _ if self.is_across() => self.run_across(command, args, engine),
            _ if commands::may_block(command, args) => self.run_or_wait(command, args, engine),
            _ if !self.is_plain(engine) => self.run_by_dials(command, args, engine),
            Run::Read(run) if command.looks_at_one_value() => {
                let run = &mut |view: &View<'_>| run(view, args);
                let Some(reply) = read_applied(engine, &args[..1], &mut self.lookups, run) else {
                    return self.run_by_dials(command, args, engine);
                };
                let reply = reply?;
                // A node's limit for replies is never below that for values.
                if reply.bytes() > VALUE_BYTES_MAX {
                    engine.host().bounds().check(&reply)?;
                }
                Ok(reply)
            }
            Run::Read(run) => {
                let (keys, bounds) = (command.keys_in(args), engine.host().bounds());
                let run = &mut |view: &View<'_>| bounded(view, bounds, |view| run(view, args));
                read_applied(engine, &keys, &mut self.lookups, run)
                    .unwrap_or_else(|| self.run_by_dials(command, args, engine))
            }
            Run::Write(run) => {
                let (bounds, mut beside) = (engine.host().bounds(), Beside::default());
                let outcome = engine.write(&mut |txn| {
                    txn.bound(bounds);
                    txn.run_alone();
                    counted_write(txn, &mut beside, |txn| txn.execute(command, args, run))
                });
                self.keep(beside, engine, outcome.is_ok());
                match outcome {
                    // A table has got a home since the tables were looked at.
                    Err(Error::NoHome(_)) => self.run_by_dials(command, args, engine),
                    outcome => outcome,
                }
            }
        }
    }

    /// Checks whether the client may send a command now, and caches the result until the next command about the connection.
    #[cold]
    fn check_admitted(&mut self, command: &Command, engine: &dyn Engine) -> Result<(), Error> {
        let is_known = self.authenticated || !engine.host().password_required();
        if !is_known && !BEFORE_AUTH.contains(&command.name) {
            return Err(Error::NoAuth);
        }
        if self.is_listening() && !WHILE_LISTENING.contains(&command.name) {
            return Err(Error::caller(format!(
                "Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
                command.name
            )));
        }
        self.admitted = is_known && !self.is_listening();
        Ok(())
    }

    /// Whether the connection has subscriptions, so that messages come to it between replies.
    pub fn has_subscribed(&self) -> bool {
        self.subscribed.iter().any(|names| !names.is_empty())
    }

    /// Whether the connection has subscriptions or runs `MONITOR`.
    pub fn gets_messages(&self) -> bool {
        self.is_monitor || self.has_subscribed()
    }

    /// Whether the client could not tell a message from a reply, so that it does little else.
    pub(crate) fn is_listening(&self) -> bool {
        self.protocol != 3 && self.has_subscribed()
    }

    /// How many subscriptions there are of the kinds that Redis counts together.
    pub fn subscriptions_beside(&self, topic: Topic) -> usize {
        let [channels, patterns, shards] = self.subscriptions();
        if topic == Topic::Shard { shards } else { channels + patterns }
    }

    /// How many channels, patterns and sharded channels the connection has subscribed to.
    pub fn subscriptions(&self) -> [usize; 3] {
        self.subscribed.each_ref().map(BTreeSet::len)
    }

    /// Ends all subscriptions, and `MONITOR`.
    pub fn end_subscriptions(&mut self, host: &dyn Host) {
        if std::mem::take(&mut self.is_monitor) {
            // Only starting can fail.
            let _ = host.set_monitor(self.id, false);
        }
        for (topic, names) in Topic::ALL.into_iter().zip(std::mem::take(&mut self.subscribed)) {
            names.iter().for_each(|name| host.unsubscribe(self.id, topic, name));
        }
    }

    /// Whether the command needs no table lookup: every table is plain, and the session has no requirements of its own.
    fn is_plain(&mut self, engine: &dyn Engine) -> bool {
        engine.all_plain() && (self.usual || self.is_usual())
    }

    /// Checks the session's requirements, and caches the result until the next command about the connection, or one
    /// that needed other regions.
    #[cold]
    fn is_usual(&mut self) -> bool {
        self.usual = !self.fetching.is_pending && !self.caller.has_requirements();
        self.usual
    }

    /// Runs a read or a write by the dials of its tables, its session and its request.
    fn run_by_dials(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        self.usual = false;
        if self.fetching.is_pending {
            return self.resume_fetch(engine);
        }
        let keys = commands::keys_of(command, args);
        let mut dials = match self.caller.dials(engine, &keys) {
            Err(Error::Elsewhere { .. }) if !self.caller.routing.may_have_run() => {
                return self.run_outside(command, args, engine);
            }
            dials => dials?,
        };
        // An empty result would wrongly mean that the table has no keys.
        if let Some(sought) = sought(command, args) {
            held_here(&engine.tables(), engine.region(), &[sought])?;
        }
        let keyless = Keyless::of(command, args);
        // The dial of `default` says nothing about a read that uses no record, such as `OBJECT HELP`.
        let uses_no_record = keys.is_empty() && !matches!(keyless, Some(Keyless::Listing(_)));
        if uses_no_record && dials.read == Read::Strong && (keyless.is_none() || self.caller.levels().read.is_none()) {
            dials.read = Read::Session;
        }
        match keyless {
            Some(keyless) => self.run_keyless((command, args), keyless, (&keys, dials), engine),
            None => self.run_with_dials((command, args), &keys, &dials, engine),
        }
    }

    /// Runs a read or a write of keys that this region stores.
    fn run_with_dials(
        &mut self,
        (command, args): (&'static Command, Args<'_>),
        keys: &[&[u8]],
        dials: &Dials,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        match command.run {
            Run::Write(run) => {
                let (bounds, stand_ins) = (engine.host().bounds(), self.stand_ins.clone());
                if command.name == "flushall" {
                    check_clears(&engine.tables())?;
                }
                let (id, mut beside) = (self.caller.request_id.clone(), Beside::default());
                let is_limited = self.has_limited_id(engine);
                let once = id.as_deref().map(|id| RequestId { id, is_limited });
                let write = &mut |txn: &mut Txn<'_>| {
                    txn.bound(bounds);
                    txn.run_alone();
                    txn.stand_ins.clone_from(&stand_ins);
                    let run = |txn: &mut Txn<'_>| txn.execute(command, args, run);
                    counted_write(txn, &mut beside, |txn| run_once(txn, once, &[(command, args)], keys, run))
                };
                let waits = self.waiting.is_some().then(|| self.waiting_words(command, args, engine.host().now_ms()));
                let wait_ms = dials.ack_timeout_ms + if waits.is_some() { WAIT_ELSEWHERE_MS } else { 0 };
                let has_waited = self.waiting.as_ref().is_some_and(|waiting| waiting.has_waited);
                let ack = self.caller.levels().ack;
                let commands = || match &waits {
                    Some(words) => {
                        ForwardedWrite { commands: vec![words.clone()].into(), has_waited, ..ForwardedWrite::default() }
                    }
                    None => forwarded(command, args),
                };
                let for_primary = || {
                    let (id, stand_ins) = (id.clone(), stand_ins.clone());
                    forwardable(ForwardedWrite { ack, id, is_limited, stand_ins, ..commands() }, wait_ms)
                };
                let outcome = self.caller.write_by_dials(engine, (keys, dials), write, &for_primary);
                self.keep(beside, engine, outcome.is_ok());
                outcome
            }
            Run::Read(run) => self.run_read((command, args), keys, dials, engine, run),
            Run::Session(_) | Run::Transaction(_) => unreachable!("dispatch sends reads and writes only"),
        }
    }

    /// Runs a read of keys that this region stores, at the level that its dials ask for.
    fn run_read(
        &mut self,
        (command, args): (&'static Command, Args<'_>),
        keys: &[&[u8]],
        dials: &Dials,
        engine: &mut dyn Engine,
        run: fn(&View<'_>, Args<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        let (bounds, stand_ins) = (engine.host().bounds(), self.stand_ins.clone());
        let run = |view: &View<'_>, args: Args<'_>| match stand_ins.is_empty() {
            true => run(view, args),
            false => view.with_stand_ins(&stand_ins, |view| run(view, args)),
        };
        let complete = |requirement: ReadRequirement| requirement.into_read(command, args);
        if let Some(reply) = self.caller.prepare_read(engine, (keys, dials), &complete)? {
            return Ok(reply);
        }
        if dials.read == Read::Strong {
            let run = &mut |view: &View<'_>| bounded_at(Isolation::Strong, view, bounds, |view| run(view, args));
            let mut lookups = Lookups::default();
            let outcome = self.read_latest(engine, (command, args), keys, dials, &mut counted(&mut lookups, run));
            self.lookups.add(lookups);
            return outcome;
        }
        let from = if dials.read == Read::Eventual { keys.len() } else { self.awaited_keys() };
        let locked = std::cell::Cell::new(None);
        let run = &mut |view: &View<'_>| {
            locked.set(view.first_locked_across(keys, from)?);
            bounded(view, bounds, |view| run(view, args))
        };
        let pattern = sought(command, args).filter(|it| !engine.tables().spans_partitions(literal_prefix(it)));
        engine.list_only(pattern);
        let outcome = self.caller.read_by_dials(engine, (keys, dials), &complete, &mut counted(&mut self.lookups, run));
        engine.list_only(None);
        let locked = locked.get().filter(|_| outcome != Err(Error::Later));
        locked.map_or(outcome, |at| Err(self.await_key(engine, keys, at)))
    }

    /// Counts what a write has looked up, and publishes its messages if it was kept.
    fn keep(&mut self, beside: Beside, engine: &mut dyn Engine, is_kept: bool) {
        self.lookups.add(beside.lookups);
        if is_kept {
            publish_all(engine, beside.messages);
        }
    }

    /// `SESSION RESUME`: from here on, reads must include everything that the token's session has seen.
    pub fn resume(&mut self, engine: &mut dyn Engine, token: &[u8]) -> Result<(), Error> {
        self.usual = false;
        self.caller.resume(engine, token)
    }

    /// `SESSION RESET`: starts a new session, which has seen nothing.
    pub(crate) fn forget_session(&mut self) {
        (self.caller.required, self.caller.glimpsed) = Default::default();
        self.sharding.resets += 1;
    }
}

/// Reads records that are not ahead of the applied version vector; `None` if they are.
fn read_applied(
    engine: &mut dyn Engine,
    keys: &[&[u8]],
    lookups: &mut Lookups,
    run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
) -> Option<Result<Reply, Error>> {
    let (mut ahead, mut run) = (false, counted(lookups, run));
    let outcome = engine.read(keys, &mut |view| {
        ahead = view.beyond().is_some();
        if ahead { Err(Error::Later) } else { run(view) }
    });
    (!ahead).then_some(outcome)
}

/// A read that counts how many of its keys existed. If it is repeated on a snapshot, only the last run counts.
fn counted(
    lookups: &mut Lookups,
    mut run: impl FnMut(&View<'_>) -> Result<Reply, Error>,
) -> impl FnMut(&View<'_>) -> Result<Reply, Error> {
    let before = *lookups;
    move |view| {
        let outcome = run(view);
        *lookups = before;
        lookups.add(view.lookups());
        outcome
    }
}

/// Publishes what a write has left to be published. How many get it interests nobody.
pub(crate) fn publish_all(engine: &mut dyn Engine, messages: Vec<Message>) {
    for message in messages {
        engine.publish(message);
    }
}

/// The results of a write beside its reply and its ops.
#[derive(Default)]
struct Beside {
    lookups: Lookups,
    messages: Vec<Message>,
}

/// Runs a write, and takes over how many of the keys that it looked up existed, and what it publishes.
fn counted_write(
    txn: &mut Txn<'_>,
    beside: &mut Beside,
    run: impl FnOnce(&mut Txn<'_>) -> Result<Reply, Error>,
) -> Result<Reply, Error> {
    let outcome = run(txn);
    // The further entries of a large copy look up nothing more.
    if txn.part().is_none() {
        *beside = Beside { lookups: txn.lookups(), messages: txn.take_messages() };
    }
    outcome
}

/// The pattern of a command that searches for keys, if all matching keys belong to one table.
fn sought<'a>(command: &Command, args: Args<'a>) -> Option<&'a [u8]> {
    let pattern = match command.name {
        "keys" => *args.first()?,
        "scan" => *args.get(args.iter().position(|arg| arg.eq_ignore_ascii_case(b"match"))? + 1)?,
        _ => return None,
    };
    let table = lc_policy::table_of(pattern);
    let plain = !table.is_empty() && !table.iter().any(|byte| b"*?[]\\".contains(byte));
    plain.then_some(pattern)
}

/// Checks whether `region` may get the reply to some work, which requires that it holds every table that the work looks
/// at.
pub fn may_answer(work: &Work, tables: &Tables, region: &str) -> Result<(), Error> {
    let keys = work.commands().sample_keys(tables);
    let (name, args) = work.read_words().split_first().ok_or(Error::Syntax)?;
    if commands::find(name).is_none() {
        commands::offered(name, &refs(args))?;
    }
    match tables.withheld_from(region).next() {
        // The command may look at every key.
        Some(table) if keys.is_empty() => Err(Error::elsewhere(table, region)),
        _ => held_here(tables, region, &keys),
    }
}

/// Runs a reading command for another region. That region checks whether its dials allow it.
pub fn read_command(words: &[&[u8]], view: &View<'_>) -> Result<Reply, Error> {
    let (name, args) = words.split_first().ok_or(Error::Syntax)?;
    read_within(commands::offered(name, args)?, args, view, FORWARDED)
}

/// Runs a reading command of another region or of a script.
pub(crate) fn read_within(command: &Command, args: Args<'_>, view: &View<'_>, bounds: Bounds) -> Result<Reply, Error> {
    match dbsize::as_read(command).run {
        _ if !command.arity.allows(args.len()) => Err(Error::Arity(command.name.into())),
        _ if view.attempt().is_none() && view.first_locked_across(&commands::keys_of(command, args), 0)?.is_some() => {
            Err(lc_crdt::RowError::Locked.into())
        }
        Run::Read(run) => bounded(view, bounds, |view| run(view, args)),
        _ => Err(Error::caller(format!("'{}' cannot be forwarded to another region", command.name))),
    }
}

/// Runs a read within size limits. They apply while the read gathers data, and once more to the finished reply, which
/// may share bytes with rows.
fn bounded(
    view: &View<'_>,
    bounds: Bounds,
    run: impl FnOnce(&View<'_>) -> Result<Reply, Error>,
) -> Result<Reply, Error> {
    bounded_at(view.isolation(), view, bounds, run)
}

fn bounded_at(
    isolation: Isolation,
    view: &View<'_>,
    bounds: Bounds,
    run: impl FnOnce(&View<'_>) -> Result<Reply, Error>,
) -> Result<Reply, Error> {
    let capacity = Capacity::for_reply(bounds);
    let within = view.within(&capacity).isolated(isolation);
    let outcome = run(&within);
    view.add_lookups(within.lookups());
    let reply = outcome?;
    bounds.check(&reply)?;
    Ok(reply)
}

fn refs(args: &[Bytes]) -> Vec<&[u8]> {
    args.iter().map(AsRef::as_ref).collect()
}

/// A command with more words exceeds its budget.
const SHORT_WORDS_MAX: usize = 32_768;
const BEFORE_AUTH: [&str; 4] = ["auth", "hello", "quit", "reset"];
/// The commands that a subscriber may send in RESP2.
const WHILE_LISTENING: [&str; 9] =
    ["subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe", "ping", "quit", "reset"];
/// Commands that run at once even inside `MULTI`.
const ENDS_TRANSACTION: [&str; 2] = ["reset", "quit"];
/// Limits for replies to another region: the reply must fit a frame, with up to eight bytes beside each element.
pub(crate) const FORWARDED: Bounds = Bounds {
    key_bytes_max: KEY_BYTES_MAX,
    field_bytes_max: FIELD_BYTES_MAX,
    value_bytes_max: VALUE_BYTES_MAX,
    reply_elements_max: 256 * 1024,
    reply_bytes_max: ENTRY_BYTES_MAX - (2 << 20),
    copy_entry_bytes: COPY_ENTRY_BYTES,
};
