//! Sends a request to the best node, and repeats it elsewhere if that is safe.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{
    AsyncConnectionConfig, Cmd, ErrorKind, IntoConnectionInfo, Pipeline, RedisError, RedisFuture, RedisResult, Value,
    cmd, make_extension_error,
};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::request::{Plan, Schema, with_id};
use crate::selection::choose;
use crate::session::Session;
use crate::{Health, NodeStatus, monitor, now};

/// The settings of a [`Client`].
#[derive(Clone, Debug)]
pub struct Options {
    /// How often each node is probed. Default: 250 ms.
    pub probe_interval: Duration,
    /// A node that does not answer a probe in this time is left. Default: 750 ms.
    pub probe_timeout: Duration,
    /// The limit for one request with all its retries. Default: 10 s.
    pub request_timeout: Duration,
    /// How long the next node may take to get this session's writes after a node has failed. Default: 500 ms.
    pub session_wait: Duration,
    /// Fail with `BEHIND` if a failed region has taken writes of this session with it, instead of continuing without
    /// them. Default: false.
    pub strict_session: bool,
    /// Give each write to a table with a primary an id, so that it can be repeated after a failure. The server stores
    /// each id for an hour. Default: true.
    pub retry_writes: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            probe_interval: Duration::from_millis(250),
            probe_timeout: Duration::from_millis(750),
            request_timeout: Duration::from_secs(10),
            session_wait: Duration::from_millis(500),
            strict_session: false,
            retry_writes: true,
        }
    }
}

/// A snapshot of a client's view of the cluster.
#[derive(Clone, Debug)]
pub struct Status {
    /// The nodes, in the order in which they were given.
    pub nodes: Vec<NodeStatus>,
    /// The position of the node that gets requests.
    pub current: Option<usize>,
    /// How often the client has changed that node.
    pub switches: u64,
    /// How often it has continued without writes that its session had made or seen.
    pub sessions_lost: u64,
}

/// A connection to the best of several nodes, for use with the commands of the `redis` crate. Clones are cheap, and
/// share the connections and the session.
///
/// A write whose outcome is unknown fails with the code `UNKNOWN`. If a request's future is dropped, the command may
/// still be executed, and the session may not cover it.
#[derive(Clone)]
pub struct Client {
    cluster: Arc<Cluster>,
    /// Aborts the monitors when the last clone is dropped.
    _monitors: Arc<JoinSet<()>>,
}

pub(crate) struct Cluster {
    pub options: Options,
    pub statuses: watch::Sender<Vec<NodeStatus>>,
    pub schema: RwLock<Schema>,
    nodes: Vec<Node>,
    database: i64,
    session: Mutex<Session>,
    /// The node that gets requests, and the number of changes.
    current: Mutex<(Option<usize>, u64)>,
    sessions_lost: AtomicU64,
    /// Makes the ids of writes unique among all clients.
    id_prefix: String,
    /// Numbers connections and writes.
    counter: AtomicU64,
}

struct Node {
    client: redis::Client,
    open: tokio::sync::Mutex<Option<Open>>,
    /// Counts failures. A connection that was opened before the last one is not used again.
    failures: watch::Sender<u64>,
    last_error: Mutex<Option<RedisError>>,
}

#[derive(Clone)]
struct Open {
    connection: MultiplexedConnection,
    id: u64,
    failures: u64,
    used_at: Instant,
}

/// Why an attempt has no replies.
enum Failure {
    NotSent(RedisError),
    MaybeExecuted(RedisError),
}

impl Client {
    /// Connects to nodes in any regions, and measures their latency. Fails unless at least one node answers.
    pub async fn connect<T: IntoConnectionInfo>(
        nodes: impl IntoIterator<Item = T>,
        options: Options,
    ) -> RedisResult<Client> {
        let clients = nodes.into_iter().map(redis::Client::open).collect::<RedisResult<Vec<_>>>()?;
        let cluster = Arc::new(Cluster::new(clients, options)?);
        let mut monitors = JoinSet::new();
        (0..cluster.nodes.len()).for_each(|node| drop(monitors.spawn(monitor::run(cluster.clone(), node))));
        let mut statuses = cluster.statuses.subscribe();
        let all_have_answered = |statuses: &Vec<NodeStatus>| {
            let mut nodes = statuses.iter().zip(&cluster.nodes);
            nodes.all(|(status, node)| status.region.is_some() || node.last_error.lock().is_some())
        };
        let any_is_healthy =
            |statuses: &Vec<NodeStatus>| statuses.iter().any(|status| status.health == Health::Healthy);
        let _ = statuses.wait_for(|statuses| any_is_healthy(statuses) || all_have_answered(statuses)).await;
        // A nearer node may be only a moment later.
        let _ = timeout(cluster.options.probe_interval, statuses.wait_for(all_have_answered)).await;
        if cluster.choose(&Plan::default()).is_none() {
            return Err(cluster.nodes.iter().find_map(|node| node.last_error.lock().clone()).unwrap_or_else(no_node));
        }
        Ok(Client { cluster, _monitors: Arc::new(monitors) })
    }

