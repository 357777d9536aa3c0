//! The node's copy of the users: sign-in needs no other node, and a change reaches open connections at once.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use lc_acl::{DEFAULT_USER, Right};
use lc_catalogue::Catalogue;
use lc_db::{AccessPolicy, Audited, Host};
use parking_lot::{Mutex, RwLock};

use crate::{Config, Node, SignIns};

/// The policy in force, and what it was built from.
pub(crate) struct AccessControl {
    sign_ins: SignIns,
    policy: RwLock<Arc<AccessPolicy>>,
    /// Copies of the policy's epoch and of `!is_open()`, which every command or batch reads.
    pub epoch: AtomicU64,
    pub needs_sign_in: AtomicBool,
    /// Grows after each change of permissions. Edges then discard their copies.
    pub users_version: AtomicU64,
    /// Whether the policy has the cluster's users and passwords. A node that joins does not have them at first.
    pub knows_users: AtomicBool,
    /// The region's jurisdictions and the denied users. The lock also orders replacements of the policy.
    inputs: Mutex<(BTreeSet<String>, BTreeSet<String>)>,
}

impl AccessControl {
    pub(crate) fn new(config: &Config) -> AccessControl {
        AccessControl {
            sign_ins: SignIns::new(config),
            policy: RwLock::default(),
            epoch: AtomicU64::new(0),
            needs_sign_in: AtomicBool::new(false),
            users_version: AtomicU64::new(0),
            knows_users: AtomicBool::new(false),
            inputs: Mutex::default(),
        }
    }

    pub(crate) fn policy(&self) -> Arc<AccessPolicy> {
        self.policy.read().clone()
    }
}

impl Node {
    /// Brings the policy up to date with the catalogue and the file of denied users.
    pub(crate) fn refresh_access(&self) {
        let mut inputs = self.access.inputs.lock();
        let catalogue = self.control_plane.catalogue();
        self.adopt_access(&catalogue, &mut inputs);
        self.access.knows_users.fetch_or(self.control_plane.has_users(&catalogue), Ordering::SeqCst);
    }

    fn adopt_access(&self, catalogue: &Catalogue, inputs: &mut (BTreeSet<String>, BTreeSet<String>)) {
        let (access, earlier) = (self.control_plane.restored.access_or_that_of(catalogue), self.access.policy());
        self.audit.follow(catalogue, &self.config.region);
        let was_open = !self.password_required();
        let published = &catalogue.access().node_passwords;
        let node_passwords = if published.is_empty() { &access.node_passwords } else { published };
        let has_closed = self.sign_ins().follow(node_passwords.values().copied().collect());
        if earlier.epoch == 0 && !has_closed && access.directory.is_empty() && access.active_audit().is_none() {
            return;
        }
        let now = (self.jurisdictions_in(catalogue), self.denied_users().unwrap_or_else(|| inputs.1.clone()));
        let audited = access.active_audit().map(|audit| Audited { tables: self.tables(), keys: audit.keys });
        let same_users = earlier.epoch > 0 && !has_closed && *earlier.directory() == access.directory && *inputs == now;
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
            self.close_revoked(&earlier, &policy, was_open && self.password_required());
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
    fn close_revoked(&self, earlier: &AccessPolicy, policy: &AccessPolicy, has_closed: bool) {
        for client in self.clients.all().iter().filter(|client| client.is_redis()) {
            let user = client.user.lock().clone();
            let name = user.as_deref().unwrap_or(DEFAULT_USER);
            let (before, after) = (earlier.principal(name), policy.principal(name));
            let is_barred = before.check_enabled().is_ok() && after.check_enabled().is_err();
            let is_passive = client.receives_unasked.load(Ordering::SeqCst);
            let lacks_password = has_closed && user.is_none() && is_passive;
            // A connection without a user may be about to sign in.
            if lacks_password || is_barred && user.is_some() || is_passive && after.is_narrower_than(&before) {
                self.clients.kill(client.id);
            }
        }
    }

    /// The check of passwords.
    pub fn sign_ins(&self) -> &SignIns {
        &self.access.sign_ins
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
