//! Commands on tables that this region does not store. They are answered from global copies or by a region of the table,
//! as far as the residency dials allow.

use bytes::Bytes;
use lc_core::VersionVector;
use lc_policy::{Read, global_copy_key};

use super::{Engine, Session, bounded, counted, refs};
use crate::arguments::Args;
use crate::consistency::{Dials, ReadRequirement};
use crate::crossing::refusal;
use crate::{Caller, Command, Crossing, Error, RemoteFetch, Reply, Run, View};

/// A connection's requests to regions that store tables which this region does not.
#[derive(Default)]
pub(super) struct Fetching {
    /// Whether the current command waits for such a region.
    pub is_pending: bool,
    /// The writes that these regions had applied when they answered. The next one may be another region.
    seen: VersionVector,
}

impl Session {
    /// Runs a command that names a table which this region does not store.
    #[cold]
    pub(super) fn run_outside(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        let fetch = self.fetch_of(vec![words(command, args)], false);
        let crossing = fetch.check(&engine.tables(), engine.region())?;
        if crossing == Crossing::Global
            && matches!(command.run, Run::Read(_))
            && fetch.keys().len() == 1
            && let Some(reply) = self.read_global_copy(command, args, engine)?
        {
            return Ok(reply);
        }
        self.fetch(fetch, crossing, engine)
    }

    /// Runs the queued transaction, which names a table that this region does not store.
    #[cold]
    pub(super) fn exec_outside(&mut self, engine: &mut dyn Engine) -> Result<Reply, Error> {
        let queue = self.queue.iter().flatten();
        let of_records = queue.filter(|queued| super::forwarding::is_of_records(queued));
        let fetch = self.fetch_of(of_records.map(|queued| words(queued.command, &refs(&queued.args))).collect(), true);
        let tables = engine.tables();
        let crossing = fetch.check(&tables, engine.region())?;
        if !self.watched.is_empty()
            && let Some(key) = fetch.keys().into_iter().find(|key| !tables.may_hold(engine.region(), key))
        {
            return Err(refusal(tables.of_key(key), engine.region(), WATCH_RULE));
        }
        self.fetch(fetch, crossing, engine)
    }

    /// Refuses a transaction that watches a key which this region does not store, and so never sees change.
    pub(super) fn check_watched_here(&self, engine: &dyn Engine) -> Result<(), Error> {
        if self.watched.is_empty() || self.caller.routing.may_have_run() {
            return Ok(());
        }
        let (tables, region) = (engine.tables(), engine.region());
        let outside = self.watched.iter().find(|(key, _)| !tables.may_hold(region, key));
        outside.map_or(Ok(()), |(key, _)| Err(refusal(tables.of_key(key), region, WATCH_RULE)))
    }

    /// `None` if the local copy cannot give the table's guarantees.
    fn read_global_copy(
        &mut self,
        command: &Command,
        args: Args<'_>,
        engine: &mut dyn Engine,
    ) -> Result<Option<Reply>, Error> {
        let (tables, copy) = (engine.tables(), global_copy_key(args[0]));
        let dials = Dials::of(&tables, &args[..1], self.caller.levels(), engine.region_count());
        if !matches!(dials.read, Read::Eventual | Read::Causal | Read::Session) {
            return Ok(None);
        }
        match self.caller.prepare_read(engine, (&[&copy], &dials), &|requirement| requirement) {
            Err(Error::Later) => return Err(Error::Later),
            Err(_) => return Ok(None),
            Ok(_) => {}
        }
        let (table, bounds, mut is_complete) = (tables.of_key(args[0]), engine.host().bounds(), true);
        let run = &mut |view: &View<'_>| {
            bounded(view, bounds, |view| {
                let reply = view.read_copy(table, command, args)?;
                is_complete = reply.is_some();
                Ok(reply.unwrap_or(Reply::Nil))
            })
        };
        let promises = dials.read != Read::Eventual;
        let outcome = self.caller.read_together(engine, &[&copy], promises, &mut counted(&mut self.lookups, run));
        outcome.filter(|_| is_complete).transpose()
    }

    fn fetch_of(&self, commands: Vec<Vec<Bytes>>, is_transaction: bool) -> RemoteFetch {
        let mut seen = self.caller.seen();
        seen.merge(&self.fetching.seen);
        RemoteFetch {
            commands,
            is_transaction,
            overrides: self.caller.levels(),
            id: self.caller.request_id.clone(),
            seen,
        }
    }

    fn fetch(&mut self, fetch: RemoteFetch, crossing: Crossing, engine: &mut dyn Engine) -> Result<Reply, Error> {
        if crossing != Crossing::Global {
            self.check_transit()?;
        }
        let outcome = engine.fetch(fetch);
        self.fetched(outcome, engine)
    }

    /// Takes the outcome of the pending request. It may have been executed, whatever the tables say by now.
    #[cold]
    pub(super) fn resume_fetch(&mut self, engine: &mut dyn Engine) -> Result<Reply, Error> {
        let outcome = engine.require(ReadRequirement::default());
        self.fetched(outcome, engine)
    }

    fn fetched(&mut self, outcome: Result<Option<Reply>, Error>, engine: &mut dyn Engine) -> Result<Reply, Error> {
        self.fetching.is_pending = outcome == Err(Error::Later);
        let not_sent = || Error::Unavailable("the command was not forwarded and not executed; retry".to_owned());
        let reply = outcome?.ok_or_else(not_sent)?;
        let seen = engine.take_seen();
        self.caller.required.merge(&seen);
        self.fetching.seen.merge(&seen);
        Ok(reply)
    }

    /// A session that executes another region's request: it has that client's levels, and has seen what that client has.
    pub fn for_fetch(id: u64, fetch: &RemoteFetch) -> Session {
        // The client's node has checked the request, and its audit log names the user.
        let caller =
            Caller { overrides: fetch.overrides, required: fetch.seen.clone(), ..Caller::system("(forwarded)") };
        Session { serves_other_region: true, ..Session::of(id, caller) }
    }
}

fn words(command: &Command, args: Args<'_>) -> Vec<Bytes> {
    std::iter::once(command.name.as_bytes()).chain(args.iter().copied()).map(Bytes::copy_from_slice).collect()
}

const WATCH_RULE: &str = "a transaction with WATCH is never forwarded";
