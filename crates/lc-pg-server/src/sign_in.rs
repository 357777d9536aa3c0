//! A new client: its password, its database, and its session. It has the passwords that `AUTH` accepts.

use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use lc_acl::{DEFAULT_USER, Directory, ScramKeys};
use lc_db::{Credential, Host, UNKNOWN_USER};
use lc_env::{Random, RealRandom};
use lc_pg::{Credentials, Router, Startup, Verifier};
use lc_policy::sql_table;
use lc_sql::Session;
use lc_sql_types::{Result, bail};
use parking_lot::Mutex;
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

/// The password of the node's configuration as it was last used, and its verifier.
#[derive(Default)]
pub(crate) struct NodePassword(Mutex<Option<(String, ScramKeys)>>);

impl NodePassword {
    fn keys(&self, password: &Credential) -> ScramKeys {
        let mut known = self.0.lock();
        known.take_if(|(secret, _)| !password.is(secret.as_bytes()));
        let derive = |secret: &str| (secret.to_owned(), ScramKeys::derive(DEFAULT_USER, secret.as_bytes()));
        known.get_or_insert_with(|| password.derive(derive)).1
    }
}

impl SignIn {
    pub fn new(server: &Arc<SqlServer>, socket: &Socket, needs_tls: bool) -> SignIn {
        let (server, socket, addresses) = (server.clone(), socket.clone(), socket.addresses());
        SignIn { server, socket, needs_tls, is_operator: false, addresses, region: None, shard: None }
    }

    /// While some users lack verifiers, half of all unknown names seem to lack them too.
    fn feigns_old_password(&self, directory: &Directory, name: &str) -> bool {
        let keys = self.server.node.catalogue().session_keys();
        let is_chosen = keys
            .first()
            .is_some_and(|key| Sha256::digest([&key.secret.bytes()[..], name.as_bytes()].concat())[0] < 128);
        is_chosen && directory.users().values().any(|user| user.scram_keys().is_none())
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
        let SqlServer { node, runtime, password, .. } = &*self.server;
        runtime.block_on(node.check_offered()).map_err(databases::sql_error)?;
        let (node, name) = (node.0.clone(), startup.user.clone());
        let access = node.access();
        let keys = match access.directory().user(&name).filter(|user| user.on) {
            Some(user) if user.nopass && !node.has_password() => return Ok(Credentials::None),
            Some(user) => user.scram_keys().map(|mut keys| {
                keys.extend(
                    node.config().password.as_ref().filter(|_| name == DEFAULT_USER).map(|it| password.keys(it)),
                );
                keys
            }),
            None => (!self.feigns_old_password(access.directory(), &name)).then(Vec::new),
        };
        Ok(match keys.map(|keys| keys.iter().map(|it| (it.stored, it.server)).collect()) {
            Some(keys) => {
                Credentials::Scram(Verifier { salt: ScramKeys::salt(&name), iterations: ScramKeys::ITERATIONS, keys })
            }
            None => Credentials::Cleartext(Box::new(move |shown| {
                let is_configured = node.authenticate(name.as_bytes(), shown);
                node.access()
                    .directory()
                    .user(&name)
                    .is_some_and(|user| (user.has_password(shown) || is_configured) && user.on)
            })),
        })
    }

    fn note_refusal(&mut self, startup: &Startup) {
        let node = &self.server.node.0;
        // An unknown name may be a password in the wrong place.
        let name = if node.access().directory().user(&startup.user).is_some() { &startup.user } else { UNKNOWN_USER };
        node.audit_refusal(name, ACTION, lc_db::Error::WrongPass.code());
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
    let router = PrimaryRouter { server: server.clone(), identity, process: session.process().clone() };
    Ok((session, Box::new(router)))
}