    /// The nodes with their health and latency, and the one in use.
    pub fn status(&self) -> Status {
        let (current, switches) = *self.cluster.current.lock();
        let sessions_lost = self.cluster.sessions_lost.load(Ordering::Relaxed);
        Status { nodes: self.cluster.statuses.borrow().clone(), current, switches, sessions_lost }
    }

    /// A token that covers everything this client has written and read, for another client or process.
    pub async fn session_token(&mut self) -> RedisResult<String> {
        cmd("SESSION").arg("TOKEN").query_async(self).await
    }

    /// Makes later requests see everything that a token covers.
    pub async fn resume(&mut self, token: &str) -> RedisResult<()> {
        cmd("SESSION").arg("RESUME").arg(token).query_async(self).await
    }

    /// Starts a new session, which has seen nothing. With [`Options::strict_session`] this is the way on after `BEHIND`.
    pub async fn reset_session(&self) {
        for node in &self.cluster.nodes {
            *node.open.lock().await = None;
        }
        self.cluster.session.lock().clear();
    }
}

impl ConnectionLike for Client {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        Box::pin(async move { Ok(self.cluster.execute(&[command], false).await?.pop().unwrap_or(Value::Nil)) })
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        pipeline: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        Box::pin(async move {
            let commands: Vec<&Cmd> = pipeline.cmd_iter().collect();
            let replies = self.cluster.execute(&commands, pipeline.is_transaction()).await?;
            // A refused transaction has no list of replies.
            if pipeline.is_transaction()
                && let Some(Value::ServerError(error)) = replies.iter().find(|reply| code_of(reply).is_some())
            {
                return Err(error.clone().into());
            }
            Ok(replies.into_iter().skip(offset).take(count).collect())
        })
    }

    fn get_db(&self) -> i64 {
        self.cluster.database
    }
}

impl Cluster {
    fn new(clients: Vec<redis::Client>, options: Options) -> RedisResult<Cluster> {
        let invalid = |why| Err((ErrorKind::InvalidClientConfig, why).into());
        let database_of = |client: &redis::Client| client.get_connection_info().redis_settings().db();
        let Some(database) = clients.first().map(database_of) else { return invalid("no node is given") };
        if clients.iter().any(|client| database_of(client) != database) {
            return invalid("all nodes must use the same database");
        }
        if options.probe_interval.is_zero() || options.probe_timeout.is_zero() {
            return invalid("the probe interval and the probe timeout must be above zero");
        }
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
        let address = |client: &redis::Client| client.get_connection_info().addr().to_string();
        let statuses = clients.iter().map(|client| NodeStatus { address: address(client), ..NodeStatus::default() });
        let node =
            |client| Node { client, open: None.into(), failures: watch::Sender::new(0), last_error: None.into() };
        Ok(Cluster {
            options,
            statuses: watch::Sender::new(statuses.collect()),
            schema: RwLock::default(),
            nodes: clients.into_iter().map(node).collect(),
            database,
            session: Mutex::default(),
            current: Mutex::default(),
            sessions_lost: AtomicU64::new(0),
            id_prefix: format!("{:032x}", u128::from_le_bytes(random)),
            counter: AtomicU64::new(0),
        })
    }

    pub(crate) async fn open(&self, node: usize) -> RedisResult<MultiplexedConnection> {
        let config =
            AsyncConnectionConfig::new().set_connection_timeout(Some(CONNECT_TIMEOUT)).set_response_timeout(None);
        self.nodes[node].client.get_multiplexed_async_connection_with_config(&config).await
    }

