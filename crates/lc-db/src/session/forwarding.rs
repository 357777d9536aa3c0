//! Writes that another node executes: a session passes them on instead of running them.

use bytes::Bytes;
use lc_policy::{Ack, Primary, Read};

use super::{Session, refs};
use crate::arguments::Args;
use crate::caller::NO_LATEST;
use crate::command_spec::{Command, Run};
use crate::commands::scripts::eval::no_script;
use crate::commands::{find, keys_of};
use crate::consistency::Dials;
use crate::coordination::needs_coordinator;
use crate::databases::{named, names_another, unnamed};
use crate::forwarded_write::{goes_elsewhere, primary_of};
use crate::key_list::in_one_buffer;
use crate::routing::Forwardable;
use crate::session::engine::Engine;
use crate::session::transaction::Queued;
use crate::{Error, ForwardedWrite, Reply, View};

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
        let asked = || ForwardedWrite { is_transaction: true, ..forwarded(command, args) };
        let only = |reply: Reply| match reply {
            Reply::Array(replies) => replies.into_iter().next().unwrap_or(Reply::Nil),
            reply => reply,
        };
        if (goes_elsewhere(&tables, engine.node(), keys)? || self.caller.routing.is_resumed())
            && let Some(reply) = self.forward(engine, asked(), dials.ack_timeout_ms)?
        {
            return Ok(only(reply));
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

    /// Whether the last command waits for another node's decision, so that the ones behind it in a pipeline can be sent after it with
    /// [`Session::forward_ahead`].
    pub fn can_forward_ahead(&self) -> bool {
        // These commands continue after the answer, and must not see the writes behind them.
        let continues = self.waiting.is_some() || self.flush.is_some() || self.caller.barrier.is_some();
        self.caller.routing.can_forward_ahead() && !continues
    }

    /// Forwards the next command of a pipeline too, if its primary is another node. Its reply comes when it is
    /// executed. If this returns false, neither this command nor a later one may be forwarded yet.
    pub fn forward_ahead(&mut self, words: Args<'_>, engine: &mut dyn Engine) -> bool {
        let Some((name, args)) = words.split_first() else { return false };
        let command = find(name).filter(|command| command.arity.allows(args.len()));
        let Some(command) = command.filter(|command| command.run.writes() && self.queue.is_none()) else {
            return false;
        };
        // A blocking command is forwarded repeatedly, and the commands after it must wait for it to end.
        if crate::commands::may_block(command, args) {
            return false;
        }
        if crate::stored_keys::translated(command, args).is_some() {
            return false;
        }
        let is_forwarded =
            self.may_forward_ahead(command, args, engine.host()) && self.translate_ahead(command, args, engine);
        if is_forwarded {
            self.note_access(command, args, self.names_in, None);
        }
        is_forwarded
    }

    fn translate_ahead(&mut self, command: &'static Command, args: Args<'_>, engine: &mut dyn Engine) -> bool {
        if self.names_in == 0 && !names_another(command) {
            return self.pass_write_ahead(command, args, engine);
        }
        // The replies of these name a key, and a reply that was asked for ahead reaches the client as it is.
        // A flush may take several writes.
        !matches!(command.name, "lmpop" | "zmpop" | "flushdb")
            && named(command, args, self.names_in)
                .is_ok_and(|named| self.pass_write_ahead(named.command, &refs(&named.args), engine))
    }

    fn pass_write_ahead(&mut self, command: &Command, args: Args<'_>, engine: &mut dyn Engine) -> bool {
        if !self.is_in_shard(command, args) {
            return false;
        }
        let (tables, keys) = (engine.tables(), keys_of(command, args));
        if keys.is_empty() || !matches!(primary_of(&tables, &keys), Ok(Primary::Node(node, _)) if node != engine.node())
        {
            return false;
        }
        let Ok(dials) = self.caller.dials(engine, &keys) else { return false };
        let write = ForwardedWrite { ack: self.caller.levels().ack, ..forwarded(command, args) };
        forwardable(write, dials.ack_timeout_ms).is_ok_and(|write| self.caller.routing.forward_ahead(engine, write))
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
        let queue = self.queue.iter().flatten().filter(|queued| is_of_records(queued));
        let commands: Vec<_> = queue.map(|queued| words(queued.command, &refs(&queued.args))).collect();
        let (id, is_limited) = (self.caller.request_id.clone(), self.has_limited_id(engine));
        let (is_transaction, stand_ins) = (!self.is_one_command, self.stand_ins.clone());
        ForwardedWrite { commands: commands.into(), is_transaction, id, is_limited, stand_ins, ..watching }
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
