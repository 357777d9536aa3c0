//! Writes that a remote node made before it learned of a narrower placement.
//!
//! Only a region that stores the write's tables may take it from the remote node. If another region applied it in part,
//! all later writes of that region would depend on a write that the tables' regions can get only from the remote node.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Dot, NodeId};
use lc_crdt::{Entry, Op};
use lc_policy::Tables;
use lc_repl::Time;
use parking_lot::Mutex;

use crate::member::Member;
use crate::placement;

/// The latest blocked write of each remote node.
#[derive(Default)]
pub(crate) struct BlockedWrites(Mutex<BTreeMap<NodeId, Noted>>);

#[derive(Clone)]
struct Noted {
    dot: Dot,
    tables: Vec<String>,
    since: Time,
}

/// A write that holds up the later writes of its remote node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BlockedWrite {
    /// The write.
    pub dot: Dot,
    /// Its tables that have a restricted placement.
    pub tables: Vec<String>,
    /// The regions that store all of these tables.
    pub regions: Vec<String>,
    /// How long it has been blocked.
    pub age: Time,
}

impl Member {
    /// A remote node's write that this node lacks and may not take. On the remote node itself, its write that an export
    /// had to leave out, until another node confirms it.
    pub fn blocked_write(&self, node: NodeId) -> Option<BlockedWrite> {
        let Noted { dot, tables, since } = self.blocked_writes.0.lock().get(&node).cloned()?;
        let stores_all =
            |region: &&str| tables.iter().all(|name| self.tables.named_or_enclosing(name).receives(region));
        let has_ended = match self.settings.as_remote(&self.tables) {
            Some(_) => self.replicator.peers().any(|(_, peer)| peer.have.covers(dot)),
            None => self.replicator.applied().covers(dot) || stores_all(&self.settings.region.as_str()),
        };
        let regions: BTreeSet<&str> = self.settings.regions().filter(stores_all).collect();
        let (regions, age) =
            (regions.into_iter().map(str::to_owned).collect(), self.failover.last_time().saturating_sub(since));
        (!has_ended).then_some(BlockedWrite { dot, tables, regions, age })
    }

    /// Records a blocked write, which a bundle may also report.
    pub fn note_blocked_write(&self, dot: Dot, tables: Vec<String>) {
        let mut all = self.blocked_writes.0.lock();
        if all.get(&dot.replica.node()).is_none_or(|known| known.dot != dot) {
            all.insert(dot.replica.node(), Noted { dot, tables, since: self.failover.last_time() });
        }
    }

    /// Whether this node must leave a remote node's entry to another region. Records the entry if so.
    pub(in crate::member) fn blocks_remote_entry(&self, from: NodeId, entry: &Entry) -> bool {
        let is_partial = || {
            entry.ops.iter().any(|op| matches!(op, Op::Withheld { .. }))
                || placement::first_withheld(entry, &self.tables, &self.settings.region).is_some()
        };
        let is_blocked = self.tables.remotes().contains_key(&from)
            && entry.dot.replica.node() == from
            && !self.replicator.applied().covers(entry.dot)
            && is_partial();
        if is_blocked {
            self.note_blocked_write(entry.dot, restricted_tables_of(&self.tables, entry));
        }
        is_blocked
    }
}

/// The names of the tables of an entry that a remote region does not store.
pub(in crate::member) fn restricted_tables_of(tables: &Tables, entry: &Entry) -> Vec<String> {
    let without_any = placement::entry_for(entry, tables, "");
    let names = placement::notes(&without_any).map(|(name, _)| String::from_utf8_lossy(name).into_owned());
    names.collect::<BTreeSet<_>>().into_iter().collect()
}
