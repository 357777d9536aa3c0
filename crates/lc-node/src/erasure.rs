//! Takes this node through the stages of erasures. docs/internals/erasure.md has the protocol.

mod deletion;
mod edges;
pub(crate) mod lists;
mod purge;
mod sql;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Catalogue, Change, Erasure, ErasureChange, ErasureStage};
use lc_core::{ReplicaId, VersionVector};
use lc_db::erasure::{ErasedKeys, KeyHashes};
use lc_db::{Caller, Operation, Reply, Txn};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{Node, task};

/// This node's state of erasures.
#[derive(Default)]
pub(crate) struct Erasing {
    /// The keys of each erasure for which this node refuses writes.
    fenced: Mutex<BTreeMap<u64, Vec<ErasedKeys>>>,
    delays: Mutex<Delays>,
    /// Built when an edge first sends a queued write.
    index: Mutex<Option<Arc<edges::Index>>>,
    /// Shared by the requests whose deletions are on their way. A stage is reported only between requests.
    pub(crate) requests: tokio::sync::RwLock<()>,
    /// Held from the start of a report's count until its result is published. A deletion is reported only between
    /// counts, so that no later result includes the deleted records.
    pub(crate) reports: tokio::sync::Mutex<()>,
}

/// Why a node has not finished a stage; empty if nothing delays it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Delays {
    pub(crate) deletion: String,
    pub(crate) purge: String,
}

impl Erasing {
    pub(crate) fn delays(&self) -> Delays {
        self.delays.lock().clone()
    }
}

/// Call before the node accepts writes: it must not forget a fence that it has reported.
pub(crate) fn start(node: &Arc<Node>) {
    node.update_erasure_fence();
    task::spawn_until_stop(node, lists::import_restored(node.clone()));
    task::spawn_until_stop(node, lists::index_older_lists(node.clone()));
    task::spawn_until_stop(node, deletion::follow(node.clone()));
    task::spawn_until_stop(node, purge::follow(node.clone()));
}

impl Node {
    /// Refuses writes to the keys of exactly those erasures that need it, as far as their lists have arrived.
    pub(crate) fn update_erasure_fence(&self) {
        let mut fenced = self.erasing.fenced.lock();
        let catalogue = self.control_plane.catalogue();
        let mut now = BTreeMap::new();
        for erasure in catalogue.erasures().iter().filter(|erasure| erasure.is_fenced()) {
            // The keys stay fenced if a FLUSHALL of release 7458f05 removes their list.
            let known = fenced.get(&erasure.id).filter(|known| known.len() == self.lists_held(erasure).count());
            now.insert(erasure.id, known.cloned().unwrap_or_else(|| self.listed_keys(erasure).unwrap_or_default()));
        }
        if now != *fenced {
            self.member.write().fence_erased(hashes_of(now.values().flatten()));
            *fenced = now;
        }
    }

    /// Whether this node has finished a purge that the records at `vector` have not seen.
    pub(crate) fn has_purged_since(&self, vector: &VersionVector) -> bool {
        let catalogue = self.control_plane.catalogue();
        let purged = |erasure: &&Erasure| matches!(erasure.stage, ErasureStage::Purging | ErasureStage::Complete);
        let mut ends = catalogue.erasures().iter().filter(purged).filter_map(|it| it.done.get(&self.config.node_id));
        ends.any(|&(replica, seq)| vector.get(ReplicaId(replica)) < seq)
    }

    /// The tables of an erasure whose lists this region holds. The purge of narrowed placements has no lists.
    fn lists_held<'a>(&'a self, erasure: &'a Erasure) -> impl Iterator<Item = &'a String> {
        let tables = self.tables();
        let is_held = move |table: &&String| tables.may_hold(&self.config.region, &lc_policy::erasure_list_key(table));
        erasure.tables.iter().filter(|_| erasure.narrowed_upto.is_none()).filter(is_held)
    }

    fn listed_keys(&self, erasure: &Erasure) -> Result<Vec<ErasedKeys>, String> {
        let found =
            self.lists_held(erasure).map(|table| self.read_records(|member| member.erased_keys(table, erasure.id)));
        found.filter_map(Result::transpose).collect::<Result<_, _>>().map_err(|error| error.to_string())
    }

    /// The erasures in one stage that wait for this node.
    fn awaiting_erasures(&self, catalogue: &Catalogue, stage: ErasureStage) -> Vec<Erasure> {
        let me = self.config.node_id;
        let is_active = catalogue.storing_nodes().any(|node| node.id.0 == me);
        // An excused node purges when the erasure is complete.
        let stage_of = |it: &Erasure| if it.stage == ErasureStage::Complete { ErasureStage::Purging } else { it.stage };
        let awaits = |it: &&Erasure| {
            is_active && stage_of(it) == stage && !it.is_postponed(self.right_ms()) && catalogue.awaits_erasure(it, me)
        };
        catalogue.erasures().iter().filter(awaits).cloned().collect()
    }

