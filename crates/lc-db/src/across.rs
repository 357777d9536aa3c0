//! Transactions across shards: the requests between shards, and their effect on records.
//!
//! A coordinator locks each key of another shard with a [`Step`], and runs the commands over [copies](Foreign) of their
//! rows. Its entry stores their changes as [`Decision`]s, which a second step delivers. `lc-member` sends and retries the
//! steps. `docs/internals/shard-transactions.md` has the rules.

mod decision;
mod foreign_rows;
pub(crate) mod rules;
mod steps;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use lc_core::{Dot, Hlc, VersionVector};
use lc_crdt::Reference;

use crate::{Error, Reply};
pub use decision::Decision;
pub(crate) use foreign_rows::{Copies, Overlay};
pub use foreign_rows::{Page, Wanted};
pub use rules::{KEYS_MAX, stand_in};
pub use steps::{Changes, Facts, Grant, Step};
pub use wire::Message;

/// The part that a forwarded write has in a transaction across shards.
#[derive(Clone, PartialEq, Debug)]
#[allow(clippy::large_enum_variant, reason = "it is boxed wherever it is kept")]
pub enum Role {
    /// It is the transaction, with these watched keys.
    Transaction(Vec<Watched>),
    /// It is one of its steps, and has no commands.
    Step(Step),
}

/// A watched key, as the node that has watched it describes it at `EXEC`.
#[derive(Clone, PartialEq, Debug)]
pub struct Watched {
    /// The key.
    pub key: Bytes,
    /// Its [`crate::View::key_state`].
    pub state: u128,
    /// That node's shard. The key counts as changed if it has moved since.
    pub shard: u16,
    /// Covers no write of the key after its `WATCH`.
    pub seen: VersionVector,
}

/// For some shards a catalogue version, and committed entries.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Reached(BTreeMap<u16, (u64, VersionVector)>);

impl Reached {
    /// Adds what one shard has reported.
    pub fn add(&mut self, shard: u16, version: u64, entries: &VersionVector) {
        let known = self.0.entry(shard).or_default();
        known.0 = known.0.max(version);
        known.1.merge(entries);
    }

    /// The entries of each shard.
    pub(crate) fn into_vectors(self) -> BTreeMap<u16, VersionVector> {
        self.0.into_iter().map(|(shard, (_, entries))| (shard, entries)).collect()
    }

    pub(crate) fn versions(&self) -> Vec<(u16, u64)> {
        self.0.iter().map(|(shard, (version, _))| (*shard, *version)).collect()
    }

    pub(crate) fn references(&self) -> impl Iterator<Item = Reference> {
        self.0.iter().flat_map(|(&shard, &(version, ref entries))| {
            let dots = entries.iter().map(|(replica, seq)| Some(Dot::new(replica, seq)));
            dots.chain(entries.is_empty().then_some(None)).map(move |dot| Reference { shard, version, dot })
        })
    }
}

/// What one attempt has of its keys in other shards. It is shared with a run on a snapshot.
#[derive(Default)]
pub struct Foreign(Mutex<Locked>);

/// The content of [`Foreign`].
#[derive(Default)]
pub struct Locked {
    /// The id of each key's grant.
    pub(crate) grants: BTreeMap<Bytes, Hlc>,
    pub(crate) copies: Copies,
    /// The lock entries.
    pub reached: Reached,
    /// True if a watched key has changed.
    pub is_outdated: bool,
    /// The rows that the last run has lacked. That run has written nothing.
    pub missing: BTreeMap<Bytes, Vec<Wanted>>,
    /// The keys for which the last run has stored a decision.
    pub changed: BTreeSet<Bytes>,
}

impl Foreign {
    /// Never blocks for long: a run works on its own copy.
    pub fn get(&self) -> MutexGuard<'_, Locked> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Locked {
    /// Adds the rows of a grant. False if the key was unlocked since an earlier grant, so that the attempt must end.
    pub fn add(&mut self, key: &Bytes, grant: Grant) -> Result<bool, Error> {
        grant.pages.into_iter().try_for_each(|page| self.copies.add(page))?;
        Ok(*self.grants.entry(key.clone()).or_insert(grant.id) == grant.id)
    }
}

/// The coordinator's reply: that of the commands, with the lock entries for the client's session.
pub(crate) fn with_reached(reply: Reply, reached: &Reached) -> Reply {
    Reply::Array(vec![Reply::Bulk(wire::encoded(reached)), reply])
}

/// Reverses [`with_reached`]. A refusal has no entries.
pub(crate) fn without_reached(reply: Reply) -> Result<(Reply, Reached), Error> {
    let Reply::Array(pair) = reply else { return Ok((reply, Reached::default())) };
    let Ok([Reply::Bulk(reached), reply]) = <[Reply; 2]>::try_from(pair) else {
        return Err(Error::Unknown("the coordinator's reply is malformed: the write may have been applied".to_owned()));
    };
    Ok((reply, wire::decoded(reached).map_err(lc_crdt::RowError::from)?))
}
