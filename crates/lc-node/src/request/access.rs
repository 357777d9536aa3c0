//! The node's copy of the users: sign-in needs no other node, and a change reaches open connections at once.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use lc_acl::{DEFAULT_USER, Right};
use lc_catalogue::Catalogue;
use lc_db::{AccessPolicy, Audited, Error, UNKNOWN_USER};
use parking_lot::{Mutex, RwLock};

use crate::Node;

/// The policy in force, and what it was built from.
#[derive(Default)]
pub(crate) struct AccessControl {
    policy: RwLock<Arc<AccessPolicy>>,
    /// Copies of the policy's epoch and of `!is_open()`, which every command or batch reads.
    pub epoch: AtomicU64,
    pub needs_sign_in: AtomicBool,
    /// Grows after each change of permissions. Edges then discard their copies.
    pub users_version: AtomicU64,
    /// The region's jurisdictions and the denied users. The lock also orders replacements of the policy.
    inputs: Mutex<(BTreeSet<String>, BTreeSet<String>)>,
}

impl AccessControl {
    pub(crate) fn policy(&self) -> Arc<AccessPolicy> {
        self.policy.read().clone()
    }
}

impl Node {
    /// Brings the policy up to date with the catalogue and the file of denied users.
    pub(crate) fn refresh_access(&self) {
        let mut inputs = self.access.inputs.lock();
        let (catalogue, earlier) = (self.control_plane.catalogue(), self.access.policy());
        let access = self.control_plane.restored.access_or_that_of(&catalogue);
        self.audit.follow(&catalogue, &self.config.region);
        if earlier.epoch == 0 && access.directory.is_empty() && access.active_audit().is_none() {
            return;
        }
        let now = (self.jurisdictions_in(&catalogue), self.denied_users().unwrap_or_else(|| inputs.1.clone()));
        let audited = access.active_audit().map(|audit| Audited { tables: self.tables(), keys: audit.keys });
        let same_users = earlier.epoch > 0 && *earlier.directory() == access.directory && *inputs == now;
        let identity = |audited: &Option<Audited>| audited.as_ref().map(|it| (Arc::as_ptr(&it.tables), it.keys));
        if same_users && identity(&audited) == identity(&earlier.audited) {
            return;
        }
        let mut policy = match same_users {
            true => AccessPolicy::clone(&earlier),
            false => AccessPolicy::new(access.directory.clone(), &self.config.region, &now.0, &now.1),
        };
        (policy.epoch, policy.audited, *inputs) = (earlier.epoch + 1, audited, now);
        let policy = Arc::new(policy);
        self.access.needs_sign_in.store(!policy.is_open(), Ordering::SeqCst);
        *self.access.policy.write() = policy.clone();
        self.access.epoch.store(policy.epoch, Ordering::SeqCst);
        if !same_users {
            self.access.users_version.fetch_add(1, Ordering::SeqCst);
            self.close_revoked(&earlier, &policy);
        }
    }

    fn jurisdictions_in(&self, catalogue: &Catalogue) -> BTreeSet<String> {
        catalogue.region(&self.config.region).map(|region| region.jurisdictions.clone()).unwrap_or_default()
    }

    /// The names in the file `denied-users`; `None` if it cannot be read, so that the earlier names stay in force.
    fn denied_users(&self) -> Option<BTreeSet<String>> {
        match lc_env::read_text(&self.config.data_dir.join(DENIED_USERS)) {
            Ok(text) => Some(
                lc_env::list_lines(&text).flat_map(|(line, _)| line.split_whitespace()).map(str::to_owned).collect(),
            ),
            Err(error) => (error.kind() == std::io::ErrorKind::NotFound).then(BTreeSet::new),
        }
    }

    /// Closes the connections that would go on getting data without a command that could be refused, and those of users
    /// who can no longer sign in.
    fn close_revoked(&self, earlier: &AccessPolicy, policy: &AccessPolicy) {
        for client in self.clients.all().iter().filter(|client| client.is_redis()) {
            let user = client.user.lock().clone();
            let name = user.as_deref().unwrap_or(DEFAULT_USER);
            let (before, after) = (earlier.principal(name), policy.principal(name));
            let is_barred = before.check_enabled().is_ok() && after.check_enabled().is_err();
            let is_passive = client.receives_unasked.load(Ordering::SeqCst);
            // A connection without a user may be about to sign in.
            if is_barred && user.is_some() || is_passive && after.is_narrower_than(&before) {
                self.clients.kill(client.id);
            }
        }
    }

    /// Whether the cluster has any user or role besides the initial default user.
    pub fn has_users(&self) -> bool {
        !self.access.policy().directory().is_empty()
    }

    /// Verifies a user's password for the HTTP API. The default user is refused: its password is for Redis clients.
    pub fn sign_in(&self, name: &str, password: &str) -> Result<(), Error> {
        let policy = self.access.policy();
        let user = policy.directory().user(name);
        let is_right =
            user.is_some_and(|user| user.has_password(password.as_bytes()) && user.on && name != DEFAULT_USER);
        let outcome = if is_right { policy.principal(name).check_enabled() } else { Err(Error::WrongPass) };
        let name = if user.is_some() { name } else { UNKNOWN_USER };
        outcome.inspect_err(|error| self.audit_refusal(name, "HTTP sign-in", error.code()))
    }

    /// Whether a user has a right in the admin API on this node.
    pub fn has_right(&self, name: &str, right: Right) -> bool {
        self.access.policy().principal(name).has_right(right)
    }
}

/// The audit log's name for callers with one of the node's tokens, and for the node itself.
pub const OPERATOR: &str = "(operator)";
/// A file in the data directory. It revokes users on one node, even while that node cannot reach a majority.
const DENIED_USERS: &str = "denied-users";
