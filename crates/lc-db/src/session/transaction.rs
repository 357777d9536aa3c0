//! `MULTI`, `EXEC`, `DISCARD`, `WATCH`: commands that wait for their transaction, and the keys that it depends on.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::limits::{ENTRY_BYTES_MAX, KEY_BYTES_MAX};

use super::engine::{Engine, WatchStamp};
use super::forwarding::{Elsewhere, forwarded};
use super::watching::Confirmation;
use super::{Session, bounded, counted, publish_all, refs};
use crate::arguments::Args;
use crate::command_spec::{Command, Group, Run};
use crate::commands::keyspace::dbsize;
use crate::commands::pubsub::publish::message;
use crate::consistency::{AckRequirement, Dials};
use crate::coordination::Isolation;
use crate::databases::unnamed;
use crate::forwarded_write::again_for;
use crate::request_id::{RequestId, run_queue_once};
use crate::{Again, Capacity, Error, ForwardedWrite, Lookups, Reply, Txn, View, commands, primary_of};

/// A command that waits for `EXEC`.
pub struct Queued {
    pub(crate) command: &'static Command,
    pub(crate) args: Vec<Bytes>,
    /// The database that the client had selected, whose prefix its replies do not have.
    pub(crate) database: u8,
}

/// Runs the queued commands. Their replies form a single reply, so `capacity` is for all of them.
pub(crate) fn run_queue(
    txn: &mut Txn<'_>,
    queue: &[Queued],
    capacity: &Capacity,
    lookups: &mut Lookups,
) -> Result<Vec<Option<Reply>>, Error> {
    let mut replies = Vec::with_capacity(queue.len());
    for queued in queue {
        let reply = run_queued(txn, queued, lookups)?;
        reply.as_ref().map_or(Ok(()), |reply| capacity.take_reply(reply))?;
        replies.push(reply);
    }
    Ok(replies)
}

pub(super) fn run_queued(txn: &mut Txn<'_>, queued: &Queued, lookups: &mut Lookups) -> Result<Option<Reply>, Error> {
    run_one(txn, queued.command, &refs(&queued.args), lookups)
}

/// Runs one of several commands that are a single write; `None`: it is about the connection, not about records.
///
/// # Errors
/// The whole write must be undone: only a part of the command was done, or it failed for a temporary reason.
pub(crate) fn run_one(
    txn: &mut Txn<'_>,
    command: &Command,
    args: Args<'_>,
    lookups: &mut Lookups,
) -> Result<Option<Reply>, Error> {
    if txn.view().may_have_locks() {
        txn.view().check_readable(&commands::keys_of(command, args))?;
    }
    txn.reply_scope.has_undeclared_keys |=
        txn.reply_scope.is_stored && matches!(command.name, "sort" | "sort_ro" | "keys" | "scan" | "randomkey");
    match dbsize::as_read(command).run {
        Run::Read(run) => {
            txn.reply_scope.has_undeclared_keys |= command.group == crate::Group::Scripts;
            txn.note_key_uses(command, args, false);
            txn.check_copies(command, args)?;
            let (bounds, view) = (*txn.bounds(), txn.view());
            let run = &mut |view: &View<'_>| bounded(view, bounds, |view| run(view, args));
            reply_of(counted(lookups, run)(&view))
        }
        Run::Write(run) => {
            let before = txn.op_count();
            match txn.execute(command, args, run) {
                // A partly executed command must not be written: abort the whole transaction, and its owner restores
                // the rows.
                Err(error) if txn.op_count() > before => Err(error),
                outcome => reply_of(outcome),
            }
        }
        Run::Session(_) | Run::Transaction(_) => Ok(None),
    }
}

/// As in Redis, a command's own error is its reply, and the other commands run. A temporary failure aborts all of them.
fn reply_of(outcome: Result<Reply, Error>) -> Result<Option<Reply>, Error> {
    match outcome {
        Err(error) | Ok(Reply::Error(error)) if error.is_temporary() => Err(error),
        outcome => Ok(Some(outcome.into())),
    }
}

/// The way in which a transaction runs.
pub(super) enum Prepared {
    /// It runs here, and its reply waits for these acknowledgements.
    Here(Option<AckRequirement>, Isolation),
    /// Another node is the primary, and has executed the transaction.
    Done(Reply),
}

/// Most keys that one connection may watch, because every new key is compared with all others.
pub(super) const WATCHED_MAX: usize = 4096;

