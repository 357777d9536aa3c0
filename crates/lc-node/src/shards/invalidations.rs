//! `CLIENT TRACKING` over all shards. This node is itself a tracking client of the nodes to which it forwards reads,
//! and passes their invalidations on to its own clients. `docs/formats/shard-link.md` has the frames.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use lc_core::Level;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_db::{Error, Host, TrackingOptions};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::link::{FRAME_BYTES_MAX, INVALIDATIONS, Link};
use crate::{ClientInfo, Node, task};

/// This node's tracking connections, by link address. Each is `None` until its first response.
pub(super) type Subscriptions = Mutex<BTreeMap<String, watch::Receiver<Option<Heard>>>>;

/// The last response of a node.
#[derive(Clone, Copy)]
pub(super) struct Heard {
    /// The id of the tracking connection there.
    subscriber: u64,
    /// All that the node had applied by this time has been invalidated here.
    asked_at: Duration,
    lag_ms: Option<u64>,
    erasures_version: u64,
}

/// Refuses a client whose keys a shard of an earlier release could not track.
pub(crate) fn check_offered(node: &Node) -> Result<(), Error> {
    let is_offered = !node.has_other_shards() || super::admin::lowest_level(node) >= Level::LIFECYCLE;
    if is_offered { Ok(()) } else { Err(Error::NotOffered(NOT_UPGRADED.to_owned())) }
}

/// Subscribes to a node of every other shard if a client needs that. Prefixes are tracked without any read.
pub(crate) fn subscribe_to_all(node: &Node) {
    if node.tracking.tracker.prefixes_elsewhere().is_some() {
        preferred_nodes(node).iter().for_each(|address| drop(subscription(node, address)));
    }
}

/// The id for which the node at `address` is to track a read. Without one, the read's client drops its cache after the
/// reply. Safe to cancel.
pub(super) async fn subscriber(node: &Node, address: &str) -> Option<u64> {
    let heard = subscription(node, address).wait_for(Option::is_some).await.ok().and_then(|heard| *heard);
    if heard.is_none() {
        node.tracking.tracker.all_changed_elsewhere();
    }
    heard.map(|heard| heard.subscriber)
}

/// How old a write of another shard can be that has not been invalidated here; `None`: unknown. An unreachable shard
/// does not count, because its keys have all been invalidated.
pub(crate) fn lag_ms(node: &Node) -> Option<u64> {
    if !node.has_other_shards() || node.tracking.tracker.prefixes_elsewhere().is_none() {
        return Some(0);
    }
    let heard = heard(node);
    let lag_ms =
        |it: &Heard| Some(it.lag_ms?.saturating_add(node.now().saturating_sub(it.asked_at).as_millis() as u64));
    let highest = heard.values().try_fold(0, |highest, it| Some(lag_ms(it)?.max(highest)));
    highest.filter(|_| preferred_nodes(node).iter().all(|address| heard.contains_key(address)))
}

/// Changes with the progress of erasures on the nodes that track keys for this one.
pub(crate) fn erasures_version(node: &Node) -> u64 {
    heard(node).values().fold(0, |sum, heard| sum.wrapping_add(heard.erasures_version))
}

fn heard(node: &Node) -> BTreeMap<String, Heard> {
    let subscriptions = node.shards.subscriptions.lock();
    subscriptions.iter().filter_map(|(address, heard)| Some((address.clone(), (*heard.borrow())?))).collect()
}

/// The node to which commands go, for each other shard that is reachable.
fn preferred_nodes(node: &Node) -> Vec<String> {
    let map = node.shards.map.read();
    let others = map.shards.keys().filter(|number| Some(**number) != map.own && map.is_here(**number));
    others.filter_map(|number| map.addresses(*number, false).into_iter().next()).collect()
}

fn subscription(node: &Node, address: &str) -> watch::Receiver<Option<Heard>> {
    let mut subscriptions = node.shards.subscriptions.lock();
    if let Some(heard) = subscriptions.get(address) {
        return heard.clone();
    }
    let ((sender, heard), address) = (watch::channel(None), address.to_owned());
    let Some((runtime, Some(node))) = node.shards.running.get().map(|(it, node)| (it, node.upgrade())) else {
        return heard;
    };
    subscriptions.insert(address.clone(), heard.clone());
    runtime.spawn(task::boxed(async move {
        if let Err(error) = receive(&node, &address, &sender).await {
            tracing::debug!(address, %error, "lost the invalidations of another shard");
        }
        let mut subscriptions = node.shards.subscriptions.lock();
        subscriptions.remove(&address);
        if sender.borrow().is_some() {
            node.tracking.tracker.all_changed_elsewhere();
        }
    }));
    heard
}

