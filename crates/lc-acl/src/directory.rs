//! All users and roles of a cluster, and their changes.

mod edits;
mod hashing;
mod restore;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

pub use self::edits::{Edit, EditKind};
pub use self::hashing::Hashing;
use crate::{Error, Grants, Rules, ScramKeys, Selector, User, scram};

/// The user of connections that name none. It always exists, and starts with every command, key and channel.
pub const DEFAULT_USER: &str = "default";

/// The role whose SQL privileges every user has. Its other rules apply only to its members.
pub const PUBLIC_ROLE: &str = "public";

/// Users and roles by name.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Directory {
    /// Contains the default user only while it differs from its initial state.
    users: BTreeMap<String, User>,
    roles: BTreeMap<String, Rules>,
}

/// A change of users or roles. Its rules come from [`crate::parse_rules`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum UserChange {
    /// Creates a user, or applies rules to an existing one.
    SetUser {
        /// The user.
        name: String,
        /// The rules, in order.
        rules: Vec<String>,
    },
    /// Deletes those of the users that exist.
    DeleteUsers(Vec<String>),
    /// Creates a role, or replaces its rules.
    SetRole {
        /// The role.
        name: String,
        /// The rules, in order.
        rules: Vec<String>,
    },
    /// Deletes a role that no user has.
    DeleteRole(String),
    /// Makes all of these changes, or none.
    Edit(Vec<Edit>),
}

impl UserChange {
    /// The change in words, without password hashes.
    pub fn describe(&self) -> String {
        let shown = |rules: &[String]| {
            let rules = rules.iter().map(|rule| match rule.as_bytes().first() {
                Some(b'#' | b'>') => "[password added]",
                Some(b'!' | b'<') => "[password removed]",
                _ => rule.as_str(),
            });
            rules.collect::<Vec<_>>().join(" ")
        };
        match self {
            UserChange::SetUser { name, rules } => format!("set user {name}: {}", shown(rules)),
            UserChange::DeleteUsers(names) => format!("delete user {}", names.join(", ")),
            UserChange::SetRole { name, rules } => format!("set role {name}: {}", shown(rules)),
            UserChange::DeleteRole(name) => format!("delete role {name}"),
            UserChange::Edit(edits) => {
                let lines = edits.iter().map(|it| format!("{} {} {}", it.kind.verb(), it.name, shown(&it.rules)));
                lines.map(|line| line.trim_end().to_owned()).collect::<Vec<_>>().join("; ")
            }
        }
    }

    /// Whether a rule adds or removes `right:gateway` or `everydb`, which the release 7458f05 refuses.
    pub fn names_recent_rule(&self) -> bool {
        let mut words = self.rules().into_iter().flat_map(|rule| rule.split(' '));
        let recent = ["right:gateway", "everydb", "noeverydb"];
        words.any(|word| recent.iter().any(|it| word.trim_matches(['(', ')', '-']).eq_ignore_ascii_case(it)))
    }

    /// Whether a password comes with its verifier, which needs format level 14.
    pub fn has_verifiers(&self) -> bool {
        self.rules().iter().any(|rule| scram::split_rule(rule).is_some())
    }

    /// Whether only releases with SQL can apply the change.
    pub fn needs_sql(&self) -> bool {
        matches!(self, UserChange::Edit(_)) || self.rules().iter().any(|rule| Grants::is_rule(rule))
    }

    /// Whether it needs format level 15.
    pub fn has_recent_sql_rule(&self) -> bool {
        self.rules().iter().any(|rule| Grants::is_recent_rule(rule) || crate::SessionSettings::is_rule(rule))
    }

    /// Whether it adds or removes a salted password, which needs format level 16.
    pub fn has_salted_password(&self) -> bool {
        self.rules().iter().any(|rule| rule.strip_prefix(['#', '!']).and_then(ScramKeys::parse).is_some())
    }

    /// Whether the default user's passwords now replace those in the nodes' files, by `resetpass`, or no longer do,
    /// by `nopass`. `None` if the change has neither rule.
    pub fn replaces_node_passwords(&self) -> Option<bool> {
        let rules = match self {
            UserChange::SetUser { name, rules } if name == DEFAULT_USER => rules.iter().collect(),
            UserChange::Edit(edits) => {
                edits.iter().filter(|edit| edit.name == DEFAULT_USER).flat_map(|edit| &edit.rules).collect()
            }
            _ => Vec::new(),
        };
        rules.into_iter().rev().find_map(|rule| match rule.to_ascii_lowercase().as_str() {
            "resetpass" => Some(true),
            "nopass" => Some(false),
            _ => None,
        })
    }

