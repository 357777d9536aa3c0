//! A running node: the member behind a lock, its threads, its links.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use lc_core::{NodeId, VersionVector};
use lc_env::{Clock, Random, RealClock, RealDisk, RealRandom};
use lc_journal::Position;
use lc_member::{Member, Settings};
use lc_net::LinkShape;
use lc_policy::Tables;
use lc_store::{FjallOptions, Store};
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::activity::Activity;
use crate::control_plane::{self, ControlPlane, Known};
use crate::peers::links::{self, PeerLinks};
use crate::request::clients::Clients;
use crate::request::waiting::Waiting;
use crate::request::write_queue::WriteQueue;
use crate::storage::disk_threads::{self, Wakeup};
use crate::storage::durable::{Durable, Waits};
use crate::watchdog::Watchdog;
use crate::{ClientExcess, ClientInfo, Config, Connection, Error, task};

/// A running node. Its public methods may be called from any task.
pub struct Node {
    pub(crate) config: Config,
    pub(crate) member: RwLock<Member>,
    /// The member's cache, for use without its lock.
    pub(crate) outlines: Arc<lc_member::Outlines>,
    pub(crate) clock: RealClock,
    pub(crate) clients: Clients,
    pub(crate) access: crate::request::access::AccessControl,
    pub(crate) audit: Arc<crate::audit::Audit>,
    pub(crate) links: PeerLinks,
    pub(crate) wakeup: Wakeup,
    pub(crate) gathering: crate::storage::gathering::Gathering,
    pub(crate) slices: crate::request::slices::Slices,
    pub(crate) activity: Activity,
    pub(crate) watchdog: Watchdog,
    pub(crate) durable: watch::Sender<Durable>,
    pub(crate) stopping: AtomicBool,
    pub(crate) stop_signal: tokio::sync::Notify,
    /// Bytes of changed rows, by which writers are slowed down when the store cannot keep up.
    pub(crate) dirty_bytes: AtomicUsize,
    pub(crate) store: Arc<dyn Store>,
    /// Earliest time of the next truncation of the journal after one failed, ms since the start.
    pub(crate) truncate_again_at: AtomicU64,
    pub(crate) waiting: Waiting,
    pub(crate) write_queue: Arc<WriteQueue>,
    pub(crate) control_plane: ControlPlane,
    /// The catalogue's content, as this node knows it now.
    pub(crate) known: RwLock<Arc<Known>>,
    /// Set once a peer has reported that this node's id belongs to another data directory.
    pub(crate) refused: AtomicBool,
    /// Whether every table is local and typed, so that commands need no look at the dials.
    pub(crate) plain: AtomicBool,
    pub(crate) backups: crate::admin::Backups,
    pub(crate) timeline_end: crate::archive::TimelineEnd,
    pub(crate) told: crate::admin::Told,
    pub(crate) replays: parking_lot::Mutex<lc_member::ReplayHistory>,
    /// Held during the replay or the drop of a stranded write.
    pub(crate) replay_turn: tokio::sync::Mutex<()>,
    pub(crate) drills: crate::drill::Drills,
    pub(crate) erasing: crate::erasure::Erasing,
    pub(crate) feeds: crate::request::changes::Feeds,
    pub(crate) messages: crate::peers::messages::Messages,
    pub(crate) tracking: crate::request::tracking::Tracking,
    pub(crate) latencies: crate::monitoring::latencies::Latencies,
    pub(crate) observation: crate::request::clients::Observation,
    pub(crate) traces: crate::monitoring::traces::Traces,
    pub(crate) reports: crate::peers::reports::Reports,
    pub(crate) routing: crate::routing::RoutingState,
    pub(crate) remote: crate::remote::RemoteState,
    pub(crate) shards: crate::shards::Shards,
    pub(crate) peer_requests: crate::peers::PeerRequests,
    pub(crate) monitor: std::sync::OnceLock<crate::Monitor>,
    pub(crate) sql_receiver: crate::sql::Receiver,
    pub(crate) glances: crate::monitoring::overview::Glances,
    pub(crate) size_count: crate::admin::table_sizes::SizeCount,
    pub(crate) relayed_commands: crate::peers::relayed_commands::RelayedCommands,
    pub(crate) fetches: crate::peers::fetching::Fetches,
    seeds: AtomicU64,
    /// Frames that the placement check has dropped.
    pub(crate) frames_withheld: AtomicU64,
    threads: parking_lot::Mutex<Vec<std::thread::JoinHandle<()>>>,
}

