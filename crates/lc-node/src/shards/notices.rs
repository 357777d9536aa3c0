//! Keyspace notifications over all shards. A node that has them enabled polls one node of each other shard for theirs.
//!
//! The polled node makes notifications for the union of its own setting and those of its pollers, and each gets its
//! part. Cluster clients subscribe at every node, so they get only the notifications of their node's shard.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_core::Level;
use lc_db::{Message, Notices};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::link::{CONNECT_MAX, FRAME_BYTES_MAX, Link, NOTICES};
use super::messages::{put_message, read_messages};
use super::stand_ins::link_to_shard;
use crate::peers::messages::deliver_of_other_shard;
use crate::{Node, task};

#[derive(Default)]
pub(crate) struct Relay {
    /// This node's `notify-keyspace-events`, if a client has set it.
    setting: Mutex<Option<Notices>>,
    pollers: Mutex<Vec<Arc<Poller>>>,
    /// For each polled shard, the setting that it has confirmed.
    polled: Mutex<BTreeMap<u16, watch::Receiver<Notices>>>,
    is_polling: AtomicBool,
}

struct Poller {
    region: String,
    wanted: Notices,
    /// The encoded messages.
    waiting: Mutex<Vec<u8>>,
    filled: Notify,
}

/// This node's `notify-keyspace-events`.
pub(crate) fn setting(node: &Node) -> Notices {
    node.shards.notices.setting.lock().unwrap_or(node.config.notices)
}

pub(crate) fn set(node: &Node, notices: Notices) {
    *node.shards.notices.setting.lock() = Some(notices);
    tell_member(node);
    follow_all(node);
}

fn tell_member(node: &Node) {
    let mut member = node.member.write();
    let own = Some(setting(node)).filter(|own| own.tell_anything()).unwrap_or_default();
    member.set_notices(node.shards.notices.pollers.lock().iter().map(|it| it.wanted).fold(own, Notices::union));
}

/// Passes this shard's notifications to the pollers, and keeps those for this node's own clients.
pub(crate) fn distribute(node: &Node, messages: &mut Vec<Message>) {
    if messages.is_empty() {
        return;
    }
    let tables = node.tables();
    for poller in node.shards.notices.pollers.lock().iter() {
        let mut waiting = poller.waiting.lock();
        let is_due = |it: &&Message| poller.wanted.tells(it) && Notices::may_reach(&tables, &poller.region, it);
        for message in messages.iter().filter(is_due) {
            match waiting.len() < QUEUE_BYTES_MAX {
                true => put_message(&mut waiting, message),
                false => _ = node.messages.dropped.fetch_add(1, Ordering::Relaxed),
            }
        }
        poller.filled.notify_one();
    }
    let own = setting(node);
    messages.retain(|message| own.tells(message));
}

/// What this node wants of other shards; `None` for nothing.
fn wanted(node: &Node) -> Option<Notices> {
    Some(setting(node)).filter(|it| it.tell_anything() && !node.clients.cluster_enabled.load(Ordering::Relaxed))
}

/// Begins to poll the shards that are not polled yet.
pub(super) fn follow_all(node: &Node) {
    let Some(((runtime, weak), _)) = node.shards.running.get().zip(wanted(node)) else { return };
    let map = node.shards.map.read();
    let is_upgraded = |number| {
        map.nodes(number).filter_map(|it| map.live(number, it)).any(|it| Level(it.level) >= Level::APPLICATIONS)
    };
    for &shard in map.shards.keys().filter(|number| Some(**number) != map.own && is_upgraded(**number)) {
        let (mut polled, Some(node)) = (node.shards.notices.polled.lock(), weak.upgrade()) else { return };
        polled.entry(shard).or_insert_with(|| {
            let (confirm, confirmed) = watch::channel(Notices::default());
            node.shards.notices.is_polling.store(true, Ordering::Relaxed);
            runtime.spawn(task::boxed(async move {
                if let Err(error) = poll(&node, shard, &confirm).await {
                    tracing::debug!(shard, %error, "lost the keyspace notifications of another shard");
                }
                node.shards.notices.polled.lock().remove(&shard);
            }));
            confirmed
        });
    }
}

