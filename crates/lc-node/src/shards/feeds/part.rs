//! Reads one shard's part of a merged feed, on this node or over a link. `docs/formats/shard-link.md` has the frames.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_db::{Error, Reply};
use lc_policy::SlotSet;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::changes::{ChangeFeed, Event, FeedError, FeedRequest, Role, WAIT_MAX, unavailable};
use crate::shards::link::{FEED, FRAME_BYTES_MAX, Link};
use crate::shards::stand_ins;
use crate::{Node, task};

#[derive(Serialize, Deserialize)]
pub(super) struct PartRequest {
    pub shard: u16,
    pub role: Role,
    pub feed: FeedRequest,
}

/// A delivery of one shard.
#[derive(Serialize, Deserialize)]
pub(super) struct Page {
    /// Each event's text and cursor.
    pub events: Vec<(String, String)>,
    pub cursor: String,
    /// The shard's slots before the events.
    pub slots: SlotSet,
    /// If the only event passes slots on: these, and their next shard.
    pub moved: Option<(SlotSet, u16)>,
    /// Whether the feed has caught up, and owes no snapshot.
    pub is_complete: bool,
}

/// Reads pages until the receiver is dropped, or has got an error.
pub(super) fn read(node: Arc<Node>, request: PartRequest) -> mpsc::Receiver<Result<Page, FeedError>> {
    let (sender, receiver) = mpsc::channel(1);
    task::spawn(async move {
        tokio::select! {
            () = sender.closed() => {}
            error = follow(&node, request, &sender) => drop(sender.send(Err(error)).await),
        }
    });
    receiver
}

