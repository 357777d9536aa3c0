//! The edge's copy of its users' permissions. No I/O and no clock.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_db::Principal;

/// The permissions that were asked for since the node's users last changed.
#[derive(Default)]
pub(crate) struct Users {
    /// `None`: the node has not answered yet, or does not tell.
    principals: HashMap<Bytes, Option<Arc<Principal>>>,
    /// Grows whenever the permissions are discarded.
    version: u64,
}

impl Users {
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn get(&self, user: &[u8]) -> Option<Arc<Principal>> {
        self.principals.get(user)?.clone()
    }

    /// Whether the caller must ask the node about this user. True once for each version.
    pub(crate) fn begin(&mut self, user: &[u8]) -> bool {
        !self.principals.contains_key(user) && self.principals.insert(Bytes::copy_from_slice(user), None).is_none()
    }

    /// Stores the answer to a request that was sent at `version`.
    pub(crate) fn complete(&mut self, user: Bytes, version: u64, principal: Option<Principal>) {
        if version == self.version {
            self.principals.insert(user, principal.map(Arc::new));
        }
    }

    pub(crate) fn clear(&mut self) {
        self.principals.clear();
        self.version += 1;
    }
}

#[cfg(test)]
mod tests {
    use lc_db::Principal;

    use super::Users;

    #[test]
    fn permissions_that_were_asked_for_before_a_change_are_not_stored() {
        let (mut users, wide) = (Users::default(), || Principal::from_text("ann\nuser ann=+@all ~*"));
        assert!(users.begin(b"ann") && !users.begin(b"ann"));
        let before = users.version();
        users.clear();
        users.complete("ann".into(), before, wide());
        assert!(users.get(b"ann").is_none() && users.begin(b"ann"));
        users.complete("ann".into(), users.version(), wide());
        assert!(users.get(b"ann").is_some() && users.get(b"bob").is_none());
    }
}
