//! The read barrier: a node learns the last entries of some primaries, and reads its own rows once it has applied them.
//!
//! So a read of many keys shows every write that was acknowledged before it began, whichever primaries these writes
//! had, and its reply need not cross a link.

use bytes::Bytes;
use lc_policy::{Ack, Primary, Tables};

use super::Caller;
use crate::keyless::{Scope, has_stand_ins};
use crate::{Error, Forwardable, ForwardedWrite, RecordAccess, Reply, View};

/// The progress of the current operation's barrier: the stand-ins of each primary that has not answered yet.
pub(crate) struct Barrier(Vec<Vec<Bytes>>);

impl Barrier {
    fn over(tables: &Tables, stand_ins: Vec<Bytes>) -> Barrier {
        // A request that mixes read leases with another commit rule would need locks.
        let kind = |key: &Bytes| (tables.primary(key), tables.of_key(key).policy.ack == Ack::Leases);
        let mut groups: Vec<Vec<Bytes>> = Vec::new();
        for key in stand_ins {
            let is_changing = tables.primary(&key) == Ok(Primary::Changing);
            match groups.iter_mut().find(|group| !is_changing && kind(&group[0]) == kind(&key)) {
                Some(group) => group.push(key),
                None => groups.push(vec![key]),
            }
        }
        Barrier(groups)
    }
}

impl Caller {
    /// Waits until this node has every acknowledged write of a table with strong reads. Other tables need no wait.
    pub fn catch_up_on(&mut self, engine: &mut dyn RecordAccess, table: &str) -> Result<(), Error> {
        let tables = engine.tables();
        let mut stand_ins = Scope::AllDatabases.strong_shares(&tables, engine.region(), None);
        stand_ins.retain(|key| has_stand_ins(&tables) && tables.of_key(key).name == table);
        if stand_ins.is_empty() && self.barrier.is_none() {
            return Ok(());
        }
        self.routing.begin();
        let outcome = self.pass_barrier(engine, stand_ins).and_then(|()| {
            let dials = self.dials(engine, &[])?;
            self.ask(dials.require(&self.required, &[], true)?, engine).map(drop)
        });
        let is_later = outcome == Err(Error::Later);
        self.routing.end(is_later);
        self.barrier.take_if(|_| !is_later);
        outcome
    }

    /// Adds the last entries of the stand-ins' primaries to those that the caller's reads must include. When an
    /// operation is executed again, it continues the barrier that it has begun.
    pub(crate) fn pass_barrier(&mut self, engine: &mut dyn RecordAccess, stand_ins: Vec<Bytes>) -> Result<(), Error> {
        let mut barrier = self.barrier.take().unwrap_or_else(|| Barrier::over(&engine.tables(), stand_ins));
        let mut outcome = Ok(());
        while let Some(group) = barrier.0.last().filter(|_| outcome.is_ok()) {
            outcome = self.ask_primary(engine, group);
            if outcome.is_ok() {
                barrier.0.pop();
            }
        }
        self.barrier = Some(barrier);
        outcome
    }

    fn ask_primary(&mut self, engine: &mut dyn RecordAccess, stand_ins: &[Bytes]) -> Result<(), Error> {
        let (tables, keys) = (engine.tables(), stand_ins.iter().map(AsRef::as_ref).collect::<Vec<&[u8]>>());
        let policy = &tables.of_key(keys[0]).policy;
        let is_primary = matches!(tables.primary(keys[0]), Ok(Primary::Node(node, _)) if node == engine.node());
        if !self.routing.is_resumed() && (is_primary || policy.ack == Ack::Leases) {
            match engine.read_latest(&keys, None, &mut check_no_locks) {
                Err(Error::NoHome(_)) => {}
                outcome => return outcome.map(drop),
            }
        }
        let write = ForwardedWrite { is_transaction: true, stand_ins: stand_ins.to_vec(), ..ForwardedWrite::default() };
        let request = Forwardable { write, wait_ms: policy.ack_timeout_ms };
        let reply = self.routing.forward(engine, request, &mut self.required)?;
        self.routing.restart();
        match reply {
            Some(Reply::Error(error)) => Err(error),
            // Without a reply this node has become the primary.
            _ => Ok(()),
        }
    }
}

/// A locked key may have an acknowledged write of its coordinator that this node lacks. The primary's queue waits for it.
fn check_no_locks(view: &View<'_>) -> Result<Reply, Error> {
    if view.may_have_locks() { Err(Error::NoHome(String::new())) } else { Ok(Reply::Nil) }
}
