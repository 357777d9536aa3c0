//! The users of a node and the settings of its audit log, as sessions see them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_acl::{DEFAULT_USER, Directory};
use lc_policy::Tables;

use super::Principal;

/// An immutable snapshot. The node replaces it when users, jurisdictions or audited tables change.
#[derive(Clone)]
pub struct AccessPolicy {
    /// Grows with each replacement; 0 while the node has had neither users nor an audit log.
    pub epoch: u64,
    /// `None` while the audit log is off.
    pub audited: Option<Audited>,
    directory: Arc<Directory>,
    principals: Arc<BTreeMap<String, Arc<Principal>>>,
}

/// What sessions note for the audit log.
#[derive(Clone)]
pub struct Audited {
    /// The tables. Commands on restricted ones are noted.
    pub tables: Arc<Tables>,
    /// Whether their keys are noted too.
    pub keys: bool,
}

impl Default for AccessPolicy {
    fn default() -> AccessPolicy {
        AccessPolicy::new(Directory::default(), "", &BTreeSet::new(), &BTreeSet::new())
    }
}

impl AccessPolicy {
    /// The policy of a node with this region and these jurisdictions, which refuses the users in `denied`.
    pub fn new(
        directory: Directory,
        region: &str,
        jurisdictions: &BTreeSet<String>,
        denied: &BTreeSet<String>,
    ) -> Self {
        let principal = |name: &str| match denied.contains(name) {
            true => Principal::barred(name, "is listed in this node's file denied-users"),
            false => Principal::new(&directory, name, region, jurisdictions),
        };
        let principals =
            directory.users().into_keys().map(|name| (name.to_owned(), Arc::new(principal(name)))).collect();
        AccessPolicy { epoch: 0, audited: None, directory: Arc::new(directory), principals: Arc::new(principals) }
    }

    /// All users and roles.
    pub fn directory(&self) -> &Directory {
        &self.directory
    }

    /// The same, for a caller that keeps them.
    pub fn shared_directory(&self) -> Arc<Directory> {
        self.directory.clone()
    }

    /// A user's permissions. An unknown user has none.
    pub fn principal(&self, name: &str) -> Arc<Principal> {
        self.principals.get(name).cloned().unwrap_or_else(|| Arc::new(Principal::barred(name, "was deleted")))
    }

    /// Whether a connection may act as the default user without `AUTH`, unless the node has a password.
    pub fn is_open(&self) -> bool {
        self.directory.user(DEFAULT_USER).is_some_and(|user| user.nopass)
            && self.principal(DEFAULT_USER).barred.is_none()
    }
}
