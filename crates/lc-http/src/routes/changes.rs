//! A table's change feed, as server-sent events.

mod events;
mod sql_events;

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use hyper::body::Frame;
use lc_node::Node;
use lc_node::changes::{ChangeFeed, FeedError, FeedRequest, MergedFeed};
use tokio::sync::mpsc;

use crate::Problem;
use crate::admission::Readmission;
use crate::asked::Asked;
use crate::body_memory::{BodyMemory, Share};
use crate::errors::Kind;
use crate::parameter::{Parameter, ParameterKind};
use crate::rights::Needs;
use crate::route::{Body, Gives, Group, Route, Takes, Verb};
use crate::shard_scope::Scope;

pub(crate) use events::of_shard;

/// The route for change feeds.
pub static ROUTES: &[Route] = &[Route {
    verb: Verb::Get,
    path: "/v1/tables/{table}/changes",
    group: Group::Tables,
    // The feed checks a user's permissions itself.
    right: Needs::AnyUser,
    scope: Scope::Direct,
    summary: "Streams the table's changes in causal order. The id of each event is a cursor, which is valid in every region that holds the table.",
    query: &[
        Parameter { name: "cursor", kind: ParameterKind::Text, meaning: "Resume after the event with this id." },
        Parameter {
            name: "records",
            kind: ParameterKind::Flag,
            meaning: "Also send the merged state of everything that has changed.",
        },
        Parameter {
            name: "snapshot",
            kind: ParameterKind::Flag,
            meaning: "Without a cursor, begin with all records of the table. Implies `records`.",
        },
        Parameter {
            name: "follow",
            kind: ParameterKind::Flag,
            meaning: "`false`: end the stream after the event `caught_up`.",
        },
        Parameter {
            name: "all_shards",
            kind: ParameterKind::Flag,
            meaning: "Merge the feeds of all shards. Its cursors imply this, and stay valid through splits and moves.",
        },
        Parameter {
            name: "shard",
            kind: ParameterKind::Whole,
            meaning: "The node's shard. With several shards, a new feed needs this or `all_shards`.",
        },
    ],
    headers: &[Parameter {
        name: "Last-Event-ID",
        kind: ParameterKind::Text,
        meaning: "The cursor of a client that reconnects. Takes precedence over `cursor`.",
    }],
    takes: Takes::Nothing,
    gives: &[Gives { status: 200, meaning: "The events. An error ends them with `problem`.", body: Body::Events }],
    problems: &[Kind::NO_SUCH_TABLE, Kind::BAD_CURSOR, Kind::CURSOR_EXPIRED, Kind::ELSEWHERE],
    answer: |asked| Box::pin(open(asked)),
}];

