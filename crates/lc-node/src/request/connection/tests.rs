//! The driver on real nodes of two regions.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::path::Path;
use std::sync::{Arc, LazyLock, OnceLock};
use std::task::Wake;
use std::time::Duration;

use bytes::Bytes;
use lc_api::audit::{AuditSettings, Search};
use lc_api::users::SetUser;
use lc_core::Level;
use lc_db::{Caller, Error, Expiry, Host, Operation, RecordAccess, RemoteFetch, Reply, Session, ShardRoute, Txn};
use lc_member::Wait;
use lc_net::{Address, Authority, NodeName};
use lc_store::{DelayedBackend, Frozen, MemoryStore, RemoteStats, RemoteStore, RowChange, RowIter, Store};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::{Asked, ClientInfo, Config, LinkConfig, Node, Peer, Queues};

/// The waits that have begun, by the node's address.
static WAITS: Mutex<BTreeSet<(SocketAddr, &str)>> = Mutex::new(BTreeSet::new());

pub(super) fn record<T>(node: &Node, wait: &Wait<T>) {
    let name = match wait {
        Wait::Peer(_) => "peer",
        Wait::JournalSpace(_) => "journal",
        Wait::LockedKey => "key",
        Wait::Snapshot => "snapshot",
        Wait::Element { .. } => "element",
        Wait::Shard => "shard",
        Wait::Pause { .. } => "pause",
        Wait::Replicas { .. } => "replicas",
        Wait::BucketRows(_) => "bucket",
        Wait::WokenClients => "woken",
    };
    WAITS.lock().insert((node.config.link.listen, name));
}

static BUCKET: LazyLock<DelayedBackend> = LazyLock::new(|| DelayedBackend::new(MemoryStore::new()));

/// The store of the one node whose records are in [`BUCKET`].
pub(crate) fn store_of(config: &Config) -> Option<Arc<dyn Store>> {
    let store = || Arc::new(ColdKeys(RemoteStore::new(BUCKET.clone(), 1 << 20))) as Arc<dyn Store>;
    config.data_dir.ends_with("in-bucket/oslo-data").then(store)
}

/// Fetches only the keys `bucket-*`. Scans bypass the cache, so background passes cannot load these keys early.
struct ColdKeys(RemoteStore<DelayedBackend>);

impl Store for ColdKeys {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, lc_store::Error> {
        let is_cold = row.windows(7).any(|part| part == b"bucket-");
        if is_cold { self.0.get(row) } else { BUCKET.get(row) }
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        BUCKET.scan(from, to)
    }

    fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        BUCKET.scan_back(from, to)
    }

    fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), lc_store::Error> {
        self.0.commit(rows)
    }

    fn approximate_bytes(&self) -> u64 {
        BUCKET.approximate_bytes()
    }

    fn freeze(&self) -> Result<Arc<dyn Frozen>, lc_store::Error> {
        BUCKET.freeze()
    }

    fn remote_stats(&self) -> Option<RemoteStats> {
        self.0.remote_stats()
    }
}

#[derive(Clone, Copy, Debug)]
enum Entry {
    Redis,
    Http,
    Relayed,
    OtherRegion,
    OtherShard,
}

/// Has oslo execute a command. The reply is in the form of JSON if it is a number or a string.
async fn send(entry: Entry, [oslo, kyiv]: [Arc<Node>; 2], line: String) -> Value {
    let words: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
    let borrowed: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
    let descriptor = matches!(entry, Entry::Redis).then_some(0);
    let mut connection = oslo.connect(ClientInfo { descriptor, ..ClientInfo::default() });
    let mut session = Session::new(connection.id());
    if line.starts_with("LLEN woken") {
        drop(connection.serve(&mut session, &[b"LPUSH", borrowed[1], b"job"], false));
        // The wait must end because the woken client is served, not by the clock.
        *connection.runtime.woke_clients_at.as_mut().unwrap() += Duration::from_secs(600);
    }
    let reply = match entry {
        Entry::Redis => loop {
            match connection.serve(&mut session, &borrowed, false) {
                Some(reply) => break connection.release(reply).await.unwrap().unwrap(),
                None => connection.wait().await,
            }
        },
        Entry::Http => connection.call_in_any_shard(&words, Asked::default()).await.unwrap().reply,
        Entry::Relayed => {
            return kyiv.run_command(Some("oslo"), words, Asked::default()).await.unwrap()["reply"].take();
        }
        Entry::OtherRegion => {
            oslo.execute_fetch(&RemoteFetch { commands: vec![words], ..RemoteFetch::default() }).await.0
        }
        // A node reaches its own shard over the same kind of link as any other.
        Entry::OtherShard => {
            let route = ShardRoute::First(words.clone());
            assert!(connection.step(|it| it.send_to_shards(&mut session, route, false)).is_none());
            connection.wait().await;
            connection.run_command(&mut session, &words).await.peek().clone()
        }
    };
    match reply {
        Reply::Int(number) => json!(number),
        Reply::Bulk(text) => json!(String::from_utf8_lossy(&text)),
        other => json!(format!("{other:?}")),
    }
}

