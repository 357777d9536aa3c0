//! Runs change feeds: the member's lock, the waits, the user's permissions and the signatures of cursors.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use lc_catalogue::{Catalogue, ErasureStage};
use lc_core::{Level, ReplicaId, VersionVector};
use lc_db::{Principal, SessionKey};
use lc_member::changes::{DecodeTables, Feed, Start, Step};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

pub use lc_crdt::Kind;
pub use lc_member::changes::{
    Change, Cursor, Element, Event, FeedError, Record, SqlCommit, SqlEvent, SqlRow, SqlTable, Value,
};
pub use lc_policy::{client_key, slot_of};

pub use crate::shards::feeds::{MergedFeed, Render, render_with};

use crate::storage::durable::Durable;
use crate::{Node, OPERATOR, SqlNode, task};

/// The node's open feeds.
#[derive(Default)]
pub(crate) struct Feeds {
    /// A recent copy of the time at which this shard last had a consumer, Unix ms; 0 for never.
    pub used_ms: AtomicU64,
    open: AtomicUsize,
    /// When the other nodes are next told that there is a consumer, ms since the start.
    announce_at_ms: AtomicU64,
    decode_tables: OnceLock<DecodeTables>,
    pub render: OnceLock<Render>,
}

impl Feeds {
    pub(crate) fn open_count(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }
}

/// Lets a node serve the feeds of SQL databases. The node knows nothing of SQL itself.
pub fn decode_sql_with(node: &Node, decode: DecodeTables) {
    let _ = node.feeds.decode_tables.set(decode);
}

/// A consumer's request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FeedRequest {
    /// The table.
    pub table: String,
    /// The cursor at which to resume. It determines whether records are sent.
    pub cursor: Option<String>,
    /// Whether a new feed sends records.
    pub records: bool,
    /// Whether a new feed begins with a snapshot.
    pub snapshot: bool,
    /// The signed-in user; `None` for a caller with a token.
    pub user: Option<String>,
}

impl FeedRequest {
    /// Whether it can mean the feed of only one shard: that of its cursor, or of its SQL database.
    pub fn implies_shard(&self) -> bool {
        self.cursor.is_some() || lc_policy::sql_database(&self.table).is_some()
    }
}

/// Events with their signed cursors. Without events, it only shows that the feed is alive.
#[derive(Debug)]
pub struct Delivery<E = Event> {
    /// Each event with the cursor that resumes after it.
    pub events: Vec<(E, String)>,
    /// The cursor after all events.
    pub cursor: String,
    /// True once: the consumer now has every write that the node had when the feed was opened.
    pub has_caught_up: bool,
}

/// A feed's relation to the other shards.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Role {
    Alone,
    /// A part of a [`MergedFeed`].
    Part,
    /// A part for a shard that is younger than the merged feed. Without a cursor, it begins with the shard.
    LaterPart,
}

/// An open feed.
pub struct ChangeFeed {
    node: Arc<Node>,
    feed: Feed,
    table: String,
    user: Option<String>,
    role: Role,
    durable: watch::Receiver<Durable>,
    /// When a delivery is due even without events.
    checkpoint_at: Duration,
    waits_since: Option<Duration>,
    /// Whether a delivery has told the consumer that the feed has caught up.
    is_catch_up_reported: bool,
}

impl Node {
    /// Another node has a consumer, which may resume here.
    pub(crate) fn note_feed_use(&self) {
        self.member.write().note_feed_use(self.wall_ms());
    }

    /// Makes all nodes keep their journals. Does nothing if it was done in the last seconds.
    fn announce_feed_use(self: &Arc<Node>) {
        let now_ms = self.now().as_millis() as u64;
        let postponed = |at_ms| (at_ms <= now_ms).then_some(now_ms + ANNOUNCE_EVERY_MS);
        if self.feeds.announce_at_ms.try_update(Ordering::Relaxed, Ordering::Relaxed, postponed).is_ok() {
            self.note_feed_use();
            let node = self.clone();
            task::spawn(async move { node.report_feed_use().await });
        }
    }

    /// The permissions of a user who may read a table's feed.
    fn feed_reader(&self, user: Option<&str>, table: &str) -> Result<Option<Arc<Principal>>, lc_db::Error> {
        let Some(user) = user else { return Ok(None) };
        let principal = self.access.policy().principal(user);
        let database = lc_policy::sql_database(table);
        database
            .and_then(|name| Some((name, self.control_plane.catalogue().last_database_oid(name)?)))
            .map_or_else(|| principal.check_change_feed(table), |(name, oid)| principal.check_database_feed(name, oid))
            .inspect_err(|error| self.audit_refusal(user, "change feed", error.code()))?;
        Ok(Some(principal))
    }