async fn open(asked: &mut Asked) -> Result<Response, Problem> {
    let node = asked.exchange.node()?;
    let request = FeedRequest {
        table: asked.place_text("table")?,
        cursor: cursor_of(asked),
        records: asked.flag("records")?,
        snapshot: asked.flag("snapshot")?,
        user: asked.exchange.user.clone(),
    };
    let follows = asked.parameter("follow").is_none() || asked.flag("follow")?;
    let mut feed = if covers_all_shards(asked)? {
        if asked.parameter("shard").is_some() || asked.headers.contains_key("lightcone-shard") {
            return Err(Problem::invalid("a feed over all shards cannot name a shard"));
        }
        Feed::Merged(Box::new(MergedFeed::open(&node, request).await?))
    } else {
        check_shard(asked, &node, request.implies_shard())?;
        Feed::OfShard(Box::new(ChangeFeed::open(&node, request)?))
    };
    let first = feed.next().await?;
    let (sender, receiver) = mpsc::channel(1);
    let stream =
        Stream { feed, follows, body_memory: asked.behind.body_memory.clone(), readmission: asked.readmission.take() };
    lc_node::spawn_mostly_blocking(stream.run(first, sender));
    let headers = [
        (header::CONTENT_TYPE, "text/event-stream"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
        // Without it, nginx holds events back until its buffer is full.
        (header::HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    Ok((StatusCode::OK, headers, axum::body::Body::new(Chunks { receiver, _share: None })).into_response())
}

fn cursor_of(asked: &Asked) -> Option<String> {
    let last_id = asked.headers.get("last-event-id").map(|id| String::from_utf8_lossy(id.as_bytes()).into_owned());
    last_id.or_else(|| asked.parameter("cursor").map(str::to_owned))
}

/// Whether a request is for a feed over all shards, which every node serves.
pub fn covers_all_shards(asked: &Asked) -> Result<bool, Problem> {
    Ok(asked.flag("all_shards")? || cursor_of(asked).as_deref().is_some_and(MergedFeed::has_issued))
}

/// Refuses a request that would take the feed of one shard for that of the whole table.
fn check_shard(asked: &Asked, node: &Node, is_implied: bool) -> Result<(), Problem> {
    let own = node.shard().map_or(0, |shard| shard.number);
    match asked.number("shard", 0, u16::MAX)? {
        Some(shard) if shard != own && !node.shard_numbers().contains(&shard) => {
            Err(Problem::invalid(format!("there is no shard {shard}; this node belongs to shard {own}")))
        }
        Some(shard) if shard != own => Err(Problem::invalid(format!(
            "this node belongs to shard {own}; send this request directly to a node of shard {shard}"
        ))),
        None if node.has_other_shards() && !is_implied && !asked.headers.contains_key("lightcone-shard") => {
            Err(Problem::invalid(format!(
                "each of the shards {:?} has its own change feed; read this node's with --shard {own} or shard={own}, \
                 or all of them with --all-shards or all_shards",
                node.shard_numbers()
            )))
        }
        _ => Ok(()),
    }
}

/// Encoded events, with the memory that they occupy.
type Chunk = (Bytes, Share);

enum Feed {
    OfShard(Box<ChangeFeed>),
    Merged(Box<MergedFeed>),
}

impl Feed {
    /// The text of the next delivery, and whether it says that the consumer has caught up.
    async fn next(&mut self) -> Result<(Bytes, bool), Problem> {
        match self {
            Feed::OfShard(feed) => {
                let delivery = feed.next().await?;
                Ok((lc_node::run_blocking(|| events::of_delivery(&delivery))?, delivery.has_caught_up))
            }
            Feed::Merged(feed) => Ok(feed.next().await.map(|it| (events::of_merged(&it), it.has_caught_up))?),
        }
    }
}

struct Stream {
    feed: Feed,
    follows: bool,
    body_memory: BodyMemory,
    readmission: Option<Readmission>,
}

impl Stream {
    /// Sends events until the client disconnects. It reads the next ones only when the connection has taken the last
    /// ones, so a slow client costs no memory.
    async fn run(mut self, first: (Bytes, bool), sender: mpsc::Sender<Chunk>) {
        let mut first = Some(first);
        while let Ok(permit) = sender.reserve().await {
            let delivery = match first.take() {
                Some(first) => Ok(first),
                None => self.feed.next().await,
            };
            match delivery.and_then(|delivery| self.admit(delivery)) {
                Ok((chunk, is_last)) => {
                    permit.send(chunk);
                    if is_last {
                        return;
                    }
                }
                Err(problem) => return permit.send((events::of_problem(&problem), self.body_memory.share())),
            }
        }
    }

    /// Returns whether the stream ends with this chunk.
    fn admit(&self, (bytes, has_caught_up): (Bytes, bool)) -> Result<(Chunk, bool), Problem> {
        self.readmission.as_ref().map_or(Ok(()), Readmission::check)?;
        let mut share = self.body_memory.share();
        share.grow(bytes.len())?;
        Ok(((bytes, share), has_caught_up && !self.follows))
    }
}

/// The response's body.
struct Chunks {
    receiver: mpsc::Receiver<Chunk>,
    /// The memory of the chunk that the connection is sending.
    _share: Option<Share>,
}

impl hyper::body::Body for Chunks {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self._share = None;
        let Some((bytes, share)) = std::task::ready!(self.receiver.poll_recv(context)) else {
            return Poll::Ready(None);
        };
        self._share = Some(share);
        Poll::Ready(Some(Ok(Frame::data(bytes))))
    }
}

impl From<FeedError> for Problem {
    fn from(error: FeedError) -> Problem {
        match error {
            FeedError::NoSuchTable(name) => Problem::no_such_table(&name),
            FeedError::BadCursor(_) => Problem::new(Kind::BAD_CURSOR, error.to_string()),
            FeedError::Expired(_) => Problem::new(Kind::CURSOR_EXPIRED, error.to_string()),
            FeedError::Refused(error) => error.into(),
        }
    }
}
