//! A database exists only in the shard that has the slot of its name. Other shards pass its clients and its changes on.
//!
//! Each request has its own stream to a node of the same region; `docs/formats/shard-link.md` has the bytes.

mod proxy;

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use lc_api::sql::{SqlSessions, SqlStatements};
use lc_catalogue::DatabaseState;
use lc_pg::Startup;
use lc_sql::{DatabaseChange, DatabaseInfo, Host, Viewer};
use lc_sql_types::{Error, Result, SqlState, error};
pub(crate) use proxy::proxy;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::databases::{self, ClusterHost};
use crate::sessions::{self, Identity};
use crate::sign_in::SignIn;
use crate::socket::{Addresses, ClientStream, Socket};
use crate::threads::{self, Origin};
use crate::{SqlServer, monitor, peers, session_list};

const MESSAGE_BYTES_MAX: u32 = 1 << 20;
/// How long a request waits for a shard that a split has just made.
const OWNER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
enum Request {
    /// After the answer, the stream is the connection of this authenticated client.
    Connect {
        user: String,
        database: String,
        settings: Vec<(String, String)>,
        is_operator: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        addresses: Option<Addresses>,
        /// The client's region. Earlier releases connect only within their own.
        #[serde(default)]
        region: Option<String>,
    },
    Cancel {
        pid: u32,
        secret: u32,
    },
    Databases,
    Slowest {
        database: String,
    },
    Sessions {
        database: String,
        viewer: Viewer,
    },
    Change {
        identity: Arc<Identity>,
        name: String,
        change: DatabaseChange,
    },
}

/// An error is its SQLSTATE, message and hint.
type Answer<T> = Result<T, (String, String, Option<String>)>;

/// The shard of a database, unless that is this node's.
pub(crate) fn owner(server: &SqlServer, database: &str) -> Result<Option<u16>> {
    let mut other = None;
    let is_known = server.wait_until(OWNER_TIMEOUT, || {
        server.node.owns(database) || server.node.other_owner(database).inspect(|shard| other = Some(*shard)).is_some()
    });
    is_known.then_some(other).ok_or_else(|| moving(database))
}

/// A stream on which another shard serves the client, unless this one has its database.
pub(crate) fn connect(
    server: &SqlServer,
    startup: &Startup,
    is_operator: bool,
    addresses: Option<Addresses>,
) -> Result<Option<UnixStream>> {
    let Some(shard) = owner(server, &startup.database)? else { return Ok(None) };
    let Startup { user, database, settings, .. } = startup.clone();
    let region = Some(server.region().to_owned());
    ask(server, shard, &Request::Connect { user, database, settings, is_operator, addresses, region })
        .map(|((), stream)| Some(stream))
}

/// The number of a session does not name its shard, so all get the request. Only one has the secret.
pub(crate) fn cancel(server: &Arc<SqlServer>, pid: u32, secret: u32) {
    cancel_here(server, pid, secret);
    server.node.other_shards().into_iter().for_each(|it| _ = ask::<()>(server, it, &Request::Cancel { pid, secret }));
}

fn cancel_here(server: &Arc<SqlServer>, pid: u32, secret: u32) {
    peers::ask::<bool>(server, &[sessions::node_of(pid)], &peers::Request::Cancel { pid, secret });
}

/// Leaves out the shards that do not answer.
pub(crate) fn all_databases(server: &SqlServer) -> Vec<DatabaseInfo> {
    let others = server.node.other_shards().into_iter().flat_map(|it| databases_of(server, it).unwrap_or_default());
    own_databases(server).into_iter().chain(others).collect()
}

pub(crate) fn database(server: &SqlServer, name: &str) -> Result<Option<DatabaseInfo>> {
    let databases =
        owner(server, name)?.map_or_else(|| Ok(own_databases(server)), |shard| databases_of(server, shard))?;
    Ok(databases.into_iter().find(|it| it.name == name))
}

fn own_databases(server: &SqlServer) -> Vec<DatabaseInfo> {
    let catalogue = server.node.catalogue();
    let open = catalogue.databases().filter(|(name, it)| it.state == DatabaseState::Open && server.node.owns(name));
    open.map(|(name, it)| DatabaseInfo { oid: it.oid, name: name.to_owned(), owner: it.owner, settings: it.settings })
        .collect()
}

fn databases_of(server: &SqlServer, shard: u16) -> Result<Vec<DatabaseInfo>> {
    ask(server, shard, &Request::Databases).map(|(databases, _)| databases)
}

pub(crate) fn change(
    server: &SqlServer,
    shard: u16,
    identity: &Arc<Identity>,
    name: &str,
    change: DatabaseChange,
) -> Result<()> {
    ask(server, shard, &Request::Change { identity: identity.clone(), name: name.to_owned(), change }).map(|((), _)| ())
}

pub(crate) fn slowest(server: &Arc<SqlServer>, database: String) -> Result<SqlStatements> {
    let Some(shard) = owner(server, &database)? else { return Ok(monitor::slowest(server, &database)) };
    ask(server, shard, &Request::Slowest { database }).map(|(statements, _)| statements)
}

