//! The client of a request, whatever its protocol: its user, its consistency levels, and the writes that it has seen.
//!
//! A Redis [`Session`](crate::Session) has a caller, and adds the rules of its commands. Other protocols and internal tasks
//! start at [`Caller::read`] and [`Caller::write`]. After [`Error::Later`] they make the same call again.

mod barrier;
mod identity;

use bytes::Bytes;
use lc_core::VersionVector;
use lc_policy::{Primary, Read};

use crate::access_notes::refusal_code;
use crate::consistency::Dials;
use crate::coordination::Isolation;
use crate::permissions::keys::Need;
use crate::routing::ForwardingState;
use crate::session::sharding::STARTING;
use crate::{
    AckRequirement, Beyond, ConsistencyOverride, Error, Forwardable, Host, Ownership, ReadRequirement, RecordAccess,
    Reply, Txn, View, held_here, primary_of,
};
use barrier::Barrier;
use identity::Identity;

/// One client. The default is the default user.
#[derive(Default)]
pub struct Caller {
    pub(crate) identity: Identity,
    /// Whether the current operation has waited, so that it was checked and audited already. It may have run elsewhere.
    pub(crate) is_repeated: bool,
    /// The consistency levels that the caller chooses instead of those of the tables.
    pub overrides: ConsistencyOverride,
    /// Those of a single request.
    pub(crate) once: ConsistencyOverride,
    /// The id that identifies retries of a single request.
    pub(crate) request_id: Option<Bytes>,
    /// Entries that the caller has written or seen in other regions, and that this node may lack.
    pub(crate) required: VersionVector,
    /// Further entries that quorum reads showed; later reads must include them.
    pub(crate) glimpsed: VersionVector,
    pub(crate) routing: ForwardingState,
    /// Set from the start of the current operation's read barrier to the end of that operation.
    pub(crate) barrier: Option<Barrier>,
}

/// The access that an operation declares. Rights, placement, dials and the audit log go by it.
#[derive(Clone, Copy)]
pub struct Operation<'a> {
    /// Its name in errors and in the audit log.
    pub name: &'static str,
    /// Every key that it uses, in stored form. Only maintenance of hidden keys may declare none.
    pub keys: &'a [&'a [u8]],
}

type Reading<'a> = dyn FnMut(&View<'_>) -> Result<Reply, Error> + 'a;
/// Adds a read's keys to its requirement, and its command if another region may run it.
type Complete<'a> = dyn Fn(ReadRequirement) -> ReadRequirement + 'a;

