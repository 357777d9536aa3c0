//! Requests to erase keys, and their progress.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use lc_api::erasures::{self as api, Erasures, Key, NewErasure, NodeProgress};
use lc_catalogue::{Catalogue, Erasure, ErasureChange, ErasureStage};
use lc_core::{Level, limits};
use lc_db::erasure::{ErasedKeys, hash_of};
use lc_env::{Random, RealRandom};
use lc_policy::GLOBAL_ERASURE_LIST;

use super::{Refusal, RefusalKind};
use crate::erasure::Delays;
use crate::{Asked, ClientInfo, Node};

impl Node {
    /// Starts an erasure, and deletes the keys. The nodes finish it in the background. If the future is dropped, the
    /// erasure may still start.
    pub async fn erase(self: &Arc<Node>, request: NewErasure) -> Result<api::Erasure, Refusal> {
        self.erase_as(RealRandom.u64(), request).await
    }

    /// Like [`Node::erase`], with the id that the erasure has in every shard.
    pub async fn erase_as(self: &Arc<Node>, id: u64, request: NewErasure) -> Result<api::Erasure, Refusal> {
        let keys = decoded(request.keys)?;
        if !self.reaches_level(Level::CONSENSUS).await {
            return Err(Refusal::unavailable("keys can be erased once every node runs a release that supports it"));
        }
        if self.config.remote.is_some() {
            return Err(Refusal::new(RefusalKind::NotOffered, "a remote region cannot start an erasure; use another"));
        }
        let lists = self.lists_of(id, &keys)?;
        let refused = |why: String| Refusal::unavailable(format!("{why}; nothing was erased"));
        let barrier = self.control_plane.group().read_barrier().await;
        barrier.map_err(|error| refused(format!("an erasure needs the catalogue: {error}")))?;
        let _deleting = self.erasing.requests.read().await;
        self.change_erasure_lists(&lists, ErasedKeys::add_to_list).await.map_err(refused)?;
        let last = self.member.read().last_dot();
        let (tables, listed) = (lists.iter().map(|keys| keys.table.clone()).collect(), (last.replica.0, last.seq));
        let begin = ErasureChange::Begin { id, tables, keys: keys.len() as u32, listed, purge_now: request.purge_now };
        if let Err(refusal) = self.change_erasures(begin).await {
            if refusal.kind != RefusalKind::Unknown {
                // A list that stays has one effect: restores leave its keys out.
                let _ = self.change_erasure_lists(&lists, ErasedKeys::remove_from_list).await;
            }
            return Err(refusal);
        }
        self.update_erasure_fence();
        // The background scan deletes every key that these commands miss.
        let _ = tokio::time::timeout(DELETE_TIMEOUT, self.delete_by_name(keys)).await;
        let catalogue = self.control_plane.catalogue();
        let erasure = catalogue.erasures().iter().find(|erasure| erasure.id == id);
        let late = || Refusal::new(RefusalKind::Unknown, "the erasure has started, but this node does not show it yet");
        let delays = catalogue.active_nodes().map(|node| (node.id.0, Delays::default())).collect();
        Ok(progress(&catalogue, erasure.ok_or_else(late)?, &delays, self.right_ms()))
    }

    /// The unfinished erasures and the latest finished ones. Safe to cancel.
    pub async fn erasures(&self) -> Erasures {
        let mut delays = BTreeMap::from([(self.config.node_id, self.erasing.delays())]);
        if self.control_plane.catalogue().erasures().iter().any(|erasure| erasure.ended_ms.is_none()) {
            delays
                .extend(self.query_erasure_delays().await.into_iter().filter_map(|peer| Some((peer.node, peer.body?))));
        }
        let (catalogue, now_ms) = (self.control_plane.catalogue(), self.right_ms());
        // A client that is told `deleted` may write the keys at once.
        self.update_erasure_fence();
        Erasures { erasures: catalogue.erasures().iter().map(|it| progress(&catalogue, it, &delays, now_ms)).collect() }
    }

    /// One erasure. Safe to cancel.
    pub async fn erasure(&self, id: &str) -> Result<api::Erasure, Refusal> {
        let unknown = || Refusal::new(RefusalKind::NotFound, "no such erasure; only the latest finished ones are kept");
        self.erasures().await.erasures.into_iter().find(|erasure| erasure.id == id).ok_or_else(unknown)
    }

    /// Makes the purge of every unfinished erasure due. If the future is dropped, that may still happen.
    pub async fn purge_erasures(&self) -> Result<Erasures, Refusal> {
        if !self.control_plane.catalogue().erasures().is_empty() {
            self.change_erasures(ErasureChange::PurgeNow).await?;
        }
        Ok(self.erasures().await)
    }