pub(crate) fn sessions(server: &Arc<SqlServer>, database: String, viewer: Viewer) -> Result<SqlSessions> {
    let Some(shard) = owner(server, &database)? else { return Ok(session_list::of_shard(server, &database, viewer)) };
    ask(server, shard, &Request::Sessions { database, viewer }).map(|(sessions, _)| sessions)
}

fn ask<T: DeserializeOwned>(server: &SqlServer, shard: u16, request: &Request) -> Result<(T, UnixStream)> {
    let failed = |state, error| {
        Error::new(state, format!("shard {shard} is unreachable: {error}")).with_hint("See `lightcone shard list`.")
    };
    // A change can take as long as the move of a table.
    let (timeout, unanswered) = match request {
        Request::Change { .. } => (None, SqlState::STATEMENT_COMPLETION_UNKNOWN),
        _ => (Some(2 * peers::TIMEOUT), SqlState::CANNOT_CONNECT_NOW),
    };
    let database = match request {
        Request::Connect { database, .. } | Request::Slowest { database } | Request::Sessions { database, .. } => {
            Some(database.as_str())
        }
        Request::Cancel { .. } | Request::Databases | Request::Change { .. } => None,
    };
    let opened = server.runtime.block_on(server.node.open_stream(shard, database));
    let stream = opened.map_err(|error| failed(SqlState::CANNOT_CONNECT_NOW, error))?;
    match write(&stream, request)
        .and_then(|()| read::<Answer<T>>(&stream, timeout))
        .map_err(|it| failed(unanswered, it))?
    {
        Ok(answer) => Ok((answer, stream)),
        Err((code, message, hint)) => {
            let mut error = Error::new(SqlState::from_code(&code).unwrap_or(SqlState::INTERNAL_ERROR), message);
            error.hint = hint;
            Err(error)
        }
    }
}

/// Starts a thread for another shard's stream.
pub(crate) fn accept(server: &Arc<SqlServer>, stream: UnixStream) {
    threads::spawn(server, Origin::Client, move |server| {
        if let Err(error) = serve(server, stream) {
            tracing::debug!(%error, "cannot serve a SQL request of another shard");
        }
    });
}

fn serve(server: &Arc<SqlServer>, stream: UnixStream) -> io::Result<()> {
    match read(&stream, Some(peers::TIMEOUT))? {
        Request::Connect { user, database, settings, is_operator, addresses, region } => {
            if let Err(error) = check_owner(server, &database) {
                return answer::<()>(&stream, Err(error));
            }
            answer(&stream, Ok(()))?;
            let socket = Socket::of_shard(stream)?;
            let mut sign_in = SignIn { is_operator, addresses, region, ..SignIn::new(server, &socket, false) };
            let startup = Startup { user, database, settings, is_encrypted: true };
            lc_pg::serve_authenticated(&mut ClientStream::new(socket, None), &mut sign_in, startup);
            Ok(())
        }
        Request::Cancel { pid, secret } => {
            cancel_here(server, pid, secret);
            answer(&stream, Ok(()))
        }
        Request::Slowest { database } => answer(&stream, Ok(monitor::slowest(server, &database))),
        Request::Sessions { database, viewer } => {
            answer(&stream, Ok(session_list::of_shard(server, &database, viewer)))
        }
        Request::Databases => answer(&stream, Ok(own_databases(server))),
        Request::Change { identity, name, change } => {
            let host = ClusterHost::new(server, &identity);
            answer(&stream, check_owner(server, &name).and_then(|()| host.change_database(&name, change)))
        }
    }
}

/// A request is passed on only once.
fn check_owner(server: &SqlServer, database: &str) -> Result<()> {
    server.runtime.block_on(server.node.check_offered()).map_err(databases::sql_error)?;
    if server.node.owns(database) { Ok(()) } else { Err(moving(database)) }
}

/// The error for a database that this node's catalogue lacks. Only its owner knows that it does not exist.
pub(crate) fn missing(server: &SqlServer, database: &str) -> Error {
    if !server.node.owns(database) {
        return moving(database);
    }
    error!(INVALID_CATALOG_NAME, "database \"{database}\" does not exist")
}

fn moving(database: &str) -> Error {
    error!(CANNOT_CONNECT_NOW, "the shard of database \"{database}\" is not known yet; retry in a second")
}

fn answer<T: Serialize>(stream: &UnixStream, outcome: Result<T>) -> io::Result<()> {
    write::<Answer<T>>(stream, &outcome.map_err(|it| (it.state.code().to_owned(), it.message.clone(), it.hint.clone())))
}

fn write<T: Serialize>(mut stream: &UnixStream, message: &T) -> io::Result<()> {
    let json = serde_json::to_vec(message)?;
    stream.write_all(&[&(json.len() as u32).to_le_bytes()[..], &json].concat())
}

fn read<T: DeserializeOwned>(mut stream: &UnixStream, timeout: Option<Duration>) -> io::Result<T> {
    let (mut length, mut json) = ([0; 4], Vec::new());
    stream.set_read_timeout(timeout)?;
    stream.read_exact(&mut length)?;
    stream.take(u32::from_le_bytes(length).min(MESSAGE_BYTES_MAX).into()).read_to_end(&mut json)?;
    Ok(serde_json::from_slice(&json)?)
}