impl Node {
    /// Opens the data directory, applies the part of the journal that is not in the records, and starts threads and links.
    /// The only node of a cluster returns at the newest format level.
    /// Dropping the future before it ends may leave the data directory locked until the process ends.
    pub fn start(config: Config) -> Pin<Box<dyn Future<Output = Result<Arc<Node>, Error>> + Send>> {
        // Boxed here: otherwise every program that starts a node would compile the whole future again.
        Box::pin(async {
            let node = Self::begin(config).await?;
            control_plane::wait_if_alone(&node).await;
            Ok(node)
        })
    }

    async fn begin(config: Config) -> Result<Arc<Node>, Error> {
        limit_scripts(&config);
        let disk = crate::encryption::with_keys(open_disk(&config)?, config.keys.as_ref());
        let (store, is_clone) = open_store(&config, &disk)?;
        // Opened first, because the tables' rules determine which writes lose while the journal is replayed.
        let control_plane = ControlPlane::start(&config, disk.clone()).await?;
        control_plane.catalogue().numbering().adopt();
        let known = Arc::new(Known::of(&control_plane.catalogue(), &config, &control_plane));
        let mut member = Member::open(settings(&config, &known), disk, store.clone())?;
        configure(&mut member, &config);
        member.raise_level(known.tables.level())?;
        crate::shards::check_records(&config, &control_plane.catalogue(), &known.tables, &member)?;
        await_cluster(&mut member, &control_plane, &config, is_clone);
        crate::monitoring::disk_repair_log::tell_put_aside(&member, &config.data_dir);
        let node = Arc::new(Node {
            outlines: member.outlines(),
            durable: watch::Sender::new(Durable { position: member.durable(), ..Durable::default() }),
            member: RwLock::new(member),
            clock: RealClock::new(),
            clients: Clients::new(config.cluster_enabled),
            access: crate::request::access::AccessControl::new(&config),
            audit: control_plane.audit.clone(),
            links: PeerLinks::default(),
            wakeup: Wakeup::default(),
            gathering: Default::default(),
            slices: crate::request::slices::Slices::default(),
            activity: Activity::default(),
            watchdog: Watchdog::start(tokio::runtime::Handle::current()),
            stopping: AtomicBool::new(false),
            stop_signal: tokio::sync::Notify::new(),
            dirty_bytes: AtomicUsize::new(0),
            store,
            truncate_again_at: AtomicU64::new(0),
            waiting: Waiting::default(),
            write_queue: Arc::default(),
            control_plane,
            refused: AtomicBool::new(false),
            plain: AtomicBool::new(known.tables.all_plain()),
            known: RwLock::new(known),
            backups: crate::admin::Backups::default(),
            timeline_end: crate::archive::TimelineEnd::default(),
            told: crate::admin::Told::default(),
            replays: Default::default(),
            replay_turn: Default::default(),
            drills: crate::drill::Drills::default(),
            erasing: crate::erasure::Erasing::default(),
            feeds: crate::request::changes::Feeds::default(),
            messages: crate::peers::messages::Messages::default(),
            tracking: crate::request::tracking::Tracking::default(),
            latencies: crate::monitoring::latencies::Latencies::default(),
            observation: Default::default(),
            traces: crate::monitoring::traces::Traces::default(),
            reports: crate::peers::reports::Reports::default(),
            routing: crate::routing::RoutingState::default(),
            remote: crate::remote::RemoteState::default(),
            shards: crate::shards::Shards::default(),
            peer_requests: crate::peers::PeerRequests::new(RealRandom.u64()),
            monitor: Default::default(),
            sql_receiver: Default::default(),
            glances: crate::monitoring::overview::Glances::default(),
            size_count: crate::admin::table_sizes::SizeCount::default(),
            relayed_commands: crate::peers::relayed_commands::RelayedCommands::default(),
            fetches: crate::peers::fetching::Fetches::default(),
            seeds: AtomicU64::new(RealRandom.u64()),
            frames_withheld: AtomicU64::new(0),
            threads: parking_lot::Mutex::default(),
            config,
        });
        Self::start_tasks(node)
    }

