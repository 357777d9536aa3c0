//! The entry point of every read of keys on this node: of clients, other nodes and admin requests.

use lc_crdt::{JoinedKeys, RowError, Rows};
use lc_db::{Error, Reply, View};
use lc_journal::Position;
use lc_policy::KeyClass;
use lc_store::RowFetch;

use crate::member::residency::check_slots;
use crate::{Dependency, Member};

pub(crate) type Reading<'a> = dyn FnMut(&View<'_>) -> Result<Reply, Error> + 'a;

/// The conditions under which [`Member::run_read`] runs a read.
pub(crate) struct Read<'a> {
    /// Unix milliseconds, and a random seed.
    pub moment: (u64, u64),
    /// The keys that it uses; none means all.
    pub keys: &'a [&'a [u8]],
    pub reader: Reader<'a>,
    pub deferral: Deferral,
}

/// Who gets the result. This selects the rows, the checks, and the writes that must be durable.
pub(crate) enum Reader<'a> {
    /// A client of this node. The uncommitted writes that it sees are added to the dependency.
    Client(&'a mut Dependency),
    /// A client, over the records that a quorum has given.
    Quorum(&'a JoinedKeys),
    /// Another node, which has checked its client. It learns the applied vector, so it may see rows that lack writes.
    Peer,
    /// The node itself.
    System,
}

/// What a read may do instead of holding the member for long.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deferral {
    /// Stop at the budget, or for rows from a bucket.
    SnapshotOrWait,
    /// Stop only for rows from a bucket.
    Wait,
    Never,
}

/// How far a read has come.
pub(crate) enum ReadStep {
    /// After a locked key, the read can run again.
    Done(Result<Reply, Error>),
    /// It has exceeded the budget, and has to run on a snapshot. Taking one needs exclusive access to the member.
    Long,
    /// It can run again once these rows have come from the bucket.
    Wait(Vec<RowFetch>),
}

impl ReadStep {
    /// The outcome for a caller that neither waits nor takes a snapshot.
    pub(crate) fn result(self) -> Result<Reply, Error> {
        match self {
            ReadStep::Done(outcome) => outcome,
            ReadStep::Long => Err(RowError::OverBudget.into()),
            ReadStep::Wait(_) => Err(RowError::Unreachable.into()),
        }
    }
}

impl Member {
    /// Runs a read, or says how it has to continue. The position must be durable before the result is sent.
    #[inline]
    pub(crate) fn run_read(&self, read: Read<'_>, run: &mut Reading<'_>) -> (ReadStep, Option<Position>) {
        if let Err(error) = check(self, &read) {
            return (ReadStep::Done(Err(error)), None);
        }
        let Read { moment: (wall_ms, seed), keys, reader, deferral } = read;
        let observed = if matches!(reader, Reader::Client(_)) { self.observed_rows(keys) } else { None };
        let rows: &dyn Rows = match (&reader, &observed) {
            (Reader::Quorum(merged), _) => *merged,
            (_, Some(observed)) => observed,
            (_, None) => &self.records,
        };
        let mut view = View::new(rows, self.clocks.right(wall_ms), seed).under(&self.tables);
        // This node's state says nothing about merged rows, or about the node of a peer's client.
        if matches!(reader, Reader::Client(_) | Reader::System) {
            view = view.with_quotas(Some(self.passes.quotas.context())).with_maps(self).ahead(self.beyond(keys));
        }
        let must_not_wait = self.records.is_remote && deferral != Deferral::Never;
        let (outcome, fetches) = lc_store::without_waiting_if(must_not_wait, || match deferral {
            Deferral::SnapshotOrWait => view.read_briefly(run),
            Deferral::Wait | Deferral::Never => Some(run(&view)),
        });
        drop(view);
        if !fetches.is_empty() {
            self.fetch_heads(keys);
            return (ReadStep::Wait(fetches), None);
        }
        let durable = self.write_path.unsynced.wait_for(if matches!(reader, Reader::Peer) { &[] } else { keys });
        if let (Reader::Client(dependency), Some(observed)) = (reader, observed)
            && outcome.as_ref().is_none_or(Dependency::applies_to)
        {
            dependency.merge(self.dependency_of(&observed.touched.into_inner()));
        }
        (outcome.map_or(ReadStep::Long, ReadStep::Done), durable)
    }

    /// Runs a read of the node itself, whose caller has limited its work. `keys` are those that it uses; none means all.
    /// The position must be durable before the result is sent.
    pub fn read(
        &self,
        wall_ms: u64,
        seed: u64,
        keys: &[&[u8]],
        run: &mut Reading<'_>,
    ) -> (Result<Reply, Error>, Option<Position>) {
        let read = Read { moment: (wall_ms, seed), keys, reader: Reader::System, deferral: Deferral::Never };
        let (step, durable) = self.run_read(read, run);
        (step.result(), durable)
    }
}

/// Whether this node may show the keys to the reader.
#[inline]
fn check(member: &Member, Read { keys, reader, .. }: &Read<'_>) -> Result<(), Error> {
    // An operator still exports the stranded writes of a removed node.
    let is_stranded =
        || keys.first().is_some_and(|key| KeyClass::of(key) == KeyClass::StrandedWrites) && keys.len() == 1;
    if member.health.is_removed && matches!(reader, Reader::Client(_) | Reader::Quorum(_)) && !is_stranded() {
        return Err(Error::removed_node());
    }
    match reader {
        Reader::Client(_) | Reader::System => member.check_read(keys)?,
        Reader::Quorum(_) => {
            check_slots(&member.tables, keys.iter().copied())?;
            member.check_quorum_read(keys, true)?;
        }
        Reader::Peer => return member.has_records(),
    }
    member.readable()
}