/// Starts a long write that keeps a key locked until the result is dropped.
async fn lock(node: &Arc<Node>, key: String) -> std::sync::mpsc::SyncSender<()> {
    let ((unlock, unlocked), (locked, mut is_locked)) =
        (std::sync::mpsc::sync_channel(0), tokio::sync::watch::channel(()));
    let (mut connection, mut is_first) = (node.connect(ClientInfo::default()), true);
    let mut write = move |txn: &mut Txn<'_>| {
        if std::mem::take(&mut is_first) {
            return Err(lc_crdt::RowError::OverBudget.into());
        }
        txn.set_string(key.as_bytes(), b"", Expiry::Never)?;
        txn.delete(key.as_bytes())?;
        locked.send_replace(());
        let _ = unlocked.recv();
        Ok(Reply::OK)
    };
    tokio::spawn(async move { drop(connection.run(|it| it.write(&mut write)).await) });
    is_locked.changed().await.unwrap();
    unlock
}

#[tokio::test(flavor = "multi_thread")]
async fn every_entry_point_resumes_after_each_of_its_waits() {
    use Entry::{Http, OtherRegion, OtherShard, Redis, Relayed};
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("in-bucket")).unwrap();
    let nodes = start(&directory.path().join("in-bucket")).await;
    let (oslo, send) = (&nodes[0], |entry, line| send(entry, nodes.clone(), line));
    oslo.create_table(&json!({ "name": "far", "writers": "home(kyiv)", "ack_timeout_ms": 30_000 }), false)
        .await
        .unwrap();
    until("the table", async || oslo.has_table("far") && oslo.tables().preparing().is_none()).await;
    oslo.enable_shards().await.unwrap();
    until("shards", async || send(OtherShard, "INCR far:ready".to_owned()).await.is_number()).await;
    let all = &[Redis, Http, Relayed, OtherRegion, OtherShard][..];
    let long = (0..40_000).fold("SADD KEY".to_owned(), |line, member| line + " " + &member.to_string());
    for (wait, entries, line, expected) in [
        ("peer", all, "INCR far:KEY", json!(1)),
        ("journal", all, "INCR KEY", json!(1)),
        ("key", all, "INCR KEY", json!(1)),
        ("snapshot", all, long.as_str(), json!(40_000)),
        ("element", all, "BRPOPLPUSH KEY KEY 0", json!("job")),
        ("bucket", all, "INCR KEY", json!(1)),
        ("woken", &[Redis], "LLEN KEY", json!(0)),
        ("shard", &[OtherShard], "INCR KEY", json!(1)),
        ("pause", &[Redis], "INCR KEY", json!(1)),
        ("replicas", &[Redis, Http, Relayed], "WAIT 2 10", json!(1)),
    ] {
        for &entry in entries {
            let (key, recorded) = (format!("{wait}-{entry:?}"), (oslo.config.link.listen, wait));
            let earlier_writer = (wait == "journal").then(|| oslo.write_queue.enter());
            let lock = if matches!(wait, "key" | "snapshot") { Some(lock(oslo, key.clone()).await) } else { None };
            oslo.pause_clients((wait == "pause").then_some((600_000, true))).unwrap();
            let (mut blocked, pop) = (oslo.connect(ClientInfo::default()), [b"BLPOP".as_slice(), key.as_bytes(), b"0"]);
            let mut session = Session::new(blocked.id());
            assert!(wait != "woken" || blocked.serve(&mut session, &pop, false).is_none());
            WAITS.lock().remove(&recorded);
            let reply = tokio::spawn(send(entry, line.replace("KEY", &key)));
            until(&key, async || WAITS.lock().contains(&recorded)).await;
            drop((earlier_writer, lock));
            oslo.pause_clients(None).unwrap();
            match wait {
                "element" => drop(send(Redis, format!("LPUSH {key} job")).await),
                "woken" => {
                    blocked.wait().await;
                    assert!(blocked.serve(&mut session, &pop, false).is_some());
                }
                _ => {}
            }
            until(&key, async || {
                BUCKET.finish_loads();
                reply.is_finished()
            })
            .await;
            assert_eq!(reply.await.unwrap(), expected, "{key}");
        }
    }
    tokio::join!(nodes[0].stop(), nodes[1].stop());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_without_a_session_is_authorized_audited_and_acknowledged() {
    let directory = tempfile::tempdir().unwrap();
    let [oslo, kyiv] = start(directory.path()).await;
    for (node, table) in [
        (&oslo, json!({ "name": "both", "ack": "majority", "ack_timeout_ms": 30_000 })),
        (&oslo, json!({ "name": "here", "placement": ["oslo"] })),
        (&kyiv, json!({ "name": "there", "placement": ["kyiv"] })),
    ] {
        node.create_table(&table, false).await.unwrap();
        let is_ready = |node: &Node| node.has_table(table["name"].as_str().unwrap());
        until("a table", async || is_ready(&oslo) && is_ready(&kyiv)).await;
    }
    for (name, rules) in [("ann", "on nopass +@all ~*:ann"), ("bob", "on nopass +@read ~*")] {
        let rules = rules.split(' ').map(str::to_owned).collect();
        oslo.set_user("test", name, SetUser { rules, generate_password: false }).await.unwrap();
    }
    oslo.set_audit("test", AuditSettings { enabled: true, retain_days: None, keys: None }).await.unwrap();
    let is_placed = |audited: &lc_db::Audited| !audited.tables.may_hold("oslo", b"there:ann");
    until("placement", async || oslo.access().audited.as_ref().is_some_and(is_placed)).await;

    // Returns the number of regions that have acknowledged the write.
    let insert = async |user: &str, key: &str| {
        let (mut connection, key) = (oslo.connect(ClientInfo::default()), key.as_bytes());
        let operation = Operation { name: "insert", keys: &[key] };
        let set = |txn: &mut Txn<'_>| txn.set_string(key, b"row", Expiry::Never);
        let outcome = connection.perform(&mut Caller::user(user), |caller, it| caller.write(it, operation, set)).await;
        outcome.map(|_| connection.receipt().held_by).map_err(|error: Error| error.code())
    };
    assert_eq!(insert("ann", "here:ann").await, Ok(1));
    assert_eq!(insert("ann", "both:ann").await, Ok(2));
    assert_eq!(insert("ann", "here:bob").await, Err("NOPERM"));
    assert_eq!(insert("bob", "here:bob").await, Err("NOPERM"));
    assert_eq!(insert("ann", "there:ann").await, Err("ELSEWHERE"));
    let (mut connection, mut bob) = (oslo.connect(ClientInfo::default()), Caller::user("bob"));
    let select = Operation { name: "select", keys: &[b"here:ann"] };
    let row = connection.perform(&mut bob, |bob, it| bob.read(it, select, |view| view.string(b"here:ann"))).await;
    assert_eq!(row, Ok(Some(Bytes::from("row"))));

    let log = oslo.clone().search_audit(Search::default()).await.unwrap().records;
    for expected in [
        json!({ "user": "ann", "table": "here", "writes": 1 }),
        json!({ "user": "bob", "table": "here", "reads": 1 }),
        json!({ "user": "ann", "action": "insert", "code": "NOPERM" }),
        json!({ "user": "ann", "action": "insert", "code": "ELSEWHERE" }),
    ] {
        let matches = |record: &Value| expected.as_object().unwrap().iter().all(|(name, value)| record[name] == *value);
        assert!(log.iter().any(matches), "{expected} is not in {log:?}");
    }
    tokio::join!(oslo.stop(), kyiv.stop());
}