    /// Takes a node out of use until its next successful probe, and ends the attempts that wait for it.
    pub(crate) fn mark_unreachable(&self, node: usize, error: &RedisError) {
        *self.nodes[node].last_error.lock() = Some(error.clone());
        self.statuses.send_modify(|statuses| {
            (statuses[node].health, statuses[node].round_trip) = (Health::Unreachable, None);
        });
        self.nodes[node].failures.send_modify(|failures| *failures += 1);
    }

    /// The current node, or the best one whose region has the request's tables.
    fn choose(&self, plan: &Plan) -> Option<usize> {
        let (statuses, mut current) = (self.statuses.borrow(), self.current.lock());
        let best = choose(&statuses, current.0, |_| true)?;
        *current = (Some(best), current.1 + u64::from(current.0.is_some_and(|before| before != best)));
        choose(&statuses, Some(best), |node| plan.allows(node.region.as_ref()))
    }

    /// Returns one reply for each command, and for `MULTI` and `EXEC` if `is_atomic`.
    async fn execute(&self, commands: &[&Cmd], is_atomic: bool) -> RedisResult<Vec<Value>> {
        let plan = self.schema.read().plan(commands.iter().copied(), self.database)?;
        let has_id = plan.takes_id && !is_atomic && self.options.retry_writes;
        let pipeline = self.pipeline(commands, is_atomic, has_id);
        let (deadline, may_repeat) = (now() + self.options.request_timeout, !plan.writes || has_id);
        let (mut error, mut is_in_doubt) = (no_node(), false);
        while now() < deadline {
            let Some(node) = self.choose(&plan) else {
                let _ = timeout_at(deadline, self.statuses.subscribe().changed()).await;
                continue;
            };
            match self.attempt(node, &pipeline, may_repeat, deadline).await {
                Ok(replies) => {
                    // Some commands of a pipeline may have succeeded.
                    let last = replies.last().filter(|_| commands.len() == 1 || is_atomic);
                    let Some(Value::ServerError(refusal)) = last else { return Ok(replies) };
                    match refusal.code() {
                        "NOHOME" => {}
                        "UNAVAILABLE" | "UNKNOWN" if may_repeat => is_in_doubt |= plan.writes,
                        "BEHIND" if !self.options.strict_session => *self.nodes[node].open.lock().await = None,
                        "BEHIND" | "ELSEWHERE" if is_in_doubt => {}
                        _ => return Ok(replies),
                    }
                    error = refusal.clone().into();
                    sleep(RETRY_PAUSE).await;
                }
                Err(Failure::NotSent(cause)) if cause.code().is_some() => {
                    error = cause;
                    break;
                }
                Err(Failure::NotSent(cause)) => error = cause,
                Err(Failure::MaybeExecuted(cause)) => {
                    (error, is_in_doubt) = (cause, plan.writes);
                    if !may_repeat {
                        break;
                    }
                }
            }
        }
        if is_in_doubt {
            let detail = format!("the write may or may not have been applied: {error}");
            return Err(make_extension_error("UNKNOWN".to_owned(), Some(detail)));
        }
        Err(error)
    }

    /// The commands as they are sent. The last one fetches the session token.
    fn pipeline(&self, commands: &[&Cmd], is_atomic: bool, has_id: bool) -> Pipeline {
        let mut pipeline = Pipeline::with_capacity(commands.len() + 3);
        if is_atomic {
            pipeline.cmd("MULTI");
        }
        for &command in commands {
            let id = || format!("{}-{}", self.id_prefix, self.counter.fetch_add(1, Ordering::Relaxed));
            pipeline.add_command(if has_id { with_id(command, &id()) } else { command.clone() });
        }
        if is_atomic {
            pipeline.cmd("EXEC");
        }
        pipeline.cmd("SESSION").arg("TOKEN");
        pipeline
    }

    async fn attempt(
        &self,
        node: usize,
        pipeline: &Pipeline,
        may_repeat: bool,
        deadline: Instant,
    ) -> Result<Vec<Value>, Failure> {
        let failures = *self.nodes[node].failures.borrow();
        let prepared = self.unless_failed(node, failures, deadline, self.prepare(node, failures, may_repeat)).await;
        let mut open = prepared.map_err(Failure::NotSent)?;
        let began = self.session.lock().begin();
        let sent = open.connection.send_packed_commands(pipeline, 0, pipeline.len());
        let mut replies = self.unless_failed(node, failures, deadline, sent).await.map_err(Failure::MaybeExecuted)?;
        if let Some(Value::BulkString(token)) = replies.pop() {
            self.session.lock().received(open.id, began, String::from_utf8_lossy(&token).into_owned());
        }
        Ok(replies)
    }