    /// The change's rules.
    pub fn rules(&self) -> Vec<&String> {
        match self {
            UserChange::SetUser { rules, .. } | UserChange::SetRole { rules, .. } => rules.iter().collect(),
            UserChange::Edit(edits) => edits.iter().flat_map(|edit| &edit.rules).collect(),
            UserChange::DeleteUsers(_) | UserChange::DeleteRole(_) => Vec::new(),
        }
    }
}

impl Directory {
    /// Whether there is no role, and no user but the unchanged default user.
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.roles.is_empty()
    }

    /// The user of this name.
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).or_else(|| (name == DEFAULT_USER).then(|| &*INITIAL))
    }

    /// All users by name, including the default user.
    pub fn users(&self) -> BTreeMap<&str, &User> {
        let stored = self.users.iter().map(|(name, user)| (name.as_str(), user));
        [(DEFAULT_USER, &*INITIAL)].into_iter().chain(stored).collect()
    }

    /// All roles by name.
    pub fn roles(&self) -> &BTreeMap<String, Rules> {
        &self.roles
    }

    /// The directory after a change. Unless `is_admin` is set, the change must not involve a right in the admin API:
    /// otherwise an application's Redis password would open that API.
    pub fn apply(&self, change: &UserChange, is_admin: bool) -> Result<Directory, Error> {
        let mut after = self.clone();
        let users = match change {
            UserChange::SetUser { name, rules } => {
                after.set_user(name, rules)?;
                std::slice::from_ref(name)
            }
            UserChange::DeleteUsers(names) if names.iter().any(|name| name == DEFAULT_USER) => {
                return Err(Error::Change("The 'default' user cannot be removed".to_owned()));
            }
            UserChange::DeleteUsers(names) => {
                after.users.retain(|name, _| !names.contains(name));
                names.as_slice()
            }
            UserChange::Edit(edits) => {
                edits.iter().try_for_each(|edit| after.edit(edit, is_admin))?;
                &[]
            }
            _ if !is_admin => return Err(Error::Change("changing a role needs right:admin".to_owned())),
            UserChange::SetRole { name, rules } => {
                let mut role = Rules::default();
                rules.iter().try_for_each(|rule| role.apply(rule))?;
                check_size("role", name, &role)?;
                after.roles.insert(name.clone(), role);
                &[]
            }
            UserChange::DeleteRole(name) => {
                if let Some((user, _)) = self.users.iter().find(|(_, user)| user.roles.contains(name)) {
                    return Err(Error::Change(format!(
                        "user {user} has role {name}; remove it with -role:{name} first"
                    )));
                }
                after.roles.remove(name);
                &[]
            }
        };
        if let Some(name) = users.iter().find(|name| !is_admin && (self.has_rights(name) || after.has_rights(name))) {
            return Err(Error::Change(format!(
                "user {name} has or would get a right in the admin API, so the change needs right:admin; use \
                 `lightcone user`"
            )));
        }
        if after.is_too_large() {
            let kib = DIRECTORY_BYTES_MAX >> 10;
            return Err(Error::Change(format!("a cluster has at most {USERS_MAX} users, and {kib} KiB of rules")));
        }
        Ok(after)
    }

    fn set_user(&mut self, name: &str, rules: &[String]) -> Result<(), Error> {
        let mut user = self.user(name).cloned().unwrap_or_default();
        rules.iter().try_for_each(|rule| user.apply(rule))?;
        user.verifiers.retain(|hash, _| user.passwords.contains(hash));
        check_size("user", name, &User { verifiers: BTreeMap::new(), ..user.clone() })?;
        let others = self.verifier_count() - self.user(name).map_or(0, |before| before.verifiers.len());
        if others + user.verifiers.len() > VERIFIERS_MAX {
            user.verifiers.clear();
        }
        if let Some(role) = user.roles.iter().find(|role| !self.roles.contains_key(*role)) {
            return Err(Error::rule(
                &format!("role:{role}"),
                "there is no such role; create it with `lightcone role set`",
            ));
        }
        if name == DEFAULT_USER && user == *INITIAL {
            self.users.remove(name);
        } else {
            self.users.insert(name.to_owned(), user);
        }
        Ok(())
    }

    /// How many passwords have a verifier.
    pub fn verifier_count(&self) -> usize {
        self.users.values().map(|user| user.verifiers.len()).sum()
    }

    /// How many passwords are salted.
    pub fn salted_count(&self) -> usize {
        self.users.values().map(|user| user.salted_passwords().len()).sum()
    }

    fn is_too_large(&self) -> bool {
        let keys_bytes = self.verifier_count() * VERIFIER_BYTES + self.salted_count() * SALTED_EXTRA_BYTES;
        let bytes_max = DIRECTORY_BYTES_MAX + keys_bytes.min(VERIFIERS_MAX * VERIFIER_BYTES);
        self.users.len() > USERS_MAX || bytes_of(self) > bytes_max
    }

    /// Whether some user or role has `right:gateway` or `everydb`.
    pub fn has_recent_rule(&self) -> bool {
        let rules = self.users.values().map(|user| &user.rules).chain(self.roles.values());
        rules.flat_map(Rules::all).any(|it| it.in_every_database || it.rights.contains(&crate::Right::Gateway))
    }

    /// Whether a user has a right in the admin API, in any region.
    pub fn has_rights(&self, name: &str) -> bool {
        let Some(user) = self.users.get(name) else { return false };
        let roles = user.roles.iter().filter_map(|role| self.roles.get(role));
        roles.chain([&user.rules]).flat_map(Rules::all).any(|selector| !selector.rights.is_empty())
    }
}