/// An edge asks for the tables once after each invalidation. Old ones would let it cache a restricted table.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_is_notified_of_a_table_change_reads_the_new_tables() {
    struct Edge {
        node: Arc<Node>,
        saw_table: OnceLock<bool>,
    }
    impl Wake for Edge {
        fn wake(self: Arc<Edge>) {
            self.saw_table.get_or_init(|| self.node.has_table("new"));
        }
    }
    let directory = tempfile::tempdir().unwrap();
    let [oslo, kyiv] = start(directory.path()).await;
    // After this, the founding of the cluster causes no further invalidation.
    oslo.create_table(&json!({ "name": "old" }), false).await.unwrap();
    until("a table", async || oslo.has_table("old")).await;
    let connection = oslo.connect(ClientInfo { descriptor: Some(0), ..ClientInfo::default() });
    let edge = Arc::new(Edge { node: oslo.clone(), saw_table: OnceLock::new() });
    connection.client.invalidations.set_waker(edge.clone().into());
    oslo.add_tracking_client(connection.id(), &lc_db::TrackingOptions::default()).unwrap();
    oslo.create_table(&json!({ "name": "new" }), false).await.unwrap();
    until("the invalidation", async || edge.saw_table.get().is_some()).await;
    assert_eq!(edge.saw_table.get(), Some(&true));
    tokio::join!(oslo.stop(), kyiv.stop());
}

