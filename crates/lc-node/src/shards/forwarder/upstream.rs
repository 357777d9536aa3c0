//! One client's link to one shard.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_core::wire::Reader;
use lc_core::{Level, VersionVector};
use lc_db::{CarriedScripts, Error};

use super::check_not_removed;
use crate::Node;
use crate::shards::command_frames::{Call, Opening, Response};
use crate::shards::link::{COMMANDS, FRAME_BYTES_MAX, Link};
use crate::shards::{invalidations, notices, stand_ins};

pub(super) struct Upstream {
    shard: u16,
    address: String,
    /// The region of that node, if it is a stand-in.
    pub other_region: Option<String>,
    /// The link, or why it broke.
    link: Result<Link, String>,
    /// Calls without a response.
    outstanding: usize,
    is_used: bool,
    /// The shard's format level, if it is known.
    level: Option<Level>,
    /// Whether the other end knows what the client's session has seen.
    pub has_session: bool,
}

impl Upstream {
    /// Connects to a node of the shard in this region, or else to one that may execute most of these calls.
    pub(super) async fn open(node: &Node, shard: u16, calls: &[&Call]) -> Result<Upstream, Error> {
        check_not_removed(node)?;
        let allowed = |region: &str| calls.iter().filter(|call| may_send(node, call, Some(region))).count();
        let (address, link) = stand_ins::link_to_shard(node, shard, allowed).await.map_err(|error| {
            node.shards.failed.fetch_add(1, Ordering::Relaxed);
            let region = &node.config.region;
            Error::Unavailable(format!(
                "shard {shard} is unreachable in {region} ({error}); the command was not executed; retry, or use \
                 another region"
            ))
        })?;
        let map = node.shards.map.read();
        let described = map.contacts.get(&address).and_then(|contact| contact.description.as_ref());
        Ok(Upstream {
            shard,
            level: described.map(|description| Level(description.level)),
            other_region: Some(link.peer.region()).filter(|it| *it != node.config.region).map(str::to_owned),
            address,
            link: Ok(link),
            outstanding: 0,
            is_used: false,
            has_session: false,
        })
    }

    /// `None` if the link has closed, either node has left its shard, or a stand-in is not needed or not allowed.
    pub(super) fn if_usable(mut self, node: &Node, shard: u16, calls: &[&Call]) -> Option<Upstream> {
        check_not_removed(node).ok()?;
        let map = node.shards.map.read();
        let is_member = map.own == Some(shard) || map.nodes(shard).any(|node| node.address == self.address);
        let has_returned = self.other_region.is_some() && map.is_here(shard);
        drop(map);
        if has_returned || !calls.iter().all(|call| may_send(node, call, self.other_region.as_deref())) {
            return None;
        }
        let is_open = self.outstanding == 0 && self.link.as_mut().is_ok_and(Link::is_open);
        (is_member && is_open && !node.is_silent(&self.address)).then_some(self)
    }

    /// Sends calls. A failure shows in their responses.
    pub(super) async fn send(&mut self, node: &Node, seen: Option<&VersionVector>, calls: &[&Call]) {
        let is_tracked = calls.iter().any(|call| call.caller.is_tracked) && self.shard != node.shard_number();
        let is_tracked = is_tracked && self.other_region.is_none();
        notices::wait_for_relay(node, self.shard).await;
        let subscriber = if is_tracked { invalidations::subscriber(node, &self.address).await } else { None };
        let session = (!self.has_session).then(|| seen.cloned().unwrap_or_default());
        let resumes = self.level >= Some(Level::APPLICATIONS);
        let opening = Opening { is_new_client: !self.is_used, session, subscriber, resumes };
        (self.is_used, self.has_session, self.outstanding) = (true, true, self.outstanding + calls.len());
        let Ok(link) = &mut self.link else { return };
        // A shard of an earlier release would run a carried script's `SCRIPT LOAD` as the client.
        let (mut scripts, takes_scripts) =
            (CarriedScripts::default(), self.level.is_none_or(|it| it >= Level::LIFECYCLE));
        link.put(COMMANDS, |out| {
            opening.encode(out);
            for &call in calls {
                let mut commands = scripts.loads_for(&call.commands);
                if commands.is_empty() || !takes_scripts {
                    call.encode(out);
                } else {
                    commands.extend_from_slice(&call.commands);
                    Call { commands, caller: call.caller.clone(), slots: call.slots.clone(), ..*call }.encode(out);
                }
            }
        });
        if let Err(error) = link.flush().await {
            self.link = Err(error.to_string());
        }
    }

    /// The next response. If the link has broken, a write's outcome is unknown, and a read is to be sent again.
    pub(super) async fn response(&mut self, node: &Node, writes: bool) -> Result<Response, Error> {
        let why = match &mut self.link {
            Ok(link) => match receive(link, node, &self.address).await {
                Ok(response) => {
                    self.outstanding -= 1;
                    if self.other_region.is_some() && node.tracking.tracker.prefixes_elsewhere().is_some() {
                        // A stand-in sends no invalidations, so clients must not keep its replies.
                        node.tracking.tracker.all_changed_elsewhere();
                    }
                    return Ok(response);
                }
                Err(error) => error.to_string(),
            },
            Err(why) => why.clone(),
        };
        let text = format!("the connection to shard {} was lost ({why}); the write may have been applied", self.shard);
        self.link = Err(why);
        node.shards.failed.fetch_add(u64::from(writes), Ordering::Relaxed);
        Err(if writes { Error::Unknown(text) } else { Error::Moved(0) })
    }

    /// Returns the link to the pool. One with a command in progress is closed, which ends a blocking command.
    pub(super) fn release(self, node: &Node) {
        if let (Ok(link), 0) = (self.link, self.outstanding) {
            node.shards.pool.put(&self.address, link);
        }
    }
}

/// Whether a call may go to a node in this region (`None`) or in another.
pub(super) fn may_send(node: &Node, call: &Call, other_region: Option<&str>) -> bool {
    other_region.is_none_or(|region| call.may_run_in_either(&node.tables(), [&node.config.region, region]))
}

/// A blocking command may take any time, so the polls of the node tell whether it is worth waiting.
async fn receive(link: &mut Link, node: &Node, address: &str) -> io::Result<Response> {
    loop {
        match tokio::time::timeout(CHECK_INTERVAL, link.read(FRAME_BYTES_MAX)).await {
            Ok(frame) => return Response::decode(&mut Reader::new(frame?.1)).map_err(io::Error::other),
            Err(_) if node.is_silent(address) => return Err(io::Error::other("the node does not respond")),
            Err(_) => {}
        }
    }
}

impl Node {
    /// A link to the first of these nodes that accepts one. Its certificate must name this region, because records must
    /// not leave the region without a check of their placement.
    pub(in crate::shards) async fn link_in_region(&self, addresses: Vec<String>) -> io::Result<(String, Link)> {
        let mut failure = io::Error::other("it has no known node here");
        for address in addresses {
            // A dead process refuses at once. A silent machine would hold every client for the whole timeout.
            let timeout = if self.is_silent(&address) { RECONNECT_MAX } else { Duration::MAX };
            match tokio::time::timeout(timeout, self.shard_link(&address)).await {
                Ok(Ok(link)) if link.peer.region() == self.config.region => return Ok((address, link)),
                Ok(Ok(link)) => failure = io::Error::other(format!("{address} is {}", link.peer)),
                Ok(Err(error)) => failure = error,
                Err(elapsed) => failure = elapsed.into(),
            }
        }
        Err(failure)
    }
}

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const RECONNECT_MAX: Duration = Duration::from_millis(200);
