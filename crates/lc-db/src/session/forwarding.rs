//! Writes that another node executes: a session passes them on instead of running them.

use bytes::Bytes;
use lc_policy::{Ack, Primary, Read};

use super::{Session, refs};
use crate::arguments::Args;
use crate::caller::NO_LATEST;
use crate::command_spec::{Command, Run};
use crate::commands::scripts::eval::no_script;
use crate::consistency::Dials;
use crate::coordination::needs_coordinator;
use crate::databases::unnamed;
use crate::forwarded_write::{goes_elsewhere, primary_of, repeated_read};
use crate::key_list::in_one_buffer;
use crate::routing::Forwardable;
use crate::session::engine::Engine;
use crate::session::transaction::Queued;
use crate::{Error, ForwardedCommands, ForwardedWrite, Reply, View};

impl Session {
    /// Runs a read on its keys' primary, so that it sees the latest write.
    pub(super) fn read_latest(
        &mut self,
        engine: &mut dyn Engine,
        (command, args): (&'static Command, Args<'_>),
        keys: &[&[u8]],
        dials: &Dials,
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        if let Some(outcome) = self.earlier_read(engine, keys) {
            return outcome;
        }
        let tables = engine.tables();
        if keys.is_empty() || !needs_coordinator(&tables, keys) && primary_of(&tables, keys)? == Primary::Anybody {
            return Err(Error::caller(NO_LATEST));
        }
        if !self.caller.routing.is_resumed() && keys.iter().all(|key| tables.of_key(key).policy.ack == Ack::Leases) {
            match engine.read_latest(keys, None, run) {
                // This node has no read lease.
                Err(Error::NoHome(_)) => {}
                outcome => return outcome,
            }
        }
        let asked = || forwarded_read(command, args);
        if (goes_elsewhere(&tables, engine.node(), keys)? || self.caller.routing.is_resumed())
            && let Some(reply) = self.forward(engine, asked(), dials.ack_timeout_ms)?
        {
            return Ok(only(reply));
        }
        if let Some(outcome) = self.earlier_read(engine, keys) {
            return outcome;
        }
        let ack_requirement = dials.ack_requirement(engine.region(), engine.zone_count())?;
        match engine.read_latest(keys, ack_requirement, run) {
            // This node is the primary, but cannot be sure of it now, or the tables have changed this moment.
            Err(Error::NoHome(why)) => {
                self.forward(engine, asked(), dials.ack_timeout_ms)?.map(only).ok_or(Error::NoHome(why))
            }
            outcome => outcome,
        }
    }

    /// Asks a write's primary for the reply; `None`: that is this node.
    pub(super) fn forward(
        &mut self,
        engine: &mut dyn Engine,
        write: ForwardedWrite,
        wait_ms: u64,
    ) -> Result<Option<Reply>, Error> {
        self.usual = false;
        let (id, is_limited) = (self.caller.request_id.clone(), self.has_limited_id(engine));
        let (ack, stand_ins) = (self.caller.levels().ack, self.stand_ins.clone());
        let write = forwardable(ForwardedWrite { ack, id, is_limited, stand_ins, ..write }, wait_ms)?;
        self.caller.routing.forward(engine, write, &mut self.caller.required)
    }

    /// The reply that a failed primary gave to the current read, if a later write of its pipeline has stored it. A second
    /// execution would see that write.
    fn earlier_read(&self, engine: &mut dyn Engine, keys: &[&[u8]]) -> Option<Result<Reply, Error>> {
        let stored = self.caller.routing.earlier()?.reply.clone()?;
        Some(engine.read(keys, &mut |view| repeated_read(view, keys, stored.clone())).map(only))
    }

    /// The queued transaction, if another node executes it. Commands about the connection stay here. `keys` are those of the queued commands.
    ///
    /// # Errors
    /// The keys, including the watched ones, have several primaries, and no coordinator can run the transaction.
    pub(super) fn transaction_elsewhere(
        &self,
        engine: &mut dyn Engine,
        keys: &[&[u8]],
        was_refused: bool,
    ) -> Result<Option<Elsewhere>, Error> {
        let (tables, queue) = (engine.tables(), self.queue.as_deref().unwrap_or_default());
        if !tables.has_primaries() && !self.caller.routing.may_have_run() {
            return Ok(None);
        }
        let writes = queue.iter().any(|queued| queued.command.run.writes());
        if !writes
            && !self.caller.routing.may_have_run()
            && (keys.is_empty() || self.caller.dials(engine, keys)?.read != Read::Strong)
        {
            return Ok(None);
        }
        let mut watched = self.watched_with_home(&tables);
        let keys = &[keys, &watched].concat();
        // A home that cannot execute writes at the moment waits as it would for a remote primary, and so does its transaction.
        let is_local = match writes {
            _ if was_refused || self.caller.routing.may_have_run() => false,
            true => {
                !goes_elsewhere(&tables, engine.node(), keys)?
                    && !matches!(engine.check_primary(keys), Err(Error::NoHome(_)))
            }
            false => has_latest(engine, keys)?,
        };
        if is_local {
            return Ok(None);
        }
        // Keys without a home are watched here, because a primary may lack their changes. A transaction that has only
        // such keys stays on this node, and they can change while it waits.
        if primary_of(&tables, keys) == Ok(Primary::Anybody) {
            watched = self.watched.iter().map(|(key, _)| key.as_ref()).collect();
        }
        let Some(watching) = self.watching(engine, &watched)? else { return Ok(Some(Elsewhere::Changed)) };
        Ok(Some(Elsewhere::Write(Box::new(self.queued_write(engine, watching)))))
    }

