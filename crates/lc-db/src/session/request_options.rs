//! The options of a single request, which `WITH` sets: consistency levels, an id, keys in their stored form, and the
//! origin of a write from an edge's queue.

use bytes::Bytes;
use lc_core::Level;

use super::{Engine, Session, refs};
use crate::arguments::{Args, is};
use crate::stored_keys::unescaped_keys;
use crate::{Command, ConsistencyOverride, Error, Reply, databases};

/// The options of `WITH`.
#[derive(Clone, Copy, Default)]
pub(crate) struct RequestOptions<'a> {
    pub overrides: ConsistencyOverride,
    pub id: Option<&'a [u8]>,
    pub has_raw_keys: bool,
    pub queued: Option<QueuedWrite<'a>>,
}

/// Who has queued a write at an edge, and when, in Unix ms.
#[derive(Clone, Copy)]
pub(crate) struct QueuedWrite<'a> {
    pub user: &'a str,
    pub queued_ms: u64,
}

impl RequestOptions<'_> {
    /// Whether the options can apply to a transaction.
    pub(crate) fn is_only_id(&self) -> bool {
        self.id.is_some()
            && self.overrides == ConsistencyOverride::default()
            && !self.has_raw_keys
            && self.queued.is_none()
    }
}

impl Session {
    /// `WITH`: runs one command with these options.
    pub(crate) fn with(
        &mut self,
        options: RequestOptions<'_>,
        words: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        let (name, args) = words.split_first().ok_or(Error::Syntax)?;
        if self.queue.is_some() || is(name, "multi") {
            return self.name_transaction(options, name, args, engine);
        }
        if options.has_raw_keys && self.restricted_principal().is_some() {
            let user = self.user();
            return Err(Error::NoPerm(format!(
                "User {user} has no permissions to use RAWKEYS: that needs +@all ~* &*"
            )));
        }
        let had_raw_keys = self.has_raw_keys;
        self.has_raw_keys |= options.has_raw_keys;
        (self.caller.once, self.caller.request_id, self.usual) =
            (options.overrides, options.id.map(Bytes::copy_from_slice), false);
        let outcome = match options.queued {
            None => self.dispatch(name, args, engine),
            Some(queued) => self.dispatch_queued(queued, name, args, engine),
        };
        (self.caller.once, self.caller.request_id, self.usual) = (ConsistencyOverride::default(), None, false);
        self.has_raw_keys = had_raw_keys;
        outcome
    }

    /// Begins a transaction or queues a command, and gives the transaction its id.
    fn name_transaction(
        &mut self,
        options: RequestOptions<'_>,
        name: &[u8],
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        if !options.is_only_id() {
            return Err(Error::caller(ONLY_ID));
        }
        if self.queue.is_some() && self.transaction_id.as_deref().is_some_and(|id| Some(id) != options.id) {
            return Err(Error::caller("a transaction is one write, and can have only one ID"));
        }
        let reply = self.dispatch(name, args, engine)?;
        if !matches!(reply, Reply::Error(_)) {
            self.transaction_id = options.id.map(Bytes::copy_from_slice);
        }
        Ok(reply)
    }

    /// Makes `EXEC` refuse the open transaction, if there is one.
    pub(crate) fn abort_transaction(&mut self) {
        self.queue_broken |= self.queue.is_some();
    }

    /// `EXEC`, with the transaction's id if it has one.
    pub(crate) fn exec_once(&mut self, engine: &mut dyn Engine) -> Result<Reply, Error> {
        let Some(queue) = self.queue.as_ref().filter(|_| self.transaction_id.is_some() && !self.queue_broken) else {
            return self.exec(engine);
        };
        let refusal = match () {
            () if engine.tables().level() < Level::LIFECYCLE && !self.is_one_command => {
                Some(needs_upgrade("a transaction with an ID"))
            }
            () if queue.iter().any(|queued| queued.command.name.ends_with("publish")) => {
                Some(Error::caller(NO_PUBLISH))
            }
            () => None,
        };
        if let Some(refusal) = refusal {
            self.discard(engine);
            return Err(refusal);
        }
        (self.caller.request_id, self.usual) = (self.transaction_id.clone(), false);
        let outcome = self.exec(engine);
        (self.caller.request_id, self.usual) = (None, false);
        outcome
    }

    /// Whether the request has an id, and its user or its region may not read every key.
    pub(super) fn has_limited_id(&self, engine: &dyn Engine) -> bool {
        self.caller.request_id.is_some()
            && (self.serves_other_region
                || self.restricted_principal().is_some()
                || engine.tables().withheld_from(engine.region()).next().is_some())
    }

    /// Runs a command with a key that looks like an internal one. `stored` is `args` with the stored keys.
    /// A record of an earlier release keeps its key until it is deleted.
    #[cold]
    pub(super) fn run_translated(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        mut stored: Vec<Bytes>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        // A command that has waited must not look again: the read would discard the answer that it has waited for.
        let unescaped = match self.unescaped_keys.take().filter(|_| self.caller.is_repeated) {
            Some(keys) => keys,
            None => unescaped_keys(engine, args, &stored)?,
        };
        for (&arg, word) in args.iter().zip(&mut stored) {
            if unescaped.contains(arg) {
                *word = Bytes::copy_from_slice(arg);
            }
        }
        self.unescaped_keys = Some(unescaped);
        if engine.tables().level() < Level::LIFECYCLE && refs(&stored) != args {
            return Err(needs_upgrade("a key with `id`, `locks`, `stranded`, `global` or `copied` between zero bytes"));
        }
        self.has_raw_keys = true;
        let outcome = self.run_command(command, &refs(&stored), engine);
        self.has_raw_keys = false;
        outcome.map(|reply| databases::unnamed(command, reply, 0))
    }
}

fn needs_upgrade(what: &str) -> Error {
    let level = Level::LIFECYCLE.0;
    Error::caller(format!("{what} requires format level {level}; nothing was executed, upgrade every node"))
}

const ONLY_ID: &str = "WITH inside MULTI is not allowed, except with an ID alone: a transaction is one write; set its \
    level with SESSION ACK before MULTI";
const NO_PUBLISH: &str = "a transaction with an ID cannot contain PUBLISH, because a retry would publish again; nothing \
    was executed, publish from a script in the transaction";