    /// The keys' hashes by table. No error repeats a key, because a key can be personal data.
    fn lists_of(&self, id: u64, keys: &BTreeSet<Bytes>) -> Result<Vec<ErasedKeys>, Refusal> {
        let (tables, requested_ms) = (self.tables(), self.right_ms());
        let mut lists = BTreeMap::new();
        for key in keys {
            let table = tables.of_key(key);
            if !table.is_held_in(&self.config.region) {
                let elsewhere = lc_db::Error::elsewhere(table, &self.config.region);
                return Err(Refusal::new(RefusalKind::Conflict, format!("{elsewhere}; nothing was erased")));
            }
            let global = table.has_global_copy(key).then_some(GLOBAL_ERASURE_LIST);
            for list in global.into_iter().chain([table.name.as_str()]) {
                let new = || ErasedKeys { id, table: list.to_owned(), requested_ms, ..ErasedKeys::default() };
                lists.entry(list).or_insert_with(new).hashes.push(hash_of(key));
            }
        }
        Ok(lists.into_values().collect())
    }

    async fn delete_by_name(self: &Arc<Node>, keys: BTreeSet<Bytes>) {
        let mut connection = self.connect(ClientInfo { address: "operator".to_owned(), ..ClientInfo::default() });
        for key in keys {
            let _ = connection.call(&[Bytes::from_static(b"DEL"), key], Asked::default()).await;
        }
    }
}

fn decoded(keys: Vec<Key>) -> Result<BTreeSet<Bytes>, Refusal> {
    if !(1..=KEYS_MAX).contains(&keys.len()) {
        return Err(Refusal::invalid(format!("keys: an erasure has 1 to {KEYS_MAX} keys, not {}", keys.len())));
    }
    let decode = |(at, key): (usize, Key)| {
        let invalid = |why: &str| Refusal::invalid(format!("key number {} {why}; nothing was erased", at + 1));
        let bytes = match key {
            Key::Text(text) => text.into_bytes(),
            Key::Bytes { base64 } => BASE64_STANDARD.decode(base64).map_err(|_| invalid("is not valid base64"))?,
        };
        match () {
            () if bytes.len() > limits::KEY_BYTES_MAX => Err(invalid("is longer than any key")),
            () => Ok(Bytes::copy_from_slice(&lc_policy::stored_key(&bytes))),
        }
    };
    keys.into_iter().enumerate().map(decode).collect()
}

/// `delays` has the nodes that have answered.
fn progress(catalogue: &Catalogue, erasure: &Erasure, delays: &BTreeMap<u16, Delays>, now_ms: u64) -> api::Erasure {
    let state = match erasure.stage {
        ErasureStage::Fencing | ErasureStage::Deleting => "deleting",
        ErasureStage::Purging if now_ms.max(erasure.requested_ms) < erasure.purge_due_ms => "deleted",
        ErasureStage::Purging => "purging",
        ErasureStage::Complete => "purged",
        ErasureStage::Failed => "failed",
    };
    let has_ended = erasure.ended_ms.is_some();
    let of_node = |node: &lc_catalogue::Node| {
        let is_done = erasure.done.contains_key(&node.id.0);
        let (state, why) = match delays.get(&node.id.0) {
            _ if !is_done && !erasure.nodes.contains(&node.id.0) && (has_ended || !node.is_active()) => return None,
            _ if erasure.stage == ErasureStage::Failed => (state, LIST_LOST),
            _ if is_done && !erasure.is_fenced() => ("purged", ""),
            _ if !node.is_active() => ("removed", "it left the cluster before it had purged; destroy its disk"),
            None if node.remote.is_some() && !is_done => ("waiting", "for the report of this remote region"),
            None if node.remote.is_some() => ("waiting", "for the other nodes"),
            None => ("unreachable", ""),
            Some(_) if is_done => ("waiting", "for the other nodes"),
            Some(delays) if erasure.is_fenced() => (state, delays.deletion.as_str()),
            Some(delays) => (state, if state == "purging" { delays.purge.as_str() } else { "" }),
        };
        Some(NodeProgress {
            shard: None,
            node: node.id.0,
            region: node.region.clone(),
            state: state.into(),
            why: why.into(),
        })
    };
    api::Erasure {
        id: format!("{:016x}", erasure.id),
        state: state.to_owned(),
        tables: erasure.tables.iter().filter(|table| *table != GLOBAL_ERASURE_LIST).cloned().collect(),
        keys: erasure.keys,
        requested_ms: erasure.requested_ms,
        purge_due_ms: erasure.purge_due_ms,
        ended_ms: erasure.ended_ms,
        nodes: catalogue.nodes().filter_map(of_node).collect(),
    }
}

const LIST_LOST: &str = "a FLUSHALL or the loss of a node has removed the list of the keys; erase them again";
/// Their hashes are one field of 16 KB.
const KEYS_MAX: usize = 1000;
const DELETE_TIMEOUT: Duration = Duration::from_secs(2);
