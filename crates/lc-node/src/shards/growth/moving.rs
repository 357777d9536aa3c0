//! The steps that move slots, and that remove an emptied shard.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::ErasureChange;
use lc_catalogue::growth::Progress;
use lc_policy::{MovePhase, SlotMove, SlotSet};

use super::balance;
use super::driver::Run;
use super::orders::{self, Order};
use super::probes::{self, ShardState};
use crate::Node;
use crate::admin::Refusal;

/// The moves that this leader has begun since a slot last changed its owner.
#[derive(Default)]
pub(super) struct Attempts {
    /// The operation, the step, and the slots that were left.
    position: (u64, usize, u16),
    count: u32,
    retry_at: Option<Duration>,
}

pub(super) async fn transfer(
    run: &Run<'_>,
    (from, to): (u16, u16),
    slots: &SlotSet,
    max_pause_ms: Option<u64>,
    attempts: &mut Attempts,
) -> Result<Progress, Refusal> {
    if run.is_cancelling() {
        return abort(run, (from, to)).await;
    }
    let (source, target) = tokio::try_join!(ShardState::of(run.node, from), ShardState::of(run.node, to))?;
    let (left, now) = (slots.without(&target.slots()), run.node.now());
    let text = |what: &str| format!("{} of {} slots moved; {what}", slots.count() - left.count(), slots.count());
    if let Some(running) = source.0.iter().chain(&target.0).find_map(|probe| probe.running_move.as_ref()) {
        return Ok(Progress::Working(text(running.phase.words())));
    }
    if left.is_empty() {
        return Ok(Progress::Done);
    }
    if !source.slots().includes(&left) {
        return Ok(Progress::Failed(format!("shard {from} or {to} was split meanwhile; run the command again")));
    }
    let position = (run.operation.id, run.operation.steps_done, left.count());
    if attempts.position != position {
        *attempts = Attempts { position, ..Attempts::default() };
    }
    let aborted =
        text(&format!("the move was aborted: {}", source.newest().aborts.get(&to).map_or("", String::as_str)));
    if attempts.count >= ATTEMPTS_MAX {
        return Ok(Progress::Failed(aborted));
    }
    if attempts.count > 0 && now < *attempts.retry_at.get_or_insert(now + RETRY * 2u32.pow(attempts.count)) {
        return Ok(Progress::Working(aborted));
    }
    if source.0.iter().chain(&target.0).any(|probe| probe.is_erasing) {
        return Ok(Progress::Working(text("waiting for an erasure to delete its keys")));
    }
    if let Some(why) = source.trouble().or(target.trouble()) {
        return Ok(Progress::Working(why));
    }
    if let Err(refusal) = source.check_encryption_of(&target) {
        return Ok(Progress::Failed(refusal.text));
    }
    let bytes = source.0.iter().map(|probe| probe.bytes).max().unwrap_or(0);
    let (slots, pause_ms_max) =
        (balance::next_part(&left, source.slots().count(), bytes), max_pause_ms.unwrap_or(SlotMove::PAUSE_MS_DEFAULT));
    let progress = run.announce(text(MovePhase::Preparing.words())).await?;
    orders::send::<()>(run.node, &source.newest().claim.address, Order::Move { to, slots, pause_ms_max }).await?;
    *attempts = Attempts { position, count: attempts.count + 1, retry_at: None };
    Ok(progress)
}

/// The two shards end a move by themselves, so this waits for that only while all nodes of the source respond.
async fn abort(run: &Run<'_>, (from, to): (u16, u16)) -> Result<Progress, Refusal> {
    let (mut probes, mut is_whole) = (Vec::new(), true);
    for (_, probe) in probes::of_shard(run.node, from).await {
        is_whole &= probe.map(|probe| probes.push(probe)).is_ok();
    }
    let running = probes.into_iter().max_by_key(|probe| probe.version).and_then(|probe| probe.running_move);
    let is_retained = running.as_ref().filter(|it| it.is_committed() && it.phase < MovePhase::Deleting);
    let is_overdue = is_retained.is_some_and(|it| run.node.right_ms() > it.at_ms + ARCHIVE_WAIT_MS);
    if is_overdue || running.as_ref().is_some_and(SlotMove::may_abort) {
        run.announce(if is_overdue { "ending the wait for the archives" } else { "aborting the move" }).await?;
        for shard in [from].into_iter().chain(is_overdue.then_some(to)) {
            if let Err(refusal) = orders::to_shard::<()>(run.node, shard, Order::AbortMove).await {
                tracing::warn!(%refusal, "cannot abort the running move of slots");
            }
        }
    }
    if let Some(running) = is_retained.filter(|_| !is_overdue) {
        return Ok(Progress::Working(running.phase.words().to_owned()));
    }
    let deleting = running.filter(|it| is_whole && !it.phase.awaits_peer());
    Ok(deleting.map_or(Progress::Cancelled, |it| Progress::Working(it.phase.words().to_owned())))
}

/// The shard itself learns of its removal first, and shard 0 last, so that a new leader still finds all of them.
pub(super) async fn retire(run: &Run<'_>, shard: u16, discard: bool) -> Result<Progress, Refusal> {
    let (node, ShardState(probes)) = (run.node, ShardState::responding(run.node, shard).await);
    let is_gone = probes::nodes_of(node, shard).is_empty() || probes.iter().any(|probe| probe.is_removed);
    if !is_gone {
        if run.is_cancelling() {
            return Ok(Progress::Cancelled);
        }
        if probes.iter().any(|probe| probe.has_feeds) {
            return Ok(Progress::Working("waiting for the consumers of change feeds".to_owned()));
        }
        if !discard && probes.iter().any(|probe| probe.has_stopped_feed) && !probes.iter().any(|it| it.has_passed_feed)
        {
            return Ok(Progress::Failed(format!(
                "a change feed has stopped before the slots of shard {shard} moved, and would lose its cursor; resume its \
                 consumer and run the command again, or pass --discard"
            )));
        }
        if !discard && let Some(why) = why_kept(node, shard).await? {
            return Ok(Progress::Failed(why));
        }
    }
    run.announce("telling all shards").await?;
    if !is_gone && !probes.is_empty() {
        orders::to_shard::<()>(node, shard, Order::Forget(shard)).await?;
    }
    let nodes = probes::nodes_of(node, shard).into_iter().map(|it| (it.id, it.region)).collect();
    let ids = probes.into_iter().flat_map(|probe| probe.erasures).collect();
    node.change_erasures(ErasureChange::RemoveShard { shard, nodes, ids }).await?;
    for other in node.shard_numbers().into_iter().rev() {
        if other != shard {
            orders::to_shard::<()>(node, other, Order::Forget(shard)).await?;
        }
    }
    Ok(Progress::Done)
}

/// Why the removal of a shard would lose data.
pub(super) async fn why_kept(node: &Arc<Node>, shard: u16) -> Result<Option<String>, Refusal> {
    for other in probes::nodes_of(node, shard) {
        if let Some(what) = orders::send::<Option<String>>(node, &other.address, Order::Remains).await? {
            return Ok(Some(format!(
                "shard {shard} has {what} in {}, which do not move; save them with --shard {shard}, then pass --discard",
                other.region
            )));
        }
    }
    Ok(None)
}

/// Each aborted move may have paused its slots for seconds.
const ATTEMPTS_MAX: u32 = 5;
/// A cancelled move waits this long after its commit for archives that may only be a moment behind.
const ARCHIVE_WAIT_MS: u64 = 10_000;
const RETRY: Duration = Duration::from_millis(500);
