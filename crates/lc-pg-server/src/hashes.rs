//! Reads the hashes of a table for `redis_hashes`, with the commands that a Redis client of the same user would send.

use bytes::Bytes;
use lc_core::Fault;
use lc_db::{Caller, ClientKind, RecordAccess, Reply, Session, held_here};
use lc_node::{Connection, OPERATOR};
use lc_policy::{Placement, Tables};
use lc_sql::Hashes;
use lc_sql_types::{Error, Result, SqlState, error, utf8};

use crate::sessions::{Identity, node_of};
use crate::threads::uncontained;
use crate::{SqlServer, driver};

/// The memory of a key, a field or a value besides its bytes.
const OVERHEAD_BYTES: usize = 48;

struct Scanner<'a> {
    server: &'a SqlServer,
    connection: Connection,
    session: Session,
    progress: &'a mut dyn FnMut(usize) -> Result<()>,
}

/// The regions that may store all keys that [`read`] returns. `None` if none of them is restricted.
pub(crate) fn regions(tables: &Tables, table: &str) -> Option<Vec<String>> {
    let prefix = format!("{table}:");
    let own = &tables.of_key(prefix.as_bytes()).name;
    let read = tables.restricted().iter().filter(|it| it.name == *own || it.name.starts_with(&prefix));
    let lists = read.filter_map(|it| match &it.policy.placement {
        Placement::Regions(regions) => Some(regions.clone()),
        Placement::Everywhere => None,
    });
    lists.reduce(|all, next| all.into_iter().filter(|region| next.contains(region)).collect())
}

pub(crate) fn read(
    server: &SqlServer,
    identity: &Identity,
    table: &str,
    progress: &mut dyn FnMut(usize) -> Result<()>,
) -> Result<Hashes> {
    let (connection, prefix) = (driver::connect(server), format!("{table}:"));
    // `SCAN` would silently leave out the keys that the user may not read, and those that are stored elsewhere.
    if !identity.may(server, |it| it.check_change_feed(table).is_ok()) {
        return Err(error!(INSUFFICIENT_PRIVILEGE, "permission denied for the hashes of table \"{table}\"")
            .with_hint(format!("The user needs the rules +@read %R~{prefix}*")));
    }
    let tables = connection.tables();
    let partitions = tables.restricted().iter().filter(|it| it.name.starts_with(&prefix));
    for key in partitions.map(|it| format!("{}:", it.name)).chain([prefix.clone()]) {
        held_here(&tables, &identity.region, &[key.as_bytes()]).map_err(sql_error)?;
        // Forwarded replies are relayed, and stored in receipts, by the placement of the database alone.
        let is_restricted = tables.restricted().iter().any(|it| it.name == tables.of_key(key.as_bytes()).name);
        if is_restricted && node_of(identity.pid) != server.node_id() {
            return Err(error!(
                INSUFFICIENT_PRIVILEGE,
                "a forwarded statement cannot read restricted table \"{table}\""
            )
            .with_hint("On a new connection, SET lightcone.read = session, then send the SELECT by itself."));
        }
    }
    let mut caller = Caller::system(OPERATOR);
    if !identity.is_operator {
        caller = Caller::user(&identity.user);
        caller.set_principal(server.node.principal(&identity.user, &identity.region));
    }
    let mut session = Session::of(connection.id(), caller);
    session.client_kind = ClientKind::Plain;
    let (mut scanner, mut hashes) = (Scanner { server, connection, session, progress }, Hashes::new());
    let escape = |byte| b"*?[\\".contains(&byte).then_some(b'\\').into_iter().chain([byte]);
    let pattern: Vec<u8> = prefix.bytes().flat_map(escape).chain(*b"*").collect();
    let text = |bytes: &Bytes| utf8(bytes).map(str::to_owned);
    for key in scanner.scan(&[b"SCAN"], &[b"MATCH", &pattern, b"TYPE", b"hash"])? {
        for pair in scanner.scan(&[b"HSCAN", &key], &[])?.as_chunks::<2>().0 {
            hashes.entry(text(&key)?).or_default().insert(text(&pair[0])?, text(&pair[1])?);
        }
    }
    Ok(hashes)
}

impl Scanner<'_> {
    /// The items of all pages.
    fn scan(&mut self, command: &[&[u8]], options: &[&[u8]]) -> Result<Vec<Bytes>> {
        let (mut items, mut cursor) = (Vec::new(), Bytes::from_static(b"0"));
        loop {
            let page = match self.run(&[command, &[&cursor, b"COUNT", b"256"], options].concat()) {
                // The key has been replaced since it was listed.
                Reply::Error(lc_db::Error::WrongType) => return Ok(Vec::new()),
                Reply::Error(error) => return Err(sql_error(error)),
                Reply::Array(page) => page,
                _ => Vec::new(),
            };
            let [Reply::Bulk(next), Reply::Array(found)] = &page[..] else {
                return Err(Error::internal("a scan has returned no page"));
            };
            let found = found.iter().filter_map(|item| if let Reply::Bulk(bytes) = item { Some(bytes) } else { None });
            (self.progress)(found.clone().map(|bytes| bytes.len() + OVERHEAD_BYTES).sum())?;
            items.extend(found.cloned());
            if next == "0" {
                return Ok(items);
            }
            cursor = next.clone();
        }
    }

    fn run(&mut self, words: &[&[u8]]) -> Reply {
        let Scanner { server, connection, session, .. } = self;
        let reply = loop {
            match uncontained(|| connection.serve(session, words, false)) {
                Some(reply) => break reply,
                None => server.runtime.block_on(connection.wait()),
            }
        };
        connection.worked(session);
        server
            .runtime
            .block_on(connection.release(reply))
            .map_or_else(Reply::Error, |reply| reply.unwrap_or(Reply::Nil))
    }
}

fn sql_error(error: lc_db::Error) -> Error {
    let state = match (error.code(), error.fault()) {
        ("NOPERM" | "ELSEWHERE", _) => SqlState::INSUFFICIENT_PRIVILEGE,
        (_, Fault::Caller) => SqlState::INVALID_PARAMETER_VALUE,
        _ => SqlState::CANNOT_CONNECT_NOW,
    };
    Error::new(state, error.to_string())
}