/// Memory of a queued command or argument beside its bytes.
pub(super) const ARGUMENT_BYTES: usize = 48;

impl Session {
    pub(super) fn enqueue(&mut self, command: &'static Command, args: Args<'_>) -> Result<Reply, Error> {
        let bytes = ARGUMENT_BYTES + args.iter().map(|arg| arg.len() + ARGUMENT_BYTES).sum::<usize>();
        if self.queued_bytes + bytes > ENTRY_BYTES_MAX {
            return Err(Error::TooLarge {
                what: "transaction",
                bytes: self.queued_bytes + bytes,
                max: ENTRY_BYTES_MAX,
            });
        }
        commands::check_subcommand(command, args)?;
        // The reply of EXEC has one element for each command, and RESP3 sends confirmations outside of replies.
        let is_one_reply = args.len() == 1 && self.protocol != 3;
        if command.group == Group::Messages && command.name.ends_with("subscribe") && !is_one_reply
            || command.name == "monitor"
        {
            return Err(Error::caller(format!("{} is not allowed in transactions", command.name)));
        }
        self.queued_bytes += bytes;
        let args: Vec<Bytes> = args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
        let database = self.names_in;
        if command.name == "select" {
            self.names_in = crate::arguments::database(&args[0]).unwrap_or(database);
        }
        self.queue.get_or_insert_default().push(Queued { command, args, database });
        Ok(Reply::Word("QUEUED"))
    }

    /// `MULTI`.
    pub(crate) fn begin(&mut self) -> Result<Reply, Error> {
        if self.queue.is_some() {
            return Err(Error::caller("MULTI calls can not be nested"));
        }
        self.queue = Some(Vec::new());
        self.transaction_id = None;
        self.queue_broken = false;
        self.queued_bytes = 0;
        Ok(Reply::OK)
    }

    /// Drops the queued commands and the watched keys.
    pub fn discard(&mut self, engine: &mut dyn Engine) {
        self.queue = None;
        self.guard.unaudited = Vec::new();
        self.queue_broken = false;
        self.queued_bytes = 0;
        self.names_in = self.database;
        self.unwatch(engine);
    }

    /// `WATCH`.
    pub(crate) fn watch(&mut self, engine: &mut dyn Engine, keys: Args<'_>) -> Result<Reply, Error> {
        if self.queue.is_some() {
            return Err(Error::caller("WATCH inside MULTI is not allowed"));
        }
        if !engine.all_plain() {
            // The client's own last transaction would otherwise count as a change.
            self.await_transactions(engine, keys)?;
        }
        for key in keys {
            if !self.watched.iter().any(|(watched, _)| watched == key) {
                if self.watched.len() == WATCHED_MAX {
                    return Err(Error::caller(format!("at most {WATCHED_MAX} keys can be watched")));
                }
                if key.len() > KEY_BYTES_MAX {
                    return Err(Error::TooLarge { what: "key", bytes: key.len(), max: KEY_BYTES_MAX });
                }
                if !engine.all_plain() {
                    primary_of(&engine.tables(), &[key])?;
                }
                self.watched.push((Bytes::copy_from_slice(key), engine.watch(key)));
            }
        }
        Ok(Reply::OK)
    }

    /// Like `WATCH`, for any number of keys of the node's own write. The session must watch none of them yet.
    pub fn watch_all(&mut self, engine: &mut dyn Engine, keys: &BTreeSet<Bytes>) {
        self.watched.extend(keys.iter().map(|key| (key.clone(), engine.watch(key))));
    }

    /// `UNWATCH`.
    pub(crate) fn unwatch(&mut self, engine: &mut dyn Engine) {
        self.confirmation = Confirmation::Due;
        engine.unwatch(&std::mem::take(&mut self.watched));
    }

    /// `EXEC`: runs all queued commands as one entry.
    pub(crate) fn exec(&mut self, engine: &mut dyn Engine) -> Result<Reply, Error> {
        self.attempt_exec(engine, true)
    }