    /// The erasures whose stage this node can start. Fails with the reason if there are only others.
    fn startable(&self, catalogue: &Catalogue, mut erasures: Vec<Erasure>) -> Result<Vec<Erasure>, String> {
        let live: Vec<ReplicaId> = catalogue.storing_nodes().map(|it| ReplicaId::new(it.id, it.incarnation)).collect();
        let mut delay = None;
        erasures
            .retain(|it| self.member.read().check_settled(&it.after, &live).map_err(|why| delay = Some(why)).is_ok());
        delay.filter(|_| erasures.is_empty()).map_or(Ok(erasures), Err)
    }

    /// The member must know of a narrowed placement, and then is not settled until it has deleted the table's rows.
    fn require_placements(&self, catalogue: &Catalogue) -> Result<(), String> {
        if self.tables().placement_version() < catalogue.tables().placement_version() {
            return Err("waiting for a change of placement".to_owned());
        }
        Ok(())
    }

    /// Reports a finished stage, once this node's writes are durable. Retries until the catalogue has the report: the
    /// stage must not run again while the report may still arrive, because the keys may accept writes by then.
    async fn report_stage(&self, stage: ErasureStage, erasures: &[Erasure]) -> Result<(), String> {
        drop(self.erasing.requests.write().await);
        let last = self.member.read().last_dot();
        self.sync_journal().await?;
        if self.audit.is_on() {
            let lists: Vec<_> = erasures.iter().flat_map(|it| self.listed_keys(it).unwrap_or_default()).collect();
            crate::run_blocking(|| self.audit_erased(stage, &lists));
        }
        let ids: BTreeSet<u64> = erasures.iter().map(|erasure| erasure.id).collect();
        let done = ErasureChange::Done { node: self.config.node_id, stage, ids, last: (last.replica.0, last.seq) };
        while self.change_erasures(done.clone()).await.is_err() {
            tokio::time::sleep(RETRY).await;
        }
        Ok(())
    }

    /// Changes the catalogue. When this returns, this node's copy has the change.
    pub(crate) async fn change_erasures(&self, change: ErasureChange) -> Result<(), crate::admin::Refusal> {
        self.change_catalogue(Change::Erasure(change)).await.map(drop)
    }

    /// Changes lists of erased keys in one write, and waits until it is durable.
    pub(crate) async fn change_erasure_lists(
        &self,
        lists: &[ErasedKeys],
        change: impl Fn(&ErasedKeys, &mut Txn<'_>) -> Result<(), lc_db::Error>,
    ) -> Result<(), String> {
        write(self, &[], |txn| lists.iter().try_for_each(|keys| change(keys, txn)))
            .map_err(|error| error.to_string())?;
        self.sync_journal().await
    }

    async fn sync_journal(&self) -> Result<(), String> {
        let end = self.member.read().appended();
        self.activity.stir(self.now());
        self.wakeup.urgent();
        self.durable(end).await.map_err(|error| error.to_string())
    }

    /// Waits until an erasure is unfinished here or elsewhere, or a fence must be lifted.
    async fn wait_for_erasures(&self) {
        tokio::time::sleep(INTERVAL).await;
        let has_work = |catalogue: &Catalogue| {
            catalogue
                .erasures()
                .iter()
                .any(|it| it.ended_ms.is_none() || catalogue.awaits_erasure(it, self.config.node_id))
        };
        let is_fencing = || !self.erasing.fenced.lock().is_empty();
        while !is_fencing() && !self.control_plane.wait_until(IDLE, has_work).await {}
    }
}

/// A write of an erasure. The audit log has the erasure's own events instead.
fn write(
    node: &Node,
    keys: &[&[u8]],
    change: impl Fn(&mut Txn<'_>) -> Result<(), lc_db::Error>,
) -> Result<(), lc_db::Error> {
    let operation = Operation { name: "erase", keys };
    node.write_records(Caller::unaudited(), operation, |txn| change(txn).map(|()| Reply::OK)).map(drop)
}

fn hashes_of<'a>(lists: impl IntoIterator<Item = &'a ErasedKeys>) -> KeyHashes {
    lists.into_iter().flat_map(|keys| keys.hashes.iter().copied()).collect()
}

const INTERVAL: Duration = Duration::from_millis(100);
const RETRY: Duration = Duration::from_secs(1);
const IDLE: Duration = Duration::from_secs(2);
