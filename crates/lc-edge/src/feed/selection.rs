//! Chooses the node for the feed: the healthiest one, and among equals the first in the settings.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::task::JoinSet;

use crate::edge::Edge;
use crate::frame;
use crate::tables::Tables;
use crate::upstream::{NodeState, Upstream, refusal};

/// A connection that is ready to become the feed.
pub(super) struct Candidate {
    pub node: usize,
    pub upstream: Upstream,
    pub state: NodeState,
    pub asked_at_ms: i64,
    pub tables: Tables,
}

impl Candidate {
    fn rank(&self) -> (usize, usize) {
        (self.state.trouble, self.node)
    }
}

/// Tries all nodes at once. Once a healthy one has answered, the others get only a moment more.
pub(super) async fn best(edge: &Arc<Edge>) -> io::Result<Candidate> {
    let mut probes = JoinSet::new();
    for (node, address) in edge.settings.nodes.iter().enumerate() {
        let (edge, address) = (edge.clone(), address.to_string());
        let named = move |error: io::Error| io::Error::new(error.kind(), format!("{address}: {error}"));
        probes.spawn(async move { probe(&edge, node).await.map_err(named) });
    }
    let mut best: io::Result<Candidate> = Err(io::Error::other("no node is configured"));
    loop {
        let wait = match &best {
            Ok(found) if found.rank() == (0, 0) => return best,
            Ok(found) if found.state.trouble == 0 => WAIT_FOR_OTHERS,
            _ => Duration::MAX,
        };
        let Ok(Some(Ok(outcome))) = tokio::time::timeout(wait, probes.join_next()).await else { return best };
        let is_better = match (&outcome, &best) {
            (Ok(new), Ok(old)) => new.rank() < old.rank(),
            (Err(_), Ok(_)) => false,
            (Err(_), Err(old)) => old.kind() != io::ErrorKind::PermissionDenied,
            (Ok(_), Err(_)) => true,
        };
        if is_better {
            best = outcome;
        }
    }
}

/// Resolves once another node is better than the current one.
pub(super) async fn better_than(edge: &Arc<Edge>, current: usize) -> Candidate {
    if edge.settings.nodes.len() == 1 {
        return std::future::pending().await;
    }
    let trouble = || edge.state.lock().node.as_ref().map_or(0, |node| node.trouble);
    let mut searched_at_ms = edge.now_ms();
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let pause_ms = if trouble() > 0 { LEAVE_EVERY_MS } else { RETURN_EVERY_MS };
        if (trouble(), current) == (0, 0) || edge.now_ms() < searched_at_ms + pause_ms {
            continue;
        }
        if let Ok(other) = best(edge).await
            && other.node != current
            && other.rank() < (trouble(), current)
        {
            return other;
        }
        searched_at_ms = edge.now_ms();
    }
}

async fn probe(edge: &Edge, node: usize) -> io::Result<Candidate> {
    let settings = &edge.settings;
    let mut upstream = settings.nodes[node].connect(settings).await?;
    // With a TTL the edge rarely opts in to a key, but the node still tells it when a table changes.
    let tracking: &[&[u8]] = &[b"CLIENT", b"TRACKING", b"ON", b"OPTIN"];
    let tracking = if settings.ttl.is_some() { tracking } else { &tracking[..3] };
    let asked_at_ms = edge.now_ms();
    let hello: &[&[u8]] = &[b"HELLO", b"3", b"SETNAME", edge.name.as_bytes()];
    // Only an edge with a user of its own depends on this permission.
    let as_edge: &[&[u8]] = &[b"ACL", b"EDGE", settings.user_name()];
    let as_edge = if settings.user.is_some() { as_edge } else { hello };
    let replies = upstream.call([hello, as_edge, tracking, &[b"INFO", b"routing"], &[b"INFO", b"tables"]]).await?;
    let [_, as_edge, tracking, routing, tables] = unchanged(replies)?;
    let mut state = NodeState::parse(&routing)?;
    if let Some(error) = [&tracking, &as_edge].into_iter().find(|reply| frame::is_error(reply)) {
        return Err(error_of(frame::text_of(error)));
    }
    if state.lag_ms.is_none() {
        // The node learns the lag of other shards a moment after its first client has begun to track keys.
        tokio::time::sleep(CHECK_EVERY).await;
        let [routing] = unchanged(upstream.call([&[b"INFO", b"routing"]]).await?)?;
        state = NodeState::parse(&routing)?;
    }
    let tables = frame::text_of(&tables);
    let regions = tables.lines().find_map(|line| line.strip_prefix("regions:")).unwrap_or_default();
    // Only at the start: if the region is removed later, the edge stops caching its tables and goes on.
    if let Some(region) = settings.counts_as.as_ref().filter(|_| edge.state.lock().node.is_none())
        && !regions.split('|').any(|known| known == region)
    {
        return Err(refusal(format!("--counts-as {region}: the cluster's regions are {}", regions.replace('|', ", "))));
    }
    let tables = Tables::parse(&tables, settings.counts_as.as_deref(), &state.region, settings.caches_strong);
    Ok(Candidate { node, upstream, state, asked_at_ms, tables })
}

fn unchanged<const COUNT: usize>(replies: [Bytes; COUNT]) -> io::Result<[Bytes; COUNT]> {
    if replies.iter().any(|reply| reply.starts_with(b">")) {
        return Err(io::Error::other("the tables changed while the edge was connecting"));
    }
    Ok(replies)
}

/// Classifies a node's error to a command that every edge needs.
fn error_of(text: String) -> io::Error {
    match frame::loggable(&text) {
        "ERR" if text.contains("unknown subcommand") => refusal("--user needs nodes of a later release".to_owned()),
        "ERR" | "NOPERM" => refusal(text),
        _ => io::Error::other(text),
    }
}

const WAIT_FOR_OTHERS: Duration = Duration::from_millis(300);
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// How often the edge looks for another node while its own is unhealthy, and while it is not the preferred one.
const LEAVE_EVERY_MS: i64 = 1000;
const RETURN_EVERY_MS: i64 = 5000;