    /// Ends `work` at the deadline, or when the node fails. A broken connection counts as a failure of the node.
    async fn unless_failed<T>(
        &self,
        node: usize,
        failures: u64,
        deadline: Instant,
        work: impl Future<Output = RedisResult<T>>,
    ) -> RedisResult<T> {
        let mut latest = self.nodes[node].failures.subscribe();
        let failed = async { drop(latest.wait_for(|latest| *latest != failures).await) };
        tokio::select! {
            biased;
            outcome = timeout_at(deadline, work) => outcome.map_err(io::Error::from)?.inspect_err(|error| {
                if error.code().is_none() {
                    self.mark_unreachable(node, error);
                }
            }),
            () = failed => Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the node has stopped answering").into()),
        }
    }

    /// A connection to the node that covers the session.
    async fn prepare(&self, node: usize, failures: u64, may_repeat: bool) -> RedisResult<Open> {
        let mut slot = self.nodes[node].open.lock().await;
        let mut kept = slot.take().filter(|open| open.failures == failures);
        // The server may have closed an idle connection, and a write that finds out has an unknown outcome.
        if let Some(open) = kept.as_mut().filter(|open| !may_repeat && now() - open.used_at > IDLE)
            && cmd("PING").exec_async(&mut open.connection).await.is_err()
        {
            kept = None;
        }
        loop {
            let open = slot.insert(match kept.take() {
                Some(open) => Open { used_at: now(), ..open },
                None => {
                    let id = self.counter.fetch_add(1, Ordering::Relaxed);
                    Open { connection: self.open(node).await?, id, failures, used_at: now() }
                }
            });
            let tokens = self.session.lock().foreign_to(open.id);
            if tokens.is_empty() {
                return Ok(open.clone());
            }
            match timeout(self.session_wait(node), resume(&mut open.connection, &tokens)).await {
                Ok(Ok(())) => {
                    self.session.lock().resumed(open.id, &tokens);
                    return Ok(open.clone());
                }
                Ok(Err(error)) if self.options.strict_session || error.code().is_none() => return Err(error),
                // The connection would go on waiting for these writes, so a new one replaces it.
                _ => {
                    *slot = None;
                    self.session.lock().forget(&tokens);
                    self.sessions_lost.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
    }

    /// How long a node may take to get the session's writes. While all nodes answer, none can be lost, and the
    /// server's own limit applies.
    fn session_wait(&self, node: usize) -> Duration {
        let statuses = self.statuses.borrow();
        if self.options.strict_session || statuses.iter().all(|status| status.health != Health::Unreachable) {
            return Duration::MAX;
        }
        self.options.session_wait.saturating_add(statuses[node].round_trip.unwrap_or_default())
    }
}

/// Resumes tokens, and waits until a read can see their writes.
async fn resume(connection: &mut MultiplexedConnection, tokens: &[String]) -> RedisResult<()> {
    let mut pipeline = Pipeline::new();
    tokens.iter().for_each(|token| _ = pipeline.cmd("SESSION").arg("RESUME").arg(token));
    pipeline.cmd("WITH").arg("READ").arg("session").arg("EXISTS").arg("lightcone-client");
    let replies = connection.send_packed_commands(&pipeline, 0, pipeline.len()).await?;
    replies.into_iter().enumerate().try_for_each(|(at, reply)| match reply {
        Value::ServerError(error) if at < tokens.len() || error.code() == "BEHIND" => Err(error.into()),
        _ => Ok(()),
    })
}

fn code_of(reply: &Value) -> Option<&str> {
    if let Value::ServerError(error) = reply { Some(error.code()) } else { None }
}

fn no_node() -> RedisError {
    let detail = "no node that stores these keys is reachable; the command was not executed";
    make_extension_error("UNAVAILABLE".to_owned(), Some(detail.to_owned()))
}

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const IDLE: Duration = Duration::from_secs(1);
