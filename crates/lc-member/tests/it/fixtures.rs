//! The settings, tables and steps of a single member that the tests share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Dot, Hlc, NodeId, ReplicaId, VersionVector};
use lc_crdt::{Address, Entry, Op};
use lc_db::{Error, Reply, Txn, View};
use lc_env::MemoryDisk;
use lc_member::{Member, Outgoing, Peer, Settings, Write};
use lc_policy::{Placement, Policy, Table};
use lc_store::MemoryStore;

pub const WALL_MS: u64 = 1_800_000_000_000;

pub fn node(index: usize) -> NodeId {
    NodeId(index as u16 + 1)
}

pub fn peer_at(index: usize) -> Peer {
    Peer { node: node(index), region: format!("region-{index}"), zone: None }
}

pub fn region_nodes(count: usize) -> BTreeMap<String, NodeId> {
    (0..count).map(peer_at).map(|peer| (peer.region, peer.node)).collect()
}

/// The settings of one of `count` members, each in its own region.
pub fn settings_at(index: usize, count: usize) -> Settings {
    let peers = (0..count).filter(|&other| other != index).map(peer_at).collect();
    Settings { peers, ..Settings::new("test", node(index), &format!("region-{index}")) }
}

/// The settings of node 1 in the region `here`, whose peer is node 2 in `there`.
pub fn with_one_peer() -> Settings {
    let peers = vec![Peer { node: NodeId(2), region: "there".to_owned(), zone: None }];
    Settings { peers, ..Settings::new("test", NodeId(1), "here") }
}

pub fn open_empty(settings: Settings) -> Member {
    Member::open(settings, Arc::new(MemoryDisk::new()), Arc::new(MemoryStore::new())).unwrap()
}

pub fn table_with(name: &str, version: u64, dials: &[(&str, &str)]) -> Table {
    let policy = Policy::from_words(dials.iter().copied()).unwrap();
    Table { name: name.to_owned(), version, policy, placement_version: 0, target: None }
}

pub fn placed_table(name: &str, placement_version: u64, regions: &[&str]) -> Table {
    let placement = Placement::Regions(regions.iter().map(|&region| region.to_owned()).collect());
    let policy = Policy { placement, ..Policy::default() };
    Table { name: name.to_owned(), version: 1, policy, placement_version, target: None }
}

/// An encoded entry in which node 2 sets a string.
pub fn peer_entry(seq: u64, wall_ms: u64, value: &[u8]) -> Bytes {
    let at = Address::string(Bytes::from(format!("key{seq}")));
    let put = Op::Put { at, value: Bytes::copy_from_slice(value), expires_ms: None, resets: Vec::new() };
    let (dot, hlc, mut bytes) = (Dot::new(ReplicaId(2), seq), Hlc::from_ms(wall_ms), Vec::new());
    Entry { dot, prev_seq: seq - 1, hlc, deps: VersionVector::new(), ops: vec![put] }.encode(&mut bytes);
    Bytes::from(bytes)
}

/// Executes a write whose reply is `OK`.
pub fn execute<T>(
    member: &mut Member,
    wall_ms: u64,
    mut run: impl FnMut(&mut Txn<'_>) -> Result<T, Error>,
) -> Result<Reply, Error> {
    member.run_write(Write::immediate(wall_ms, 1), &mut |txn| run(txn).map(|_| Reply::OK)).result()
}

/// The result of a read that must succeed.
pub fn read_key<T>(member: &Member, wall_ms: u64, key: &str, run: impl Fn(&View<'_>, &[u8]) -> Result<T, Error>) -> T {
    let mut found = None;
    let (outcome, _) = member.read(wall_ms, 1, &[key.as_bytes()], &mut |view| {
        found = Some(run(view, key.as_bytes())?);
        Ok(Reply::OK)
    });
    outcome.unwrap();
    found.unwrap()
}

/// Syncs the journal. False if there was nothing to sync.
pub fn sync_journal(member: &mut Member, now: Duration, out: &mut Vec<Outgoing>) -> bool {
    member.begin_sync().map(|job| member.finish_sync(now, job.run(), out).unwrap()).is_some()
}

/// Flushes the changed rows. False if no flush was due.
pub fn flush_rows(member: &mut Member, even_if_small: bool) -> bool {
    member.begin_flush(even_if_small).map(|(job, _)| member.finish_flush(job.run()).unwrap()).is_some()
}