    fn attempt_exec(&mut self, engine: &mut dyn Engine, may_repeat: bool) -> Result<Reply, Error> {
        let plain = self.is_plain(engine);
        let (ack_requirement, isolation) = match self.queue {
            Some(_) if !self.queue_broken && !plain => match self.prepare_exec(engine, !may_repeat) {
                // After `Later` the same EXEC is executed again. Any other refusal ends the transaction, as the client
                // will believe.
                Err(Error::Later) => return Err(Error::Later),
                Err(error) => {
                    self.discard(engine);
                    return Err(error);
                }
                Ok(Prepared::Done(reply)) => {
                    let queue = self.queue.take().unwrap_or_default();
                    self.discard(engine);
                    return Ok(self.joined(engine, &queue, reply));
                }
                Ok(Prepared::Here(ack_requirement, isolation)) => (ack_requirement, isolation),
            },
            _ => (None, Isolation::Write),
        };
        let queue = self.queue.take().ok_or(Error::caller("EXEC without MULTI"))?;
        let watched = std::mem::take(&mut self.watched);
        let broken = std::mem::take(&mut self.queue_broken);
        self.queued_bytes = 0;
        ack_requirement.into_iter().for_each(|ack_requirement| engine.ack_requirement(ack_requirement));
        let outcome = if broken { Err(Error::ExecAbort) } else { self.exec_queue(engine, &watched, &queue, isolation) };
        if outcome == Err(Error::Later) {
            // Nothing was committed, and the same EXEC is executed again.
            (self.queue, self.watched) = (Some(queue), watched);
            return outcome;
        }
        if may_repeat && matches!(outcome, Err(Error::NoHome(_))) {
            // A key is locked, the lease has run out, or the tables have changed. Nothing was executed.
            (self.queue, self.watched) = (Some(queue), watched);
            self.caller.routing.restart();
            return self.attempt_exec(engine, false);
        }
        self.names_in = self.database;
        self.confirmation = Confirmation::Due;
        engine.unwatch(&watched);
        outcome
    }

    /// Checks the conditions of a transaction. It is a single write: the strictest `ack` of its tables applies, and the
    /// entries that its session has seen must be applied here. A transaction that only reads has the `read` level of
    /// its tables, except that it is never a quorum read. One that `was_refused` here waits like a forwarded one.
    fn prepare_exec(&mut self, engine: &mut dyn Engine, was_refused: bool) -> Result<Prepared, Error> {
        if self.fetching.is_pending {
            return self.resume_fetch(engine).map(Prepared::Done);
        }
        if self.is_across() {
            return self.exec_across(engine).map(Prepared::Done);
        }
        let queue = self.queue.as_deref().unwrap_or_default();
        let mut keys = Vec::new();
        for queued in queue {
            keys.extend(commands::keys_of(queued.command, &refs(&queued.args)).into_iter().map(Bytes::copy_from_slice));
        }
        self.route_keyless_queue(engine, &refs(&keys))?;
        keys.extend_from_slice(&self.stand_ins);
        let keys = refs(&keys);
        let dials = match self.caller.dials(engine, &keys) {
            Err(Error::Elsewhere { .. }) if !self.caller.routing.may_have_run() => {
                return self.exec_outside(engine).map(Prepared::Done);
            }
            dials => dials?,
        };
        self.check_watched_here(engine)?;
        let isolation = self.isolation_of_queue(&keys, &dials);
        if !self.confirm_watched(engine, isolation == Isolation::Weak)? {
            return Ok(Prepared::Done(Reply::NilArray));
        }
        let reply = match self.transaction_elsewhere(engine, &keys, was_refused) {
            Err(refusal @ (Error::CrossHome(_) | Error::Caller(_))) => {
                let write = ForwardedWrite { ack: self.caller.levels().ack, ..ForwardedWrite::default() };
                Some(self.queued_write(engine, write).earlier_reply_or(engine, refusal)?)
            }
            Err(error) => return Err(error),
            Ok(None) => None,
            Ok(Some(Elsewhere::Changed)) => Some(Reply::NilArray),
            Ok(Some(Elsewhere::Write(write))) => {
                let reply = match self.caller.routing.earlier() {
                    None => self.forward(engine, (*write).clone(), dials.ack_timeout_ms)?,
                    Some(_) => None,
                };
                match self.caller.routing.earlier() {
                    Some(lost) => Some(self.exec_again(engine, &write, lost, &dials)?),
                    None => reply,
                }
            }
        };
        if let Some(reply) = reply {
            return Ok(Prepared::Done(reply));
        }
        let ack_requirement = dials.ack_requirement(engine.region(), engine.zone_count())?;
        let mut requirement = dials.require(&self.caller.required, &keys, true)?;
        if let lc_policy::Read::Bounded(ms) = dials.read
            && isolation == Isolation::Weak
            && !keys.is_empty()
        {
            requirement.fresh_ms = Some(ms);
            requirement.keys = crate::KeyList::copied(&keys);
        }
        if !requirement.is_empty() {
            self.caller.ask(requirement, engine)?;
        }
        if isolation == Isolation::Weak && dials.read != lc_policy::Read::Eventual {
            self.await_transactions(engine, &keys)?;
        }
        let has_id = self.caller.request_id.is_some();
        Ok(Prepared::Here(ack_requirement.map(|ack| AckRequirement { has_id, ..ack }), isolation))
    }

