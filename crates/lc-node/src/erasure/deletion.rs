//! The first two stages of an erasure: fencing the keys, and deleting everything that earlier writes have left.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Erasure, ErasureChange, ErasureStage};
use lc_core::{Dot, ReplicaId};
use lc_db::erasure::{ErasedKeys, KeyHashes, keep_request_id};
use lc_member::Redaction;
use lc_policy::{KeyClass, Primary, Quotes, sql_database};

use super::{hashes_of, sql, write};
use crate::Node;

pub(super) async fn follow(node: Arc<Node>) {
    let mut swept = Vec::new();
    loop {
        node.wait_for_erasures().await;
        node.update_erasure_fence();
        let began = node.now();
        let outcome = run(&node, ErasureStage::Fencing).await.and(run(&node, ErasureStage::Deleting).await);
        let outcome = outcome.and(sweep_remote_writes(&node, &mut swept).await);
        let has_failed = outcome.is_err();
        node.erasing.delays.lock().deletion = outcome.err().unwrap_or_default();
        if has_failed {
            // Repeated scans take at most half of the time.
            tokio::time::sleep(node.now().saturating_sub(began)).await;
        }
    }
}

/// Runs a stage for all erasures that are ready for it. The error says what the others wait for.
async fn run(node: &Node, stage: ErasureStage) -> Result<(), String> {
    if node.awaiting_erasures(&node.control_plane.catalogue(), stage).is_empty() {
        return Ok(());
    }
    // A remote node has no leader to ask, and always stores a catalogue before the writes that follow it.
    if stage == ErasureStage::Deleting && node.config.remote.is_none() {
        confirm_catalogue(node).await?;
    }
    let catalogue = node.control_plane.catalogue();
    // Until then a move may still bring a key, from a source that has not heard of the erasure.
    if stage == ErasureStage::Deleting && catalogue.slot_moves().running.as_ref().is_some_and(|it| !it.is_committed()) {
        return Err("waiting for the end of a move of slots".to_owned());
    }
    let awaiting = node.awaiting_erasures(&catalogue, stage);
    // The replies that this node stores after its report must follow the new placements.
    if awaiting.iter().any(|erasure| erasure.is_automatic) {
        node.require_placements(&catalogue)?;
        // A field that is no longer global leaves the copies by a write, which the report must cover too.
        if !crate::storage::global_copies::is_finished(node, &catalogue.tables()) {
            return Err("updating the copies of global fields".to_owned());
        }
    }
    let (mut ready, mut delay) = (Vec::new(), Ok(()));
    for erasure in node.startable(&catalogue, awaiting)? {
        let is_due = stage == ErasureStage::Deleting && erasure.narrowed_upto.is_some();
        match if is_due { sql::sweep(node, &catalogue, &erasure).await } else { Ok(()) } {
            Ok(()) => ready.push(erasure),
            waits => delay = waits,
        }
    }
    if ready.is_empty() {
        return delay;
    }
    let lists = fenced_keys(node, &ready).await?;
    let left = sweep(node, &hashes_of(&lists), &ready).await?;
    if stage == ErasureStage::Deleting {
        if left > 0 {
            return Err(format!("waiting for the primaries of {left} keys to delete them"));
        }
        // A failover during the sweep may have rolled a deletion back.
        if node.startable(&catalogue, ready.clone())?.len() < ready.len() {
            return Ok(());
        }
        drop(node.erasing.reports.lock().await);
        let me = node.config.node_id;
        node.change_erasure_lists(&lists, |keys, txn| keys.add_to_list(txn).and(keys.mark_deleted(txn, me))).await?;
    }
    node.report_stage(stage, &ready).await
}

/// Deletes the keys again after writes of a remote region have arrived. The second stage would do that too, but it may be
/// weeks away. `swept` has the remote regions' last writes at the previous sweep.
async fn sweep_remote_writes(node: &Node, swept: &mut Vec<(ReplicaId, u64)>) -> Result<(), String> {
    let tables = node.tables();
    let fencing = || {
        let catalogue = node.control_plane.catalogue();
        catalogue.erasures().iter().filter(|it| it.stage == ErasureStage::Fencing).cloned().collect::<Vec<_>>()
    };
    if tables.remotes().is_empty() || node.config.remote.is_some() || fencing().is_empty() {
        return Ok(());
    }
    let applied = node.member.read().snapshot().applied;
    let written: Vec<_> =
        applied.iter().filter(|(replica, _)| tables.remotes().contains_key(&replica.node())).collect();
    if written != *swept {
        // No node accepts writes of the keys before this one has run the second stage.
        confirm_catalogue(node).await?;
        let erasures = fencing();
        sweep(node, &hashes_of(&fenced_keys(node, &erasures).await?), &erasures).await?;
        *swept = written;
    }
    Ok(())
}

