//! Users, roles and the settings of the audit log.

use std::collections::BTreeMap;

use lc_acl::{Directory, ScramKeys, UserChange};
use lc_core::Level;
use serde::{Deserialize, Serialize};

use crate::Secret;

/// Who may do what, and what is recorded.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Access {
    /// Users and roles.
    pub directory: Directory,
    /// `None` until the audit log is first enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<Audit>,
    /// By node id. They need format level 16.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_passwords: BTreeMap<u16, NodePassword>,
}

/// The password in a node's `resp.password_file`. Nodes without such a file demand one of these for the default user.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodePassword {
    /// Its salted form.
    pub keys: ScramKeys,
    /// Whether the default user's passwords were reset later. Then no node accepts this one.
    pub is_replaced: bool,
}

impl Access {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        !self.is_configured() && self.node_passwords.is_empty()
    }

    /// Whether the cluster has users, or has ever had an audit log.
    pub fn is_configured(&self) -> bool {
        !self.directory.is_empty() || self.audit.is_some()
    }

    /// The level of a cluster whose members can all read this.
    pub(crate) fn level(&self) -> Level {
        if self.directory.salted_count() > 0 || !self.node_passwords.is_empty() {
            return Level::SAFE_DEFAULTS;
        }
        let is_recent =
            self.directory.has_recent_rule() || self.directory.verifier_count() > 0 || self.directory.has_grants();
        if is_recent { Level::LIFECYCLE } else { Level::CONSENSUS }
    }

    /// The audit log's settings while it is enabled.
    pub fn active_audit(&self) -> Option<&Audit> {
        self.audit.as_ref().filter(|audit| audit.enabled)
    }
}

/// The settings of every node's audit log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Audit {
    /// Whether the log is written.
    pub enabled: bool,
    /// How long records are kept.
    pub retain_days: u32,
    /// Whether the keys of all audited commands are recorded, and not only those of refused ones.
    pub keys: bool,
    /// The key for fingerprints. The first one stays, so that old records can still be searched.
    pub secret: Secret,
}

/// A change of [`Access`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum AccessChange {
    /// Changes users or roles.
    Users {
        /// The change.
        change: UserChange,
        /// Whether the requester has the right `admin`.
        is_admin: bool,
    },
    /// Replaces the audit log's settings.
    Audit(Audit),
    /// Records the password in a node's file.
    NodePassword {
        /// The node's id.
        node: u16,
        /// `None`: the node has no such file any more.
        keys: Option<ScramKeys>,
    },
}

impl AccessChange {
    /// The level of a cluster whose members can all apply the change.
    pub fn level(&self) -> Level {
        match self {
            AccessChange::NodePassword { .. } => Level::SAFE_DEFAULTS,
            AccessChange::Users { change, .. } if change.has_salted_password() => Level::SAFE_DEFAULTS,
            AccessChange::Users { change, .. } if change.has_recent_sql_rule() => Level::APPLICATIONS,
            AccessChange::Users { change, .. }
                if change.names_recent_rule() || change.has_verifiers() || change.needs_sql() =>
            {
                Level::LIFECYCLE
            }
            _ => Level::CONSENSUS,
        }
    }
}
