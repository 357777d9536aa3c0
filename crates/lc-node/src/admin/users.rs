//! Lists and changes users and roles.

use lc_acl::{DEFAULT_USER, Hashing, UserChange, hex, parse_rules};
use lc_api::users::{Deleted, Role, SetRole, SetUser, User, Users};
use lc_catalogue::{AccessChange, Change};
use lc_core::Level;
use lc_db::{Error, check_command_rules};
use lc_env::{Random, RealRandom};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::{Refusal, RefusalKind};
use crate::Node;
use crate::peers::peer_queries::wait_for_version;

impl Node {
    /// All users and roles, without their passwords' hashes.
    pub fn users(&self) -> Users {
        let policy = self.access.policy();
        let user = |(name, user): (&str, &lc_acl::User)| User {
            name: name.to_owned(),
            enabled: user.on,
            nopass: user.nopass && !self.sign_ins().has_password(),
            passwords: user.passwords.len() + if name == DEFAULT_USER { self.sign_ins().node_passwords() } else { 0 },
            roles: user.roles.iter().cloned().collect(),
            rules: user.rules.to_string(),
            password: None,
        };
        let roles = policy.directory().roles().iter();
        Users {
            users: policy.directory().users().into_iter().map(user).collect(),
            roles: roles.map(|(name, rules)| Role { name: name.clone(), rules: rules.to_string() }).collect(),
        }
    }

    /// Creates or changes a user for the caller `by`. If the future is dropped, the change may still be made.
    pub async fn set_user(&self, by: &str, name: &str, mut request: SetUser) -> Result<User, Refusal> {
        let password = request.generate_password.then(|| {
            let mut bytes = [0; 32];
            RealRandom.fill(&mut bytes);
            hex(&bytes)
        });
        request.rules.extend(password.iter().map(|password| format!(">{password}")));
        let change = UserChange::SetUser { name: name.to_owned(), rules: prepared(&request.rules)? };
        self.change_access(by, AccessChange::Users { change, is_admin: true }).await?;
        let user = self.users().users.into_iter().find(|user| user.name == name);
        Ok(User { password, ..user.ok_or_else(not_applied_here)? })
    }

    /// Creates a role or replaces its rules. If the future is dropped, the change may still be made.
    pub async fn set_role(&self, by: &str, name: &str, request: SetRole) -> Result<Role, Refusal> {
        let change = UserChange::SetRole { name: name.to_owned(), rules: prepared(&request.rules)? };
        self.change_access(by, AccessChange::Users { change, is_admin: true }).await?;
        self.users().roles.into_iter().find(|role| role.name == name).ok_or_else(not_applied_here)
    }

    /// Deletes a user. If the future is dropped, the change may still be made.
    pub async fn delete_user(&self, by: &str, name: String) -> Result<Deleted, Refusal> {
        self.delete_entry(by, "user", UserChange::DeleteUsers(vec![name.clone()]), name).await
    }

    /// Deletes a role. If the future is dropped, the change may still be made.
    pub async fn delete_role(&self, by: &str, name: String) -> Result<Deleted, Refusal> {
        self.delete_entry(by, "role", UserChange::DeleteRole(name.clone()), name).await
    }

    async fn delete_entry(&self, by: &str, kind: &str, change: UserChange, name: String) -> Result<Deleted, Refusal> {
        match self.change_access(by, AccessChange::Users { change, is_admin: true }).await? {
            true => Ok(Deleted { name }),
            false => Err(Refusal::not_found(format!("there is no {kind} {name:?}"))),
        }
    }

    /// `ACL SETUSER` and `ACL DELUSER`. They are rare, so the connection's thread waits, and other connections move on.
    pub(crate) fn change_users_blocking(&self, by: &str, change: UserChange, is_admin: bool) -> Result<(), Error> {
        let runtime = Handle::try_current().ok().filter(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread);
        let runtime = runtime.ok_or(Error::NotOffered("users cannot be changed on this endpoint".to_owned()))?;
        let change = async {
            self.change_access(by, AccessChange::Users { change, is_admin }).await?;
            self.push_definitions(&[], false).await
        };
        crate::run_blocking(|| runtime.block_on(change)).map_err(|refusal| match refusal.is_final() {
            true => Error::caller(refusal.text),
            false => Error::Unavailable(refusal.text),
        })
    }

    /// Proposes a change, and waits until it is in force on every reachable node. Returns whether it changed anything.
    pub(crate) async fn change_access(&self, by: &str, change: AccessChange) -> Result<bool, Refusal> {
        if !self.reaches_level(Level::CONSENSUS).await {
            return Err(Refusal::unavailable(
                "users and the audit log need every node to run a release that supports them",
            ));
        }
        if !self.reaches_level(change.level()).await {
            return Err(Refusal::unavailable(
                "a rule for gateways, databases or SQL needs every node to run a release that supports it",
            ));
        }
        // A refused command would stay in every node's Raft log, and may have a password in the wrong place.
        let change = match self.checked(change.clone()) {
            Err(_) if crate::control_plane::has_majority(self).await => self.checked(change)?,
            outcome => outcome?,
        };
        let answer = self.control_plane.propose(self.right_ms(), by.to_owned(), change).await?;
        tokio::join!(self.control_plane.wait_for(answer.version), wait_for_version(self, answer.version));
        Ok(answer.changed)
    }

    /// The change with its passwords hashed, if this node's copy of the catalogue accepts it.
    fn checked(&self, mut change: AccessChange) -> Result<Change, Refusal> {
        if let AccessChange::Users { change, .. } = &mut change {
            self.hash_passwords(change)?;
        }
        let change = Change::Access(change);
        self.preview(&change)?;
        Ok(change)
    }

    /// Replaces passwords by the safest form that every node can read. Other shards copy the users.
    pub(crate) fn hash_passwords(&self, change: &mut UserChange) -> Result<(), Refusal> {
        let (catalogue, level) = (self.control_plane.catalogue(), crate::shards::lowest_level(self));
        let session_keys = catalogue.session_keys();
        let hashing = match session_keys.first() {
            Some(key) if level >= Level::SAFE_DEFAULTS => Hashing::Salted { secret: key.secret.bytes() },
            _ if level >= Level::LIFECYCLE && self.shard().is_none() => Hashing::WithVerifier,
            _ => Hashing::Unsalted,
        };
        crate::run_blocking(|| change.hash_passwords(&catalogue.access().directory, hashing)).map_err(Refusal::invalid)
    }
}

fn prepared(rules: &[String]) -> Result<Vec<String>, Refusal> {
    let rules = parse_rules(rules).and_then(|rules| check_command_rules(&rules).map(|()| rules));
    rules.map_err(Refusal::invalid)
}

fn not_applied_here() -> Refusal {
    Refusal::new(RefusalKind::Unknown, "the change was made, but this node does not show it yet; list the users")
}
