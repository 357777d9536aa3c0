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
use lc_policy::{GLOBAL_ERASURE_LIST, KeyClass, Table};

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
        let (lists, found) = self.lists_of(id, &keys)?;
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
        Ok(api::Erasure {
            found: Some(found),
            ..progress(&catalogue, erasure.ok_or_else(late)?, &delays, self.right_ms())
        })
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
        let unknown = || Refusal::not_found(UNKNOWN_ERASURE);
        self.erasures().await.erasures.into_iter().find(|erasure| erasure.id == id).ok_or_else(unknown)
    }

    /// Makes the purge of every unfinished erasure due, and purges narrowed placements and deleted SQL rows.
    /// `id` is the id of that purge in every shard. If the future is dropped, both may still happen.
    pub async fn purge_erasures(&self, id: Option<u64>) -> Result<Erasures, Refusal> {
        let catalogue = self.control_plane.catalogue();
        if !catalogue.erasures().is_empty() {
            self.change_erasures(ErasureChange::PurgeNow).await?;
        }
        if !catalogue.unpurged_tables().is_empty() {
            if self.reaches_level(Level::LIFECYCLE).await {
                self.change_erasures(ErasureChange::PurgeNarrowed { id: id.unwrap_or_else(|| RealRandom.u64()) })
                    .await?;
            } else if catalogue.erasures().iter().all(|erasure| erasure.ended_ms.is_some()) {
                // Otherwise the purge of an erasure rewrites the same files.
                let text = "a narrowed placement can be purged once every node runs a release that supports it";
                return Err(Refusal::unavailable(text));
            }
        }
        Ok(self.erasures().await)
    }

    /// The keys' hashes by list, and the number of keys that have a record. No error repeats a key, because a key can
    /// be personal data.
    fn lists_of(&self, id: u64, keys: &BTreeSet<Bytes>) -> Result<(Vec<ErasedKeys>, u32), Refusal> {
        let (tables, catalogue, requested_ms) = (self.tables(), self.control_plane.catalogue(), self.right_ms());
        let (mut lists, mut pasts, mut found) = (BTreeMap::new(), BTreeMap::new(), 0);
        for key in keys {
            let table = tables.of_key(key);
            if !table.is_held_in(&self.config.region) {
                let elsewhere = lc_db::Error::elsewhere(table, &self.config.region);
                return Err(Refusal::conflict(format!("{elsewhere}; nothing was erased")));
            }
            self.check_escaped(key)?;
            // A record that cannot be read is erased like any other.
            let written_ms =
                self.read_records(|member| member.oldest_write_ms(self.wall_ms(), key)).unwrap_or(Some(u64::MAX));
            // During a move, both shards may have the record.
            found += u32::from(written_ms.is_some() && tables.shard().is_none_or(|shard| shard.owns(key)));
            // The backups of other regions may have the key, and their restores need its hash.
            let (was_everywhere, with_copies): &(bool, Vec<Table>) = pasts
                .entry(&table.name)
                .or_insert_with(|| (catalogue.was_narrowed_from_all(table), catalogue.with_past_global_fields(table)));
            let is_global = *was_everywhere
                || table.has_global_copy(key)
                || with_copies.iter().any(|past| past.has_global_copy(key));
            let earlier = written_ms.and_then(|at_ms| catalogue.table_before_declaration(&table.name, at_ms));
            let is_wider =
                |it: &Table| it.policy.placement != table.policy.placement && it.is_held_in(&self.config.region);
            let earlier = earlier.filter(|name| tables.named(name).is_some_and(|it| is_wider(it)));
            for list in is_global.then_some(GLOBAL_ERASURE_LIST).into_iter().chain(earlier).chain([table.name.as_str()])
            {
                let new = || ErasedKeys { id, table: list.to_owned(), requested_ms, ..ErasedKeys::default() };
                lists.entry(list).or_insert_with(new).hashes.push(hash_of(key));
            }
        }
        Ok((lists.into_values().collect(), found))
    }

    /// Refuses a key whose record an earlier release has stored without escaping: the erasure would miss that record.
    fn check_escaped(&self, stored: &[u8]) -> Result<(), Refusal> {
        let key = lc_policy::client_key(stored);
        let exists = || matches!(self.read_records(|member| member.oldest_write_ms(self.wall_ms(), &key)), Ok(Some(_)));
        if KeyClass::of(&key) == KeyClass::RequestId && exists() {
            return Err(Refusal::conflict(UNESCAPED));
        }
        Ok(())
    }

    async fn delete_by_name(self: &Arc<Node>, keys: BTreeSet<Bytes>) {
        let mut connection = self.connect(ClientInfo { address: "operator".to_owned(), ..ClientInfo::default() });
        // Each shard counts and deletes its own keys.
        let shard = self.tables().shard().cloned();
        for key in keys.into_iter().filter(|key| shard.as_ref().is_none_or(|shard| shard.owns(key))) {
            let _ = connection.call(&[Bytes::from_static(b"DEL"), key], Asked::default()).await;
        }
    }
}

