//! One change feed over all shards, merged from the feeds of their nodes in this region.
//!
//! Its position assigns every slot to one shard. A shard's feed passes slots on after their last change, and the feed
//! of their next shard is held until then. So the changes of a key keep their order.

mod part;
mod position;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use lc_core::Level;
use lc_db::Error;
use tokio::sync::mpsc;

pub(super) use self::part::serve;
use self::part::{Page, PartRequest, RETRY_MAX, RETRY_PAUSE};
use self::position::Position;
use crate::Node;
use crate::changes::{CHECKPOINT_EVERY, Cursor, Delivery, Event, FeedError, FeedRequest, Role, WAIT_MAX, unavailable};

/// The text of an event, given the cursor of its delivery. Each shard renders its own events.
pub type Render = fn(&Event, &Cursor) -> Result<String, Error>;

/// Lets a node serve its part of merged feeds.
pub fn render_with(node: &Node, render: Render) {
    let _ = node.feeds.render.set(render);
}

/// Keeps the journal of a new shard for consumers that stopped before its nodes joined.
pub(super) fn inherit_use(node: &Node, used_elsewhere_ms: u64) {
    if used_elsewhere_ms > 0 && node.feeds.used_ms.load(Ordering::Relaxed) == 0 {
        node.note_feed_use();
    }
}

/// An open feed over all shards.
pub struct MergedFeed {
    node: Arc<Node>,
    request: FeedRequest,
    position: Position,
    /// One for each shard that has slots at the position.
    readers: BTreeMap<u16, Reader>,
    /// The shard of the last page. The shards take turns.
    last: u16,
    checkpoint_at: Duration,
    /// The last time at which a shard had events or a backlog, or no shard was held.
    progressed_at: Duration,
    has_caught_up: bool,
}

struct Reader {
    pages: mpsc::Receiver<Result<Page, FeedError>>,
    /// A page that was received and not taken.
    next: Option<Page>,
    /// Whether its last page was complete, and had all the slots that the position assigns to the shard.
    has_caught_up: bool,
}

impl MergedFeed {
    /// Whether a cursor is that of a merged feed.
    pub fn has_issued(cursor: &str) -> bool {
        cursor.contains(position::SEPARATOR)
    }

    /// Opens the feed of a table in every shard. Safe to cancel.
    pub async fn open(node: &Arc<Node>, request: FeedRequest) -> Result<MergedFeed, FeedError> {
        if super::admin::lowest_level(node) < Level::LIFECYCLE {
            let text = "a feed over all shards needs format level 14 in every shard; complete the upgrade";
            return Err(Error::NotOffered(text.to_owned()).into());
        }
        let (node, position) = (node.clone(), Position::open(node, &request)?);
        let (readers, checkpoint_at, progressed_at) = (BTreeMap::new(), Duration::ZERO, node.now());
        let mut feed = MergedFeed {
            node,
            request,
            position,
            readers,
            last: 0,
            checkpoint_at,
            progressed_at,
            has_caught_up: false,
        };
        if feed.request.cursor.is_none() {
            feed.begin().await?;
        }
        feed.update_readers();
        for reader in feed.readers.values_mut() {
            poll_fn(|context| reader.poll_next(context)).await?;
        }
        Ok(feed)
    }

