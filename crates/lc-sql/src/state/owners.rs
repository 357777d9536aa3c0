//! Ties objects to the role that owns them, and not to its name.
//!
//! A role can be deleted through any protocol, without a look at its objects. So it gets a random key with its first
//! object, and each object names that key. A later role of the same name has none of the keys.

use lc_acl::{DEFAULT_USER, Directory, EditKind, Grants, Privileges};
use lc_sql_types::Result;

use super::State;
use super::user_edits::edit;
use crate::schema::Header;

/// That of the default user, who cannot be deleted.
const DEFAULT_KEY: u64 = 2;

/// Concurrent transactions can give a role several.
pub(crate) fn keys_of<'a>(directory: &'a Directory, role: &str) -> impl Iterator<Item = u64> + 'a {
    let grants = directory.rules(role).into_iter().flat_map(|rules| rules.grants.iter());
    let keys = grants.filter(|&(database, id, _)| Grants::is_owner_key(database, id)).map(|(_, id, _)| id);
    (role == DEFAULT_USER).then_some(DEFAULT_KEY).into_iter().chain(keys)
}

impl State {
    /// Whether the role that an object names is the one that got rights to it.
    pub fn has_living_owner(&self, object: &Header) -> bool {
        object.has_own_rights()
            && self.directory().is_some_and(|it| keys_of(&it, &object.owner).any(|key| key == object.owner_key))
    }

    /// A new key takes effect at the commit.
    pub fn owner_key(&mut self, role: &str) -> Result<u64> {
        let Some(directory) = self.directory() else { return Ok(0) };
        if let Some(key) = keys_of(&directory, role).next() {
            return Ok(key);
        }
        let (key, mut grants) = ((self.host.random() >> 16).max(DEFAULT_KEY + 1), Grants::default());
        grants.add(Grants::CLUSTER, key, Privileges::CREATE);
        self.defer_user_edits(vec![edit(EditKind::Alter, role, grants.rules(true))]).map(|()| key)
    }
}