    fn open_cursor(&self, text: &str) -> Result<Cursor, FeedError> {
        let known = self.known();
        if known.cursor_keys.is_empty() {
            return Err(crate::node::no_session_key().into());
        }
        let Some(content) = known.cursor_keys.iter().find_map(|key| key.open_cursor(text)) else {
            unverified(text).map_or(Ok(()), |cursor| cursor.check_shard(self.shard_number()))?;
            return Err(FeedError::BadCursor(UNSIGNED.to_owned()));
        };
        Cursor::decode(content.into()).map_err(|error| FeedError::BadCursor(error.to_string()))
    }

    fn unpurged_erasures(&self, table: &str) -> Vec<(u64, VersionVector)> {
        let catalogue = self.control_plane.catalogue();
        let erasures =
            catalogue.erasures().iter().filter(|it| it.stage == ErasureStage::Purging && it.tables.contains(table));
        erasures.map(|it| (it.id, it.after.iter().map(|&(replica, seq)| (ReplicaId(replica), seq)).collect())).collect()
    }
}

impl ChangeFeed {
    /// Opens the feed of a table in the node's shard.
    pub fn open(node: &Arc<Node>, request: FeedRequest) -> Result<ChangeFeed, FeedError> {
        ChangeFeed::open_as(node, request, Role::Alone)
    }

    pub(crate) fn open_as(node: &Arc<Node>, request: FeedRequest, role: Role) -> Result<ChangeFeed, FeedError> {
        let FeedRequest { table, cursor, records, snapshot, user } = request;
        node.control_plane.removal.check()?;
        let database = lc_policy::sql_database(&table);
        // Only a shard that has had a database knows its owner. Each step that can show rows checks again.
        if role == Role::Alone || database.is_none_or(|name| SqlNode(node.clone()).owns(name)) {
            node.feed_reader(user.as_deref(), &table)?;
        }
        if role == Role::Alone
            && database.is_some()
            && cursor.as_deref().and_then(unverified).is_some_and(|it| it.shard().number != node.shard_number())
        {
            return Err(database_moved());
        }
        let start = match cursor.map(|text| node.open_cursor(&text)).transpose()? {
            Some(cursor) if (records || snapshot) && !cursor.has_records() => {
                return Err(FeedError::BadCursor("its feed was started without records".to_owned()));
            }
            Some(cursor) => Start::At(Box::new(cursor)),
            None if role == Role::LaterPart => Start::Founding { records },
            None if snapshot => Start::Snapshot,
            None => Start::Now { records },
        };
        let open_feed = if role == Role::Alone { Feed::open } else { Feed::open_part };
        let feed = match (lc_policy::sql_partition(&table), node.feeds.decode_tables.get()) {
            (None, _) => open_feed(&node.member.read(), &table, start)?,
            (Some((_, 0)), Some(&decode)) => open_feed(&node.member.read(), &table, start)?.with_decoder(decode),
            (Some((_, 0)), None) => return Err(unavailable("this node does not serve SQL yet".to_owned())),
            (Some((database, _)), _) => {
                let whole = lc_policy::sql_table(database);
                return Err(
                    lc_db::Error::caller(format!("table {table} is a partition; read the feed of {whole}")).into()
                );
            }
        };
        let open = node.feeds.open.fetch_add(1, Ordering::Relaxed);
        let (node, durable, checkpoint_at) = (node.clone(), node.durable.subscribe(), Duration::ZERO);
        let feed = ChangeFeed {
            node,
            feed,
            table,
            user,
            role,
            durable,
            checkpoint_at,
            waits_since: None,
            is_catch_up_reported: false,
        };
        if open >= FEEDS_MAX {
            return Err(unavailable(format!("this node already serves {FEEDS_MAX} change feeds")));
        }
        Ok(feed)
    }

    /// The cursor of the last delivery.
    pub(crate) fn cursor(&self) -> &Cursor {
        self.feed.cursor()
    }

