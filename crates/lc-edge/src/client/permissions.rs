//! Whether the edge may answer a client's command by itself. It never refuses one: a command that is not known to be
//! allowed is forwarded over the client's own connection, and the node checks and audits it.

use std::sync::Arc;

use lc_db::{Access, Command, Principal};

use super::Connection;

/// What the edge knows of a client's permissions.
pub(super) struct Permissions {
    /// Those of the edge's own user, under which the cache is filled and the queue is sent.
    edge: Option<Arc<Principal>>,
    /// Those of a named user who is still signed in at the node.
    user: Option<Arc<Principal>>,
    /// Whether the node has confirmed them within `--permissions-max-age`.
    are_recent: bool,
    is_audited: bool,
    is_edge_refused: bool,
}

impl Permissions {
    fn allow(&self, is_named: bool, command: &Command, args: &[&[u8]], database: u8) -> bool {
        let allows = |principal: &Arc<Principal>| principal.allows(command, args, database);
        if !is_named {
            return !self.is_edge_refused && self.edge.as_ref().is_none_or(allows);
        }
        // The edge has answered the `SELECT` by itself.
        let may_select = |user: &Arc<Principal>| {
            database == 0 || lc_db::find(b"select").is_some_and(|select| user.allows(select, &[b"1".as_slice()], 0))
        };
        self.edge.as_ref().is_some_and(allows)
            && self.user.as_ref().is_some_and(|user| allows(user) && may_select(user))
    }
}

impl Connection<'_> {
    /// Whether a read may be answered from the cache. The default user is the edge's own, and has filled the cache.
    pub(super) fn may_read_cache(&mut self, command: &Command, words: &[&[u8]], database: u8) -> bool {
        self.login.is_none() || self.may_read(command, words, database)
    }

    /// Whether a read may be answered with a value of the edge's, whoever has put it there.
    pub(super) fn may_read(&mut self, command: &Command, words: &[&[u8]], database: u8) -> bool {
        let (edge, is_named) = (self.edge, self.login.is_some());
        let permissions = self.permissions();
        if !permissions.allow(is_named, command, &words[1..], database) {
            return false;
        }
        // The audit log must show who reads a restricted table.
        let is_restricted = || {
            let (keys, state) = (Access::of(words, database).keys, edge.state.lock());
            state.tables.as_ref().is_none_or(|tables| keys.iter().any(|key| tables.of_key(key).is_restricted))
        };
        !is_named || permissions.are_recent && (!permissions.is_audited || !is_restricted())
    }

    /// Whether a write may be queued. Old permissions are enough, because the node checks it again.
    pub(super) fn may_queue(&mut self, command: &Command, words: &[&[u8]]) -> bool {
        let (is_named, database) = (self.login.is_some(), self.options.database);
        self.permissions().allow(is_named, command, &words[1..], database)
    }

    /// Drops what is known about the previous user, and asks for the permissions of the new one.
    pub(super) fn adopt_login(&mut self) {
        (self.permissions, self.signed_in_at) = (None, None);
        if self.login.is_some() {
            self.permissions();
            self.edge.has_requests.notify_one();
        }
    }

    fn permissions(&mut self) -> &Permissions {
        let permissions = self.permissions.take().unwrap_or_else(|| self.load_permissions());
        self.permissions.insert(permissions)
    }

    fn load_permissions(&mut self) -> Permissions {
        let (edge, link) = (self.edge, *self.edge.link.borrow());
        // The node closes the connection of a user who is disabled, deleted or killed. A name alone proves nothing,
        // because a new user may have got it.
        let is_signed_in = link.node.is_some() && self.login.is_some() && self.forwarding.is_open(link.losses);
        let mut state = edge.state.lock();
        if link.node.is_some() {
            self.signed_in_at = is_signed_in.then(|| state.users.version());
        }
        let login = self.login.as_ref().filter(|_| self.signed_in_at == Some(state.users.version()));
        Permissions {
            edge: state.principal(edge.settings.user_name()),
            user: login.and_then(|login| state.principal(&login.user)),
            are_recent: edge.now_ms() - state.confirmed_at_ms <= edge.settings.permissions_max_age.as_millis() as i64,
            is_audited: state.node.as_ref().is_some_and(|node| node.is_audited),
            is_edge_refused: state.is_refused,
        }
    }
}