/// Continues on another node of the shard if one fails or leaves it.
async fn follow(
    node: &Arc<Node>,
    mut request: PartRequest,
    pages: &mpsc::Sender<Result<Page, FeedError>>,
) -> FeedError {
    let (shard, mut deadline) = (request.shard, node.now() + RETRY_MAX);
    loop {
        let error = match Source::open(node, &request).await {
            Err(error) => error,
            Ok((mut source, mut page)) => loop {
                request.feed.cursor = Some(page.cursor.clone());
                let _ = pages.send(Ok(page)).await;
                page = match source.next().await {
                    Ok(page) => page,
                    Err(FeedError::Refused(Error::Moved(_))) => {
                        deadline = node.now() + RETRY_MAX;
                        break GONE;
                    }
                    Err(error) => return error,
                };
            },
        };
        match error {
            _ if is_removed(node, shard) => {
                return FeedError::Expired(format!("shard {shard} was removed before its last changes were read"));
            }
            FeedError::Refused(Error::Moved(_) | Error::Unavailable(_)) if node.now() < deadline => {}
            FeedError::Refused(Error::Moved(_)) => {
                return unavailable(format!("shard {shard} is unreachable in {}", node.config.region));
            }
            error => return error,
        }
        node.shards.poll_now.notify_one();
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

pub(super) fn is_removed(node: &Node, shard: u16) -> bool {
    node.control_plane.catalogue().growth().removed.contains(&shard)
}

/// Sends this shard's pages to the node that has requested them, until the link or the feed fails.
pub(in crate::shards) async fn serve(node: &Arc<Node>, mut link: Link, request: Bytes) -> io::Result<()> {
    let (request, region): (PartRequest, _) = (serde_json::from_slice(&request)?, link.peer.region().to_owned());
    let is_allowed = || stand_ins::may_serve_table(node, &request.feed.table, &region);
    let error = match if is_allowed() { Local::open(node, &request) } else { Err(GONE) } {
        Err(error) => error,
        Ok(mut local) => loop {
            let next = tokio::select! {
                ended = link.read_more() => return ended,
                next = local.next() => next,
            };
            match next {
                Ok(_) if !is_allowed() => break GONE,
                Ok(page) => send(&mut link, Ok(page)).await?,
                Err(error) => break error,
            }
        },
    };
    send(&mut link, Err(error)).await
}

enum Source {
    Local(Box<Local>),
    Remote(Box<Link>),
}

impl Source {
    /// The first of the shard's nodes that accepts the request, and its first page.
    async fn open(node: &Arc<Node>, request: &PartRequest) -> Result<(Source, Page), FeedError> {
        if is_in_shard(node, request.shard) {
            return Source::Local(Box::new(Local::open(node, request)?)).with_first_page().await;
        }
        let (mut addresses, mut refusal) = (node.shards.map.read().addresses(request.shard, false), GONE);
        let near = addresses.len();
        if !node.shards.map.read().is_here(request.shard) {
            addresses.extend(stand_ins::find(node, request.shard).await.into_iter().map(|it| it.address));
        }
        for (at, address) in addresses.into_iter().enumerate() {
            let opened = async {
                let link = if at < near {
                    node.link_in_region(vec![address]).await.map(|it| it.1)
                } else {
                    node.shard_link(&address).await
                };
                let mut link = link.or(Err(GONE))?;
                link.put(FEED, |out| out.extend(serde_json::to_vec(request).unwrap_or_default()));
                link.flush().await.or(Err(GONE))?;
                Source::Remote(Box::new(link)).with_first_page().await
            };
            match opened.await {
                Ok(opened) => return Ok(opened),
                Err(error) if refusal == GONE => refusal = error,
                Err(_) => {}
            }
        }
        Err(refusal)
    }

    async fn with_first_page(mut self) -> Result<(Source, Page), FeedError> {
        self.next().await.map(|page| (self, page))
    }

    async fn next(&mut self) -> Result<Page, FeedError> {
        match self {
            Source::Local(local) => local.next().await,
            Source::Remote(link) => match tokio::time::timeout(WAIT_MAX, link.read(FRAME_BYTES_MAX)).await {
                Ok(Ok((FEED, frame))) => decode(frame).unwrap_or(Err(GONE)),
                _ => Err(GONE),
            },
        }
    }
}

struct Local {
    node: Arc<Node>,
    feed: ChangeFeed,
}

impl Local {
    fn open(node: &Arc<Node>, &PartRequest { shard, role, ref feed }: &PartRequest) -> Result<Local, FeedError> {
        let was_in_shard = is_in_shard(node, shard);
        let feed = ChangeFeed::open_as(node, feed.clone(), role);
        let feed = if was_in_shard && is_in_shard(node, shard) { feed? } else { return Err(GONE) };
        Ok(Local { node: node.clone(), feed })
    }

    async fn next(&mut self) -> Result<Page, FeedError> {
        let render = *self.node.feeds.render.get().ok_or_else(|| unavailable("the node is starting".to_owned()))?;
        let delivery = self.feed.next().await.map_err(|error| {
            // A split changes the member's shard a moment before the node's.
            let has_left = matches!(error, FeedError::BadCursor(_)) || self.node.is_stopping();
            if has_left { GONE } else { error }
        })?;
        let place = self.feed.cursor();
        let (moved, slots) = match delivery.events.first() {
            Some((Event::Moved { slots, to }, _)) => (Some((slots.clone(), *to)), place.shard().slots.union(slots)),
            _ => (None, place.shard().slots.clone()),
        };
        let events = delivery.events.into_iter().map(|(event, cursor)| Ok((render(&event, place)?, cursor)));
        let events = crate::run_blocking(|| events.collect::<Result<_, Error>>())?;
        let is_complete = self.feed.has_caught_up() && !place.is_in_snapshot();
        Ok(Page { events, cursor: delivery.cursor, slots, moved, is_complete })
    }
}

fn is_in_shard(node: &Node, number: u16) -> bool {
    node.shard().map_or(0, |shard| shard.number) == number
}

async fn send(link: &mut Link, outcome: Result<Page, FeedError>) -> io::Result<()> {
    let (kind, body) = match outcome {
        Ok(page) => (PAGE, serde_json::to_vec(&page)?),
        Err(FeedError::NoSuchTable(name)) => (NO_SUCH_TABLE, name.into_bytes()),
        Err(FeedError::BadCursor(why)) => (BAD_CURSOR, why.into_bytes()),
        Err(FeedError::Expired(why)) => (EXPIRED, why.into_bytes()),
        Err(FeedError::Refused(error)) => {
            let mut body = Vec::new();
            Reply::Error(error).encode_for_shard(&mut body);
            (REFUSED, body)
        }
    };
    link.put(FEED, |out| out.extend([kind].into_iter().chain(body)));
    link.flush().await
}

/// `None` for a malformed frame.
fn decode(frame: Bytes) -> Option<Result<Page, FeedError>> {
    let (kind, body) = (*frame.first()?, frame.slice(1..));
    let text = || String::from_utf8_lossy(&body).into_owned();
    Some(Err(match kind {
        PAGE => return serde_json::from_slice(&body).ok().map(Ok),
        NO_SUCH_TABLE => FeedError::NoSuchTable(text()),
        BAD_CURSOR => FeedError::BadCursor(text()),
        EXPIRED => FeedError::Expired(text()),
        REFUSED => match Reply::decode_from_shard(&mut Reader::new(body)) {
            Ok(Reply::Error(error)) => FeedError::Refused(error),
            _ => return None,
        },
        _ => return None,
    }))
}

const PAGE: u8 = 0;
const NO_SUCH_TABLE: u8 = 1;
const BAD_CURSOR: u8 = 2;
const EXPIRED: u8 = 3;
const REFUSED: u8 = 4;
/// The node is unreachable, or belongs to another shard now.
const GONE: FeedError = FeedError::Refused(Error::Moved(0));
/// Longer than the pause of a split or a move, and shorter than the CLI's timeout.
pub(super) const RETRY_MAX: Duration = Duration::from_secs(5);
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);