    /// Adds the queued commands and their id to `watching`.
    pub(super) fn queued_write(&self, engine: &dyn Engine, watching: ForwardedWrite) -> ForwardedWrite {
        let commands = forwarded_commands(self.queue.as_deref().unwrap_or_default());
        let (id, is_limited) = (self.caller.request_id.clone(), self.has_limited_id(engine));
        let (is_transaction, stand_ins) = (!self.is_one_command, self.stand_ins.clone());
        ForwardedWrite { commands, is_transaction, id, is_limited, stand_ins, ..watching }
    }

    /// The reply of `EXEC` from the replies of the commands that another node ran.
    pub(super) fn joined(&mut self, engine: &dyn Engine, queue: &[Queued], replies: Reply) -> Reply {
        let Reply::Array(replies) = replies else { return replies };
        let mut replies = replies.into_iter();
        let all = queue.iter().map(|queued| match queued.command.run {
            _ if is_of_records(queued) => {
                unnamed(queued.command, replies.next().unwrap_or(Reply::Nil), queued.database)
            }
            Run::Session(run) => run(self, engine.host(), &refs(&queued.args)).into(),
            _ => Reply::OK,
        });
        Reply::Array(all.collect())
    }
}

/// Whether this node can serve a strong read of these keys now.
pub(super) fn has_latest(engine: &mut dyn Engine, keys: &[&[u8]]) -> Result<bool, Error> {
    if primary_of(&engine.tables(), keys) == Ok(Primary::Anybody) {
        return Err(Error::caller(NO_LATEST));
    }
    match engine.read_latest(keys, None, &mut |_| Ok(Reply::Nil)) {
        Err(Error::NoHome(_)) => Ok(false),
        outcome => outcome.map(|_| true),
    }
}

/// A transaction that another node executes.
pub(super) enum Elsewhere {
    Write(Box<ForwardedWrite>),
    /// A watched key has changed already.
    Changed,
}

/// Refuses a write that names a script which this node does not know.
pub(super) fn forwardable(write: ForwardedWrite, wait_ms: u64) -> Result<Forwardable, Error> {
    if lacks_script(&write) { Err(no_script()) } else { Ok(Forwardable { write, wait_ms }) }
}

pub(crate) fn is_of_records(queued: &Queued) -> bool {
    matches!(queued.command.run, Run::Read(_) | Run::Write(_)) || queued.command.name == "dbsize"
}

/// One command as it is forwarded to the primary.
pub(super) fn forwarded(command: &Command, args: Args<'_>) -> ForwardedWrite {
    ForwardedWrite { commands: vec![words(command, args)].into(), ..ForwardedWrite::default() }
}

/// One read as it is forwarded to the primary. [`only`] unwraps its reply.
pub(super) fn forwarded_read(command: &Command, args: Args<'_>) -> ForwardedWrite {
    ForwardedWrite { is_transaction: true, ..forwarded(command, args) }
}

/// The reply to the only command of a transaction.
pub(super) fn only(reply: Reply) -> Reply {
    match reply {
        Reply::Array(replies) => replies.into_iter().next().unwrap_or(Reply::Nil),
        reply => reply,
    }
}

/// The commands of a transaction that its primary runs.
pub(super) fn forwarded_commands(queue: &[Queued]) -> ForwardedCommands {
    let of_records = queue.iter().filter(|queued| is_of_records(queued));
    of_records.map(|queued| words(queued.command, &refs(&queued.args))).collect::<Vec<_>>().into()
}

fn words(command: &Command, args: Args<'_>) -> Vec<Bytes> {
    // A script is sent as text, because the primary or its successor may not have it cached.
    let (name, text) = script_of(command, args).map_or((command.name, None), |(name, text)| (name, Some(text)));
    let args = &args[usize::from(text.is_some())..];
    [Bytes::from_static(name.as_bytes())].into_iter().chain(text).chain(in_one_buffer(args)).collect()
}

/// The text of a command's script, if this node knows it, and the name of the command that takes it. This node knows it from then on, as if it ran here.
fn script_of(command: &Command, args: Args<'_>) -> Option<(&'static str, Bytes)> {
    let script = args.first()?;
    match command.name {
        "evalsha" => lc_script::library::find(script).map(|text| ("eval", text)),
        "evalsha_ro" => lc_script::library::find(script).map(|text| ("eval_ro", text)),
        "eval" | "eval_ro" => {
            lc_script::library::remember(script);
            None
        }
        "db:eval" | "db:eval_ro" => {
            lc_script::library::remember(args.get(1)?);
            None
        }
        _ => None,
    }
}

/// Whether a write names a script that this node has never seen. If it were forwarded anyway, its client would assume
/// that the script is cached here, and use it in transactions, which cannot ask for the text.
fn lacks_script(write: &ForwardedWrite) -> bool {
    let names_one = |words: &Vec<Bytes>| words.first().is_some_and(|name| name.starts_with(b"evalsha"));
    !write.is_transaction && write.commands.iter().any(names_one)
}
