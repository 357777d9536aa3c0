//! A new client: its password, its database, and its session. It has the passwords that `AUTH` accepts.

use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use lc_acl::{Directory, Salt, ScramKeys};
use lc_db::{Host, UNKNOWN_USER};
use lc_env::{Random, RealRandom};
use lc_node::{Attempt, Protocol};
use lc_pg::{Credentials, Router, Startup, Verifier};
use lc_policy::sql_table;
use lc_sql::Session;
use lc_sql_types::{Result, bail};
use sha2::{Digest, Sha256};

use crate::router::PrimaryRouter;
use crate::sessions::{self, Client, Identity};
use crate::socket::{Addresses, Socket};
use crate::{SqlServer, databases, shards};

/// The name in the audit log.
const ACTION: &str = "SQL sign-in";

pub(crate) struct SignIn {
    pub server: Arc<SqlServer>,
    pub socket: Socket,
    /// Always set for a listener beyond loopback, so no password crosses a network unencrypted.
    pub needs_tls: bool,
    /// Set for a query that the HTTP API of another shard has passed on.
    pub is_operator: bool,
    pub addresses: Option<Addresses>,
    /// The client's region, if a node of another shard has named it.
    pub region: Option<String>,
    /// The stream to the shard that serves the client, if that is another one.
    pub shard: Option<UnixStream>,
}

impl SignIn {
    pub fn new(server: &Arc<SqlServer>, socket: &Socket, needs_tls: bool) -> SignIn {
        let (server, socket, addresses) = (server.clone(), socket.clone(), socket.addresses());
        SignIn { server, socket, needs_tls, is_operator: false, addresses, region: None, shard: None }
    }

    /// The salt and the keys for a SCRAM exchange; `None` if the client has to show its password.
    fn scram_keys(&self, directory: &Directory, name: &str) -> Option<(Salt, Vec<ScramKeys>)> {
        let session_keys = self.server.node.catalogue().session_keys();
        let secret = session_keys.first().map_or(&[0; 32], |key| key.secret.bytes());
        let new_salt = ScramKeys::salt(secret, name);
        if directory.user(name).is_some_and(|user| user.on) {
            let keys = self.server.node.0.sign_ins().scram_keys(directory, name, new_salt)?;
            return Some((keys.first().map_or(new_salt, |first| first.salt), keys));
        }
        // While some users have passwords in an earlier form, some of the unknown names seem to have one too.
        let (users, dice) = (directory.users(), Sha256::digest([&secret[..], name.as_bytes()].concat()));
        if dice[0] < 128 && users.iter().any(|(name, user)| user.scram_keys(name).is_none()) {
            return None;
        }
        let has_old_salt =
            dice[1] < 128 && users.iter().any(|(name, user)| user.salt(name) == Some(ScramKeys::salt_of_name(name)));
        Some((if has_old_salt { ScramKeys::salt_of_name(name) } else { new_salt }, Vec::new()))
    }
}

impl lc_pg::Server for SignIn {
    fn now(&self) -> Duration {
        self.server.now()
    }

    fn random(&self) -> u64 {
        RealRandom.u64()
    }

    fn cancel(&mut self, pid: u32, secret: u32) {
        shards::cancel(&self.server, pid, secret);
    }

    fn credentials(&mut self, startup: &Startup) -> Result<Credentials> {
        if self.needs_tls && !startup.is_encrypted {
            bail!(INVALID_AUTHORIZATION_SPECIFICATION, "this listener requires TLS; connect with sslmode=verify-full");
        }
        // A node that does not have the catalogue yet would take the default user for an open one.
        let SqlServer { node, runtime, .. } = &*self.server;
        runtime.block_on(node.check_offered()).map_err(databases::sql_error)?;
        let (node, name) = (node.0.clone(), startup.user.clone());
        let access = node.access();
        if node.sign_ins().is_open(access.directory(), &name) {
            return Ok(Credentials::None);
        }
        Ok(match self.scram_keys(access.directory(), &name) {
            Some((salt, keys)) => Credentials::Scram(Verifier {
                salt: salt.to_vec(),
                iterations: ScramKeys::ITERATIONS,
                keys: keys.iter().map(|it| (it.stored, it.server)).collect(),
            }),
            None => Credentials::Cleartext(Box::new(move |shown| {
                node.sign_ins().is_right(node.access().directory(), &name, shown)
            })),
        })
    }

    fn note_attempt(&mut self, startup: &Startup, is_proven: bool) {
        let node = &self.server.node.0;
        let (access, address) = (node.access(), self.addresses.map(|[client, _]| client.ip()));
        if !is_proven {
            // An unknown name may be a password in the wrong place.
            let name = if access.directory().user(&startup.user).is_some() { &startup.user } else { UNKNOWN_USER };
            node.audit_refusal(name, ACTION, lc_db::Error::WrongPass.code());
        }
        let attempt = Attempt { protocol: Protocol::Sql, address, user: &startup.user };
        lc_env::pause(node.sign_ins().judge(access.directory(), attempt, || is_proven).1);
    }

    fn passes_on(&mut self, startup: &Startup) -> Result<bool> {
        self.shard = shards::connect(&self.server, startup, false, self.addresses)?;
        Ok(self.shard.is_some())
    }

    fn open(&mut self, startup: Startup) -> Result<(Session, Box<dyn Router>)> {
        self.socket.set_signed_in();
        let place = (self.region.as_deref().unwrap_or(self.server.region()), self.addresses);
        open(&self.server, startup, self.is_operator, place, Client::Own(self.socket.clone()))
    }
}

/// Starts the session of an authenticated client, if it may connect.
pub(crate) fn open(
    server: &Arc<SqlServer>,
    Startup { user, database, settings, is_encrypted }: Startup,
    is_operator: bool,
    (region, addresses): (&str, Option<Addresses>),
    client: Client,
) -> Result<(Session, Box<dyn Router>)> {
    let (pid, region) = (server.sessions.next_pid(server.node_id()), region.to_owned());
    let identity = Identity { user, database, oid: 0, pid, region, settings, is_operator, addresses, is_encrypted };
    if !crate::access::may_connect(server, &identity) {
        server.node.0.audit_refusal(&identity.user, ACTION, "NOPERM");
        return Err(identity.refusal(server, &identity.database, false));
    }
    let identity = Arc::new(Identity { oid: databases::oid_for_client(server, &identity.database)?, ..identity });
    let session = sessions::open(server, &identity, client)?;
    let from = addresses.map_or_else(|| "HTTP".to_owned(), |[client, _]| client.ip().to_string());
    server.node.audit_event(
        "sign-in",
        identity.audited_name(),
        &sql_table(&identity.database),
        &format!("from {from}"),
    );
    let router = PrimaryRouter { server: server.clone(), identity, process: session.process().clone(), watch: None };
    Ok((session, Box::new(router)))
}