    fn isolation_of_queue(&self, keys: &[&[u8]], dials: &Dials) -> Isolation {
        match self.queue.iter().flatten().any(|queued| queued.command.run.writes()) {
            true => Isolation::Write,
            false if dials.read == lc_policy::Read::Strong && !keys.is_empty() => Isolation::Strong,
            false => Isolation::Weak,
        }
    }

    /// Runs a transaction that was forwarded to a failed primary, after this node has been promoted.
    fn exec_again(
        &self,
        engine: &mut dyn Engine,
        write: &ForwardedWrite,
        lost: &Again,
        dials: &Dials,
    ) -> Result<Reply, Error> {
        let (bounds, mut messages) = (engine.host().bounds(), Vec::new());
        let ack_requirement = dials.ack_requirement(engine.region(), engine.zone_count())?;
        ack_requirement
            .into_iter()
            .for_each(|ack_requirement| engine.ack_requirement(AckRequirement { has_id: true, ..ack_requirement }));
        // A transaction that the lost node has carried out has changed the watched keys itself.
        let watched = if lost.reply.is_some() { &[] } else { self.watched.as_slice() };
        let reply = engine.write_if_unchanged(watched, &mut |txn| {
            txn.bound(bounds);
            let reply = again_for(txn, Some(lost), |txn| write.run(txn))?;
            messages = txn.take_messages();
            Ok(reply)
        })?;
        publish_all(engine, messages);
        Ok(reply.unwrap_or(Reply::NilArray))
    }

    pub(super) fn exec_queue(
        &mut self,
        engine: &mut dyn Engine,
        watched: &[(Bytes, WatchStamp)],
        queue: &[Queued],
        isolation: Isolation,
    ) -> Result<Reply, Error> {
        // Commands about the connection do not touch records, so they are answered after the entry is committed.
        let (mut replies, mut lookups, mut messages) = (Vec::new(), Lookups::default(), Vec::new());
        let (bounds, is_limited) = (engine.host().bounds(), self.has_limited_id(engine));
        let id = self.caller.request_id.as_deref().map(|id| RequestId { id, is_limited });
        let alone = queue.first().filter(|_| self.is_one_command).map(|queued| ForwardedWrite {
            id: self.caller.request_id.clone(),
            stand_ins: self.stand_ins.clone(),
            ..forwarded(queued.command, &refs(&queued.args))
        });
        let outcome = engine.write_if_unchanged(watched, &mut |txn| {
            txn.bound(bounds);
            txn.isolation = isolation;
            txn.stand_ins.clone_from(&self.stand_ins);
            watched.iter().try_for_each(|(key, _)| txn.view().check_readable(&[key]))?;
            lookups = Lookups::default();
            replies = match &alone {
                Some(write) => vec![Some(write.run(txn)?)],
                None => run_queue_once(txn, id, queue, &Capacity::for_reply(bounds), &mut lookups)?,
            };
            lookups.add(txn.lookups());
            messages = txn.take_messages();
            Ok(Reply::Nil)
        })?;
        self.lookups.add(lookups);
        if outcome.is_none() {
            return Ok(Reply::NilArray);
        }
        publish_all(engine, messages);
        let answered = queue.iter().zip(replies).map(|(queued, reply)| match (reply, queued.command.run) {
            (None, _) if matches!(queued.command.name, "publish" | "spublish") => {
                let message = message(queued.command.name == "spublish", &refs(&queued.args), self.database);
                Reply::count(engine.publish(message))
            }
            (None, Run::Session(run)) => run(self, engine.host(), &refs(&queued.args)).into(),
            // UNWATCH is the only queued command of this kind, and EXEC has already ended all watches.
            (None, Run::Transaction(_)) => Reply::OK,
            (reply, _) => unnamed(queued.command, reply.unwrap_or(Reply::Nil), queued.database),
        });
        Ok(Reply::Array(answered.collect()))
    }
}