    /// A part of a SQL database's feed has to catch up again when the database enters its shard.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.feed.has_caught_up()
    }

    /// The next events, or a delivery without events after two seconds. The first call returns at once. After an error,
    /// or if the future is dropped, the feed must be dropped too.
    pub async fn next(&mut self) -> Result<Delivery, FeedError> {
        loop {
            // The removal of an emptied shard waits until no consumer needs it.
            let had_slots = !self.cursor().shard().slots.is_empty();
            if had_slots {
                self.node.announce_feed_use();
            }
            self.is_catch_up_reported &= self.feed.has_caught_up();
            let is_news = self.feed.has_caught_up() && !self.is_catch_up_reported;
            if is_news || self.node.now() >= self.checkpoint_at {
                self.is_catch_up_reported |= is_news;
                return self.delivery(Vec::new(), is_news);
            }
            self.durable.mark_unchanged();
            let step = self.poll().map_err(|error| if self.has_lost_database() { database_moved() } else { error })?;
            let waits_since = self.waits_since.take().unwrap_or(self.node.now());
            match step {
                Step::Events(batch) if batch.is_empty() => tokio::task::yield_now().await,
                Step::Events(batch) => {
                    self.node.audit_listing(self.user.as_deref().unwrap_or(OPERATOR));
                    let delivery = crate::run_blocking(|| self.delivery(batch.into_events()?, false));
                    if had_slots && self.cursor().shard().slots.is_empty() {
                        // This shows the removal that a consumer has read past the last move.
                        self.node.note_feed_use();
                    }
                    return delivery;
                }
                Step::Read => crate::run_blocking(|| self.feed.read())?,
                Step::Idle if self.feed.has_caught_up() && !self.is_catch_up_reported => {}
                Step::Idle => {
                    // On a busy node this pause gathers the entries of many syncs into one read.
                    tokio::time::sleep(PAUSE).await;
                    let _ = tokio::time::timeout(IDLE_POLL, self.durable.changed()).await;
                }
                Step::Waiting(why) if self.node.now().saturating_sub(waits_since) > WAIT_MAX => {
                    let seconds = WAIT_MAX.as_secs();
                    return Err(unavailable(format!("the change feed has been waiting for {seconds} s: {why}")));
                }
                Step::Waiting(_) => {
                    self.waits_since = Some(waits_since);
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    /// Whether this is one shard's feed of a SQL database that a split or a move has given to another shard.
    fn has_lost_database(&self) -> bool {
        self.role == Role::Alone
            && lc_policy::sql_database(&self.table).is_some_and(|name| {
                self.cursor().shard().number != self.node.shard_number() || !SqlNode(self.node.clone()).owns(name)
            })
    }

    /// One step, with the user's permissions of this moment.
    fn poll(&mut self) -> Result<Step, FeedError> {
        let node = &self.node;
        if node.is_stopping() {
            return Err(unavailable("the node is stopping".to_owned()));
        }
        node.control_plane.removal.check()?;
        let user = self.user.as_deref().filter(|_| !self.cursor().lacks_database());
        let principal = node.feed_reader(user, &self.table)?;
        let filter = principal.as_deref().map(Principal::change_feed_filter);
        let may_show = |key: &[u8]| filter.as_ref().is_none_or(|filter| filter(key));
        self.feed.set_unpurged_erasures(node.unpurged_erasures(&self.table));
        // Rows that are in a bucket make the feed wait, and are fetched meanwhile.
        lc_store::without_waiting(|| self.feed.poll(&node.member.read(), &may_show)).0
    }

    fn delivery(&mut self, events: Vec<(Event, Cursor)>, has_caught_up: bool) -> Result<Delivery, FeedError> {
        self.checkpoint_at = self.node.now() + CHECKPOINT_EVERY;
        let level = self.node.tables().level();
        let key = self.node.known().cursor_keys.first().cloned().ok_or_else(crate::node::no_session_key)?;
        let seal = |cursor: &Cursor| key.seal_cursor(&cursor.encode(level));
        let events = events.into_iter().map(|(event, cursor)| (event, seal(&cursor))).collect();
        Ok(Delivery { events, cursor: seal(self.feed.cursor()), has_caught_up })
    }
}

impl Drop for ChangeFeed {
    fn drop(&mut self) {
        self.node.feeds.open.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The keys of valid cursors; the first one signs. Release 7458f05 signs with the session key itself, and its cursors
/// stay valid until a restore.
pub(crate) fn cursor_keys(catalogue: &Catalogue, session_keys: &[SessionKey]) -> Vec<SessionKey> {
    let Some(cluster) = catalogue.cluster() else { return Vec::new() };
    let own = session_keys.iter().map(|key| key.for_cluster(cluster.id.0));
    if catalogue.level() < Level::LIFECYCLE {
        session_keys.iter().cloned().chain(own).collect()
    } else if catalogue.is_restored_shard() {
        own.collect()
    } else {
        own.chain(session_keys.iter().cloned()).collect()
    }
}

/// Another shard may have another key. The unverified content only chooses an error.
fn unverified(cursor: &str) -> Option<Cursor> {
    SessionKey::split_cursor(cursor).and_then(|(it, _)| Cursor::decode(it.into()).ok())
}

fn database_moved() -> FeedError {
    FeedError::Expired("the database has moved to another shard, which only a feed over all shards follows".to_owned())
}

pub(crate) fn unavailable(why: String) -> FeedError {
    lc_db::Error::Unavailable(format!("{why}; resume on another node, or retry later")).into()
}

/// Each feed reads and decodes the journal by itself.
const FEEDS_MAX: usize = 128;
pub(crate) const CHECKPOINT_EVERY: Duration = Duration::from_secs(2);
/// Longer than a failover takes. Another node may be able to continue.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(5);
/// Changes of tables and users come without a sync.
const IDLE_POLL: Duration = Duration::from_millis(250);
const ANNOUNCE_EVERY_MS: u64 = 5000;
pub(crate) const UNSIGNED: &str = "it is damaged or forged, comes from another cluster or from before a restore, or the session \
    key has been rotated twice since; start again with a snapshot";
