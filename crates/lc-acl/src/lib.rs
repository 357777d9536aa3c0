//! Users and roles: the rules of Redis' `ACL SETUSER`, with roles, places, operator rights and SQL privileges added.
//!
//! In:    rules as words.
//! Out:   a [`Directory`] of users and roles, which the catalogue replicates.
//! Never: the list of commands, or the check of a command (both in lc-db); consensus; randomness.
//! Proof: tests beside each file; tests/residency/test_users.py compares decisions with redis-server.
//! Start: [`Directory::apply`] in directory.rs, then selector.rs for the rules.

mod directory;
mod error;
mod grants;
mod password;
mod password_cache;
mod scram;
mod selector;
mod settings;
mod user;

pub use directory::{DEFAULT_USER, Directory, Edit, EditKind, Hashing, PUBLIC_ROLE, UserChange};
pub use error::Error;
pub use grants::{Grants, Privileges, Securable};
pub use password::{hex, parse_rules};
pub use password_cache::PasswordCache;
pub use scram::{Salt, ScramKeys};
pub use selector::{KeyPattern, Right, Selector};
pub use settings::SessionSettings;
pub use user::{Rules, User};
