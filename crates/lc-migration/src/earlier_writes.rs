//! Waits for writes that an earlier attempt has sent to an active-active table through another node. If they arrived after
//! the copy, they would merge with it, and so count twice. Each attempt records its node in the cluster, for the attempts after it.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::connection::Connection;
use super::import::Import;
use super::report::Phase;
use super::resp::{Pipeline, Reply};

/// A node's line of `INFO peers`.
struct Peer(String);

impl Peer {
    fn field(&self, name: &str) -> Option<&str> {
        self.0.split(',').find_map(|field| field.strip_prefix(name)?.strip_prefix('='))
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.field(name)?.parse().ok()
    }

    fn has(&self, flag: &str) -> bool {
        self.number(flag) == Some(1)
    }

    fn name(&self) -> String {
        let [node, region] = ["node", "region"].map(|name| self.field(name).unwrap_or_default());
        let shard = self.field("shard").map(|shard| format!(" (shard {shard})")).unwrap_or_default();
        format!("node {node} in {region}{shard}")
    }
}

impl Import {
    /// Runs the writes of this attempt after those of earlier attempts, and keeps its record meanwhile.
    pub(super) async fn as_attempt(&self, writes: impl Future<Output = io::Result<()>>) -> io::Result<()> {
        // A primary orders all writes of its table, whichever node they came through.
        if !self.has_active_active_table.load(Ordering::Relaxed) {
            return writes.await;
        }
        let (mut node, id) = (Connection::to(&self.target), self.id());
        self.report.counts().sources[0].phase = Phase::Waiting;
        self.await_earlier_writes(&mut node).await?;
        let recorded = record(&mut node, &id).await;
        match &recorded {
            Ok(()) => self.await_record(&mut node).await?,
            Err(error) => self.report.warn(format!(
                "this import is not recorded in the cluster ({error}); repeat it only through the same node"
            )),
        }
        self.report.counts().sources[0].phase = Phase::Reading;
        writes.await?;
        // The removal replicates after the writes, so a node that has it has them too.
        if recorded.is_ok()
            && let Err(error) = change_record(&mut Connection::to(&self.target), &["END", &id]).await
        {
            self.report.warn(format!("later imports will take this one for unfinished ({error})"));
        }
        Ok(())
    }

    /// The same for all attempts of an import, and different for imports that run side by side.
    fn id(&self) -> String {
        let (from, transfer) = (&self.options.from, &self.options.transfer);
        let mut checksum = flate2::Crc::new();
        checksum.update(format!("{from} {:?} {:?}", transfer.patterns, transfer.exclude).as_bytes());
        checksum.update(self.target.databases.to_string().as_bytes());
        checksum.sum().to_string()
    }

    /// Needs the writes of each node with an unfinished import. Other nodes are waited for only while their writes can
    /// arrive, because a record may be among them.
    async fn await_earlier_writes(&self, node: &mut Connection) -> io::Result<()> {
        let began = self.report.elapsed();
        loop {
            let waited_ms = (self.report.elapsed() - began).as_millis() as u64;
            let mut missing = self.peers(node).await?;
            missing.retain(|peer| peer.number("staleness_ms").is_none_or(|ms| ms >= waited_ms));
            let is_expected =
                |it: &Peer| it.has("up") || it.has("pending") || it.has("link") && waited_ms < WAIT_MS_MIN;
            missing.retain(|peer| peer.has("importing") || waited_ms < self.wait_ms_max() && is_expected(peer));
            if missing.is_empty() {
                return Ok(());
            }
            if waited_ms >= self.wait_ms_max() {
                return Err(node.server.failure(&refusal(&missing)));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Waits until the reachable nodes have the record on disk, and warns of the others.
    async fn await_record(&self, node: &mut Connection) -> io::Result<()> {
        let deadline = self.report.elapsed() + Duration::from_millis(self.wait_ms_max());
        let mut unaware = self.peers(node).await?;
        while !unaware.is_empty() {
            let peers = self.peers(node).await?;
            let latest = |peer: &Peer| peers.iter().find(|it| it.name() == peer.name());
            unaware.retain(|peer| latest(peer).is_some_and(|it| it.number("confirmed") < peer.number("written")));
            if self.report.elapsed() >= deadline || !unaware.iter().filter_map(latest).any(|it| it.has("up")) {
                break;
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        if !unaware.is_empty() {
            self.report.warn(format!(
                "this import is not known to {}; if the same keys are also imported there before the nodes have \
                 exchanged their writes, list elements and increments count twice",
                names(&unaware)
            ));
        }
        Ok(())
    }

    /// The other nodes of all shards, except the ignored ones.
    async fn peers(&self, node: &mut Connection) -> io::Result<Vec<Peer>> {
        let is_ignored =
            |it: &Peer| self.options.ignore_nodes.iter().any(|id| it.number("node") == Some(u64::from(*id)));
        Ok(lines(node, "peer").await?.into_iter().filter(|peer| !is_ignored(peer)).collect())
    }

    fn wait_ms_max(&self) -> u64 {
        self.options.transfer.retry_for.max(WAIT_MS_MIN)
    }
}

async fn lines(node: &mut Connection, prefix: &str) -> io::Result<Vec<Peer>> {
    Ok(node.info("peers").await?.into_iter().filter(|it| it.0.starts_with(prefix)).map(|it| Peer(it.1)).collect())
}

/// Records the nodes that execute this connection's writes: one in each shard.
async fn record(node: &mut Connection, id: &str) -> io::Result<()> {
    let writers = lines(node, "self").await?;
    let writers: BTreeSet<_> = writers.iter().filter_map(|it| it.field("node").zip(it.field("region"))).collect();
    if writers.is_empty() {
        return Err(node.server.failure(&"the node runs an earlier release"));
    }
    for (writer, region) in writers {
        change_record(node, &["BEGIN", id, writer, region]).await?;
    }
    Ok(())
}

async fn change_record(node: &mut Connection, args: &[&str]) -> io::Result<()> {
    let words: Vec<&[u8]> = ["FUNCTION", "IMPORT"].iter().chain(args).map(|word| word.as_bytes()).collect();
    let mut pipeline = Pipeline::of(&[b"SESSION", b"ACK", b"local"]);
    pipeline.push(&words);
    match node.send(&pipeline).await?.pop() {
        Some(Reply::Error(error)) => Err(node.server.failure(&error)),
        _ => Ok(()),
    }
}

fn names(peers: &[Peer]) -> String {
    peers.iter().map(Peer::name).collect::<Vec<_>>().join(", ")
}

fn refusal(missing: &[Peer]) -> String {
    format!(
        "writes of an earlier import through {} may not have arrived here, so nothing was imported: they would be added \
         to the imported values later. Retry once those nodes are reachable or removed. If that import had other keys, \
         or all its writes have arrived, add --ignore-nodes {}",
        names(missing),
        missing.iter().filter_map(|peer| peer.field("node")).collect::<Vec<_>>().join(",")
    )
}

/// Even a healthy node needs a heartbeat and a round trip, and a node that has just started needs its links.
const WAIT_MS_MIN: u64 = 3000;
const POLL_EVERY: Duration = Duration::from_millis(50);