/// Polls a node for as long as a client needs it, and it belongs to a shard.
async fn receive(node: &Node, address: &str, heard: &watch::Sender<Option<Heard>>) -> io::Result<()> {
    let (tracker, mut known) = (&node.tracking.tracker, BTreeSet::new());
    let (_, mut link) = node.link_in_region(vec![address.to_owned()]).await?;
    let is_listed = || node.shards.map.read().shards.values().flat_map(|it| &it.nodes).any(|it| it.address == address);
    while let Some(prefixes) = tracker.prefixes_elsewhere().filter(|_| !node.is_stopping() && is_listed()) {
        let asked_at = node.now();
        link.put(INVALIDATIONS, |out| put_list(out, Some(&prefixes).filter(|it| **it != known)));
        link.flush().await?;
        let (_, frame) = tokio::time::timeout(SILENCE_MAX, link.read(FRAME_BYTES_MAX)).await??;
        let (response, keys) = read_response(Reader::new(frame), asked_at).map_err(io::Error::other)?;
        match keys {
            Some(keys) => keys.iter().for_each(|key| tracker.changed_elsewhere(&lc_policy::stored_key(key))),
            None => tracker.all_changed_elsewhere(),
        }
        prefixes.difference(&known).for_each(|prefix| tracker.prefix_begins_elsewhere(prefix));
        known = prefixes;
        heard.send_replace(Some(response));
    }
    Ok(())
}

/// Answers the polls of another shard's node, until the link fails.
pub(super) async fn serve(node: &Arc<Node>, mut link: Link, first: Bytes) -> io::Result<()> {
    let connection = node.connect(ClientInfo { address: "shard".to_owned(), ..ClientInfo::default() });
    let (id, queue) = (connection.id(), node.invalidations(connection.id()).unwrap_or_default());
    queue.set_waker(poll_fn(|context| Poll::Ready(context.waker().clone())).await);
    let prefixes_in = |poll| read_list(Reader::new(poll)).map_err(io::Error::other);
    let mut new_prefixes = Some(prefixes_in(first)?.unwrap_or_default());
    while !connection.killed() {
        if let Some(prefixes) = new_prefixes {
            let options = TrackingOptions { prefixes, ..TrackingOptions::default() };
            node.add_tracking_client(id, &options).map_err(io::Error::other)?;
        } else {
            let pending = poll_fn(|_| if queue.is_pending() { Poll::Ready(()) } else { Poll::Pending });
            let _ = tokio::time::timeout(HEARTBEAT, pending).await;
        }
        let numbers = [id, node.health_and_lag().1.map_or(0, |ms| ms + 1), node.erasures_version()];
        link.put(INVALIDATIONS, |out| {
            numbers.into_iter().for_each(|number| put_varint(out, number));
            put_list(out, queue.take_keys().as_ref());
        });
        link.flush().await?;
        new_prefixes = prefixes_in(tokio::time::timeout(SILENCE_MAX, link.read(FRAME_BYTES_MAX)).await??.1)?;
    }
    Ok(())
}

fn read_response(mut reader: Reader, asked_at: Duration) -> Result<(Heard, Option<Vec<Bytes>>), Malformed> {
    let (subscriber, lag_ms) = (reader.varint("subscriber")?, reader.varint("lag")?.checked_sub(1));
    let erasures_version = reader.varint("erasures")?;
    Ok((Heard { subscriber, asked_at, lag_ms, erasures_version }, read_list(reader)?))
}

fn put_list<'a>(out: &mut Vec<u8>, list: Option<impl IntoIterator<Item = &'a Bytes>>) {
    out.push(u8::from(list.is_some()));
    list.into_iter().flatten().for_each(|item| put_bytes(out, item));
}

fn read_list(mut reader: Reader) -> Result<Option<Vec<Bytes>>, Malformed> {
    let is_present = reader.byte("list")? == 1;
    let items = std::iter::from_fn(|| (reader.remaining() > 0).then(|| reader.bytes(FRAME_BYTES_MAX, "key")));
    is_present.then(|| items.collect()).transpose()
}

/// An edge's answers look up to twice this much older with shards.
const HEARTBEAT: Duration = Duration::from_millis(50);
const SILENCE_MAX: Duration = Duration::from_secs(3);
const NOT_UPGRADED: &str = "CLIENT TRACKING over several shards needs format level 14 in all of them; complete the upgrade, or use a cluster client";