/// Waits until a shard makes the notifications that this node wants, so that a forwarded write has its own. Safe to cancel.
pub(super) async fn wait_for_relay(node: &Node, shard: u16) {
    if !node.shards.notices.is_polling.load(Ordering::Relaxed) {
        return;
    }
    let confirmed = node.shards.notices.polled.lock().get(&shard).cloned();
    if let Some((mut confirmed, wanted)) = confirmed.zip(wanted(node)) {
        let _ = tokio::time::timeout(CONNECT_MAX, confirmed.wait_for(|it| *it == wanted)).await;
    }
}

/// Polls for as long as the setting needs it, and the link is the best one.
async fn poll(node: &Node, shard: u16, confirm: &watch::Sender<Notices>) -> io::Result<()> {
    let rank = |region: &str| 1 + usize::from(node.tables().hold_same([&node.config.region, region]));
    let (_, mut link) = link_to_shard(node, shard, rank).await?;
    let is_near = link.peer.region() == node.config.region;
    let is_best = || {
        let map = node.shards.map.read();
        map.own != Some(shard) && map.shards.contains_key(&shard) && (is_near || !map.is_here(shard))
    };
    while let Some(wanted) = wanted(node).filter(|_| !node.is_stopping() && is_best()) {
        link.put(NOTICES, |out| out.extend(shard.to_le_bytes().into_iter().chain(wanted.letters().bytes())));
        link.flush().await?;
        let (_, frame) = tokio::time::timeout(SILENCE_MAX, link.read(FRAME_BYTES_MAX)).await??;
        read_messages(frame, |message| deliver_of_other_shard(node, message)).map_err(io::Error::other)?;
        confirm.send_if_modified(|confirmed| std::mem::replace(confirmed, wanted) != wanted);
    }
    Ok(())
}

/// Answers the polls of another shard's node, until the link fails.
pub(super) async fn serve(node: &Node, mut link: Link, first: Bytes) -> io::Result<()> {
    let mut poller = None;
    let outcome = answer_polls(node, &mut link, first, &mut poller).await;
    replace_poller(node, &mut poller, None);
    outcome
}

async fn answer_polls(node: &Node, link: &mut Link, mut poll: Bytes, own: &mut Option<Arc<Poller>>) -> io::Result<()> {
    loop {
        let letters = poll.strip_prefix(&node.shard_number().to_le_bytes()).map(String::from_utf8_lossy);
        let wanted = Notices::parse(&letters.ok_or(io::ErrorKind::NotFound)?).map_err(io::Error::other)?;
        let mut messages = Vec::new();
        if let Some(poller) = own.as_ref().filter(|poller| poller.wanted == wanted) {
            let _ = tokio::time::timeout(HEARTBEAT, poller.filled.notified()).await;
        }
        own.iter().for_each(|poller| messages = std::mem::take(&mut *poller.waiting.lock()));
        if own.as_ref().is_none_or(|poller| poller.wanted != wanted) {
            let (region, waiting) = (link.peer.region().to_owned(), Mutex::default());
            replace_poller(node, own, Some(Arc::new(Poller { region, wanted, waiting, filled: Notify::new() })));
        }
        if node.control_plane.removal.is_known() {
            return Ok(());
        }
        link.put(NOTICES, |out| out.extend(messages));
        link.flush().await?;
        poll = tokio::time::timeout(SILENCE_MAX, link.read(FRAME_BYTES_MAX)).await??.1;
    }
}

fn replace_poller(node: &Node, own: &mut Option<Arc<Poller>>, new: Option<Arc<Poller>>) {
    let mut pollers = node.shards.notices.pollers.lock();
    pollers.retain(|poller| own.as_ref().is_none_or(|own| !Arc::ptr_eq(own, poller)));
    pollers.extend(new.clone());
    drop(pollers);
    *own = new;
    tell_member(node);
}

/// A changed setting takes effect in other shards within this time.
const HEARTBEAT: Duration = Duration::from_millis(200);
const SILENCE_MAX: Duration = Duration::from_secs(5);
const QUEUE_BYTES_MAX: usize = 16 << 20;