/// The time after which [`Node::erasures`] has every erasure that this shard has begun, in Unix ms.
pub fn erasures_listed_after_ms(node: &Node) -> u64 {
    node.control_plane.catalogue().erasures_listed_after_ms()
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
        ErasureStage::Fencing | ErasureStage::Deleting if erasure.is_postponed(now_ms) => "deleted",
        ErasureStage::Fencing | ErasureStage::Deleting => "deleting",
        ErasureStage::Purging if !erasure.is_due(now_ms) => "deleted",
        ErasureStage::Purging => "purging",
        ErasureStage::Complete => "purged",
        ErasureStage::Failed => "failed",
    };
    let has_ended = erasure.ended_ms.is_some();
    let of_node = |node: &lc_catalogue::Node| {
        let is_done = erasure.done.contains_key(&node.id.0);
        let (state, why) = match delays.get(&node.id.0) {
            _ if !is_done && !erasure.nodes.contains(&node.id.0) && (has_ended || !node.is_active()) => return None,
            // Its own shard reports it.
            _ if catalogue.split_away(node.id).is_some() => return None,
            _ if erasure.stage == ErasureStage::Failed => (state, LIST_LOST),
            _ if is_done && !erasure.is_fenced() => ("purged", ""),
            _ if erasure.excused.contains(&node.id.0) && (has_ended || catalogue.is_exempt(erasure, node.id.0)) => {
                ("exempt", EXEMPT)
            }
            _ if !node.is_active() => ("removed", REMOVED),
            None if node.remote.is_some() && !is_done => ("waiting", api::AWAITS_REMOTE),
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
    let regions: BTreeSet<&String> = catalogue.storing_nodes().map(|node| &node.region).collect();
    let is_never_in = |region: &&String| erasure.tables.iter().all(|table| catalogue.has_never_stored(region, table));
    api::Erasure {
        found: None,
        never_in: regions.into_iter().filter(is_never_in).cloned().collect(),
        id: format!("{:016x}", erasure.id),
        state: state.to_owned(),
        tables: erasure.tables.iter().filter(|table| *table != GLOBAL_ERASURE_LIST).cloned().collect(),
        keys: erasure.keys,
        requested_ms: erasure.requested_ms,
        purge_due_ms: erasure.purge_due_ms,
        ended_ms: erasure.ended_ms,
        nodes: catalogue.nodes().filter_map(of_node).chain(of_removed_shards(catalogue, erasure)).collect(),
    }
}

/// Only shard 0 lists these nodes, although a shard that is split off inherits its erasures.
fn of_removed_shards(catalogue: &Catalogue, erasure: &Erasure) -> Vec<NodeProgress> {
    let (is_first, mut removed) = (catalogue.shard().is_some_and(|shard| shard.number == 0), Vec::new());
    for (shard, nodes) in erasure.removed_shards.iter().filter(|_| is_first) {
        removed.extend(nodes.iter().map(|(node, region)| NodeProgress {
            shard: Some(*shard),
            node: *node,
            region: region.clone(),
            state: "removed".into(),
            why: REMOVED.into(),
        }));
    }
    removed
}

/// The error for an id that the list of erasures lacks.
pub const UNKNOWN_ERASURE: &str = "no such erasure; only the latest finished ones are kept";
const LIST_LOST: &str = "the list of the keys was lost before every node had it; erase them again";
const UNESCAPED: &str = "an earlier release has stored one of the keys as if it were internal; rename that key to \
    another name and back, and try again; nothing was erased";
const REMOVED: &str = "it left the cluster before it had purged; destroy its disk";
const EXEMPT: &str = "it was absent, and has never stored these tables";
/// Their hashes are one field of 16 KB.
const KEYS_MAX: usize = 1000;
const DELETE_TIMEOUT: Duration = Duration::from_secs(2);