async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let poll = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), poll).await.expect(what);
}

async fn start(directory: &Path) -> [Arc<Node>; 2] {
    let authority = Authority::generate("shop").unwrap();
    // Links use UDP, and shards use TCP on the same port.
    let free = |_| {
        let listener = TcpListener::bind("127.0.0.1:0").ok()?;
        UdpSocket::bind(listener.local_addr().ok()?).ok()
    };
    let sockets = [(1, "oslo"), (2, "kyiv")].map(|(id, region)| (id, region, (0..100).find_map(free).unwrap()));
    let [one, other] = sockets.map(|(node_id, region, socket)| {
        let addresses = vec![Address::Ip(socket.local_addr().unwrap())];
        Peer { node_id, region: region.to_owned(), zone: None, addresses }
    });
    let start = |own, peer| Node::start(config(directory, &authority, own, peer));
    let nodes: [_; 2] = tokio::try_join!(start(&one, &other), start(&other, &one)).unwrap().into();
    until("the cluster", async || nodes.iter().all(|node| node.tables().level() == Level::NEWEST)).await;
    nodes
}

fn config(directory: &Path, authority: &Authority, own: &Peer, peer: &Peer) -> Config {
    let file = |name: &str| directory.join(format!("{}-{name}", own.region));
    authority.write(&file("ca.pem"), &file("ca.key")).unwrap();
    let issued = authority.issue(&NodeName::new(&own.region, own.node_id).unwrap()).unwrap();
    issued.write(&file("node.pem"), &file("node.key")).unwrap();
    Config {
        node_id: own.node_id,
        region: own.region.clone(),
        cluster: "shop".to_owned(),
        data_dir: file("data"),
        link: LinkConfig {
            listen: own.addresses[0].ip().unwrap(),
            advertise: None,
            certificate_file: file("node.pem"),
            key_file: file("node.key"),
            authority_file: file("ca.pem"),
            coalesce_us: 0,
            queue_bytes_max: 16 << 20,
            unread_bytes_max: 1 << 20,
        },
        peers: vec![peer.clone()],
        memory_there_is_bytes: None,
        memory_bytes: 256 << 20,
        table_files_max: 64,
        cache_bytes: 1 << 20,
        dirty_bytes_max: 64 << 20,
        journal_segment_bytes: 1 << 20,
        disk_reserve_bytes: 0,
        journal_truncate: true,
        journal_retain_bytes: 1 << 20,
        journal_retain_s: 60,
        changes_retain_s: 60,
        script_time: Duration::from_secs(5),
        recount_rows_per_second: 0,
        catch_up_bytes_per_second: 0,
        queues: Queues {
            journal_pending_bytes_max: 16 << 20,
            journal_wait: Duration::from_secs(60),
            journal_tail_bytes: 1 << 20,
            inbox_bytes_max: 16 << 20,
        },
        bounds: Default::default(),
        shown: Vec::new(),
        client_buffers_bytes_max: 16 << 20,
        clients_max: 100,
        shard: Default::default(),
        cluster_enabled: false,
        notices: Default::default(),
        password: None,
        requires_client_certificate: false,
        max_offset_ms: 60_000,
        traces: None,
        emulation: false,
        shapes: Vec::new(),
        authority_key_file: Some(file("ca.key")),
        latitude: None,
        longitude: None,
        jurisdictions: Vec::new(),
        key_tables: lc_policy::Keys::ActiveActive,
        zone: String::new(),
        joined: false,
        only_copy: false,
        gives_up_lost_writes: false,
        remote: None,
        has_archive: false,
        bucket: None,
        keys: None,
    }
}