    /// Starts in all shards, again and again while a split or a move has reached only one of its two shards.
    async fn begin(&mut self) -> Result<(), FeedError> {
        let deadline = self.node.now() + RETRY_MAX;
        loop {
            let others = self.node.shard_numbers().into_iter().filter(|shard| *shard != self.node.shard_number());
            let start = |shard| (shard, Reader::start(&self.node, shard, Role::Part, self.request.clone()));
            self.readers = others.chain([self.node.shard_number()]).map(start).collect();
            for reader in self.readers.values_mut() {
                poll_fn(|context| reader.poll_next(context)).await?;
            }
            if self.position.begin(self.readers.iter().filter_map(|(shard, it)| Some((*shard, it.next.as_ref()?)))) {
                return Ok(());
            }
            if self.node.now() > deadline {
                return Err(unavailable("the known shards do not cover every slot once".to_owned()));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    fn update_readers(&mut self) {
        self.readers.retain(|shard, _| !self.position.slots_of(*shard).is_empty());
        for (shard, cursor) in self.position.cursors_with_slots() {
            self.readers.entry(shard).or_insert_with(|| {
                let (cursor, records) = (cursor.map(str::to_owned), self.position.has_records());
                let request = FeedRequest { cursor, records, ..self.request.clone() };
                Reader::start(&self.node, shard, Role::LaterPart, request)
            });
        }
    }

    /// Like [`ChangeFeed::next`](crate::changes::ChangeFeed::next), with the texts of the events.
    pub async fn next(&mut self) -> Result<Delivery<String>, FeedError> {
        loop {
            let is_news = !self.has_caught_up && self.readers.values().all(|reader| reader.has_caught_up);
            let left = self.checkpoint_at.saturating_sub(self.node.now());
            if is_news || left.is_zero() {
                self.has_caught_up |= is_news;
                self.position.forget(|shard| part::is_removed(&self.node, shard));
                return self.delivery(Vec::new(), is_news);
            }
            let taken = tokio::time::timeout(left, poll_fn(|context| self.poll_page(context))).await;
            let page = taken.ok().transpose()?;
            let has_backlog = page.as_ref().is_some_and(|page| !page.is_complete);
            let events = page.map(|page| self.pass(page)).unwrap_or_default();
            if has_backlog || !events.is_empty() || self.readers.values().all(|reader| reader.next.is_none()) {
                self.progressed_at = self.node.now();
            } else if self.node.now() > self.progressed_at + WAIT_MAX {
                return Err(unavailable("the former shard of some slots has not sent their last changes".to_owned()));
            }
            if !events.is_empty() {
                return self.delivery(events, false);
            }
        }
    }

    /// The next page whose slots have all reached its shard.
    fn poll_page(&mut self, context: &mut Context<'_>) -> Poll<Result<Page, FeedError>> {
        for shards in [self.last + 1..=u16::MAX, 0..=self.last] {
            for (&shard, reader) in self.readers.range_mut(shards) {
                if reader.poll_next(context)?.is_ready()
                    && let Some(page) = reader.next.take_if(|page| self.position.slots_of(shard).includes(&page.slots))
                {
                    self.last = shard;
                    return Poll::Ready(Ok(page));
                }
            }
        }
        Poll::Pending
    }

    /// Moves the position behind the last shard's page.
    fn pass(&mut self, page: Page) -> Vec<(String, String)> {
        self.position.pass(self.last, &page);
        let has_all_slots = page.moved.is_none() && page.slots == self.position.slots_of(self.last);
        self.readers.entry(self.last).and_modify(|reader| reader.has_caught_up = page.is_complete && has_all_slots);
        if let Some((_, to)) = page.moved {
            self.readers.entry(to).and_modify(|reader| reader.has_caught_up = false);
            self.update_readers();
        }
        page.events
    }

    /// `events` have the cursors of the last shard.
    fn delivery(&mut self, events: Vec<(String, String)>, has_caught_up: bool) -> Result<Delivery<String>, FeedError> {
        self.checkpoint_at = self.node.now() + CHECKPOINT_EVERY;
        let head = self.position.seal(&self.node)?;
        let with_cursor = |(text, own): (String, String)| (text, self.position.text(&head, Some((self.last, &own))));
        let events = events.into_iter().map(with_cursor).collect();
        Ok(Delivery { events, cursor: self.position.text(&head, None), has_caught_up })
    }
}

impl Reader {
    fn start(node: &Arc<Node>, shard: u16, role: Role, feed: FeedRequest) -> Reader {
        Reader { pages: part::read(node.clone(), PartRequest { shard, role, feed }), next: None, has_caught_up: false }
    }

    /// Ready once `next` has a page.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<(), FeedError>> {
        if self.next.is_none() {
            let page = ready!(self.pages.poll_recv(context));
            self.next = Some(page.ok_or_else(|| unavailable("the node is stopping".to_owned()))??);
        }
        Poll::Ready(Ok(()))
    }
}