fn check_size(kind: &str, name: &str, content: &impl Serialize) -> Result<(), Error> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.@".contains(&byte);
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_plain) {
        return Err(Error::Change(format!("a {kind}'s name must be 1 to {NAME_BYTES_MAX} letters, digits or -_.@")));
    }
    if bytes_of(content) > ENTRY_BYTES_MAX {
        return Err(Error::Change(format!("the rules of {kind} {name} would exceed {ENTRY_BYTES_MAX} bytes")));
    }
    Ok(())
}

fn bytes_of(content: &impl Serialize) -> usize {
    serde_json::to_vec(content).map_or(usize::MAX, |json| json.len())
}

static INITIAL: LazyLock<User> = LazyLock::new(|| {
    let root = Selector::parse("~* &* +@all").expect("valid rules");
    User { on: true, nopass: true, rules: Rules { root, ..Rules::default() }, ..User::default() }
});

const NAME_BYTES_MAX: usize = 64;
const USERS_MAX: usize = 1000;
/// Verifiers have space of their own, and the whole directory must fit into one command. Further users get none.
const VERIFIERS_MAX: usize = 256;
const VERIFIER_BYTES: usize = 212;
/// A salted password is this much longer than an unsalted hash. The difference uses the space of verifiers.
const SALTED_EXTRA_BYTES: usize = 49;
/// One user or role, as JSON.
const ENTRY_BYTES_MAX: usize = 8 << 10;
/// The directory's share of a catalogue snapshot, as JSON.
const DIRECTORY_BYTES_MAX: usize = 256 << 10;

#[cfg(test)]
mod tests {
    use super::{Directory, Hashing, UserChange};
    use crate::parse_rules;

    fn user(name: &str, rules: &str) -> UserChange {
        let rules = parse_rules(&rules.split(' ').collect::<Vec<_>>()).expect("closed selectors");
        let mut change = UserChange::SetUser { name: name.to_owned(), rules };
        change.hash_passwords(&Directory::default(), Hashing::Salted { secret: b"secret" }).expect("few passwords");
        change
    }

    fn with_role() -> Directory {
        let role = UserChange::SetRole { name: "ops".to_owned(), rules: vec!["right:admin".to_owned()] };
        Directory::default().apply(&role, true).unwrap()
    }

    #[test]
    fn a_user_has_several_passwords_and_survives_json() {
        let directory = with_role().apply(&user("ann", "on >a >b <a role:ops (+get ~x)"), true).unwrap();
        let ann = directory.user("ann").unwrap();
        assert!(ann.on && ann.has_password(b"b") && !ann.has_password(b"a"));
        assert_eq!(serde_json::from_slice::<Directory>(&serde_json::to_vec(&directory).unwrap()).unwrap(), directory);
        assert_eq!(user("ann", "on >a").describe(), "set user ann: on [password added]");
    }

    #[test]
    fn only_an_admin_touches_users_with_rights() {
        let directory = with_role().apply(&user("ann", "role:ops"), true).unwrap();
        let delete = UserChange::DeleteUsers(vec!["ann".to_owned()]);
        for change in [user("bob", "role:ops"), user("bob", "(right:audit)"), user("ann", "reset"), delete] {
            assert!(directory.apply(&change, false).is_err() && directory.apply(&change, true).is_ok(), "{change:?}");
        }
    }

    #[test]
    fn invalid_changes_are_refused() {
        let directory = with_role().apply(&user("ann", "role:ops"), true).unwrap();
        let long = format!("~{}", "x".repeat(9000));
        for change in [
            user("a:b", "on"),
            user("bob", "role:none"),
            user("bob", "#abc"),
            user("bob", "<never"),
            user("bob", &long),
            UserChange::DeleteRole("ops".to_owned()),
            UserChange::DeleteUsers(vec!["default".to_owned()]),
        ] {
            assert!(directory.apply(&change, true).is_err(), "{change:?}");
        }
    }

    #[test]
    fn the_default_user_returns_to_its_initial_state() {
        let off = Directory::default().apply(&user("default", "off"), false).unwrap();
        assert!(!off.is_empty() && !off.users()["default"].on);
        assert!(off.apply(&user("default", "on"), false).unwrap().is_empty());
    }
}
