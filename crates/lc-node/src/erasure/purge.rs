//! The last stage of an erasure: removes the deleted values from the journal, the record store's files and the
//! Raft log.

use std::sync::Arc;

use lc_catalogue::{Erasure, ErasureStage};
use lc_core::NodeId;
use lc_duty::absent_nodes;
use lc_journal::Position;
use lc_member::Kept;
use lc_store::Store;

use super::{INTERVAL, RETRY, hashes_of};
use crate::{Node, task};

pub(super) async fn follow(node: Arc<Node>) {
    loop {
        node.wait_for_erasures().await;
        let began = node.now();
        let outcome = run(&node).await;
        let has_failed = outcome.is_err();
        node.erasing.delays.lock().purge = outcome.err().unwrap_or_default();
        if has_failed {
            // A failed attempt may have rewritten most of the store.
            tokio::time::sleep((node.now().saturating_sub(began) * 3).min(RETRY * 600)).await;
        }
    }
}

/// One purge serves every erasure that is ready, as soon as any of them is due.
async fn run(node: &Node) -> Result<(), String> {
    let catalogue = node.control_plane.catalogue();
    let awaiting = node.awaiting_erasures(&catalogue, ErasureStage::Purging);
    let now_ms = node.right_ms();
    let is_due = |erasure: &Erasure| erasure.is_due(now_ms);
    if !awaiting.iter().any(is_due) {
        return Ok(());
    }
    node.require_placements(&catalogue)?;
    let ready = node.startable(&catalogue, awaiting)?;
    if !ready.iter().any(is_due) {
        return Ok(());
    }
    let lists = ready.iter().map(|erasure| node.listed_keys(erasure)).collect::<Result<Vec<_>, _>>()?;
    let erased = hashes_of(lists.iter().flatten());
    node.member.write().forget_erased_conflicts(&erased).map_err(|error| error.to_string())?;
    // The Raft log has the earlier results of reports. A remote node keeps only the latest catalogue.
    if node.config.remote.is_none() {
        node.control_plane.group().purge_log().await.map_err(|error| format!("truncating the Raft log: {error}"))?;
    }
    node.observation.monitoring.clear_logs();
    let end = node.member.write().end_journal_segment(node.wall_ms()).map_err(|error| error.to_string())?;
    node.sync_journal().await?;
    node.flush_for_backup().await.map_err(|refusal| refusal.text)?;
    // The journal goes first, because that frees space for the store's rewrite.
    wait_while(node, || journal_delay(node, end, &ready)).await;
    wait_while(node, || store_delay(node)).await;
    node.erasing.delays.lock().purge = "rewriting the record store".to_owned();
    repeat_on_store(node, |store| store.purge()).await?;
    repeat_on_store(node, |store| store.is_purged()).await?;
    node.report_stage(ErasureStage::Purging, &ready).await?;
    tracing::info!(erasures = ready.len(), "purged erased keys from the journal and the record store");
    Ok(())
}

/// Releases the journal from the nodes that are exempt and still absent, and says what else keeps it.
fn journal_delay(node: &Node, end: Position, erasures: &[Erasure]) -> Option<String> {
    let catalogue = node.control_plane.catalogue();
    let served = || catalogue.erasures().iter().filter(|it| erasures.iter().any(|ready| ready.id == it.id));
    let mut absent = absent_nodes(node.now(), NodeId(node.config.node_id), &catalogue, &node.member.read());
    absent.retain(|id| served().any(|erasure| catalogue.is_exempt(erasure, id.0)));
    node.member.write().release_journal(end, absent);
    let journal = node.member.read().journal_view();
    (journal.dropped_bytes < end.0).then(|| match journal.kept {
        Some(Kept::Newcomers) => "the journal is never truncated; set storage.journal_truncate = true".to_owned(),
        Some(Kept::Unarchived) => "the journal is kept until the archive has it".to_owned(),
        Some(Kept::Peer { node: peer, .. }) => format!("the journal is kept until {} has it", node.region_of(peer.0)),
        Some(Kept::Unflushed | Kept::ChangeFeeds) | None => "truncating the journal".to_owned(),
    })
}

fn store_delay(node: &Node) -> Option<String> {
    let needed = node.store.approximate_bytes();
    let member = node.member.read();
    if !member.put_aside().is_empty() {
        return Some("waiting for a disk repair, which deletes the files that it has set aside".to_owned());
    }
    let lacks_space = node.config.bucket.is_none() && member.space().free_bytes.is_some_and(|free| free < needed);
    lacks_space.then(|| format!("the disk needs {} MB of free space to rewrite the store", needed.div_ceil(1_000_000)))
}

async fn wait_while(node: &Node, delay: impl Fn() -> Option<String>) {
    while let Some(why) = delay() {
        pause(node, why).await;
    }
}

/// Repeats a blocking step until no snapshot prevents it.
async fn repeat_on_store(node: &Node, step: fn(&dyn Store) -> Result<bool, lc_store::Error>) -> Result<(), String> {
    loop {
        let store = node.store.clone();
        let outcome = task::spawn_blocking(move || step(&*store)).await.map_err(|error| error.to_string())?;
        if outcome.map_err(|error| error.to_string())? {
            return Ok(());
        }
        let why = match node.store.remote_stats() {
            Some(stats) => node.bucket_outage().or(stats.purge_delay).unwrap_or_default(),
            None => "waiting for a backup or a long command that reads the old files".to_owned(),
        };
        pause(node, why).await;
    }
}

async fn pause(node: &Node, why: String) {
    node.erasing.delays.lock().purge = why;
    tokio::time::sleep(INTERVAL * 2).await;
}
