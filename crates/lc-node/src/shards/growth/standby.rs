//! The listener of a spare. It speaks the shard link protocol, and knows only the orders that lead to a role.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::ShardNode;
use lc_catalogue::growth::Spare;
use lc_net::ShardTls;
use lc_policy::Shard;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::orders::Order;
use super::probes::Probe;
use crate::shards::link::{CONNECT_MAX, HELLO, Link, REQUEST};
use crate::shards::requests::{self, Request};
use crate::{Config, task};

/// Everything that turns a spare into a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Role {
    /// The node's id in its shard.
    pub node_id: u16,
    /// Its certificate and that of the CA, PEM. Only the holder of the CA key can therefore assign a role.
    pub certificate: String,
    /// The other nodes of its shard. Without any, it founds the shard.
    pub peers: Vec<ShardNode>,
    /// The shard, if the node founds it or is restored.
    pub shard: Option<Shard>,
    /// The link addresses of shard 0.
    pub seeds: Vec<String>,
    /// The settings of the nodes in its region.
    pub settings: Settings,
    /// What to restore before the first start.
    pub restore: Option<Value>,
}

/// The settings that a spare must share with the nodes of its region. It inherits only `archive`, because the others
/// name its own key files, prefix and address.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Settings {
    /// The section `[archive]`, for a spare without its own. It names the files of secrets, and contains none.
    pub archive: Option<Value>,
    /// Whether files are encrypted.
    pub is_encrypted: bool,
    /// Whether the records are in a bucket.
    pub has_bucket: bool,
    /// Whether SQL clients can connect.
    pub has_sql_listener: bool,
}

/// How far a spare has come.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Phase {
    /// It has no role.
    Idle,
    /// It restores its records. The text says why the last attempt has failed.
    Restoring(Option<String>),
    /// It waits for the leader, because the restore may have been cancelled while it was unreachable.
    Restored,
    /// It starts as a node.
    Starting,
    /// Its restore was cancelled.
    Cancelled,
}

/// The entries of other shards that rely on writes which a lost shard's archive lacks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Divided {
    /// The lost shard's archived writes.
    pub archived: BTreeMap<u16, u64>,
    /// The number of such entries that were found.
    pub count: usize,
    /// The times of the first and the last, as text.
    pub period: (String, String),
}

/// The program's side of a spare. Errors are for the operator.
pub trait Standby: Send + Sync + 'static {
    /// The configuration with which the spare has started.
    fn config(&self) -> &Config;
    /// The assigned node id, and the phase.
    fn state(&self) -> (u16, Phase);
    /// Checks that the node could start with these settings, and returns a certificate request.
    fn offer(&self, settings: &Settings) -> Result<String, String>;
    /// Why the plan's shard could not be restored with this inherited `[archive]`. May block the thread.
    fn missing_archive(&self, archive: Option<&Value>, plan: &lc_catalogue::RestorePlan) -> Option<String>;
    /// The transactions that a restore of the plan's lost shard would divide, if it also gets the `archived` writes.
    /// May block the thread.
    fn divided(
        &self,
        archive: Option<&Value>,
        plan: &lc_catalogue::RestorePlan,
        archived: BTreeMap<u16, u64>,
    ) -> Result<Divided, String>;
    /// Stores the role durably, unless the spare has one.
    fn assign(&self, role: &Role) -> Result<(), String>;
    /// Lets a restored spare start.
    fn start(&self) -> Result<(), String>;
    /// Ends the restore, and keeps the machine from starting again.
    fn cancel_restore(&self) -> Result<(), String>;
}

/// Responds to orders. Dropping the future closes the listener and all connections.
pub async fn serve(listener: TcpListener, spare: Arc<dyn Standby>) -> Infallible {
    let mut tasks = JoinSet::new();
    loop {
        let accepted = listener.accept().await;
        while tasks.try_join_next().is_some() {}
        match accepted {
            Ok((stream, _)) if tasks.len() < CONNECTIONS_MAX => {
                drop(tasks.spawn(task::boxed(converse(stream, spare.clone()))))
            }
            _ => tokio::time::sleep(PAUSE).await,
        }
    }
}

async fn converse(stream: TcpStream, spare: Arc<dyn Standby>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    // The files are read each time, so that a renewed certificate needs no restart.
    let tls = crate::peers::links::identity(&spare.config().link).and_then(|identity| ShardTls::new(&identity));
    let tls = tls.map_err(|error| io::Error::other(error.to_string()))?;
    let mut link = Link::new(timeout(CONNECT_MAX, tls.accept(stream)).await??);
    let (tag, hello) = timeout(IDLE_MAX, link.read(FRAME_BYTES_MAX)).await??;
    let (cluster, _) = crate::shards::generations::parse_hello(&hello);
    if tag != HELLO || cluster != spare.config().cluster.as_bytes() || link.peer.node_id() == Spare::NODE_ID {
        return requests::refuse(&mut link, "this spare takes orders only from the nodes of its cluster".to_owned())
            .await;
    }
    while let (REQUEST, frame) = timeout(IDLE_MAX, link.read(FRAME_BYTES_MAX)).await?? {
        let response = match requests::parse(frame)?.0 {
            Request::Growth(Order::Probe) => {
                let (node_id, phase) = spare.state();
                let is_restored = phase == Phase::Restored;
                let trouble = if let Phase::Restoring(trouble) = phase { trouble } else { None };
                Ok(json!(Probe { node_id, trouble, is_restored, is_spare: true, ..Probe::of_config(spare.config()) }))
            }
            Request::Growth(Order::Offer(settings)) => spare.offer(&settings).map(Value::from),
            Request::Growth(Order::Assign(role)) => spare.assign(&role).map(|()| Value::Null),
            Request::Growth(Order::Start) => spare.start().map(|()| Value::Null),
            Request::Growth(Order::CancelRestore) => spare.cancel_restore().map(|()| Value::Null),
            Request::Growth(Order::FindArchive { archive, plan }) => {
                let spare = spare.clone();
                let search = task::spawn_blocking(move || spare.missing_archive(archive.as_ref(), &plan));
                search.await.map(|why| json!(why)).map_err(|error| error.to_string())
            }
            Request::Growth(Order::FindDivided { archive, plan, archived }) => {
                let spare = spare.clone();
                let search = task::spawn_blocking(move || spare.divided(archive.as_ref(), &plan, archived));
                search.await.map_err(|error| error.to_string()).flatten().map(|divided| json!(divided))
            }
            _ => Err("this node has not started yet".to_owned()),
        };
        requests::put(&mut link, &response, &[]);
        link.flush().await?;
    }
    Ok(())
}

const CONNECTIONS_MAX: usize = 256;
const FRAME_BYTES_MAX: usize = 16 << 20;
const IDLE_MAX: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);