/// After a restart, an outdated catalogue could make this node delete values written after the erasure.
async fn confirm_catalogue(node: &Node) -> Result<(), String> {
    let barrier = node.control_plane.group().read_barrier().await;
    barrier.map(drop).map_err(|error| format!("waiting for the catalogue: {error}"))
}

/// The keys of these erasures that this region holds, all of them fenced. Fails an erasure whose list is gone.
async fn fenced_keys(node: &Node, erasures: &[Erasure]) -> Result<Vec<ErasedKeys>, String> {
    node.update_erasure_fence();
    let mut lists = Vec::new();
    for erasure in erasures {
        let fenced = node.erasing.fenced.lock().get(&erasure.id).cloned().unwrap_or_default();
        let held = node.lists_held(erasure).count();
        if fenced.len() < held {
            if node.listed_keys(erasure)?.len() < held {
                node.change_erasures(ErasureChange::Fail { id: erasure.id }).await.map_err(|refusal| refusal.text)?;
            }
            return Err("reading the list of the keys".to_owned());
        }
        lists.extend(fenced);
    }
    Ok(lists)
}

/// Deletes the keys' records, stored replies, stranded writes and conflicts. Only hashes are known, and stored replies
/// have keys of their own, so it scans all keys. Returns how many keys and replies are left for their primaries.
async fn sweep(node: &Node, erased: &KeyHashes, erasures: &[Erasure]) -> Result<usize, String> {
    // A node that lacks the lists can still be the primary of a reply for which their holders wait.
    let has_replies = |erasure: &Erasure| erasure.keys > 0 && erasure.stage == ErasureStage::Deleting;
    if erased.is_empty() && !erasures.iter().any(purges_replies) && !erasures.iter().any(has_replies) {
        return Ok(0);
    }
    let Found { erased: found, mut left, stranded } = scan(node, erased, erasures).await?;
    // These go first, because the stored replies still show which of them were retried.
    for key in &stranded {
        let mut next = Some(0);
        while let Some(cursor) = next {
            let step = node.member.write().redact_stranded(node.wall_ms(), key, cursor, erased);
            next = step.map_err(|error| error.to_string())?;
            tokio::task::yield_now().await;
        }
    }
    for key in &found {
        // The error's text may name the key, and monitors see why an erasure waits.
        let is_gone = delete(node, key).map_err(|error| format!("cannot delete a key yet: {}", error.code()))?;
        left += usize::from(!is_gone);
        tokio::task::yield_now().await;
    }
    node.member.write().forget_erased_conflicts(erased).map_err(|error| error.to_string())?;
    node.sync_journal().await.map(|()| left)
}

/// Deletes a key if this node executes its writes, even if it has expired. Returns whether the key is gone.
fn delete(node: &Node, key: &[u8]) -> Result<bool, lc_db::Error> {
    let is_moved = lc_member::slot_moves::erase_from_second_copy(&mut node.member.write(), node.wall_ms(), key)?;
    if !is_moved && node.member.read().may_write_in_background(key) {
        write(node, &[key], |txn| if txn.view().exists(key)? { keep_request_id(txn, key) } else { Ok(()) })?;
        write(node, &[key], |txn| txn.delete(key).map(drop))?;
    }
    node.read_records(|member| member.is_gone(key))
}

/// The keys that a sweep has to change.
#[derive(Default)]
struct Found {
    erased: Vec<Vec<u8>>,
    /// The erased keys beyond [`FOUND_MAX`], and the stored replies that are not redacted yet.
    left: usize,
    /// These include the stranded writes of dropped tables.
    stranded: Vec<Vec<u8>>,
}