    /// Starts the threads, links and tasks of a node that is fully built.
    fn start_tasks(node: Arc<Node>) -> Result<Arc<Node>, Error> {
        node.refresh_access();
        crate::shards::start(&node);
        node.open_audit();
        let wait = control_plane::why_wait(&node);
        node.member.write().wait_with_writes(wait);
        // A backup may have writes that a failover discarded, and keys that were erased before another backup.
        if node.control_plane.restored.is_pending() {
            node.member.write().wait_with_reads();
        }
        crate::erasure::start(&node);
        crate::remote::start(&node)?;
        let threads = disk_threads::start(&node);
        *node.threads.lock() = threads;
        links::start(&node)?;
        control_plane::follow(&node);
        task::spawn(crate::audit::run(node.clone()));
        crate::routing::start(&node);
        task::spawn(crate::aggregates::follow(node.clone()));
        task::spawn(crate::storage::global_copies::run(Arc::downgrade(&node)));
        task::spawn(crate::admin::stranded::after_failover::listing::remove_obsolete(Arc::downgrade(&node)));
        task::spawn(crate::admin::ask_around(node.clone()));
        Ok(node)
    }

    /// Registers a new client.
    pub fn connect(self: &Arc<Node>, client: ClientInfo) -> Connection {
        Connection::new(self.clone(), client)
    }

    /// How many clients are connected.
    pub fn client_count(&self) -> usize {
        self.clients.count()
    }

    /// The configuration from the node's start.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns once the journal is durable up to `position`, or with an error when it never will be. Safe to drop: it only ends the wait.
    pub fn durable(&self, position: Position) -> impl Future<Output = Result<(), lc_db::Error>> {
        self.durable_after(position, 0)
    }

    /// The same for a client that has written `written_bytes`, which lengthen its wait while flushes are behind.
    pub(crate) async fn durable_after(&self, position: Position, written_bytes: u64) -> Result<(), lc_db::Error> {
        let mut durable = self.durable.subscribe();
        let joined = (durable.borrow().position < position).then(|| self.gathering.join());
        if joined.is_some() {
            // Not when the write is executed: the writes of a pipeline should share one sync.
            self.wakeup.urgent();
        }
        let settled =
            |durable: &Durable| durable.position >= position || durable.failed.is_some() || durable.waits.is_some();
        // Copied at once, because the value from `wait_for` holds the channel's lock.
        let (reached, waits) = match durable.wait_for(settled).await {
            Ok(durable) if durable.position >= position => (true, None),
            other => (false, other.ok().and_then(|durable| durable.waits.clone())),
        };
        drop(joined);
        if !reached {
            // Boxed, because it is rare: otherwise the future of every waiting client would reserve space for it.
            Box::pin(self.durable_late(durable, position, waits)).await?;
        }
        self.wait_for_flush(written_bytes).await;
        Ok(())
    }

    /// The slow path of [`Node::durable`]: the journal waits for the disk, or it failed, or the node is stopping.
    async fn durable_late(
        &self,
        mut durable: watch::Receiver<Durable>,
        position: Position,
        waits: Option<Waits>,
    ) -> Result<(), lc_db::Error> {
        let settled = |durable: &Durable| durable.position >= position || durable.failed.is_some();
        let outcome = match waits {
            None => durable.wait_for(settled).await,
            Some(waits) => match tokio::time::timeout(SPACE_TIMEOUT, durable.wait_for(settled)).await {
                Ok(outcome) => outcome,
                Err(_) => return Err(in_doubt(&waits)),
            },
        };
        let (reached, why) =
            outcome.map_or((false, None), |durable| (durable.position >= position, durable.failed.clone()));
        if reached {
            return Ok(());
        }
        Err(lc_db::Error::Unavailable(why.unwrap_or_else(|| "the node is stopping".to_owned())))
    }

    /// A connection was turned away because there are too many.
    pub fn client_refused(&self) {
        self.clients.refused.fetch_add(1, Ordering::Relaxed);
    }