impl Caller {
    /// Runs a read on this node. A strong read needs the primary's lease or a read lease. `run` may be called repeatedly.
    pub fn read<T>(
        &mut self,
        engine: &mut dyn RecordAccess,
        operation: Operation<'_>,
        mut run: impl FnMut(&View<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (keys, mut result) = (operation.keys, None);
        let mut run = |view: &View<'_>| keep(&mut result, run(view));
        let complete = |requirement| ReadRequirement {
            keys: keys.iter().copied().map(Bytes::copy_from_slice).collect::<Vec<_>>().into(),
            ..requirement
        };
        self.authorized(engine, operation, Need::Read, |caller, engine, dials| {
            caller.prepare_read(engine, (keys, dials), &complete)?;
            if dials.read != Read::Strong {
                return caller.read_by_dials(engine, (keys, dials), &complete, &mut run);
            }
            if primary_of(&engine.tables(), keys)? == Primary::Anybody {
                return Err(Error::caller(NO_LATEST));
            }
            let ack_requirement = dials.ack_requirement(engine.region(), engine.zone_count())?;
            engine
                .read_latest(keys, ack_requirement, &mut |view| run(&view.leaving_out(&[]).isolated(Isolation::Strong)))
        })?;
        Ok(result.expect("the read has run here"))
    }

    /// Runs a write on this node, which must be the keys' primary if they have one. `run` may be called repeatedly.
    pub fn write<T>(
        &mut self,
        engine: &mut dyn RecordAccess,
        operation: Operation<'_>,
        mut run: impl FnMut(&mut Txn<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (Operation { name, keys }, bounds, mut result) = (operation, engine.host().bounds(), None);
        let mut run = |txn: &mut Txn<'_>| {
            txn.bound(bounds);
            keep(&mut result, run(txn))
        };
        let refuse =
            || Err(Error::NoHome(format!("'{name}' runs only on the active primary of its keys; it was not applied")));
        self.authorized(engine, operation, Need::Both, |caller, engine, dials| {
            primary_of(&engine.tables(), keys)?;
            caller.write_by_dials(engine, (keys, dials), &mut run, &refuse)
        })?;
        Ok(result.expect("the write has run here"))
    }

    /// Runs a write that keeps what clients read, or that an erasure demands. It must continue while other regions are
    /// unreachable, so only rights and the audit log apply, and no dials.
    pub fn maintain<T>(
        &mut self,
        host: &dyn Host,
        operation: Operation<'_>,
        run: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let outcome = self.identity.check(host, operation, Need::Both).and_then(|()| run());
        self.audit(operation, Need::Both, outcome.as_ref().err());
        outcome
    }

    /// Notes an operation for the audit log, once.
    fn audit(&mut self, operation: Operation<'_>, need: Need, error: Option<&Error>) {
        let refusal = error.and_then(refusal_code);
        if (!self.is_repeated || refusal.is_some())
            && let Some((notes, origin)) = self.identity.audit(operation.name, need.writes(), refusal)
        {
            operation.keys.iter().for_each(|key| notes.note_key(origin, key, need.writes()));
        }
    }

    /// Runs an operation if rights and placement allow it, and notes it for the audit log.
    fn authorized(
        &mut self,
        engine: &mut dyn RecordAccess,
        operation: Operation<'_>,
        need: Need,
        run: impl FnOnce(&mut Caller, &mut dyn RecordAccess, &Dials) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        assert!(!operation.keys.is_empty(), "'{}' declares no key", operation.name);
        let allowed = match engine.host().ownership() == Ownership::Starting {
            true => Err(Error::Unavailable(STARTING.to_owned())),
            false => self.identity.check(engine.host(), operation, need),
        };
        let dials = allowed.and_then(|()| self.dials(engine, operation.keys));
        let outcome = dials.and_then(|dials| run(self, engine, &dials));
        self.audit(operation, need, outcome.as_ref().err());
        self.is_repeated = outcome == Err(Error::Later);
        if outcome.is_err() && !self.is_repeated {
            engine.refused();
        }
        outcome
    }

    /// Runs a write once this node has what the caller has seen: here with the dials' acknowledgements, or on its primary.
    pub(crate) fn write_by_dials(
        &mut self,
        engine: &mut dyn RecordAccess,
        (keys, dials): (&[&[u8]], &Dials),
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>,
        for_primary: &dyn Fn() -> Result<Forwardable, Error>,
    ) -> Result<Reply, Error> {
        let ack_requirement = dials.ack_requirement(engine.region(), engine.zone_count())?;
        let ack_requirement = ack_requirement.map(|ack| AckRequirement { has_id: self.request_id.is_some(), ..ack });
        let requirement = dials.require(&self.required, keys, true)?;
        if !requirement.is_empty()
            && let Some(reply) = self.ask(requirement, engine)?
        {
            return Ok(reply);
        }
        self.routing.write(engine, (keys, ack_requirement), run, for_primary, &mut self.required)
    }

    /// Waits until a read's level can be met. Returns the reply if another region has run the read.
    pub(crate) fn prepare_read(
        &mut self,
        engine: &mut dyn RecordAccess,
        (keys, dials): (&[&[u8]], &Dials),
        complete: &Complete<'_>,
    ) -> Result<Option<Reply>, Error> {
        let requirement = dials.require(&self.seen(), keys, false)?;
        if requirement.is_empty() { Ok(None) } else { self.ask(complete(requirement), engine) }
    }

    /// Runs a prepared read that is not strong. While its keys are being transferred, another region may have to run it.
    pub(crate) fn read_by_dials(
        &mut self,
        engine: &mut dyn RecordAccess,
        (keys, dials): (&[&[u8]], &Dials),
        complete: &Complete<'_>,
        run: &mut Reading<'_>,
    ) -> Result<Reply, Error> {
        let promises = dials.read != Read::Eventual;
        if let Some(outcome) = self.read_together(engine, keys, promises, run) {
            return outcome;
        }
        match self.ask(complete(dials.require(&self.seen(), keys, false)?), engine)? {
            Some(reply) => Ok(reply),
            None => self.read_together(engine, keys, promises, run).unwrap_or_else(|| Err(Error::arriving())),
        }
    }

    /// Reads records that are all at the same version vector, and remembers that vector, because later reads must
    /// include it. `None` if the vectors differ and `promises` is set: then the read must not show an effect without
    /// its cause.
    pub(crate) fn read_together(
        &mut self,
        engine: &mut dyn RecordAccess,
        keys: &[&[u8]],
        promises: bool,
        run: &mut Reading<'_>,
    ) -> Option<Result<Reply, Error>> {
        let mut beyond = None;
        let outcome = engine.read(keys, &mut |view| {
            beyond = view.beyond().filter(|_| promises).cloned();
            if beyond == Some(Beyond::Uneven) { Err(Error::Later) } else { run(view) }
        });
        self.glimpsed.merge(&engine.take_seen());
        match beyond {
            Some(Beyond::Uneven) => return None,
            Some(Beyond::Even(vector)) => self.glimpsed.merge(&vector),
            None => {}
        }
        Some(outcome)
    }

    /// The entries that the caller has seen, and that this node may lack. A read must include them.
    pub fn seen(&self) -> VersionVector {
        let mut seen = self.required.clone();
        seen.merge(&self.glimpsed);
        seen
    }

    /// The dials for these keys. Refuses keys that this region does not store.
    pub(crate) fn dials(&self, engine: &dyn RecordAccess, keys: &[&[u8]]) -> Result<Dials, Error> {
        let tables = engine.tables();
        // The client of a forwarded write must get its outcome, even if the placement has changed meanwhile.
        if !self.routing.is_resumed() {
            held_here(&tables, engine.region(), keys)?;
        }
        let mut dials = Dials::of(&tables, keys, self.levels(), engine.region_count());
        dials.has_neighbours = engine.has_neighbours();
        dials.is_remote = tables.remotes().contains_key(&engine.node());
        Ok(dials)
    }

    /// Asks for the conditions that a command needs. Returns the reply if another region ran the command.
    pub(crate) fn ask(
        &mut self,
        requirement: ReadRequirement,
        engine: &mut dyn RecordAccess,
    ) -> Result<Option<Reply>, Error> {
        // Records merged for a quorum read are not available here for the next command.
        let (alone, covers) = (requirement.quorum.is_none(), requirement.covers.clone());
        let reply = engine.require(requirement)?;
        match reply {
            // The entries are applied here, and stay applied, so they need not be checked again.
            None if alone && !covers.is_empty() && engine.has_applied(&covers) => {
                for seen in [&mut self.required, &mut self.glimpsed] {
                    if covers.covers_all(seen) {
                        *seen = VersionVector::new();
                    }
                }
            }
            None => {}
            Some(_) => self.required.merge(&engine.take_seen()),
        }
        Ok(reply)
    }

    /// Whether the caller needs more than the dials of plain tables give.
    pub(crate) fn has_requirements(&self) -> bool {
        let has_seen = !self.required.is_empty() || !self.glimpsed.is_empty();
        has_seen
            || !self.routing.is_idle()
            || self.request_id.is_some()
            || self.levels() != ConsistencyOverride::default()
    }

    /// The consistency levels that the current request chooses.
    pub(crate) fn levels(&self) -> ConsistencyOverride {
        self.once.or(self.overrides)
    }

    /// A session token for everything that the caller may have written or seen.
    pub fn token(&self, engine: &mut dyn RecordAccess) -> Result<String, Error> {
        engine.session_token(&self.seen())
    }

    /// From here on, reads must include everything that the token's session has seen.
    pub fn resume(&mut self, engine: &mut dyn RecordAccess, token: &[u8]) -> Result<(), Error> {
        self.required.merge(&engine.open_token(token)?);
        Ok(())
    }
}

/// Stores the result of a run. That of the last run counts.
fn keep<T>(result: &mut Option<T>, outcome: Result<T, Error>) -> Result<Reply, Error> {
    *result = Some(outcome?);
    Ok(Reply::Nil)
}

pub(crate) const NO_LATEST: &str = "read=strong requires a key in a table with a home; use quorum(n) for other tables";