/// Scans all keys. Stored replies can be numerous, so it redacts them at once.
async fn scan(node: &Node, erased: &KeyHashes, erasures: &[Erasure]) -> Result<Found, String> {
    let (mut keys, mut from) = (Found::default(), None);
    loop {
        let mut replies = Vec::new();
        let step = node.census_step(false, from.as_deref(), &mut |key, _, _| match erased.covers(key) {
            true if keys.erased.len() < FOUND_MAX => keys.erased.push(key.to_vec()),
            true => keys.left += 1,
            false => match KeyClass::of(key).quotes() {
                Quotes::Entries => keys.stranded.push(key.to_vec()),
                Quotes::Reply => replies.push(key.to_vec()),
                Quotes::Nothing => {}
            },
        });
        from = step.map_err(|error| error.to_string())?;
        for key in &replies {
            let is_left = redact(node, key, erased, erasures)
                .map_err(|error| format!("cannot redact a stored reply yet: {}", error.code()))?;
            keys.left += usize::from(is_left);
        }
        if from.is_none() {
            return Ok(keys);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Empties a stored reply that may show an erased key. Returns whether the stage must wait for that.
fn redact(node: &Node, key: &[u8], erased: &KeyHashes, erasures: &[Erasure]) -> Result<bool, lc_db::Error> {
    let write = match node.read_records(|member| member.reply_to_redact(key, &|hash| erased.contains(hash)))? {
        None => reply_before_narrowing(node, key, erasures)?,
        found => found,
    };
    if write.is_none() && !may_show_unknown_key(node, key, erasures)? {
        return Ok(false);
    }
    let includes_write =
        |&(replica, seq): &(u16, u64)| write.is_some_and(|it| it.replica.0 == replica && it.seq <= seq);
    let redaction = node.member.write().redact_reply(node.wall_ms(), key)?;
    Ok(match redaction {
        Redaction::Done => false,
        Redaction::NotYet => true,
        Redaction::ByAnotherNode if has_exempt_primary(node, key, erasures) => false,
        // After a failover, this node may be the only one to do it. Newer replies arrive for as long as clients write.
        Redaction::ByAnotherNode => erasures.iter().all(|erasure| erasure.after.iter().any(includes_write)),
    })
}

/// The write of a reply that may show a key of a narrowed table. A hash does not tell its key's table, so any key counts.
fn reply_before_narrowing(node: &Node, key: &[u8], erasures: &[Erasure]) -> Result<Option<Dot>, lc_db::Error> {
    if !erasures.iter().any(purges_replies) {
        return Ok(None);
    }
    let write = node.read_records(|member| member.reply_to_redact(key, &|_| true))?;
    Ok(write.filter(|write| erasures.iter().any(|it| purges_replies(it) && !(it.is_automatic && it.precedes(*write)))))
}

/// Whether a reply may show a key from a list that this region lacks. The region may have stored that key until its
/// table last changed.
fn may_show_unknown_key(node: &Node, key: &[u8], erasures: &[Erasure]) -> Result<bool, lc_db::Error> {
    let catalogue = node.control_plane.catalogue();
    let with_keys = erasures.iter().filter(|erasure| erasure.keys > 0);
    let lacked =
        with_keys.flat_map(|it| it.tables.iter().filter(move |table| !node.lists_held(it).any(|held| held == *table)));
    let Some(changed_ms) = lacked.filter_map(|table| catalogue.history(table)).map(|it| it.latest().at_ms).max() else {
        return Ok(false);
    };
    let written_ms = node.read_records(|member| member.oldest_write_ms(node.wall_ms(), key))?;
    Ok(written_ms.is_none_or(|at_ms| at_ms <= changed_ms)
        && node.read_records(|member| member.reply_to_redact(key, &|_| true))?.is_some())
}

/// Whether the primary of a reply is absent and cannot have the erased values, so that the reply shows none of them.
fn has_exempt_primary(node: &Node, key: &[u8], erasures: &[Erasure]) -> bool {
    let (tables, catalogue) = (node.tables(), node.control_plane.catalogue());
    let Ok(Primary::Node(primary, _)) = tables.primary(key) else { return false };
    erasures.iter().all(|erasure| catalogue.is_exempt(erasure, primary.0))
}

/// Whether a table with clients' keys is purged after a narrowing, and the stage for its stored replies has come.
fn purges_replies(erasure: &Erasure) -> bool {
    let is_deleting = erasure.narrowed_upto.is_some() && erasure.stage == ErasureStage::Deleting;
    is_deleting && erasure.tables.iter().any(|table| sql_database(table).is_none())
}

/// Writers get the member's lock between two steps of a scan.
const PAUSE: Duration = Duration::from_millis(1);
/// Limits the memory for key names. A later sweep deletes the rest.
const FOUND_MAX: usize = 4096;