    /// A bound had to stop a client.
    pub fn client_exceeded(&self, what: ClientExcess) {
        self.clients.exceeded[what as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Shapes the link to a peer; only in a development world.
    pub fn shape_link(&self, peer_node: u16, shape: LinkShape) -> Result<(), Error> {
        if !self.config.emulation {
            return Err(Error::NoEmulation);
        }
        let wan = self.links.get().and_then(|wired| wired.wan.as_ref()).ok_or(Error::NoEmulation)?;
        links::shape_way(self, wan, peer_node, shape)
    }

    /// Ends links and threads, makes everything durable, and marks the journal as cleanly closed.
    pub async fn stop(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        self.stop_signal.notify_waiters();
        self.activity.stir(self.now());
        self.wakeup.urgent();
        self.slices.wakeup.urgent();
        self.control_plane.stop().await;
        if let Some(wired) = self.links.get() {
            wired.links.close().await;
        }
        let threads = std::mem::take(&mut *self.threads.lock());
        let joined = task::spawn_blocking(move || threads.into_iter().for_each(|thread| drop(thread.join()))).await;
        if joined.is_err() {
            tracing::error!("cannot join a disk thread");
        }
        crate::run_blocking(|| self.close_audit());
        if let Err(error) = self.member.write().close() {
            tracing::error!(%error, "the journal was not closed cleanly");
        }
    }

    /// The catalogue's content, as this node knows it now.
    pub(crate) fn known(&self) -> Arc<Known> {
        self.known.read().clone()
    }

    /// The tables and their dials.
    pub(crate) fn tables(&self) -> Arc<Tables> {
        self.known.read().tables.clone()
    }

    /// Whether a table of this name is declared. The default table always is.
    pub fn has_table(&self, name: &str) -> bool {
        self.known.read().tables.named(name).is_some()
    }

    /// How many regions the cluster has.
    pub(crate) fn region_count(&self) -> usize {
        self.known.read().regions
    }

    /// Whether this region has other nodes.
    pub(crate) fn has_neighbours(&self) -> bool {
        self.known.read().has_neighbours
    }

    /// How many zones of this region have nodes.
    pub(crate) fn zone_count(&self) -> usize {
        self.known.read().zones
    }

    /// The region that a node stands in.
    pub(crate) fn region_of(&self, node: u16) -> String {
        if node == self.config.node_id {
            return self.config.region.clone();
        }
        let known = self.known.read();
        let peer = known.all_peers().find(|peer| peer.node_id == node);
        peer.map_or(format!("node {node}"), |peer| peer.region.clone())
    }

    /// A signed token for a session's version vector.
    pub(crate) fn seal(&self, vector: &VersionVector) -> Result<String, lc_db::Error> {
        self.seal_parts(&[(self.shard_number(), vector.clone())].into())
    }

    /// The version vector in a token, if this cluster signed it.
    pub(crate) fn open(&self, token: &[u8]) -> Result<VersionVector, lc_db::Error> {
        Ok(self.open_parts(token)?.remove(&self.shard_number()).unwrap_or_default())
    }

    pub(crate) fn seed(&self) -> u64 {
        self.seeds.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed)
    }

    pub(crate) fn wall_ms(&self) -> u64 {
        self.clock.wall_ms()
    }

    pub(crate) fn now(&self) -> Duration {
        self.clock.monotonic()
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// The journal or the store failed: ends every wait for it with an error.
    pub(crate) fn fail(&self, why: &str) {
        tracing::error!(why, "this node has stopped accepting writes");
        self.durable.send_modify(|durable| {
            durable.failed.get_or_insert_with(|| why.to_owned());
        });
    }
}

/// Checks that an existing data directory belongs to this node and that this release can read it. Changes nothing,
/// and also works while the node runs.
pub fn check_data_owner(config: &Config) -> Result<(), Error> {
    if config.data_dir.is_dir() {
        lc_member::Identity::read(&RealDisk::open(&config.data_dir)?, &config.cluster, NodeId(config.node_id))?;
    }
    crate::storage::bucket::check_configured(config)
}

/// Opens the record store. Returns whether it was cloned just now.
fn open_store(config: &Config, disk: &Arc<dyn lc_env::Disk>) -> Result<(Arc<dyn Store>, bool), Error> {
    #[cfg(test)]
    if let Some(store) = crate::request::connection::tests::store_of(config) {
        return Ok((store, false));
    }
    crate::storage::bucket::check_configured(config)?;
    match &config.bucket {
        Some(bucket) => crate::storage::bucket::open_store(config, bucket, disk),
        None => Ok((crate::encryption::open_store(config, disk.as_ref(), &store_options(config))?, false)),
    }
}

fn limit_scripts(config: &Config) {
    lc_script::use_clock(lc_env::thread_time);
    lc_script::set_time_limit(config.script_time);
}

/// Passes on the settings that a member can change while it runs.
fn configure(member: &mut Member, config: &Config) {
    member.set_notices(config.notices);
    if config.has_archive {
        member.keep_journal_for_archive(Position(0));
    }
    if let Some(traces) = &config.traces {
        member.trace_writes(traces.one_in);
    }
}

/// Tells a starting member what it must get from the other nodes first.
fn await_cluster(member: &mut Member, control_plane: &ControlPlane, config: &Config, is_clone: bool) {
    if is_clone {
        member.await_after_clone();
    }
    if control_plane.has_place(&control_plane.catalogue()) {
        member.await_records();
        member.await_missed();
    } else if !control_plane.founds_alone(config) {
        member.await_membership();
    }
}

/// Opens the data directory and locks it for this process.
fn open_disk(config: &Config) -> Result<RealDisk, Error> {
    let locked = RealDisk::open(&config.data_dir).and_then(|disk| lc_env::Disk::lock(&disk).map(|()| disk));
    locked.map_err(|source| Error::DataDirectory { directory: config.data_dir.display().to_string(), source })
}

/// Frequently read rows are in the row cache, so a fraction of its size is enough for the block cache beneath it.
fn store_options(config: &Config) -> FjallOptions {
    FjallOptions { cache_bytes: config.cache_bytes as u64 / 8, open_files_max: config.table_files_max }
}

pub(crate) fn no_session_key() -> lc_db::Error {
    lc_db::Error::Unavailable(
        "the key that signs session tokens does not exist yet; retry after a majority of the cluster's nodes \
         has connected"
            .to_owned(),
    )
}

fn settings(config: &Config, known: &Known) -> Settings {
    Settings {
        cluster: config.cluster.clone(),
        node: NodeId(config.node_id),
        region: config.region.clone(),
        zone: config.zone_name(),
        peers: known.members(),
        left: known.left.clone(),
        gives_up_lost_writes: config.gives_up_lost_writes,
        tables: known.tables.clone(),
        max_offset_ms: config.max_offset_ms,
        dirty_bytes_max: config.dirty_bytes_max,
        bulk_removal_rows_min: lc_member::BULK_REMOVAL_ROWS_MIN,
        images_before_freeze_bytes: config.dirty_bytes_max.min(16 << 20),
        slices: Some(lc_member::SliceSettings::default()),
        run_blocking: |run| crate::run_blocking(run),
        disk: lc_member::DiskBounds {
            reserve_bytes: config.disk_reserve_bytes,
            journal_truncate: config.journal_truncate,
            journal_retain_bytes: config.journal_retain_bytes,
            journal_retain_ms: config.journal_retain_s.saturating_mul(1000),
            changes_retain_ms: config.changes_retain_s.saturating_mul(1000),
            recount_rows_per_second: config.recount_rows_per_second,
        },
        // The caches of a bucket get the other half.
        table: lc_store::TableOptions {
            cache_bytes: config.cache_bytes / if config.bucket.is_some() { 2 } else { 1 },
            hash_seed: RealRandom.u64(),
        },
        journal: lc_journal::Options {
            segment_bytes: config.journal_segment_bytes,
            tail_bytes: config.queues.journal_tail_bytes,
            pending_bytes_max: config.queues.journal_pending_bytes_max,
        },
        replication: lc_repl::Settings {
            inbox_bytes: config.queues.inbox_bytes_max,
            catch_up_bytes_per_second: config.catch_up_bytes_per_second,
            ..lc_repl::Settings::default()
        },
    }
}

/// The error for a write that was executed and may or may not survive: the journal still waits for space.
fn in_doubt(Waits { why, is_disk_full }: &Waits) -> lc_db::Error {
    let ms = SPACE_TIMEOUT.as_millis();
    let doubt = format!(
        "a write that this command made or read is not durable after {ms} ms; it is not rolled back, and \
         becomes durable once"
    );
    match is_disk_full {
        true => lc_db::Error::DiskFull(format!("the disk is full ({why}): {doubt} there is free space")),
        false => lc_db::Error::Unavailable(format!("{why}: {doubt} the problem is resolved")),
    }
}

/// A write that was executed just before the journal had to wait for the disk waits this long before its client is told.
const SPACE_TIMEOUT: Duration = Duration::from_secs(2);
